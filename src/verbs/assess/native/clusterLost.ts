import { nextCommand } from '../../../core/commandLine.ts';
import { ignorePortError } from '../../../core/errors.ts';
import { isRunningUnseen, listLoglets } from '../../../core/evidence.ts';
import type { ClusterState } from '../../../core/findings/clusterState.ts';
import type { Finding, FindingCode } from '../../../core/findings/finding.ts';
import type { LogId, ServerId } from '../../../core/ids.ts';
import { listed, logsText } from '../../../core/logNames.ts';
import { isRestoredFrom } from '../../../core/restorePoint.ts';
import { inflect, listOf, momentText } from '../../../core/text.ts';
import type { Cluster } from '../../../engines/native/cluster.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { RestorePoint } from '../../../repository/restorePoint.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import type { Assessment } from '../result.ts';

/**
 * Recommends the repository if the MetaStore is empty and no server holds a loglet. A restore point is
 * consistent across logs, but entries that were backed up after it can be restored only log by log, so both
 * may be reported.
 */
export async function findClusterLost(
  { archive }: Cluster,
  state: ClusterState,
  point: Assessment['restorePoint'],
): Promise<Finding[]> {
  const unheard = archive && listUnheardIfLost(state);
  if (archive === undefined || unheard === undefined) return [];
  const mayReturn =
    unheard.length === 0 ? '' : ` ${listed(unheard)} did not answer, and may still hold entries.`;
  const lost = `The MetaStore is empty, and no reachable server holds an entry.${mayReturn}`;
  // An unreachable repository is reported as a separate finding.
  const later = (await ignorePortError(() => listLogsBeyondPoint(archive, state, point))) ?? [];
  return listOf<Finding>(
    point && {
      code: 'CLUSTER_LOST',
      message:
        `${lost} The repository has restore point ${point.name ?? point.id}. ` +
        'If the old disks are gone, give the cluster a new id with ' +
        `\`vlog-dr init --from-repository ${archive.repository.url} --new --out new.yaml\`, ` +
        'start the servers with that id, and restore the point: ' +
        `\`vlog-dr restore --to ${point.id} --config new.yaml\`. ` +
        'Entries appended after the point are not in it.',
    },
    later.length > 0 && {
      code: 'ENTRIES_ONLY_IN_REPOSITORY',
      message: `${point === undefined ? `${lost} The repository has backed-up entries of ${logsText(later)}.` : `The repository also has entries of ${logsText(later)} that are later than the restore point.`} If the old disks are gone, \`vlog-dr playbook run restore-in-place\` restores each log as far as it was backed up. The logs may then end at different moments.`,
    },
  );
}

/** Returns the servers that could not be examined, or `undefined` unless everything else is empty. */
function listUnheardIfLost({ observation, unreadable, servers }: ClusterState): ServerId[] | undefined {
  if (!observation.registerReadable || observation.registers.length > 0 || unreadable.size > 0)
    return undefined;
  const answers = observation.servers.map(({ answer }) => answer);
  const holdsData = answers.some(
    (answer) => answer.kind === 'answered' && answer.loglets.length + answer.damaged.length > 0,
  );
  if (holdsData || observation.servers.some((server) => isRunningUnseen(server))) return undefined;
  const unheard = [...servers].flatMap(([id, { state }]) =>
    state === 'unreachable' || state === 'foreign' ? id : [],
  );
  // The reachable servers may just be spares, which hold no loglets. So if some servers are unreachable, a
  // total loss is reported only if the reachable ones have new disks.
  const hasOnlyNewDisks =
    answers.some(({ kind }) => kind === 'unadmitted') && answers.every(({ kind }) => kind !== 'answered');
  return unheard.length > 0 && !hasOnlyNewDisks ? undefined : unheard;
}

/**
 * Lists the logs with backed-up entries that the newest restore point lacks. A damaged point covers nothing.
 */
async function listLogsBeyondPoint(
  archive: LogArchive,
  { logs }: ClusterState,
  newest: Assessment['restorePoint'],
): Promise<LogId[]> {
  const points = new RestorePoints(archive.repository);
  const ref = (await points.list(archive.clusterId)).find(({ id }) => id === newest?.id);
  const item = ref && !newest?.problems?.length ? await points.read(ref) : undefined;
  const ends = new Map(
    (item && 'point' in item ? item.point.logs : []).map(({ logId, end }) => [logId, end]),
  );
  const beyond: LogId[] = [];
  for (const { logId } of logs)
    for await (const named of archive.names(logId)) {
      if (named.kind !== 'object' || named.object.to <= (ends.get(logId) ?? 0n)) continue;
      beyond.push(logId);
      break;
    }
  return beyond;
}

/**
 * Recommends the restore to a cluster without logs, if the repository has a point of an earlier one with its
 * name.
 */
export async function findRestoreAvailable(cluster: Cluster, state: ClusterState): Promise<Finding[]> {
  const { repository } = cluster.archive ?? {};
  if (repository === undefined || !state.observation.registerReadable || state.logs.length > 0) return [];
  // An unreachable repository is reported as a separate finding.
  const point = await ignorePortError(() => findPredecessorPoint(cluster, repository));
  if (point === undefined) return [];
  const message =
    `This cluster has no logs. The repository has restore point ${point.id} of ${momentText(point.at)}, ` +
    'from an earlier cluster with the same name. ' +
    'If this cluster replaces that one, restore the point before you create any log.';
  return [{ code: 'RESTORE_AVAILABLE', message, next: nextCommand('restore', '--to', point.id) }];
}

async function findPredecessorPoint(
  { clusterId, name }: Cluster,
  repository: Repository,
): Promise<RestorePoint | undefined> {
  const points = new RestorePoints(repository);
  const excluded = new Set<string>([clusterId]);
  for (const ref of (await points.list()).toReversed()) {
    const item = excluded.has(ref.cluster) ? undefined : await points.read(ref);
    if (item === undefined || 'problem' in item) continue;
    if (item.point.engine === 'native' && item.point.cluster.name === name) return item.point;
    excluded.add(ref.cluster);
  }
  return undefined;
}

/** Findings on a log that the restore has begun. Resuming the restore clears them. */
const HALF_DONE: ReadonlySet<FindingCode> = new Set(['LOG_STUCK_SEALED', 'LOG_NOT_ACTIVATED']);

/**
 * Detects an interrupted restore. It leaves a cluster with a few healthy logs, and only the restore point
 * shows that others are missing. Findings that the restore will fix are suppressed. Nothing is reported while
 * a server is unreachable, because that server may hold the missing logs.
 */
export async function withUnfinishedRestore(
  seen: { readonly state: ClusterState; readonly findings: readonly Finding[] },
  repository: Repository | undefined,
): Promise<typeof seen> {
  const { state, findings } = seen;
  const points = new Set(
    listLoglets(state.observation).flatMap((one) => one.descriptor.restored?.point ?? []),
  );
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
      message:
        `The restore of point ${point} is not finished: ${logsText(logs)} ` +
        `${inflect(logs.length, 'is', 'are')} still missing. The logs that exist are complete.`,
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

/**
 * A log that has continued since the restore is not missing, even without a register: the register was lost.
 */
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
