import { type NextCommand, nextCommand } from '../../../../core/commandLine.ts';
import { refusal } from '../../../../core/errors.ts';
import type { Finding, FindingCode } from '../../../../core/findings/finding.ts';
import {
  type ClusterState,
  deriveState,
  findVerdict,
  type LogState,
} from '../../../../core/findings/native/clusterState.ts';
import { barred, runChecks } from '../../../../core/findings/native/findings.ts';
import type { LogId } from '../../../../core/ids.ts';
import { lastSegment } from '../../../../core/native/chain.ts';
import { listOf, ranges } from '../../../../core/text.ts';
import { type Cluster, requireRegister } from '../../../../engines/native/cluster.ts';
import { observeCluster } from '../../../../engines/native/observe/clusterState.ts';
import { verifyLog } from '../../../../engines/native/verify/verifyLog.ts';
import { shortRanges } from '../../../../plans/effects.ts';

/** Finds the entries of a log that a client still cannot read, whatever a `restore LOG` has put back. */

/** The log has given the positions of acknowledged entries to others, so no restore of segments returns them. */
const DISPLACED: readonly FindingCode[] = ['POSITIONS_REUSED', 'BACKUP_DIFFERS'];
const UNREADABLE: readonly FindingCode[] = [
  'SEGMENT_LOST',
  'SEGMENT_UNREADABLE',
  'LOGLET_UNSEALABLE',
  'TAIL_WENT_BACK',
];

/** Lists the known losses that a restore of segments leaves, as full sentences. */
export function listOutOfReach(log: LogState, findings: readonly Finding[], coversLast: boolean): string[] {
  const { logId, register } = log;
  const gaps =
    register && !coversLast ? findVerdict(log, lastSegment(register).logletId)?.missing : undefined;
  return listOf(
    ...findings.flatMap(({ code, message }) => (code === 'POSITIONS_REUSED' ? message : [])),
    gaps !== undefined &&
      gaps.length > 0 &&
      `Positions ${ranges(gaps)} (exclusive) cannot be read, but only a segment that has ended can be restored. ` +
        `Run \`${nextCommand('reconfigure', logId, '--apply')}\`, and then restore the log again.`,
  );
}

/**
 * Reads every copy and every archived segment of the log, and describes the positions that none returned. A server
 * reports a damaged entry in its state only after such a read.
 */
export async function readWholeLog(cluster: Cluster, log: LogState, state: ClusterState): Promise<string[]> {
  const stage = cluster.reporter.stage(`reading log ${log.logId}`);
  const { problems } = await verifyLog(cluster, log, state, (detail) => stage.update(detail));
  stage.done();
  return problems.flatMap(({ kind, message }) =>
    kind === 'lost' || kind === 'unreachable' || kind === 'different' ? message : [],
  );
}

/** Throws if clients read a part of the log from their own repository, which this command has not examined. */
export async function assertNotReadElsewhere(
  cluster: Cluster,
  logId: LogId,
  repositoryInFile: string,
): Promise<void> {
  const { segments, trimPoint } = await requireRegister(cluster, logId);
  const spans = segments
    .flatMap(({ archive, copies = [] }) => (copies.length === 0 ? (archive?.spans ?? []) : []))
    .filter(({ to }) => to > trimPoint);
  if (spans.length > 0)
    throw refusal('E_NOT_RESTORABLE', {
      message:
        `Positions ${shortRanges(spans)} of log ${logId} are restored already, but no LogServer has them. ` +
        `Clients that use ${repositoryInFile} may be unable to read them.`,
      hint: 'Run `vlog-dr repair --apply`, which copies them to the LogServers.',
    });
}

/** Returns `undefined` if the log has all its entries now. */
export async function findRemainingLoss(
  cluster: Cluster,
  logId: LogId,
): Promise<{ readonly problems: readonly string[]; readonly next: NextCommand } | undefined> {
  const state = deriveState(await observeCluster(cluster));
  const findings = runChecks(state).filter((one) => one.logId === undefined || one.logId === logId);
  const log = state.logs.find((one) => one.logId === logId);
  const unread = log === undefined ? [] : await readWholeLog(cluster, log, state);
  const known = findings.filter(({ code }) => DISPLACED.includes(code) || UNREADABLE.includes(code));
  const problems = new Set([...barred(state, findings), ...known.map(({ message }) => message), ...unread]);
  if (problems.size === 0) return undefined;
  const next = problems.size === unread.length ? nextCommand('restore', logId) : nextCommand('assess');
  return { problems: [...problems], next };
}
