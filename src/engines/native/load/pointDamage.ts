import { coverageOf, type Span, union, within, without } from '../../../core/archive.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { NativePoint } from '../../../repository/restorePoint.ts';
import { Semaphore, TaskPool } from '../../../system/concurrency.ts';
import type { Reporter } from '../../../system/ports.ts';
import type { PointState } from '../observe/observePoint.ts';

type PointLog = NativePoint['logs'][number];

/** The number of objects that are in memory at once. */
const DOWNLOADS = 4;

/**
 * Reads every object of the logs that are not restored yet, and returns the positions that cannot be read. A
 * restore that met the damage later would leave a cluster with only some of its logs.
 */
export async function findUnreadablePositions(
  repository: Repository,
  { point, registers }: Pick<PointState, 'point' | 'registers'>,
  reporter: Reporter,
): Promise<Map<LogId, Span[]>> {
  const archive = new LogArchive({ repository, clusterId: point.cluster.id });
  const stage = reporter.stage('checking the entries in the repository');
  const downloads = new Semaphore(DOWNLOADS);
  let bytes = 0;
  const readSegment = async (
    logId: LogId,
    { logletId, manifest, from, to }: PointLog['segments'][number],
  ): Promise<Span[]> => {
    const found = await ignorePortError(
      () => archive.manifest(manifest.key, manifest.digest),
      'corrupt',
      'notFound',
    );
    const { used, gaps } = coverageOf(found?.objects ?? [], { from, to });
    const damaged = await TaskPool.each(used, DOWNLOADS, async (object) => {
      const isIntact = await downloads.take(() => archive.isRecoverable(logId, logletId, object));
      bytes += object.sizeBytes;
      stage.update(`${bytes} bytes`);
      return isIntact ? [] : [object];
    });
    return within({ from, to }, [...gaps, ...damaged.flat()]);
  };
  const open = point.logs.filter(({ logId }) => !registers.has(logId));
  const found = await TaskPool.each(open, DOWNLOADS, async ({ logId, segments }) => {
    const spans = await TaskPool.each(segments, DOWNLOADS, (segment) => readSegment(logId, segment));
    return [logId, union(spans.flat())] as const;
  });
  stage.done(`${bytes} bytes`);
  return new Map(found.filter(([, spans]) => spans.length > 0));
}

/** Turns positions of a log into gaps, so that a restore skips them and records them as given up. */
export function withoutPositions(log: PointLog, lost: readonly Span[]): PointLog {
  if (lost.length === 0) return log;
  return {
    ...log,
    gaps: union([...(log.gaps ?? []), ...lost]),
    segments: log.segments.flatMap((segment) =>
      without(segment, lost).map((span) => ({ ...segment, ...span })),
    ),
  };
}
