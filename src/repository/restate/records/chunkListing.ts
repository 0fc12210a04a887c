import { largest, smallest } from '../../../core/compare.ts';
import type { LogExtent } from '../../../core/restate/restore/history.ts';
import type { Repository } from '../../repository.ts';
import { type ChunkRef, type HistoryKeys, parseChunkKey } from './keys.ts';

/** The first listing begins this many records early: a small share of the log, within limits. */
const LOOK_BACK = { share: 256n, least: 256n, most: 65_536n, growth: 16n };

/**
 * Lists a chunk that holds the record `lsn`, and all later chunks of the log. Keys sort by their first LSN,
 * which is unknown for that chunk, so the listing is extended backwards until it finds one or has covered
 * the whole log.
 */
export async function listChunksFrom(
  repository: Repository,
  keys: HistoryKeys,
  { logId, from, next }: LogExtent,
  lsn: bigint,
): Promise<ChunkRef[]> {
  let back = smallest(LOOK_BACK.most, largest(LOOK_BACK.least, (next - from) / LOOK_BACK.share));
  let chunks: ChunkRef[] = [];
  for (let before: string | undefined; ; back *= LOOK_BACK.growth) {
    const after = lsn - back > from ? keys.chunksFrom(logId, lsn - back) : undefined;
    const earlier: ChunkRef[] = [];
    for await (const key of repository.list(keys.chunks(logId), { after, before })) {
      const chunk = parseChunkKey(key);
      if (chunk !== undefined && chunk.to > lsn) earlier.push(chunk);
    }
    chunks = earlier.concat(chunks);
    if (after === undefined || earlier.some((chunk) => chunk.from <= lsn)) return chunks;
    before = after;
  }
}
