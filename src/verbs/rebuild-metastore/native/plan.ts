import { digestOf } from '../../../core/canonical.ts';
import { chainDigest, endOfSegment, identityOf, type SnapshotPolicy } from '../../../core/chain.ts';
import type { Observation } from '../../../core/evidence.ts';
import { outdated } from '../../../core/findings/outdated.ts';
import { FIRST_GENERATION, type Generation, greatestGeneration } from '../../../core/generation.ts';
import type { LogId, RecoveryId } from '../../../core/ids.ts';
import type { Consent } from '../../../core/reconstruct/consent.ts';
import { isDeadOnArrival, liveMembers } from '../../../core/reconstruct/end.ts';
import { listSides } from '../../../core/reconstruct/holdings.ts';
import type { LogletInfo } from '../../../core/reconstruct/logletInfo.ts';
import { registerOf } from '../../../core/reconstruct/order.ts';
import { logsIn, type Reconstruction, reconstructLog } from '../../../core/reconstruct/reconstruct.ts';
import type { Draft } from '../../../plans/plan.ts';
import {
  assumptions,
  consentNeeded,
  describeSegments,
  describeServer,
  distinctSets,
  isGiven,
  staleRepository,
  trustedTrim,
} from './consent.ts';
import type { LogPlan, RebuildPlan } from './schema.ts';

/** How far the rebuilt version lies above everything seen: nothing that was cached anywhere is ever above it. */
const VERSION_LIFT = 1_000;

export interface PlanInput {
  readonly observation: Observation;
  readonly clusterName: string;
  readonly consent: Consent;
  /** Drawn by this run. */
  readonly recoveryId: RecoveryId;
  /** Given when the fence already stands: the generation that it was raised with. */
  readonly generation?: Generation;
  /** Then: the greatest under which a server stood before it. */
  readonly stood?: Generation;
  /** Every register gets the new generation, also one that is right: the MetaStore that it was in may come back. */
  readonly renew?: boolean;
  /** Go on in a new loglet also where the last one takes appends. */
  readonly reconfigure?: boolean;
  /** The directory for entries of a side that is not kept; needed where a side is chosen. */
  readonly setAsideDir?: string;
}

/** What will be done to rebuild the registers of a cluster (protocol §5). Pure: same evidence, same bytes. */
export function draftRebuild(input: PlanInput): Draft<RebuildPlan> {
  const { observation, consent } = input;
  const generation = input.generation ?? nextGeneration(observation, input.recoveryId);
  const { logs, trusted, stale } = planLogs(input, generation);
  return {
    schemaVersion: 1,
    kind: 'rebuild-metastore',
    cluster: { id: observation.clusterId, name: input.clusterName },
    generation,
    fenced: input.generation !== undefined,
    ...(input.reconfigure === true && { reconfigure: true as const }),
    assumptions: [...assumptions(input, logs), ...trusted],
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
    rejectedEvidence: [...observation.rejected.map((one) => `${one.name}: ${one.problem}`), ...stale],
    logs,
  };
}

/** Whether the plan would change a register, or refuse to. */
export function isRebuildNeeded(input: PlanInput): boolean {
  const { logs } = planLogs(input, nextGeneration(input.observation, input.recoveryId));
  return logs.some(({ decision }) => decision === 'install' || decision === 'refuse');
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

interface Planned {
  readonly plan: LogPlan;
  /** Something is wrong with its register, or it gets a new value anyway. */
  readonly isOpen: boolean;
  readonly canWait: boolean;
  readonly isForked: boolean;
  readonly trusted: readonly string[];
  readonly stale: readonly string[];
}

function planLogs(
  input: PlanInput,
  generation: Generation,
): { readonly logs: LogPlan[]; readonly trusted: readonly string[]; readonly stale: readonly string[] } {
  const alone = planEach(input, generation, []);
  const forks = alone.flatMap(({ plan, isForked }) => (isForked ? plan : []));
  const all = forks.length === 0 ? alone : planEach(input, generation, forks);
  const hasWork = all.some(({ plan, isOpen }) => isOpen && plan.decision === 'install');
  const logs = all.map(({ plan, isOpen, canWait }): LogPlan => {
    if (!hasWork) return isOpen ? plan : nothingToDo(plan);
    return canWait ? { ...plan, decision: 'left out' } : plan;
  });
  return { logs, trusted: all.flatMap((one) => one.trusted), stale: all.flatMap((one) => one.stale) };
}

/** Log by log: what one was rebuilt from takes many times the memory of its plan. */
function planEach(input: PlanInput, generation: Generation, forks: readonly LogPlan[]): Planned[] {
  const { observation, consent } = input;
  const now = { stood: stoodBefore(input), forked: forks.map(({ logId }) => logId) };
  const later = behindFence(observation, generation);
  // The next recovery will not see a fork that this one ends.
  const staying = forks.filter(({ decision }) => decision === 'refuse');
  const next = { stood: generation, forked: staying.map(({ logId }) => logId) };
  return logsIn(observation).map((logId) => {
    const rebuilt = reconstructLog(observation, logId, consent, now);
    const plan = planLog(input, generation, rebuilt);
    // What the operator consented to is something to do, though nothing else is wrong.
    const isReleased = plan.repositoryMissing !== undefined && consent.repositoryDestroyed === true;
    const isRight = !isReleased && registerIsRight(rebuilt, observation);
    return {
      plan: isRight && plan.decision === 'install' ? { ...plan, renewed: true } : plan,
      isOpen: input.renew === true || !isRight,
      // Whoever has a register could not change it any more: the fence locks it out.
      canWait:
        plan.decision === 'refuse' &&
        plan.registerBefore === null &&
        plan.repositoryMissing === undefined &&
        fingerprintLog(rebuilt) === fingerprintLog(reconstructLog(later, logId, consent, next)),
      isForked: plan.sides.length > 0 || rebuilt.isForkedOnServers,
      trusted: trustedTrim(rebuilt),
      stale: staleRepository(rebuilt),
    };
  });
}

/** What the next recovery will see of a log that this one leaves out. */
function behindFence(observation: Observation, generation: Generation): Observation {
  const { repository } = observation;
  return repository === undefined
    ? observation
    : { ...observation, repository: { ...repository, greatestClaim: generation } };
}

/** What a rebuild finds of a log, as far as a later generation could change it. */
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

/** A recovery takes the number after the largest it saw. */
function stoodBefore({ generation, stood }: PlanInput): Generation | undefined {
  if (generation === undefined) return undefined;
  const atLeast = { number: generation.number - 1, recoveryId: FIRST_GENERATION.recoveryId };
  return greatestGeneration(stood === undefined ? [atLeast] : [atLeast, stood]);
}

function planLog(input: PlanInput, generation: Generation, rebuilt: Reconstruction): LogPlan {
  const { observation, consent } = input;
  const before = registerOf(observation, rebuilt.logId);
  const version = rebuilt.versionSeen + VERSION_LIFT;
  const ruled = rebuilt.chain && snapshotRule(rebuilt.chain, input);
  const chain = ruled && { ...ruled.chain, generation, version, generationStart: version };
  // Nobody can consent to a contradiction, nor need to for a log that is left as it is.
  const isOpen = rebuilt.verdict !== 'contradiction' && hasLoglets(rebuilt);
  const needs = isOpen ? consentNeeded(rebuilt, observation) : [];
  const missing = needs.filter((flag) => !isGiven(flag, consent));
  return {
    logId: rebuilt.logId,
    verdict: rebuilt.verdict,
    decision: !hasLoglets(rebuilt)
      ? 'nothing left'
      : rebuilt.verdict === 'contradiction' || chain === undefined || missing.length > 0
        ? 'refuse'
        : 'install',
    version,
    segments: describeSegments(rebuilt.segments),
    lastSegment: rebuilt.end?.last.state ?? 'none',
    endProof: rebuilt.end?.proof.kind ?? 'none',
    trimPoint: rebuilt.trimPoint,
    loss: rebuilt.loss,
    problems: rebuilt.problems.map((problem) => ({ ...problem, wouldSettle: problem.wouldSettle ?? [] })),
    wouldSettle: distinctSets(rebuilt.problems.flatMap((problem) => problem.wouldSettle ?? [])),
    changes: ruled?.changes ?? [],
    ...(ruled?.missing !== undefined && { repositoryMissing: ruled.missing }),
    needs,
    ...setAside(rebuilt),
    ...describeFork(rebuilt, generation, input),
    registerBefore: before === undefined ? null : identityOf(before),
    ...(chain && { chain }),
  };
}

/**
 * A creation that was cut off leaves a loglet that was never used; of a log whose servers all lost their disks, a trim point may
 * be left. There is nothing to rebuild, and the other logs do not wait for it: should a silent server return with more, the log
 * is rebuilt then.
 */
function hasLoglets({ segments }: Reconstruction): boolean {
  return segments.length > 0;
}

/**
 * A log whose required repository is gone cannot activate a successor any more. The rule may be loosened only when the
 * operator states that this repository will never be evidence again: a later recovery that found it, and none of this
 * one's servers, would take its newest snapshot for the end of the chain.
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
    const change = `${required}: the log cannot be reconfigured, and after the loss of a server it may take no appends. Bring that repository back; if it is gone for good, say so with --repository-destroyed.`;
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
      `${required}: they become best-effort. Run \`vlog-dr backup\` and \`vlog-dr reconfigure ${chain.logId}\` afterwards: the log is then bound to the configured repository.`,
    ],
  };
}

/**
 * Nothing is wrong with this register: nothing at hand is newer, it holds the rebuilt segments at the highest version
 * seen, its last loglet takes appends, and loglets alone would show the same side of a fork.
 */
function registerIsRight(rebuilt: Reconstruction, observation: Observation): boolean {
  const before = registerOf(observation, rebuilt.logId);
  if (before === undefined) return !hasLoglets(rebuilt);
  if (before.frozen === true || rebuilt.verdict === 'contradiction') return false;
  if (rebuilt.end?.last.state !== 'active' || rebuilt.end.last.activate) return false;
  if (rebuilt.isForkedOnServers) return false;
  const sameSegments =
    before.segments.map((segment) => segment.logletId).join() ===
    rebuilt.chain?.segments.map((segment) => segment.logletId).join();
  return (
    sameSegments &&
    before.version >= rebuilt.versionSeen &&
    outdated(before, observation, rebuilt) === undefined
  );
}

/** The sides of a fork. The file's name has the recovery's own id: nothing else can be there. */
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
 * What a plan rests on and what it does, less what may change while a log takes appends. A register that was right when the plan was
 * `reviewed` may have got any later value: logs are trimmed and get new loglets all the time.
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
