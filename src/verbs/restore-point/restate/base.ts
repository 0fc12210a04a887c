import { sumBy } from '../../../core/compare.ts';
import { DrError, isPortError } from '../../../core/errors.ts';
import type { PartitionTable } from '../../../core/restate/values.ts';
import { type BaseDeps, copySnapshots } from '../../../engines/restate/backup/base.ts';
import { setOf, type UnwrittenPoint } from '../../../engines/restate/backup/pointCopies.ts';
import { copyRecords } from '../../../engines/restate/backup/pointRecords.ts';
import type { ClusterClock } from '../../../engines/restate/client/clusterClock.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import type { Base, BaseSnapshot } from '../../../repository/restate/bases/format.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { withProgress } from '../../../system/progress.ts';

/**
 * A point reuses Restate's newest snapshot unless the snapshot is more than this many records behind its log. Each new
 * snapshot makes Restate prune an old one, and a point that relies on volume copies may still need the old one.
 */
const REUSE_WITHIN = 50_000n;
const LOGS_AT_A_TIME = 4;

/** Copies the snapshots before the logs are paused, and returns the function that completes the base afterwards. */
export async function beginPointBase(
  deps: BaseDeps & { readonly clock: ClusterClock },
  fingerprint: bigint,
  partitions: PartitionTable['partitions'],
): Promise<(point: UnwrittenPoint) => Promise<Base>> {
  const bases = new Bases(deps.repository, fingerprint);
  const begunAt = await deps.clock.read();
  const snapshots = await copySnapshots(deps, bases, { partitions, begunAt, reuseWithin: REUSE_WITHIN });
  const byLog = new Map(partitions.map(({ logId }, index) => [logId, snapshots[index]]));
  return (point) => completeBase(deps, bases, { ...point, begunAt }, byLog);
}

async function completeBase(
  deps: BaseDeps,
  bases: Bases,
  point: UnwrittenPoint & { readonly begunAt: number },
  snapshots: ReadonlyMap<number, BaseSnapshot | undefined>,
): Promise<Base> {
  const { cluster } = deps;
  const { chains } = setOf(point);
  const logServers = new Map(
    (await cluster.observe()).flatMap(({ address, answer }) =>
      answer.kind === 'answered' && answer.ident.node ? [[answer.ident.node.id, address] as const] : [],
    ),
  );
  const spans = point.logs.map(({ logId, end }) => {
    const snapshot = snapshots.get(Number(logId));
    const from = (snapshot?.lsn ?? 0n) + 1n;
    return { logId: Number(logId), from, settled: end, end, ...(snapshot && { snapshot }) };
  });
  const stored = await bases.storedChunks();
  const total = sumBy(spans, ({ from, end }) => Number(end - from));
  const logs = await withProgress(deps, { title: 'copying the records', total, unit: 'records' }, (advance) =>
    TaskPool.each(spans, LOGS_AT_A_TIME, async (log) => {
      const copying = { records: cluster.records, logServers, bases, stored, advance };
      const segments = chains?.logs.get(log.logId) ?? [];
      return { ...log, records: await copyRecords(copying, { ...log, segments }) };
    }),
  );
  const { id, at, begunAt, registers, writtenBy } = point;
  const head = { schemaVersion: 1, kind: 'restate-base' } as const;
  return await bases.write({ ...head, id, cluster: point.cluster, at, begunAt, logs, registers, writtenBy });
}

/**
 * A point without a base can still be restored from copies of the volumes, so a failure to copy becomes a warning.
 * Returns the warning in place of the result.
 */
export async function orVolumesOnly<T>(copy: () => Promise<T>): Promise<T | string> {
  try {
    return await copy();
  } catch (error) {
    if (!isPortError(error) && !(error instanceof DrError && error.code !== 'E_INTERRUPTED')) throw error;
    return `This point can be restored only from copies of the nodes’ volumes, because its data could not be copied into the repository: ${error.message}`;
  }
}
