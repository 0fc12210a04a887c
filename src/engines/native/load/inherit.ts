import { type ArchiveRef, coverageOfAll, union } from '../../../core/archive.ts';
import type { Segment } from '../../../core/chain.ts';
import { attempt, isPortError, PortError } from '../../../core/errors.ts';
import { ranges } from '../../../core/text.ts';
import { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { readSpan, type SpareEntries } from '../../../repository/native/data/spareEntries.ts';
import { writeInheritance } from '../../../repository/native/inheritance/record.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { NativePoint } from '../../../repository/restorePoint.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { type Cluster, requireArchive } from '../cluster.ts';
import { listPointObjects, type PointLog, type PointObject } from './pointObjects.ts';

const LOGS_AT_A_TIME = 4;
const UPLOADS = 4;

/**
 * Makes a point's entries the backup of the loglet into which they are restored. It uploads only the entries that
 * cannot be inherited, such as those of open batches. Idempotent. Throws `PortError`.
 */
export async function inheritEntries(
  source: LogArchive,
  own: LogArchive,
  log: PointLog,
  { index, logletId, start }: Segment,
  spares: SpareEntries | undefined,
): Promise<Omit<ArchiveRef, 'repositoryId'>> {
  const { logId, end } = log;
  const { objects, gaps } = await listPointObjects(source, log);
  if (gaps.length > 0)
    throw new PortError('notFound', {
      subject: `log ${logId}`,
      message: `no manifest lists the positions ${ranges(gaps)}`,
    });
  const heir = { clusterId: own.clusterId, logId, logletId };
  const mayInherit = ({ isInheritable, key }: PointObject): boolean =>
    isInheritable && !spares?.bypassed.has(key);
  const inheritable = objects.filter(mayInherit);
  const inheritance = await writeInheritance(own.repository, heir, source.clusterId, inheritable);
  const held = await TaskPool.each(objects, UPLOADS, async (one) => {
    if (mayInherit(one) && inheritance?.findHolder(one.object) !== undefined) return one.object;
    return await own.putObject(logId, logletId, await readSpan(source, { logId, ...one }, spares));
  });
  const spans = union(log.segments);
  const { digest } = await own.putManifest(
    logId,
    { index, logletId, start, end },
    { spans, objects: coverageOfAll(held, spans).used },
  );
  return { manifest: digest, spans };
}

/** For logs whose entries are on the servers. A failure is only a warning, because a backup uploads what is missing. */
export async function inheritAll({
  cluster,
  repository,
  point,
  spares,
}: {
  readonly cluster: Cluster;
  readonly repository: Repository;
  readonly point: NativePoint;
  readonly spares?: SpareEntries;
}): Promise<void> {
  const source = new LogArchive({ repository, clusterId: point.cluster.id });
  const failure = await attempt(() =>
    TaskPool.each(point.logs, LOGS_AT_A_TIME, async (log) => {
      const first = (await cluster.metaStore.get(log.logId))?.segments[0];
      if (first?.index === 0 && log.segments.length > 0)
        await inheritEntries(source, requireArchive(cluster), log, first, spares);
    }),
  );
  if (isPortError(failure))
    cluster.reporter.warn(`The next backup will upload the restored entries again: ${failure.message}`);
}
