import { coverageOf, type DataObject, type DisplacedEntries, type Span } from '../../../core/archive.ts';
import { exportedLine } from '../../../core/codec/exportedEntry.ts';
import { largest } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { LogId, LogletId } from '../../../core/ids.ts';
import { endOfSegment, findSegment } from '../../../core/native/chain.ts';
import type { Holding } from '../../../core/native/reconstruct/holdings.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { Cluster } from '../cluster.ts';
import { compareWithBackup, type Difference } from './compareBackup.ts';

export interface DisplacedRange extends Difference {
  /**
   * True if the entries lie beyond the end of their segment, so that the segment itself agrees with its
   * backup.
   */
  readonly isBeyondEnd?: true;
}

/** Describes entries that only the repository holds. Every backed-up entry was committed. */
export function toHolding({ logletId, index, from, to }: DisplacedEntries): Holding {
  return { logletId, index, from, acknowledged: to, to, servers: [] };
}

/**
 * Finds the backed-up entries of a loglet that the log does not serve, because it has other entries at their
 * positions. Entries that were dismissed are included.
 */
export async function findDisplaced(
  cluster: Cluster,
  archive: LogArchive,
  { logId, logletId }: { readonly logId: LogId; readonly logletId: LogletId },
): Promise<DisplacedRange | undefined> {
  const chain = await cluster.metaStore.get(logId);
  if (chain === undefined) return undefined;
  const segment = findSegment(chain, logletId);
  if (segment === undefined) return undefined;
  const objects = await archive.allObjects(logId, logletId);
  const { difference } = await compareWithBackup({ cluster, archive }, chain, {
    segment,
    objects,
    depth: 'all',
  });
  const [from, to] = [endOfSegment(segment), objects.map((object) => object.to).reduce(largest, 0n)];
  if (difference !== undefined || from === undefined || to <= from) return difference;
  return { logId, logletId, index: segment.index, from, to, objects, isBeyondEnd: true };
}

/** Yields the entries as the JSON lines of `log export`. `written` is updated as the lines are consumed. */
export async function* displacedLines(
  archive: LogArchive,
  { logId, logletId, objects, ...span }: Difference,
  written: { entries: number; readonly missing: Span[] },
): AsyncGenerator<string> {
  let left: readonly DataObject[] = objects;
  for (let next = span.from; next < span.to; ) {
    const { used, gaps } = coverageOf(left, { from: next, to: span.to });
    const [[object], [gap]] = [used, gaps];
    if (object === undefined || gap?.from === next) {
      const to = gap?.to ?? span.to;
      written.missing.push({ from: next, to });
      next = to;
      continue;
    }
    const read = () => archive.readObject(logId, logletId, object);
    // If the object is damaged, the next round tries the others that cover its positions.
    left = left.filter((one) => one !== object);
    for (const entry of (await ignorePortError(read, 'corrupt', 'notFound')) ?? []) {
      if (entry.position < next || entry.position >= span.to) continue;
      written.entries += 1;
      next = entry.position + 1n;
      yield* exportedLine(entry, { logletId, acknowledged: 'yes' });
    }
  }
}
