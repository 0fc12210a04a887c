import { ignorePortError } from '../../../core/errors.ts';
import { listLoglets } from '../../../core/evidence.ts';
import type { LogState } from '../../../core/findings/native/clusterState.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import { isRestoredFrom } from '../../../core/native/restorePoint.ts';
import type { ObservedLogs, RestoreObservation, RestoreStatus } from '../../../core/native/restoreStatus.ts';
import { hasStepsLeft, judgeRestore } from '../../../core/native/restoreStatus.ts';
import { readRestoreState } from '../../../log/restoreState.ts';
import { inferOrigin, listRecords, readOrigin } from '../../../repository/native/lineage/origins.ts';
import type { Repository } from '../../../repository/repository.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { unlessSigned } from '../../../repository/signed/keyless.ts';
import type { Cluster } from '../cluster.ts';
import { type Judgement, judge } from '../observe/clusterState.ts';

/** Reads the sources from which `judgeRestore` decides. A source is read only if it can change the decision. */

type StoredRecord = RestoreObservation['record'];
type StoredOrigin = RestoreObservation['origin'];

/**
 * A source that fails is unknown. For the plan of a restore, it throws `PortError` instead, and the origins of
 * earlier releases are searched too.
 */
export async function observeRestore(cluster: Cluster, { isForPlan = false } = {}): Promise<RestoreStatus> {
  const record = isForPlan ? ((await readRestoreState(cluster)) ?? 'none') : await observeRecord(cluster);
  const read = (): Promise<StoredOrigin> => readStoredOrigin(cluster, record, isForPlan);
  const origin = isForPlan ? await read() : ((await ignorePortError(read)) ?? 'unknown');
  const recorded = judgeRestore({ record, origin, logs: 'unknown' });
  if (recorded.kind === 'finished' || [record, origin].every((one) => typeof one === 'string'))
    return recorded;
  const first = await judge(cluster);
  const second = listOutdated(first).length > 0 ? await judge(cluster) : first;
  return judgeRestore({ record, origin, logs: summarizeLogs(first, second) });
}

export async function observeRecord(cluster: Cluster): Promise<StoredRecord> {
  return (await ignorePortError(async () => (await readRestoreState(cluster)) ?? 'none')) ?? 'unknown';
}

/** `isThorough` includes the origins of earlier releases, which can cost a request for each log. */
async function readStoredOrigin(
  { archive, clusterId }: Cluster,
  record: StoredRecord,
  isThorough: boolean,
): Promise<StoredOrigin> {
  const stage = typeof record === 'object' ? record.stage : undefined;
  if (archive === undefined || stage === 'finished') return 'unknown';
  if (isThorough || stage !== undefined) return (await readOrigin(archive.repository, clusterId)) ?? 'none';
  return await readRecordedOrigin(archive.repository, clusterId);
}

/** Costs one listing, unless the restore is unfinished. */
async function readRecordedOrigin(repository: Repository, clusterId: ClusterId): Promise<StoredOrigin> {
  const [newest] = await unlessSigned(listRecords(repository, clusterId));
  if (newest?.kind !== 'begun') return newest === undefined ? 'none' : 'finished';
  return (await readOrigin(repository, clusterId)) ?? 'begun';
}

/**
 * Reads the origin for a caller that has already observed the servers. Their loglets name the restore point, even if
 * the restore has left no record, as with an earlier release or with read-only access.
 */
export async function observeOrigin(
  cluster: Cluster,
  record: StoredRecord,
  seen: Judgement,
): Promise<StoredOrigin> {
  const logs = summarizeLogs(seen, seen);
  const byPoint = new Map(
    logs.loglets.flatMap(({ restored, logId, logletId }) =>
      restored && isRestoredFrom(restored.point, logId, logletId)
        ? [[restored.point, { logId, logletId }] as const]
        : [],
    ),
  );
  const read = async (): Promise<StoredOrigin> => {
    const stored = await readStoredOrigin(cluster, record, byPoint.size > 0);
    const status = judgeRestore({ record, origin: stored, logs });
    if (typeof record === 'object' || hasStepsLeft(status)) return stored;
    for (const [id, loglet] of byPoint) {
      if (id === status.restore?.point.id || cluster.archive === undefined) continue;
      const origin = await inferOrigin(new RestorePoints(cluster.archive.repository), loglet);
      if (origin?.logs.length && hasStepsLeft(judgeRestore({ record, origin, logs }))) return origin;
    }
    return stored;
  };
  return (await ignorePortError(read)) ?? 'unknown';
}

/**
 * A restore may open a log between the read of its register and the replies of the servers. A register therefore
 * counts as outdated only if two successive observations find it so.
 */
export function summarizeLogs(first: Judgement, second: Judgement): ObservedLogs {
  const { observation, servers, logs } = second.state;
  const registers = new Map(observation.registers.map(({ logId, chain }) => [logId, chain]));
  const suspected = new Set(listOutdated(first));
  return {
    registers: observation.registerReadable ? registers : 'unknown',
    opened: new Set(logs.filter(wasOpened).map(({ logId }) => logId)),
    outdated: listOutdated(second).filter((logId) => suspected.has(logId)),
    loglets: listLoglets(observation).map(({ descriptor }) => descriptor),
    hasAllServers: [...servers.values()].every(({ state }) => state !== 'unreachable'),
  };
}

function listOutdated({ state, findings }: Judgement): LogId[] {
  const stale = new Set(findings.filter(({ code }) => code === 'METASTORE_STALE').map(({ logId }) => logId));
  const isOutdated = (log: LogState): boolean => (log.register ? stale.has(log.logId) : wasOpened(log));
  return state.logs.filter(isOutdated).map(({ logId }) => logId);
}

/** A restored loglet takes no appends, so only an installed successor shows that its log was open. */
function wasOpened({ rebuilt }: LogState): boolean {
  return rebuilt.branching.path.some(({ index, installed }) => index > 0 && installed.length > 0);
}
