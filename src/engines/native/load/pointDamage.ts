import { type Span, union, without } from '../../../core/archive.ts';
import type { LogId } from '../../../core/ids.ts';
import { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { Repository } from '../../../repository/repository.ts';
import { Semaphore, TaskPool } from '../../../system/concurrency.ts';
import type { Reporter } from '../../../system/ports.ts';
import type { PointState } from '../observe/observePoint.ts';
import type { OpenCut } from './openCut.ts';
import { listPointObjects, type PointLog } from './pointObjects.ts';

/** The number of objects that are in memory at once. */
const DOWNLOADS = 4;

export interface PointDamage {
  readonly unreadable: Map<LogId, Span[]>;
  /** The number of objects that were only listed. */
  readonly unread: number;
}

/**
 * Finds the positions that cannot be read, in the logs that are not restored yet. With `suspects`, it reads only the
 * objects with those keys, and the ones that are missing or cannot be inherited.
 */
export async function findPointDamage(
  repository: Repository,
  { point, registers, spares }: Pick<PointState, 'point' | 'registers'> & Pick<OpenCut, 'spares'>,
  reporter: Reporter,
  suspects?: ReadonlySet<string>,
): Promise<PointDamage> {
  const archive = new LogArchive({ repository, clusterId: point.cluster.id });
  const stage = reporter.stage(`checking the ${suspects ? 'newest ' : ''}entries in the repository`);
  const downloads = new Semaphore(DOWNLOADS);
  let bytes = 0;
  let unread = 0;
  const open = point.logs.filter(({ logId }) => !registers.has(logId));
  const found = await TaskPool.each(open, DOWNLOADS, async (log) => {
    const { objects, gaps } = await listPointObjects(archive, log);
    const selected = objects.filter(
      ({ key, isInheritable }) => !isInheritable || (suspects?.has(key) ?? true),
    );
    unread += objects.length - selected.length;
    await TaskPool.each(selected, DOWNLOADS, async ({ logletId, object, from, to }) => {
      const { logId } = log;
      const isReadable = async (): Promise<boolean> =>
        (await archive.isRecoverable(logId, logletId, object)) ||
        (await spares.find({ logId, logletId, object, from, to })) !== undefined;
      if (!(await downloads.take(isReadable))) gaps.push({ from, to });
      bytes += object.sizeBytes;
      stage.update(`${bytes} bytes`);
    });
    return [log.logId, union(gaps)] as const;
  });
  stage.done(`${bytes} bytes`);
  return { unreadable: new Map(found.filter(([, spans]) => spans.length > 0)), unread };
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
