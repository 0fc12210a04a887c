import { ignorePortError } from '../../../core/errors.ts';
import { isRunningUnseen } from '../../../core/evidence.ts';
import type { ClusterState } from '../../../core/findings/clusterState.ts';
import type { Finding } from '../../../core/findings/finding.ts';
import type { LogId, ServerId } from '../../../core/ids.ts';
import { listed, logsText } from '../../../core/logNames.ts';
import { listOf } from '../../../core/text.ts';
import type { Cluster } from '../../../engines/native/cluster.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import type { Assessment } from '../result.ts';

/**
 * Recommends the repository if the MetaStore is empty and no server holds a loglet. A restore point is consistent
 * across logs, but entries that were backed up after it can be restored only log by log, so both may be reported.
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
      message: `${lost} The repository has restore point ${point.name ?? point.id}. If the old disks are gone, give the cluster a new id with \`vlog-dr init --from-repository ${archive.repository.url} --new --out new.yaml\`, start the servers with that id, and restore the point: \`vlog-dr restore --to ${point.id} --config new.yaml\`. Entries appended after the point are not in it.`,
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
  // The reachable servers may just be spares, which hold no loglets. So if some servers are unreachable, a total loss
  // is reported only if the reachable ones have new disks.
  const hasOnlyNewDisks =
    answers.some(({ kind }) => kind === 'unadmitted') && answers.every(({ kind }) => kind !== 'answered');
  return unheard.length > 0 && !hasOnlyNewDisks ? undefined : unheard;
}

/** Lists the logs with backed-up entries that the newest restore point lacks. A damaged point covers nothing. */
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
