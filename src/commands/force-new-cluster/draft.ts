import {
  type Consents,
  encodeConsent,
  hasConsent,
  listGiven,
  missingFlags,
  planConsents,
} from '../../core/consent.ts';
import { REFILL_EFFECT } from '../../core/findings/native/checks/startedEmpty.ts';
import type { RecoveryId } from '../../core/ids.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { type Chain, identityOf } from '../../core/native/chain.ts';
import type { Consent } from '../../core/native/reconstruct/consent.ts';
import { describeLosses } from '../../core/placement/losses.ts';
import { assessPlacement } from '../../core/placement/members.ts';
import { type Tolerance, toleratedQuorumLoss } from '../../core/placement/tolerance.ts';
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

type Start = ForceNewClusterPlan['start'];
type RebuildPlanner = (input: PlanInput) => RebuildPlan;
type Body = Omit<ForceNewClusterPlan, 'planId' | 'actions' | 'problems' | 'assumptions'>;

/**
 * Plans the steps that bring back a MetaStore (protocol §5). Pure: the same evidence gives a byte-identical
 * plan. `planRebuild` is passed in because its module also applies plans, which this file must not import.
 */
export function draftForceNewCluster(
  input: ForceNewClusterInput,
  planRebuild: RebuildPlanner,
): Draft<ForceNewClusterPlan> {
  const { cluster, remains, recoveryId } = input;
  const { engine, chosen, serving } = remains;
  const start = chooseStart(remains);
  const rebuild = chooseRebuild(input, start, planRebuild);
  const placed = placeMembers({ ...input, ...remains }, start);
  const { unread: _, ...unchanged } = placed;
  // A plan that changes nothing gives up no data.
  const placement = isIdle(rebuild) && !changesMembers(placed) ? unchanged : placed;
  const quorumMembers = listQuorumMembers(remains, placement);
  const members = remains.members.map((member) => describeMember(member, serving));
  const consents = collectConsents(input, { start, members, rebuild }, placement);
  const body: Body = {
    schemaVersion: 1,
    kind: 'force-new-cluster',
    cluster,
    decision: decide(rebuild, placement, consents),
    engine,
    start,
    hands: remains.controlledBy,
    members,
    survivors: remains.survivors.map((one) =>
      describeSurvivor(one, identifyRegisters(one.contents?.chains), one === chosen),
    ),
    stale: chosen === undefined ? [] : findStale(chosen, rebuild),
    // The token is unique to this recovery, so any member that has it was created by this recovery.
    token: `${cluster.id}-${recoveryId}`,
    ...placement,
    ...(engine !== 'file' && { placement: assessPlacement(quorumMembers) }),
    rebuild,
    needs: consents.needs,
    given: consents.given,
  };

  const servesEmptyStore = serving.length > 0 && remains.observation.registers.length === 0;
  const isRefilled = servesEmptyStore && rebuild.logs.length > 0;
  const inputs = listMissingCopies(body, isRefilled);
  return {
    ...body,
    ...(inputs.length > 0 && { inputs }),
    problems: listOf(...findProblems(body), checkTolerance(quorumMembers, input.tolerance)),
    assumptions: listOf(...listAssumptions(body), isRefilled && REFILLED),
  };
}

export const REFILLED = `The MetaStore serves without registers, and no other data survives. ${REFILL_EFFECT}`;

function chooseStart({ engine, serving, chosen }: Remains): Start {
  // A MetaStore in a file has no members to start.
  if (engine === 'file' || serving.length > 0) return 'running';
  return chosen === undefined ? 'empty' : 'survivor';
}

function chooseRebuild(input: ForceNewClusterInput, start: Start, planRebuild: RebuildPlanner): RebuildPlan {
  const { cluster, remains, consent, recoveryId, replace = [] } = input;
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
  const replacesMember = start === 'running' && replace.length > 0;
  if (replacesMember) {
    const withoutFencing = planRebuild({ ...request, ignoresAppends: true });
    if (isIdle(withoutFencing)) return withoutFencing;
  }
  return planRebuild(request);
}

function isIdle({ logs }: RebuildPlan): boolean {
  return logs.every(({ decision }) => decision === 'nothing to do');
}

/** Combines the consents for the logs, for an old MetaStore that may still serve, and for the data on the hosts. */
function collectConsents(
  { consent, setAside = [] }: ForceNewClusterInput,
  { start, members, rebuild }: Pick<Body, 'start' | 'members' | 'rebuild'>,
  placement: Placement,
): Consents {
  const forLogs = rebuild.logs.flatMap((log) => log.needs);
  const mayOldStoreServe = mayServeElsewhere({ ...placement, members, start }).length > 0;
  const forOldStore = mayOldStoreServe ? [encodeConsent({ kind: 'old-metastore-destroyed' })] : [];
  const forHosts = planConsents(listHostRisks(placement), ({ subject }) => setAside.includes(subject));
  return {
    needs: [...new Set([...forLogs, ...forOldStore, ...forHosts.needs])],
    given: [...listGiven(consent), ...forHosts.given],
  };
}

function decide(rebuild: RebuildPlan, placement: Placement, consents: Consents): Body['decision'] {
  const missing = missingFlags(consents);
  if (hasConsent(missing, 'old-metastore-destroyed') || hasConsent(missing, 'set-aside')) return 'refuse';
  // The rebuild has already checked the consents of each log.
  if (rebuild.logs.some((log) => log.decision === 'refuse')) return 'refuse';
  if (isIdle(rebuild) && !changesMembers(placement)) return 'nothing to do';
  return 'apply';
}

type QuorumMember = ReturnType<typeof placedMember>;

/**
 * Lists the members that the MetaStore has after the plan. They include existing members that are unreachable,
 * which neither serve nor get added, but count in the quorum size.
 */
function listQuorumMembers({ serving, members }: Remains, placement: Placement): QuorumMember[] {
  const peers = new Set(serving.flatMap((one) => one.peers));
  const planned = [...listPlaced(placement), ...(placement.removals ?? [])];
  const plannedNames = new Set(planned.map(({ name }) => name));
  const unreachable = members.filter(({ name, peerUrl }) => peers.has(peerUrl) && !plannedNames.has(name));
  const present = listPlaced({ ...placement, additions: [] });
  return [...present, ...unreachable, ...placement.additions].map(placedMember);
}

/** Returns a problem if a failure that the configuration requires to be survived would cost the majority. */
function checkTolerance(members: QuorumMember[], tolerance: Tolerance | undefined): string | undefined {
  if (tolerance === undefined || members.length === 0) return undefined;
  const losses = toleratedQuorumLoss(members, tolerance);
  if (losses === undefined) return undefined;
  return (
    'With its members in these locations, the MetaStore may lose its majority after the loss ' +
    `of ${describeLosses(losses)}, which the configuration requires it to survive.`
  );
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

/** Returns the problems that the operator should know about before confirming. */
function findProblems(plan: Body): string[] {
  return [
    ...describeUnrecoveredLogs(plan.rebuild),
    ...problemsOfMaking(plan, plan.given),
    ...describeOldMembers(plan),
    ...describeAbandonedKeys(plan),
  ];
}

function describeUnrecoveredLogs({ logs }: RebuildPlan): string[] {
  const unrecovered = logs.filter(({ decision }) => decision === 'refuse' || decision === 'left out');
  return unrecovered.flatMap(({ logId, verdict, problems }) =>
    problems.map(({ message }) => `Log ${logId} is ${verdict}: ${message}`),
  );
}

function describeOldMembers({ engine, members, hostStates = [] }: Body): string[] {
  const { describeOldMember } = metaStoreTraits(engine);
  const isEmptyReplacement = (name: string): boolean =>
    hostStates.some((host) => host.name === name && host.oldData && host.otherKeys === undefined);
  return members
    .filter(({ old, name }) => old && !isEmptyReplacement(name))
    .map(({ name, clientUrl, clusterId = '?' }) => describeOldMember(`${name} at ${clientUrl}`, clusterId));
}

/** A MetaStore that starts empty lacks the keys that other applications had stored in the survivors. */
function describeAbandonedKeys({ engine, start, survivors }: Body): string[] {
  const { describeAbandoned } = metaStoreTraits(engine);
  if (start !== 'empty' || describeAbandoned === undefined) return [];
  return survivors
    .filter(({ otherKeys }) => otherKeys > 0)
    .map(({ name, otherKeys }) => describeAbandoned(name, otherKeys));
}

function listAssumptions(plan: Body): readonly string[] {
  const { engine, rebuild, start, members } = plan;
  const common = [...rebuild.assumptions, ...listHostAssumptions(plan)];
  if (start === 'running') return common;
  const unreachable = members.filter(({ state, ended }) => state === 'silent' && ended !== true);
  return listOf(
    ...common,
    unreachable.length > 0 &&
      `The unreachable members (${unreachable.map(({ name }) => name).join(', ')}) are really down, and not ` +
        'merely unreachable from this machine. If a majority is still running, no recovery is needed.',
    metaStoreTraits(engine).assumption,
  );
}
