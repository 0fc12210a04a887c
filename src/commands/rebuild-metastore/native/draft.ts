import { digestOf } from '../../../core/canonical.ts';
import { largest, omitUndefined } from '../../../core/compare.ts';
import { listGiven, missingFlags } from '../../../core/consent.ts';
import type { BackedUpLoglet, Observation } from '../../../core/evidence.ts';
import type { LogId, Position, RecoveryId } from '../../../core/ids.ts';
import { chainDigest, endOfSegment, identityOf, type SnapshotPolicy } from '../../../core/native/chain.ts';
import { FIRST_GENERATION, type Generation, greatestGeneration } from '../../../core/native/generation.ts';
import { findMissingLogs, listLogsWithEvidence, type MissingLogs } from '../../../core/native/missingLogs.ts';
import { listOutsideChain } from '../../../core/native/outsideChain.ts';
import { recordedLocations } from '../../../core/native/pastLocations.ts';
import { backedUpOf } from '../../../core/native/reconstruct/beyondEnd.ts';
import { isDeadOnArrival, liveMembers } from '../../../core/native/reconstruct/candidates.ts';
import type { Consent } from '../../../core/native/reconstruct/consent.ts';
import { listSides } from '../../../core/native/reconstruct/holdings.ts';
import type { LogletInfo } from '../../../core/native/reconstruct/logletInfo.ts';
import { registerOf } from '../../../core/native/reconstruct/order.ts';
import type { LogPlan } from '../../../core/native/reconstruct/rebuild.ts';
import { type Reconstruction, reconstructLog } from '../../../core/native/reconstruct/reconstruct.ts';
import { findRoomProblem } from '../../../core/native/registerSize.ts';
import type { Draft } from '../../../plans/plan.ts';
import { type AssumingLog, assumptions, staleRepository, trustedTrim } from './assumptions.ts';
import {
  consentNeeded,
  describeSegments,
  describeServer,
  distinctSets,
  listAssumedZones,
} from './consent.ts';
import { registerIsRight } from './registerCheck.ts';
import type { RebuildPlan } from './schema.ts';

/**
 * The amount by which the rebuilt version exceeds the highest version seen, so that no cached chain anywhere
 * has a higher one.
 */
const VERSION_LIFT = 1_000;

export interface PlanInput {
  readonly observation: Observation;
  readonly clusterName: string;
  readonly consent: Consent;
  /** Generated at random for this run. */
  readonly recoveryId: RecoveryId;
  /** Set if the fence is already raised: the generation that it was raised with. */
  readonly generation?: Generation;
  /** The highest generation that any server had before the fence. Used only if `generation` is set. */
  readonly stood?: Generation;
  /**
   * Give every register the new generation, even a correct one, because the MetaStore that held it may come
   * back.
   */
  readonly renew?: boolean;
  /** A register with the right chain needs no rebuild, even if its last loglet accepts no appends. */
  readonly ignoresAppends?: boolean;
  /** Continue each log in a new loglet, even if the last one accepts appends. */
  readonly reconfigure?: boolean;
  /** The directory for the entries of a fork's discarded side. Required if a side is chosen. */
  readonly setAsideDir?: string;
}

/**
 * Plans the rebuild of a cluster's registers (protocol §5). Pure: the same evidence gives a byte-identical
 * plan.
 */
export function draftRebuild(input: PlanInput): Draft<RebuildPlan> {
  const { observation, consent } = input;
  const generation = input.generation ?? nextGeneration(observation, input.recoveryId);
  const planned = planLogs(input, generation);
  const unseen = findUnseenPlaces(observation, planned);
  const missingLogs = findMissingLogs(observation).named;
  return {
    schemaVersion: 1,
    kind: 'rebuild-metastore',
    cluster: { id: observation.clusterId, name: input.clusterName },
    generation,
    fenced: input.generation !== undefined,
    ...(input.reconfigure === true && { reconfigure: true as const }),
    assumptions: [...assumptions(input, planned, unseen), ...planned.flatMap(({ trusted }) => trusted)],
    ...(missingLogs.length > 0 && { missingLogs }),
    ...(unseen && { unlistedLogsMayBeOn: [...unseen.unheard, ...unseen.newDisks].sort() }),
    consent: {
      acceptLoss: [...consent.acceptLoss].sort(),
      acceptUnproven: [...consent.acceptUnproven].sort(),
      oldMetaStoreDestroyed: consent.oldMetaStoreDestroyed,
      repositoryDestroyed: consent.repositoryDestroyed ?? false,
      ...(consent.chosenSides && {
        chosenSides: [...consent.chosenSides].map(([logId, logletId]) => ({ logId, logletId })),
      }),
    },
    servers: observation.servers.map(describeServer),
    rejectedEvidence: [
      ...observation.rejected.map((one) => `${one.name}: ${one.problem}`),
      ...planned.flatMap(({ stale }) => stale),
    ],
    logs: planned.map(({ plan }) => plan),
  };
}

/**
 * Returns the places that could hide a whole log, unless the MetaStore knows every log and the plan leaves it
 * unchanged. An outdated register shows that the MetaStore is an old copy, which may lack whole logs too.
 */
function findUnseenPlaces(observation: Observation, planned: readonly PlannedLog[]): MissingLogs | undefined {
  const missing = findMissingLogs(observation);
  const isInDoubt = missing.mayBeUnnamed || planned.length === 0 || planned.some(({ isOpen }) => isOpen);
  return isInDoubt && missing.unheard.length + missing.newDisks.length > 0 ? missing : undefined;
}

/** Whether the plan would install a chain for some log, or refuse to rebuild one. */
export function isRebuildNeeded(input: PlanInput): boolean {
  const logs = planLogs(input, nextGeneration(input.observation, input.recoveryId));
  return logs.some(({ plan }) => plan.decision === 'install' || plan.decision === 'refuse');
}

/** One more than the largest number seen in the repository, the registers and all servers. */
function nextGeneration(observation: Observation, recoveryId: RecoveryId): Generation {
  const seen = greatestGeneration(generationsSeen(observation))?.number ?? 0;
  return { number: Math.max(seen, observation.numberTaken ?? 0) + 1, recoveryId };
}

function* generationsSeen(observation: Observation): Iterable<Generation> {
  for (const { chain } of observation.chains) yield chain.generation;
  for (const { answer } of observation.servers) {
    if (answer.kind !== 'answered') continue;
    if (answer.status.generation) yield answer.status.generation;
    for (const { descriptor } of answer.loglets) yield descriptor.generation;
    for (const trim of answer.trims) yield trim.generation;
  }
}

interface PlannedLog extends AssumingLog {
  /** True if the log's register is wrong, or gets a new value anyway. */
  readonly isOpen: boolean;
  readonly canWait: boolean;
  readonly isForked: boolean;
  readonly trusted: readonly string[];
  readonly stale: readonly string[];
}

function planLogs(input: PlanInput, generation: Generation): PlannedLog[] {
  const alone = planEach(input, generation, []);
  const forks = alone.flatMap(({ plan, isForked }) => (isForked ? plan : []));
  const all = forks.length === 0 ? alone : planEach(input, generation, forks);
  const hasWork = all.some(({ plan, isOpen }) => isOpen && plan.decision === 'install');
  return all.map((log): PlannedLog => {
    if (!hasWork) return log.isOpen ? log : { ...log, plan: nothingToDo(log.plan) };
    return log.canWait ? { ...log, plan: { ...log.plan, decision: 'left out' } } : log;
  });
}

/** Plans one log at a time, because a log's reconstruction takes many times the memory of its plan. */
function planEach(input: PlanInput, generation: Generation, forks: readonly LogPlan[]): PlannedLog[] {
  const { observation, consent } = input;
  const now = { stood: stoodBefore(input), forked: forks.map(({ logId }) => logId) };
  const later = behindFence(observation, generation);
  // The next recovery will not see a fork that this recovery resolves.
  const staying = forks.filter(({ decision }) => decision === 'refuse');
  const next = { stood: generation, forked: staying.map(({ logId }) => logId) };
  return listLogsWithEvidence(observation).map((logId) => {
    const rebuilt = reconstructLog(observation, logId, consent, now);
    const plan = planLog(input, generation, rebuilt);
    // Releasing the log from a destroyed repository is a change to apply, even if nothing else is wrong.
    const isReleased = plan.repositoryMissing !== undefined && consent.repositoryDestroyed === true;
    const isRight = !isReleased && registerIsRight(rebuilt, input);
    return {
      plan: isRight && plan.decision === 'install' ? { ...plan, renewed: true } : plan,
      isOpen: input.renew === true || !isRight,
      // A log that has a register cannot be left out, because the fence would block every later change to
      // that register.
      canWait:
        plan.decision === 'refuse' &&
        plan.registerBefore === null &&
        plan.repositoryMissing === undefined &&
        fingerprintLog(rebuilt) === fingerprintLog(reconstructLog(later, logId, consent, next)),
      isForked: plan.sides.length > 0 || rebuilt.isForkedOnServers,
      blindSpots: rebuilt.blindSpots,
      reliesOnRepository: rebuilt.reliesOnRepository,
      assumedZones: listAssumedZones(input, rebuilt, now),
      trusted: trustedTrim(rebuilt),
      stale: staleRepository(rebuilt),
    };
  });
}

/** Returns the observation that the next recovery will have of a log that this recovery leaves out. */
function behindFence(observation: Observation, generation: Generation): Observation {
  const { repository } = observation;
  return repository === undefined
    ? observation
    : { ...observation, repository: { ...repository, greatestClaim: generation } };
}

/** Hashes the parts of a log's reconstruction that a later generation could change. */
function fingerprintLog({ verdict, problems, segments, end, trimPoint }: Reconstruction): string {
  return digestOf({
    verdict,
    problems: problems.map(({ kind }) => kind),
    segments: segments.map(({ logletId, start, state }) => ({ logletId, start, state })),
    endProof: end?.proof.kind ?? 'none',
    trimPoint,
  });
}

function nothingToDo({ chain: _, renewed: __, ...plan }: LogPlan): LogPlan {
  return plan.decision === 'nothing left' ? plan : { ...plan, decision: 'nothing to do' };
}

/**
 * Returns the highest generation that existed before the fence. A recovery takes the number after the highest
 * that it saw, so the number before its own is a lower bound.
 */
function stoodBefore({ generation, stood }: PlanInput): Generation | undefined {
  if (generation === undefined) return undefined;
  const atLeast = { number: generation.number - 1, recoveryId: FIRST_GENERATION.recoveryId };
  return greatestGeneration(stood === undefined ? [atLeast] : [atLeast, stood]);
}

function findRestorableEnds(
  observation: Observation,
  rebuilt: Reconstruction,
): Pick<LogPlan, 'restorableTo' | 'outsideChainTo'> {
  const { logId, loss } = rebuilt;
  const findEnd = (loglets: readonly BackedUpLoglet[]): Position | undefined => {
    const end = loglets.reduce((most, { to }) => largest(most, to), 0n);
    return [...loss.lost, ...loss.possiblyLost].some(({ from }) => from < end) ? end : undefined;
  };
  const all = backedUpOf(observation, logId);
  const dismissed = observation.chains.flatMap(
    ({ chain }) => (chain.logId === logId && chain.dismissed) || [],
  );
  const outside = listOutsideChain(all, rebuilt, dismissed);
  const restorableTo = findEnd(all.filter((one) => !outside.includes(one)));
  return omitUndefined({ restorableTo, outsideChainTo: findEnd(outside) });
}

function planLog(input: PlanInput, generation: Generation, rebuilt: Reconstruction): LogPlan {
  const { observation, consent } = input;
  const before = registerOf(observation, rebuilt.logId);
  const version = rebuilt.versionSeen + VERSION_LIFT;
  const ruled = rebuilt.chain && snapshotRule(rebuilt.chain, input);
  const chain = ruled && { ...ruled.chain, generation, version, generationStart: version };
  const tooLarge = chain && findRoomProblem(chain, observation.registerLimit);
  // No consent can override a contradiction, and none is needed for a log that is left unchanged.
  const isOpen = rebuilt.verdict !== 'contradiction' && hasLoglets(rebuilt);
  const needs = isOpen ? consentNeeded(rebuilt, observation, recordedLocations(observation)) : [];
  const missing = needs.length === 0 ? [] : missingFlags({ needs, given: listGiven(consent) });
  const isRefused = rebuilt.verdict === 'contradiction' || chain === undefined || missing.length > 0;
  const decision = isRefused || tooLarge !== undefined ? 'refuse' : 'install';
  return {
    logId: rebuilt.logId,
    verdict: rebuilt.verdict,
    decision: hasLoglets(rebuilt) ? decision : 'nothing left',
    version,
    segments: describeSegments(rebuilt.segments),
    lastSegment: rebuilt.end?.last.state ?? 'none',
    endProof: rebuilt.end?.proof.kind ?? 'none',
    trimPoint: rebuilt.trimPoint,
    loss: rebuilt.loss,
    ...findRestorableEnds(observation, rebuilt),
    problems: rebuilt.problems.map((problem) => ({ ...problem, wouldSettle: problem.wouldSettle ?? [] })),
    wouldSettle: distinctSets(rebuilt.problems.flatMap((problem) => problem.wouldSettle ?? [])),
    changes: ruled?.changes ?? [],
    ...(ruled?.missing !== undefined && { repositoryMissing: ruled.missing }),
    ...(tooLarge !== undefined && { tooLarge }),
    needs,
    ...setAside(rebuilt),
    ...describeFork(rebuilt, generation, input),
    registerBefore: before === undefined ? null : identityOf(before),
    ...(chain && { chain }),
  };
}

/**
 * An interrupted creation leaves a loglet that was never used, and a log whose servers all lost their disks
 * may leave only a trim point. In both cases there is nothing to rebuild, and the other logs do not wait. If
 * an unreachable server later returns with more evidence, the log can be rebuilt then.
 */
function hasLoglets({ segments }: Reconstruction): boolean {
  return segments.length > 0;
}

/**
 * A log whose required repository is gone can no longer activate a successor. The requirement may be relaxed
 * only if the operator states that this repository will never be used as evidence again. Otherwise, a later
 * recovery that found the repository but none of this recovery's servers would mistake its newest snapshot
 * for the end of the chain.
 */
function snapshotRule(
  chain: NonNullable<Reconstruction['chain']>,
  { observation: { repository }, consent }: PlanInput,
): { chain: NonNullable<Reconstruction['chain']>; changes: string[]; missing?: string } {
  const { mode, repositoryId: missing } = chain.snapshots;
  if (mode !== 'required' || missing === undefined || missing === repository?.repositoryId)
    return { chain, changes: [] };
  const found =
    repository === undefined
      ? 'it was not found'
      : `another one, ${repository.repositoryId}, is at the configured address`;
  const required = `Snapshots are required in repository ${missing}, and ${found}`;
  if (consent.repositoryDestroyed !== true) {
    const change =
      `${required}: the log cannot be reconfigured, so it may stop accepting appends if a server fails. ` +
      'Bring that repository back, or confirm with --repository-destroyed that it is permanently lost.';
    return { chain, missing, changes: [change] };
  }
  const segments = chain.segments.map(({ snapshotRequired: _, ...segment }) => segment);
  const snapshots: SnapshotPolicy = {
    mode: 'best-effort',
    ...(repository && { repositoryId: repository.repositoryId }),
  };
  return {
    chain: { ...chain, segments, snapshots },
    missing,
    changes: [
      `${required}: snapshots become best-effort. Afterwards, run \`vlog-dr backup\` and ` +
        `\`vlog-dr reconfigure ${chain.logId}\` to bind the log to the configured repository.`,
    ],
  };
}

/**
 * Describes the sides of a fork. The file name contains the recovery id, so it cannot collide with another
 * file.
 */
function describeFork(
  { logId, branching, end, isForkedOnServers, chain }: Reconstruction,
  { recoveryId }: Generation,
  { setAsideDir, reconfigure = false }: PlanInput,
): Pick<LogPlan, 'sides' | 'setAsideIn' | 'extend'> {
  const isChosen = branching.decided.length > 0;
  const last = chain?.segments.at(-1);
  const hasEnded = last !== undefined && endOfSegment(last) !== undefined;
  const goesOn = isForkedOnServers || reconfigure || hasEnded;
  return {
    sides: listSides(branching),
    ...(isChosen && { setAsideIn: `${setAsideDir ?? '.'}/log-${logId}-${recoveryId}.jsonl` }),
    ...(goesOn && end?.last.state === 'active' && { extend: true as const }),
  };
}

function setAside(rebuilt: Reconstruction): Pick<LogPlan, 'orphans' | 'abandoned'> {
  const { branching, end } = rebuilt;
  const undecided = end?.proof.kind === 'none' ? end.proof.undecided : [];
  const left = [...branching.orphans, ...(end?.dropped ?? [])].map((info) => ({
    ...named(info),
    because: isDeadOnArrival(info) ? ('never activated' as const) : ('ruled out' as const),
  }));
  return {
    orphans: [...left, ...undecided.map((info) => ({ ...named(info), because: 'undecided' as const }))],
    abandoned: branching.abandoned.map(named),
  };
}

function named(info: LogletInfo) {
  return { logletId: info.logletId, servers: liveMembers(info).map((copy) => copy.serverId) };
}

/**
 * Hashes the plan's evidence and decisions, excluding anything that may change while a log accepts appends. A
 * register that was correct in the `reviewed` plan may have any later value by now, because logs are trimmed
 * and reconfigured all the time.
 */
export function fingerprintOf(plan: RebuildPlan, reviewed = plan): string {
  const renewed = new Set(reviewed.logs.flatMap((log) => (log.renewed ? log.logId : [])));
  return digestOf({
    generation: plan.generation,
    logs: plan.logs.map((log) => fingerprintPlan(log, renewed)),
  });
}

function fingerprintPlan(log: LogPlan, renewed: ReadonlySet<LogId>) {
  const { logId, verdict, decision, lastSegment, endProof, needs } = log;
  if (decision === 'left out') return { logId };
  const always = { logId, verdict, decision, lastSegment, endProof, needs, lost: log.loss.lost };
  if (renewed.has(logId)) return always;
  return {
    ...always,
    version: log.version,
    registerBefore: log.registerBefore,
    trimPoint: log.trimPoint,
    segments: log.segments.map(({ index, logletId, start }) => ({ index, logletId, start })),
    orphans: log.orphans.map((orphan) => orphan.logletId),
    chain: log.chain === undefined ? null : chainDigest(log.chain),
  };
}
