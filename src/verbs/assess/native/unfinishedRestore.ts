import { nextCommand } from '../../../core/commandLine.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterState } from '../../../core/findings/clusterState.ts';
import type { Finding, FindingCode } from '../../../core/findings/finding.ts';
import type { LogId } from '../../../core/ids.ts';
import { logsText } from '../../../core/logNames.ts';
import { isRestoredFrom } from '../../../core/restorePoint.ts';
import type { Repository } from '../../../repository/repository.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';

/** Findings on a log that the restore has begun. Resuming the restore clears them. */
const HALF_DONE: ReadonlySet<FindingCode> = new Set(['LOG_STUCK_SEALED', 'LOG_NOT_ACTIVATED']);

/**
 * Detects an interrupted restore. It leaves a cluster with a few healthy logs, and only the restore point shows that
 * others are missing. Findings that the restore will fix are suppressed. Nothing is reported while a server is
 * unreachable, because that server may hold the missing logs.
 */
export async function withUnfinishedRestore(
  seen: { readonly state: ClusterState; readonly findings: readonly Finding[] },
  repository: Repository | undefined,
): Promise<typeof seen> {
  const { state, findings } = seen;
  const points = pointsIn(state);
  if (repository === undefined || points.size === 0) return seen;
  if ([...state.servers.values()].some(({ state }) => state === 'unreachable')) return seen;
  const open: Finding[] = [];
  const missing = new Set<LogId>();
  const mended = new Set<LogId>();
  for (const point of points) {
    const all = await logsOf(repository, point);
    const logs = all.filter((logId) => !isThere(state, point, logId));
    if (logs.length === 0) continue;
    for (const logId of logs) missing.add(logId);
    for (const logId of all) mended.add(logId);
    open.push({
      code: 'RESTORE_UNFINISHED',
      message: `The restore of point ${point} is not finished: ${logsText(logs)} ${logs.length === 1 ? 'is' : 'are'} still missing. The logs that exist are complete.`,
      next: nextCommand('restore', '--to', point),
    });
  }
  const others = findings.filter(
    ({ logId, code }) =>
      logId === undefined || !(missing.has(logId) || (mended.has(logId) && HALF_DONE.has(code))),
  );
  const logs = state.logs.filter(({ logId }) => !missing.has(logId));
  return { state: { ...state, logs }, findings: [...open, ...others] };
}

function pointsIn({ observation }: ClusterState): ReadonlySet<string> {
  const points = new Set<string>();
  for (const { answer } of observation.servers) {
    if (answer.kind !== 'answered') continue;
    for (const { descriptor } of answer.loglets)
      if (descriptor.restored !== undefined) points.add(descriptor.restored.point);
  }
  return points;
}

/** A log that has continued since the restore is not missing, even without a register: the register was lost. */
function isThere({ logs }: ClusterState, point: string, logId: LogId): boolean {
  const log = logs.find((one) => one.logId === logId);
  if (log?.register !== undefined) return true;
  return log?.rebuilt.segments.some(({ logletId }) => !isRestoredFrom(point, logId, logletId)) ?? false;
}

/** Returns no logs if the repository fails or has lost the point. That is reported as a separate finding. */
async function logsOf(repository: Repository, id: string): Promise<readonly LogId[]> {
  const points = new RestorePoints(repository);
  const ref = (await ignorePortError(() => points.list()))?.find((one) => one.id === id);
  const item = ref && (await ignorePortError(() => points.read(ref)));
  return item !== undefined && 'point' in item && item.point.engine === 'native'
    ? item.point.logs.map(({ logId }) => logId)
    : [];
}
