import { sha256 } from '../../../core/canonical.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { hasConsent, planConsents, type Risk } from '../../../core/consent.ts';
import { listVersions, type RegisterSet } from '../../../core/registerSet.ts';
import { PARTITIONS_DIVERGE } from '../../../core/restate/application/applicationText.ts';
import { PRODUCERS_WOULD_SKIP } from '../../../core/restate/application/producers.ts';
import { logletName } from '../../../core/restate/logs/loglets.ts';
import { findHeldLogs } from '../../../core/restate/nodes/inspection.ts';
import { compareRecoveries } from '../../../core/restate/nodes/lostMajority.ts';
import { compareWithBackups } from '../../../core/restate/rebuild/backedUp.ts';
import { registersForInspection, withoutLost } from '../../../core/restate/rebuild/giveUp.ts';
import type { PlannedRegister } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { type RebuiltSet, rebuildSet, verdictOfSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import { guessedSequencers } from '../../../core/restate/rebuild/sequencers.ts';
import {
  findLiftedFreezes,
  listEmptiedNodes,
  nodeIdAt,
  sameAddress,
} from '../../../core/restate/rebuild/setEvidence.ts';
import { withholdDeployments } from '../../../core/restate/rebuild/withheldDeployments.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, NODES, toServerId } from '../../../core/restate/values.ts';
import { listOf, momentText } from '../../../core/text.ts';
import {
  changesMembers,
  describeMember,
  describeSurvivor,
  leavesWork,
  type MembersRequest,
  placeMembers,
  problemsOfMaking,
} from '../../../engines/metastore/newCluster/plan.ts';
import { listHostAssumptions, listMissingCopies } from '../../../engines/metastore/newCluster/problems.ts';
import type { EtcdRemains } from '../../../engines/metastore/restateRemains.ts';
import { registerValue } from '../../../engines/restate/format/encode.ts';
import { HANDOVER } from '../../../engines/restate/format/placeholders.ts';
import type { RestateExtra, RestateObservation } from '../../../engines/restate/observe/observe.ts';
import type { Draft } from '../../../plans/plan.ts';
import { unsignedAssumption } from '../../../plans/text.ts';
import { consentNeeded, describeLog, isGiven, type RegistersConsent } from './consent.ts';
import { planEventSources, rewindsCluster, withPausedSubscriptions } from './eventSources.ts';
import type { RebuildObservation } from './observe.ts';
import { describeOnlyCopy, discardRisk } from './onlyCopies.ts';
import { describeEnds, handOver, listPendingLogs, withHandedOver, withoutLateCopy } from './pendingEnds.ts';
import type { NewEtcd, RegistersPlan } from './schema.ts';

export interface RegistersPlanInput {
  readonly command: RegistersPlan['command'];
  readonly observation: RebuildObservation;
  readonly consent: RegistersConsent;
  readonly stated: RestateExtra['stated'];
  /** Set if a new etcd is created from the remains of the old one. */
  readonly newEtcd?: NewEtcd | undefined;
  /** Plan the registers of the inspection instead of the final ones. */
  readonly isInspection?: boolean;
}

/**
 * A plan and its register values. The values are kept out of the plan, because they may contain the secrets
 * of services.
 */
interface PlannedSet {
  readonly plan: Draft<RegistersPlan>;
  readonly values: RegisterSet;
}

/** Plans the steps that make all registers correct again. Pure: the same evidence gives the same plan. */
export function draftRegisters(input: RegistersPlanInput): PlannedSet {
  const { observation, command, consent, stated, newEtcd } = input;
  const { evidence, backedUp, ignoredRegisters = [] } = observation;
  const { missing = [], archivedUntil } = observation.lostMajority ?? {};
  const whole = rebuildSet(evidence);
  const rebuilt = compareWithBackups(withoutLost(whole, evidence), evidence, backedUp?.ends ?? []);
  const repositoryAhead = rebuilt.shortLogs.length > 0 && {
    logs: rebuilt.shortLogs,
    ...omitUndefined({ dataUntil: backedUp?.dataUntil }),
  };
  const inForce = withholdDeployments(
    input.isInspection ? registersForInspection(whole, rebuilt, evidence) : rebuilt.registers,
    evidence.sets,
  );
  const isRewound = rewindsCluster(rebuilt.logs, observation);
  const written = isRewound ? inForce.map(withPausedSubscriptions) : inForce;
  const { sources, assumptions: ofSources } = planEventSources(observation, isRewound && !input.isInspection);
  const values = new Map(written.map((register) => [register.key, registerValue(register)]));
  const registers = written.map((register) => plannedRegister(register, values, observation));
  const verdict = verdictOfSet(rebuilt);
  const nodes = planNodes(observation, rebuilt);
  const pending = listPendingLogs(rebuilt.logs, nodes, observation);
  // An operator who has already accepted a log's risk does not want the run to stop for it.
  const isChecked = (logId: number): boolean =>
    pending.some((log) => log.logId === logId) &&
    !isGiven({ kind: 'accept-unproven', subject: `${logId}` }, consent, rebuilt.nodes);
  const needsRestart =
    input.isInspection === true || (sources.subscriptions ?? sources.producers) !== undefined;
  const extras = withHandedOver(
    { unknowns: rebuilt.unknowns, ...planExtraSteps(rebuilt, observation, needsRestart) },
    observation.handover,
  );
  const isUnchanged = newEtcd === undefined && registers.every(({ action }) => action === 'keep');
  // A plan with other work leaves the only copies alone, so that an urgent repair never requires giving them up.
  const onlyCopies = (observation.onlyCopies ?? []).filter(
    ({ key }) => isUnchanged || isGiven(discardRisk(key), consent, rebuilt.nodes),
  );
  // No consent can override a contradiction, and a plan that writes nothing guesses nothing.
  const risks =
    verdict === 'contradiction'
      ? []
      : [
          ...consentNeeded(rebuilt, extras.unknowns, { observation, newEtcd, isChecked }),
          ...onlyCopies.map(({ key }) => discardRisk(key)),
          ...listOf<Risk>(sources.producers && { kind: 'producers-stopped' }),
        ].filter(({ kind }) => !isUnchanged || kind !== 'accept-unproven');
  const inputs = [
    ...rebuilt.problems.flatMap(({ input }) => input ?? []),
    ...(newEtcd === undefined ? [] : listMissingCopies(newEtcd)),
  ];
  const { needs, given } = planConsents(risks, (risk) =>
    risk.kind === 'set-aside'
      ? newEtcd?.setAside?.includes(risk.subject) === true
      : isGiven(risk, consent, rebuilt.nodes),
  );
  const guessed = guessedSequencers(rebuilt.logs);
  const ends = [
    ...new Set(
      pending.flatMap((log) => [
        ...(log.undecided?.loglets ?? []),
        ...(log.toCopy ? [log.toCopy.logletId] : []),
      ]),
    ),
  ];
  const { kind, state, detail } = observation.store;
  const body: Omit<RegistersPlan, 'planId' | 'actions' | 'assumptions' | 'decision' | 'problems'> = {
    schemaVersion: 1,
    kind: 'rebuild-registers',
    command,
    cluster: {
      id: rebuilt.identity?.fingerprint.toString() ?? 'unknown',
      name: observation.evidence.configured.name,
    },
    verdict,
    store: { kind, state, ...(detail !== undefined && { detail }) },
    hands: observation.controlledBy,
    registers,
    logs: rebuilt.logs.map((log) => describeLog(withoutLateCopy(log, pending), registers)),
    nodes,
    ...(guessed.length > 0 && { guessedSequencers: guessed.map(logletName) }),
    ...(ends.length > 0 && { calculatedEnds: ends.map(logletName) }),
    ...extras,
    ...(repositoryAhead && { repositoryAhead }),
    ...(archivedUntil !== undefined && { restoreAdvised: { archivedUntil } }),
    ignoredRegisters,
    ...sources,
    stated: planned(stated),
    ...(newEtcd !== undefined && { newEtcd }),
    needs,
    given,
    ...(inputs.length > 0 && { inputs }),
  };
  const decision = decide(body);
  const problems = [
    ...describeRepositoryAhead(body),
    ...(archivedUntil === undefined ? [] : [compareRecoveries({ missing, archivedUntil })]),
    ...findProblems(rebuilt, observation, { ...body, decision }),
    ...describeEnds(body),
    ...listOf(sources.producers && PRODUCERS_WOULD_SKIP),
    ...onlyCopies.map(describeOnlyCopy),
    ...(newEtcd === undefined ? [] : problemsOfMaking(newEtcd, given)),
  ];
  const decided = { ...body, decision, problems };
  if (ends.length > 0) values.set(HANDOVER, handOver(extras, values, evidence, rebuilt.logs));
  const assumptions = [...listAssumptions(decided, observation), ...ofSources];
  return { plan: { ...decided, assumptions }, values };
}

function describeRepositoryAhead({ repositoryAhead }: Pick<RegistersPlan, 'repositoryAhead'>): string[] {
  if (repositoryAhead === undefined) return [];
  const { dataUntil } = repositoryAhead;
  const advice =
    dataUntil === undefined
      ? 'The repository has only their metadata. Look for the old disks, or for copies of the volumes.'
      : `The repository has the data up to ${momentText(dataUntil)}. ` +
        'Restore it instead: `vlog-dr restore --to latest`.';
  return [`The nodes have lost records and service state, and a rebuild does not bring them back. ${advice}`];
}

/** The fields of a plan that call for steps beyond writing the registers. */
function planExtraSteps(
  { registers, inspection }: RebuiltSet,
  observation: RestateObservation,
  needsRestart: boolean,
): Pick<RegistersPlan, 'guessedFeatures' | 'inspection' | 'releasesHeldLogs' | 'frozenElections'> {
  const { evidence, store } = observation;
  const nodes = registers.find(({ key }) => key === NODES)?.content;
  const isGuessed =
    nodes?.kind === 'nodes' && nodes.base === undefined && evidence.stated.features === undefined;
  // Fillers can be stored only on nodes that have joined, and nodes can join only if the store serves.
  const isInspected =
    inspection !== undefined &&
    (inspection.partitions.length > 0 || store.state !== 'serves' || needsRestart);
  const frozenElections = findLiftedFreezes(registers);
  return {
    ...(isGuessed && { guessedFeatures: nodes.nodes.features }),
    ...(isInspected && { inspection }),
    ...(releasesHeldLogs(observation) && { releasesHeldLogs: true }),
    ...(frozenElections.length > 0 && { frozenElections }),
  };
}

function releasesHeldLogs({ evidence: { stated, sets } }: RestateObservation): boolean {
  return stated.lost === undefined && findHeldLogs(newestCopy(CHAINS, sets)?.set).length > 0;
}

function planned({ nodes, lost, ...stated }: RestateExtra['stated']): RegistersPlan['stated'] {
  return { ...stated, nodes: [...nodes], ...(lost !== undefined && { lost: [...lost] }) };
}

function plannedRegister(
  { key, from, version: wanted }: RebuiltSet['registers'][number],
  values: RegisterSet,
  { store }: RestateObservation,
): PlannedRegister {
  const value = values.get(key);
  const version = value?.version ?? wanted;
  const before = store.registers.get(key);
  const digest = sha256(value?.bytes ?? new Uint8Array());
  // Compare versions, not bytes. The same version means the same value, but the engine may have re-encoded
  // it.
  const isThere = before?.version === version;
  return { key, from, version, digest, action: isThere ? 'keep' : 'write', before: before?.version ?? null };
}

function decide(plan: Omit<Body, 'decision' | 'problems'>): RegistersPlan['decision'] {
  if (plan.verdict === 'contradiction' || plan.needs.length > plan.given.length) return 'refuse';
  if (plan.newEtcd !== undefined && changesMembers(plan.newEtcd)) return 'apply';
  if (plan.store.kind !== 'builtin' && plan.store.state === 'lost') return 'refuse';
  if (plan.ignoredRegisters?.length) return 'apply';
  return plan.registers.every(({ action }) => action === 'keep') ? 'nothing to do' : 'apply';
}

function findProblems(
  rebuilt: RebuiltSet,
  { store, damaged }: RestateObservation,
  { decision, newEtcd, calculatedEnds }: Pick<RegistersPlan, 'decision' | 'newEtcd' | 'calculatedEnds'>,
): string[] {
  const isSilent = newEtcd === undefined && store.state === 'lost' && decision === 'refuse';
  const found = [...rebuilt.problems, ...rebuilt.logs.flatMap((log) => log.problems)];
  return listOf(
    isSilent &&
      store.kind === 'object-store' &&
      `The object store is not reachable through any node (${store.detail ?? 'no answer'}). ` +
        'Make its bucket reachable for the nodes, creating an empty one if it is gone, and plan again. ' +
        'Do not restart any node before that, because it would lose its cached metadata.',
    isSilent &&
      store.kind === 'etcd' &&
      `The etcd is unreachable (${store.detail ?? 'no answer'}). If any etcd data survives, run ` +
        '`vlog-dr force-new-cluster` to build a new cluster from it. Otherwise, start an empty etcd on ' +
        "every address that the nodes' configuration lists, and plan again. Do not restart any node before " +
        'that: a node that cannot reach one of its etcd addresses exits and loses its cached metadata.',
    // One sentence stands for the pending problems of all logs.
    ...new Set(found.flatMap(({ message, isPending }) => (isPending && calculatedEnds ? [] : message))),
    rebuilt.logs.some(({ application }) => application !== undefined) && PARTITIONS_DIVERGE,
    ...damaged,
  );
}

type Body = Omit<RegistersPlan, 'planId' | 'actions' | 'assumptions'>;

/**
 * Lists the nodes with their reported state, and marks those that must give up their part of a lost built-in
 * store.
 */
function planNodes(observation: RestateObservation, rebuilt: RebuiltSet): RegistersPlan['nodes'] {
  const { nodes, evidence, locations, store, controlledBy } = observation;
  const isStoreReplaced = store.kind === 'builtin' && store.state === 'lost';
  const emptied = listEmptiedNodes(rebuilt.nodes, evidence);
  return nodes.map(({ address, answer }) => {
    const id = nodeIdAt(evidence, rebuilt.nodes, address);
    const known = rebuilt.nodes.find((node) => node.id === id);
    const node = locations.find((one) => sameAddress(one.address, address));
    const isWaiting = answer.kind === 'answered' && answer.ident.metadataServer === 'AWAITING_PROVISIONING';
    // An unreachable node's directory is also moved aside if it is on this machine, so that the node cannot
    // return with the old store.
    const observed = evidence.observed.find((one) => sameAddress(one.address, address));
    const isWithinReach =
      answer.kind === 'answered' || (controlledBy === 'tool' && observed?.marker !== undefined);
    // A node that holds no part of the store keeps running, because it serves calls and would lose its cache
    // if it stopped.
    const roles = answer.kind === 'answered' ? answer.ident.roles : known?.roles;
    const holdsPart = roles === undefined || roles.includes('metadata-server');
    const setAside = isStoreReplaced && holdsPart && !isWaiting && isWithinReach;
    // Nodes whose logs are shortened, and leaders whose records are skipped, need a restart. Otherwise they
    // would continue with their in-memory state.
    const isShortened =
      (evidence.stated.lost !== undefined || releasesHeldLogs(observation)) && answer.kind === 'answered';
    const isRestarted = id !== undefined && (rebuilt.passedOver.has(id) || isShortened);
    return {
      ...(id !== undefined && { id: toServerId(id) }),
      name: node?.name ?? known?.name ?? address,
      address,
      state: answer.kind === 'answered' ? answer.ident.status : 'silent',
      setAside,
      ...(emptied.some((one) => one.id === id) && { emptied: true as const }),
      ...(isRestarted && !setAside && { restart: true as const }),
    };
  });
}

/** Returns the assumptions on which the plan depends. They are printed with the plan. */
function listAssumptions(plan: Body, { evidence, usesUnsigned }: RestateObservation): string[] {
  const names = plan.nodes.map(({ name }) => name).join(', ');
  const completed = plan.logs.some((log) => log.completed > 0);
  const { replication } = evidence.stated;
  return listOf(
    `These are all the log-servers of this cluster that may hold records: ${names}.`,
    'Every acknowledged record is still on one of them. That may be untrue if several disks are older copies.',
    'No other control plane writes to the old store, and `restatectl provision` is not run.',
    ...unsignedAssumption({ isSigned: !usesUnsigned }),
    completed &&
      'No log has four consecutive empty loglets, ' +
        'and no recovery has shortened a log since the newest copy of its chain.',
    completed &&
      replication !== undefined &&
      'The replication that you specified is the one that these loglets had.',
    ...(plan.newEtcd === undefined ? [] : listHostAssumptions(plan.newEtcd)),
    plan.newEtcd !== undefined &&
      plan.newEtcd.start !== 'running' &&
      'You stop any member of the old etcd cluster that returns. ' +
        'It cannot join the new cluster, but the nodes would still query it.',
    plan.newEtcd === undefined &&
      hasConsent(plan.given, 'old-metastore-destroyed') &&
      'The unreachable nodes never return with their copy of the old store: ' +
        'you move it aside before starting them.',
  );
}

/**
 * Plans how to create an etcd with a majority from the remains of the old one. Returns `undefined` if the
 * etcd already has a majority and no member needs to be added.
 */
export function planNewEtcd(
  remains: EtcdRemains,
  { growTo, token, replace = [], setAside = [] }: MembersRequest & { readonly token: string },
): NewEtcd | undefined {
  const { members, serving, survivors, chosen } = remains;
  const start = serving.length > 0 ? 'running' : chosen === undefined ? 'empty' : 'survivor';
  const placement = placeMembers({ ...remains, engine: 'etcd', growTo, replace, setAside }, start);
  const planned: NewEtcd = {
    start,
    token,
    growTo,
    members: members.map((member) => describeMember(member, serving)),
    survivors: survivors.map((one) =>
      describeSurvivor(one, listVersions(one.contents?.registers ?? new Map()), one === chosen),
    ),
    ...placement,
  };
  return changesMembers(planned) || leavesWork(planned) ? planned : undefined;
}
