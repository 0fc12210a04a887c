import { type Chain, identityOf } from '../../core/chain.ts';
import { encodeConsent, hasConsent, listGiven, missingFlags, planConsents } from '../../core/consent.ts';
import { REFILL_EFFECT } from '../../core/findings/native/checks/startedEmpty.ts';
import type { RecoveryId } from '../../core/ids.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { describeLosses } from '../../core/placement/losses.ts';
import { assessPlacement } from '../../core/placement/members.ts';
import { type Tolerance, toleratedQuorumLoss } from '../../core/placement/tolerance.ts';
import type { Consent } from '../../core/reconstruct/consent.ts';
import { listOf } from '../../core/text.ts';
import { placedMember } from '../../engines/metastore/newCluster/converge.ts';
import {
  changesMembers,
  describeMember,
  describeSurvivor,
  listHostRisks,
  listPlaced,
  type MembersRequest,
  mayServeElsewhere,
  placeMembers,
  problemsOfMaking,
} from '../../engines/metastore/newCluster/plan.ts';
import { listHostAssumptions, listMissingCopies } from '../../engines/metastore/newCluster/problems.ts';
import type { Placement } from '../../engines/metastore/newCluster/schema.ts';
import type { FoundSurvivor } from '../../engines/metastore/survivors.ts';
import type { Draft } from '../../plans/plan.ts';
import type { PlanInput } from '../rebuild-metastore/index.ts';
import type { RebuildPlan } from '../rebuild-metastore/native/schema.ts';
import type { Remains } from './observe.ts';
import type { ForceNewClusterPlan, PlannedSurvivor } from './schema.ts';

export interface ForceNewClusterInput extends MembersRequest {
  readonly cluster: { readonly id: ForceNewClusterPlan['cluster']['id']; readonly name: string };
  readonly remains: Remains;
  readonly consent: Consent;
  /** Generated at random for this run. */
  readonly recoveryId: RecoveryId;
  /** The failures that the configuration requires the cluster to survive. */
  readonly tolerance?: Tolerance;
}

/**
 * Plans the steps that bring back a MetaStore (protocol §5). Pure: the same evidence gives a byte-identical
 * plan. `planRebuild` is passed in because its module also applies plans, which this file must not import.
 */
export function draftForceNewCluster(
  input: ForceNewClusterInput,
  planRebuild: (input: PlanInput) => RebuildPlan,
): Draft<ForceNewClusterPlan> {
  const { cluster, remains, consent, recoveryId } = input;
  const { engine, controlledBy, chosen, serving } = remains;
  const start = serving.length > 0 || engine === 'file' ? 'running' : chosen ? 'survivor' : 'empty';
  const request: PlanInput = {
    observation: remains.observation,
    clusterName: cluster.name,
    consent,
    recoveryId,
    // The lost majority may come back later, so the new generation must be higher than the old cluster's.
    renew: start !== 'running',
  };
  // A member is often lost together with a LogServer. Replacing it must not fence every log, or ask to accept
  // a loss, just because some log awaits an ordinary reconfiguration.
  const replacesMember = start === 'running' && (input.replace ?? []).length > 0;
  const lenient = replacesMember ? planRebuild({ ...request, ignoresAppends: true }) : undefined;
  const rebuild = lenient?.logs.every(({ decision }) => decision === 'nothing to do')
    ? lenient
    : planRebuild(request);
  const placement = placeMembers({ ...input, ...remains }, start);
  const placed = placedMembers(input, placement);
  const members = remains.members.map((member) => describeMember(member, serving));
  const mayServe = mayServeElsewhere({ members, start }).length > 0;
  const ofMembers = listOf(mayServe && encodeConsent({ kind: 'old-metastore-destroyed' }));
  const ofHosts = planConsents(
    listHostRisks(placement),
    ({ subject }) => input.setAside?.includes(subject) === true,
  );
  const needs = [...new Set([...rebuild.logs.flatMap((log) => log.needs), ...ofMembers, ...ofHosts.needs])];
  const given = [...listGiven(consent), ...ofHosts.given];
  const missing = missingFlags({ needs, given });
  const isConsented = !hasConsent(missing, 'old-metastore-destroyed') && !hasConsent(missing, 'set-aside');
  const body: Body = {
    schemaVersion: 1 as const,
    kind: 'force-new-cluster' as const,
    cluster,
    decision: isConsented ? decide(rebuild, placement) : 'refuse',
    engine,
    start,
    hands: controlledBy,
    members,
    survivors: remains.survivors.map((one) =>
      describeSurvivor(one, identifyRegisters(one.contents?.chains), one === chosen),
    ),
    stale: chosen === undefined ? [] : findStale(chosen, rebuild),
    // The token is unique to this recovery, so any member that has it was created by this recovery.
    token: `${cluster.id}-${recoveryId}`,
    ...placement,
    ...(engine !== 'file' && { placement: assessPlacement(placed) }),
    rebuild,
    needs,
    given,
  };
  const losses = input.tolerance && placed.length > 0 && toleratedQuorumLoss(placed, input.tolerance);
  const isRefilled =
    serving.length > 0 && remains.observation.registers.length === 0 && rebuild.logs.length > 0;
  const inputs = listMissingCopies(body, isRefilled);
  return {
    ...body,
    ...(inputs.length > 0 && { inputs }),
    problems: listOf(
      ...findProblems(body),
      losses &&
        'With its members in these locations, the MetaStore may lose its majority after the loss ' +
          `of ${describeLosses(losses)}, which the configuration requires it to survive.`,
    ),
    assumptions: listOf(
      ...listAssumptions(body),
      isRefilled && `The members have started empty, and nothing else survives. ${REFILL_EFFECT}`,
    ),
  };
}

/**
 * Includes existing members that are unreachable. They neither serve nor get added, but they count in the
 * quorum size.
 */
function placedMembers({ remains }: ForceNewClusterInput, placement: Placement) {
  const peers = new Set(remains.serving.flatMap((one) => one.peers));
  const changed = [...listPlaced(placement), ...(placement.removals ?? [])];
  const silent = remains.members.filter(
    (one) => peers.has(one.peerUrl) && !changed.some(({ name }) => name === one.name),
  );
  const present = listPlaced({ ...placement, additions: [] });
  return [...present, ...silent, ...placement.additions].map(placedMember);
}

function decide(rebuild: RebuildPlan, placement: Placement): ForceNewClusterPlan['decision'] {
  if (rebuild.logs.some((log) => log.decision === 'refuse')) return 'refuse';
  const isIdle = rebuild.logs.every((log) => log.decision === 'nothing to do');
  return isIdle && !changesMembers(placement) ? 'nothing to do' : 'apply';
}

export function identifyRegisters(chains: readonly Chain[] = []): PlannedSurvivor['registers'] {
  return chains.map((chain) => ({ logId: chain.logId, identity: identityOf(chain) }));
}

/** Counts, for each log, the segments that the evidence shows and the survivor does not know. */
function findStale({ contents }: FoundSurvivor, rebuild: RebuildPlan): ForceNewClusterPlan['stale'] {
  return rebuild.logs.flatMap((log) => {
    const held = contents?.chains.find(({ logId }) => logId === log.logId);
    const known = new Set(held?.segments.map(({ logletId }) => logletId));
    const segmentsUnknown = log.segments.filter(({ logletId }) => !known.has(logletId)).length;
    return segmentsUnknown === 0 ? [] : [{ logId: log.logId, knew: held?.version ?? null, segmentsUnknown }];
  });
}

type Body = Omit<ForceNewClusterPlan, 'planId' | 'actions' | 'problems' | 'assumptions'>;

/** Returns the problems that the operator should know about before confirming. */
function findProblems(plan: Body): string[] {
  const { start, survivors, hostStates = [] } = plan;
  const isEmptyReplacement = (name: string) =>
    hostStates.some((host) => host.name === name && host.oldData && host.otherKeys === undefined);
  const { describeOldMember, describeAbandoned } = metaStoreTraits(plan.engine);
  const abandoned = survivors.filter(({ otherKeys }) => start === 'empty' && otherKeys > 0);
  return [
    ...plan.rebuild.logs.flatMap((log) =>
      log.decision === 'refuse' || log.decision === 'left out'
        ? log.problems.map(({ message }) => `Log ${log.logId} is ${log.verdict}: ${message}`)
        : [],
    ),
    ...problemsOfMaking(plan, plan.given),
    ...plan.members
      .filter(({ old, name }) => old && !isEmptyReplacement(name))
      .map(({ name, clientUrl, clusterId = '?' }) => describeOldMember(`${name} at ${clientUrl}`, clusterId)),
    ...abandoned.flatMap(({ name, otherKeys }) => describeAbandoned?.(name, otherKeys) ?? []),
  ];
}

function listAssumptions(plan: Body): readonly string[] {
  const { engine, rebuild, start, members } = plan;
  const common = [...rebuild.assumptions, ...listHostAssumptions(plan)];
  if (start === 'running') return common;
  const silent = members.filter(({ state, ended }) => state === 'silent' && ended !== true);
  return listOf(
    ...common,
    silent.length > 0 &&
      `The unreachable members (${silent.map(({ name }) => name).join(', ')}) are really down, and not ` +
        'merely unreachable from this machine. If a majority is still running, no recovery is needed.',
    metaStoreTraits(engine).assumption,
  );
}
