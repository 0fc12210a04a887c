import { z } from 'zod';
import { tryDecodeJson } from '../../../core/codec/chain.ts';
import { largest } from '../../../core/compare.ts';
import type { Bases } from '../../../repository/restate/bases/bases.ts';
import { type BaseFile, type BaseSnapshot, CHUNK_BYTES } from '../../../repository/restate/bases/format.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { decodeProducerEntry, encodeProducerPrefix } from '../format/producers.ts';
import { scanTable, type TableFile } from '../format/tableFile.ts';
import { type Damage, type Source, toDamage } from '../moments/source.ts';

const LOGS_AT_A_TIME = 4;

/** Reads the highest offset that the snapshots of a base have received from each producer. */
export async function readSnapshotOffsets({ bases, base }: Source): Promise<{
  readonly offsets: ReadonlyMap<string, bigint>;
  readonly isComplete: boolean;
  readonly damage: Damage | undefined;
}> {
  const offsets = new Map<string, bigint>();
  let isComplete = true;
  let damage: Damage | undefined;
  await TaskPool.each(base.logs, LOGS_AT_A_TIME, async ({ logId, snapshot }) => {
    const prefix = encodeProducerPrefix(logId);
    for (const file of snapshot === undefined ? [] : listFilesWith(prefix, snapshot))
      try {
        for await (const { key, value } of scanTable(openFile(bases, file), prefix)) {
          const { producer, offset } = decodeProducerEntry(key, value);
          offsets.set(producer, largest(offset, offsets.get(producer) ?? offset));
        }
      } catch (error) {
        if (!(error instanceof RangeError)) damage = toDamage(error);
        isComplete = false;
      }
  });
  return { offsets, isComplete, damage };
}

const keyRangesSchema = z.object({
  files: z.array(z.object({ name: z.string(), start_key: z.hex(), end_key: z.hex() })),
});

/** Restate's metadata has the range of keys in each file, so most files need not be downloaded. */
function listFilesWith(prefix: Buffer, { metadata, files }: BaseSnapshot): BaseFile[] {
  const wanted = prefix.toString('hex');
  const others = (tryDecodeJson(keyRangesSchema, metadata)?.files ?? [])
    .filter(({ start_key: first, end_key: last }) => first.slice(0, wanted.length) > wanted || last < wanted)
    .map(({ name }) => name.replace(/^\//, ''));
  return files.filter(({ name }) => !others.includes(name));
}

function openFile(bases: Bases, { bytes, chunks }: BaseFile): TableFile {
  const downloaded = new Map<string, Uint8Array>();
  return {
    size: bytes,
    read: async (from, length) => {
      const parts: Uint8Array[] = [];
      for (const [index, digest] of chunks.entries()) {
        const start = from - index * CHUNK_BYTES;
        if (start >= CHUNK_BYTES || start + length <= 0) continue;
        const chunk = downloaded.get(digest) ?? (await bases.readChunk(digest));
        downloaded.set(digest, chunk);
        parts.push(chunk.subarray(Math.max(0, start), start + length));
      }
      return Buffer.concat(parts);
    },
  };
}
