import type { Span } from '../../../core/archive.ts';
import { union, within } from '../../../core/archive.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Piece } from '../../../repository/native/resolve/cover.ts';
import { listNeeds } from '../../../repository/native/resolve/needs.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Reporter } from '../../../system/ports.ts';
import { eachLog } from '../manyLogs.ts';
import type { PointState } from '../observe/observePoint.ts';
import { testInheritable } from './inherit.ts';
import type { OpenCut } from './openCut.ts';

const SEGMENTS_AT_A_TIME = 8;

export interface PointDamage {
  readonly unreadable: Map<LogId, Span[]>;
  /** The number of objects that were only listed. */
  readonly unread: number;
  /** The keys of the unreadable objects whose entries were found elsewhere. */
  readonly bypassed: string[];
}

/**
 * Finds the positions that cannot be read, in the logs that are not restored yet. With `suspects`, it reads only the
 * objects with those keys, and the ones that cannot be inherited.
 */
export async function findPointDamage(
  { point, registers, resolver }: Pick<PointState, 'point' | 'registers'> & Pick<OpenCut, 'resolver'>,
  reporter: Reporter,
  suspects?: ReadonlySet<string>,
): Promise<PointDamage> {
  const stage = reporter.stage(`checking the ${suspects ? 'newest ' : ''}entries in the repository`);
  const bypassed: string[] = [];
  let bytes = 0;
  let unread = 0;
  const onRead = ({ object }: Piece): void => {
    bytes += object.sizeBytes;
    stage.update(`${bytes} bytes`);
  };
  const open = point.logs.filter(({ logId }) => !registers.has(logId));
  const found = await eachLog(open, async (log) => {
    const isInheritable = testInheritable(resolver, log);
    const holes = await TaskPool.each(listNeeds(log), SEGMENTS_AT_A_TIME, async (need) => {
      const selected: Piece[] = [];
      const isSelected = (piece: Piece): boolean => {
        const isRead = suspects === undefined || suspects.has(piece.key) || !isInheritable(need, piece);
        if (isRead) selected.push(piece);
        else unread += 1;
        return isRead;
      };
      const resolution = await resolver.verify(need, isSelected, onRead);
      for (const piece of selected)
        if (resolver.damage.has(piece.key) && within(piece, resolution.holes).length === 0)
          bypassed.push(piece.key);
      return resolution.holes;
    });
    return [log.logId, union(holes.flat())] as const;
  });
  stage.done(`${bytes} bytes`);
  return {
    unreadable: new Map(found.filter(([, spans]) => spans.length > 0)),
    unread,
    bypassed: bypassed.sort(),
  };
}
