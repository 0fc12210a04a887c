import { type Span, union } from '../../../core/archive.ts';
import { nextCommand } from '../../../core/commandLine.ts';
import { sumBy } from '../../../core/compare.ts';
import { causeOf, isFailure } from '../../../core/errors.ts';
import { reportFinding } from '../../../core/findings/causes.ts';
import { isLost } from '../../../core/findings/native/checks/segments.ts';
import type { ClusterState, LogState } from '../../../core/findings/native/clusterState.ts';
import { isUsable, runChecks } from '../../../core/findings/native/findings.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Segment } from '../../../core/native/chain.ts';
import { describeGeneration, type Generation } from '../../../core/native/generation.ts';
import { plural } from '../../../core/text.ts';
import {
  heaviestFirst,
  problemsIn,
  type Verification,
  type VerifyProblem,
  weighProblems,
} from '../../../core/verification.ts';
import type { Snapshots } from '../../../repository/native/snapshots/snapshots.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { verifyBackups } from '../backup/verifyBackups.ts';
import type { Cluster } from '../cluster.ts';
import { type Judgement, judge } from '../observe/clusterState.ts';
import { type CompletedCopy, listRefills, refillCopy } from '../observe/shortCopies.ts';
import { changeChain } from '../registers/currentRegister.ts';
import { releaseLog } from '../registers/finish.ts';
import { type LogCheck, verifyLog } from './verifyLog.ts';

interface VerifyOptions {
  /**
   * Complete short copies of last loglets. Allow trimming and collection again on logs that a recovery
   * froze, if nothing is lost.
   */
  readonly release?: boolean;
  /** Selects the logs whose losses the operator accepts. These logs are released too. */
  readonly acceptLoss?: (logs: readonly LogId[]) => ReadonlySet<LogId>;
}

/**
 * Most logs are small, so they are read concurrently. Otherwise a thousand logs would wait for each reply in
 * turn.
 */
const LOGS_AT_A_TIME = 8;

/**
 * Reads everything back. It compares the copies with each other, the chain with the loglets, and the backups
 * with the chain.
 */
export async function verify(cluster: Cluster, options: VerifyOptions = {}): Promise<Verification> {
  const before = await judge(cluster, 'all');
  // Short copies are completed first, because reading everything may take hours.
  const completed = options.release === true ? await completeCopies(cluster, before) : [];
  const { state } = completed.length > 0 ? await judge(cluster, 'all') : before;
  const stage = cluster.reporter.stage('reading every copy');
  const checks = await TaskPool.each(state.logs, LOGS_AT_A_TIME, (log) =>
    verifyLog(cluster, log, state, (detail) => stage.update(`log ${log.logId}, ${detail}`)).catch((error) => {
      stage.failed(`log ${log.logId} could not be read`);
      throw error;
    }),
  );
  const sum = (count: (check: LogCheck) => number) => sumBy(checks, count);
  stage.done(
    `${plural(
      sum((check) => check.entries),
      'entry',
    )} of ${plural(
      sum((check) => check.copies),
      'copy',
    )}`,
  );
  const backups = await checkBackups(cluster, state);
  const read = [...checks.flatMap((check) => check.problems), ...backups.problems];
  const found = [...findProblems(state), ...read];
  const accepted = options.acceptLoss?.(state.logs.map(({ logId }) => logId)) ?? new Set<LogId>();
  // If no server is reachable, nothing was verified, so nothing may be released.
  const mayRelease = options.release === true && !isUnreachable(state);
  const changed = mayRelease
    ? await release(cluster, state, { problems: found, accepted })
    : { accepted: [], released: [] };
  const hasChanged = changed.accepted.length + changed.released.length > 0;
  // Observe again so that the report is current. The chains now record the accepted losses.
  const problems = hasChanged
    ? [
        ...findProblems((await judge(cluster, 'all')).state),
        ...read.filter((one) => !isAccepted(one, changed.accepted)),
      ]
    : found;
  const verdict = isUnreachable(state) ? 'unreachable' : weighProblems(problems);
  return {
    ok: verdict === 'ok',
    verdict,
    cluster: { id: cluster.clusterId, name: cluster.name, engine: 'native' },
    checked: {
      logs: checks.length,
      segments: sum((check) => check.segments),
      copies: sum((check) => check.copies),
      positions: sum((check) => Number(check.positions)),
      entries: sum((check) => check.entries),
      bytes: sum((check) => check.bytes),
      descriptors: sum((check) => check.descriptors),
      snapshots: backups.snapshots,
    },
    problems: heaviestFirst(problems).map((one) => withNext(one, problems)),
    ...changed,
    ...(completed.length > 0 && { completed }),
  };
}

async function completeCopies(cluster: Cluster, { state, findings }: Judgement): Promise<CompletedCopy[]> {
  const refills = listRefills(state.logs, findings);
  const results = await TaskPool.each(refills, LOGS_AT_A_TIME, (refill) => refillCopy(cluster, refill));
  return results.filter((result) => result !== undefined);
}

function findProblems(state: ClusterState): VerifyProblem[] {
  return problemsIn(runChecks(state).map(reportFinding));
}

/** If no entry could be read from any server, we can report neither a loss nor good health. */
function isUnreachable({ servers }: ClusterState): boolean {
  return [...servers.values()].every(({ state }) => state === 'unreachable');
}

function isAccepted({ kind, logId }: VerifyProblem, accepted: Verification['accepted']): boolean {
  return kind === 'lost' && accepted.some((one) => one.logId === logId);
}

/**
 * Chooses the command that lifts the freeze. Reading may reveal losses that the loglet states did not, so the
 * choice depends on both.
 */
function withNext(problem: VerifyProblem, problems: readonly VerifyProblem[]): VerifyProblem {
  const { code, logId } = problem;
  if (code !== 'RECOVERY_NOT_VERIFIED' || logId === undefined) return problem;
  if (hasFailedReads(logId, problems)) return { ...problem, next: null };
  const losses = findLosses(logId, problems);
  if (losses.length === 0) return problem;
  return {
    ...problem,
    next: losses.every(isAcceptable) ? nextCommand('verify', '--apply', '--accept-loss', logId) : null,
  };
}

/**
 * Checks the backups' integrity, and compares them with the registers and with the chain digests in the
 * descriptors.
 */
async function checkBackups(
  cluster: Cluster,
  { logs, observation }: ClusterState,
): Promise<{ problems: VerifyProblem[]; snapshots: number }> {
  const { snapshots, metaStore, reporter } = cluster;
  if (snapshots === undefined) return { problems: [], snapshots: 0 };
  try {
    const backups = await verifyBackups({ snapshots, metaStore, reporter });
    const problems = backups.logs.flatMap(({ logId, problems: found }) =>
      found.map((one) => backupProblem(logId as LogId, `Snapshot ${one.id}: ${one.message}`)),
    );
    const origins = await TaskPool.each(logs, LOGS_AT_A_TIME, (log) => checkOrigins(snapshots, log));
    problems.push(...origins.flat());
    return { problems, snapshots: sumBy(backups.logs, (log) => log.snapshots) };
  } catch (error) {
    if (!isFailure(error)) throw error;
    // A repository that failed during the observation is already reported as a finding.
    if (observation.rejected.some(({ name }) => name === snapshots.repository.url))
      return { problems: [], snapshots: 0 };
    const message = `The backups of the chains were not checked: ${causeOf(error)}`;
    return {
      problems: [{ weighs: 'risk', kind: 'backup', message, next: nextCommand('backups verify') }],
      snapshots: 0,
    };
  }
}

/**
 * Every descriptor carries the digest of the chain that it extends. The snapshot of that version must have
 * the same digest.
 */
async function checkOrigins(snapshots: Snapshots, log: LogState): Promise<VerifyProblem[]> {
  const digests = new Map<string, string>();
  for await (const found of snapshots.documents(log.logId)) {
    if ('document' in found && found.document.kind === 'snapshot')
      digests.set(nameOf(found.ref.generation, found.ref.version), found.document.chainDigest);
  }
  return log.rebuilt.branching.path.flatMap(({ descriptor, index }) => {
    if (descriptor === undefined) return [];
    const extended = digests.get(nameOf(descriptor.generation, descriptor.chainVersion - 1));
    if (extended === undefined || extended === descriptor.chainDigest) return [];
    const message =
      `Segment ${index} was created from a version ${descriptor.chainVersion - 1} of the chain ` +
      `of log ${log.logId} that differs from the one in the repository.`;
    return backupProblem(log.logId, message);
  });
}

function nameOf(generation: Generation, version: number): string {
  return `${describeGeneration(generation)}/${version}`;
}

function backupProblem(logId: LogId, message: string): VerifyProblem {
  return { weighs: 'risk', kind: 'backup', logId, message, next: nextCommand('backups verify') };
}

interface ReadOutcome {
  readonly problems: readonly VerifyProblem[];
  /** Logs whose losses the operator accepts. */
  readonly accepted: ReadonlySet<LogId>;
}

/**
 * Makes the changes that are allowed once everything has been read. It first records the losses that the
 * operator accepts, so that `assess` mentions them but no longer asks for action. It then allows the logs
 * that a recovery froze to be trimmed again. It does neither for a log whose register is out of date.
 */
export async function release(
  cluster: Cluster,
  state: ClusterState,
  found: ReadOutcome,
): Promise<Pick<Verification, 'accepted' | 'released'>> {
  const findings = runChecks(state);
  const usable = state.logs.filter((log) => isUsable(log, findings));
  const losing = usable.flatMap((log) => {
    const lost = found.accepted.has(log.logId) ? lostIn(log, found) : [];
    return lost.length === 0 ? [] : [{ logId: log.logId, lost }];
  });
  await TaskPool.each(losing, LOGS_AT_A_TIME, ({ logId, lost }) =>
    changeChain(cluster, logId, {
      effect: 'The loss was not recorded.',
      next: (chain) => ({ ...chain, segments: chain.segments.map((segment) => withLost(segment, lost)) }),
    }),
  );
  const free = usable.flatMap(({ logId, register }) =>
    register?.frozen !== true || isHeld(logId, found) ? [] : [register],
  );
  await TaskPool.each(free, LOGS_AT_A_TIME, (register) => releaseLog(cluster, cluster.metaStore, register));
  return {
    accepted: losing.map(({ logId, lost }) => ({ logId, positions: union(lost) })),
    released: free.map(({ logId }) => logId),
  };
}

interface LostSpan extends Span {
  readonly logletId: string;
}

/** Combines the losses that the loglet states show with those that reading found. */
function lostIn({ logId, rebuilt }: LogState, { problems }: ReadOutcome): LostSpan[] {
  return [
    ...rebuilt.segments.flatMap(({ missing }) => missing.filter(isLost)),
    ...problems.flatMap(({ kind, logletId, positions = [], ...one }) =>
      kind === 'lost' && one.logId === logId && logletId !== undefined
        ? positions.map((span) => ({ ...span, logletId }))
        : [],
    ),
  ];
}

function withLost(segment: Segment, all: readonly LostSpan[]): Segment {
  const more = all.filter(({ logletId }) => logletId === segment.logletId);
  return more.length === 0 ? segment : { ...segment, lost: union([...(segment.lost ?? []), ...more]) };
}

/**
 * A log with a loss stays frozen until the operator accepts it: an old disk or a backup may have been
 * forgotten.
 */
function isHeld(logId: LogId, { problems, accepted }: ReadOutcome): boolean {
  if (hasFailedReads(logId, problems)) return true;
  return findLosses(logId, problems).some((loss) => !isAcceptable(loss) || !accepted.has(logId));
}

/** Whether reads failed and no other copy supplied those positions, so that the log is not verified. */
function hasFailedReads(logId: LogId, problems: readonly VerifyProblem[]): boolean {
  const kinds = problems.filter((one) => one.logId === logId).map(({ kind }) => kind);
  return kinds.includes('unreadable copy') && kinds.includes('unreachable');
}

function findLosses(logId: LogId, problems: readonly VerifyProblem[]): VerifyProblem[] {
  return problems.filter((one) => one.weighs === 'loss' && one.logId === logId);
}

/**
 * Whether the operator can accept this problem as a loss. Missing entries qualify, because a trim cannot
 * delete entries that no server has. Conflicting entries do not, because no flag can resolve them.
 */
function isAcceptable({ kind, code }: VerifyProblem): boolean {
  return kind === 'lost' || code === 'SEGMENT_LOST';
}
