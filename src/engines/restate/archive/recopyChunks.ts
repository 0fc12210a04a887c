import { sha256 } from '../../../core/canonical.ts';
import { listed, type Repository } from '../../../repository/repository.ts';
import type { BaseRef, Bases } from '../../../repository/restate/bases/bases.ts';
import { type BaseFile, CHUNK_BYTES } from '../../../repository/restate/bases/format.ts';

/**
 * Copies the lost chunks of bases again, from the snapshots that Restate still retains. This must come before
 * a new base is taken, because each new snapshot makes Restate delete an old one. Returns the keys of the
 * copied chunks.
 */
export async function recopyChunks(
  { source, signal }: { readonly source: Repository; readonly signal?: AbortSignal | undefined },
  bases: Bases,
  refs: readonly BaseRef[],
): Promise<string[]> {
  if (refs.length === 0) return [];
  const stored = await bases.storedChunks();
  const retained = await listed(source, '', (key) => key);
  const copied: string[] = [];
  for (const ref of refs) {
    const item = await bases.read(ref);
    for (const { snapshot } of 'base' in item ? item.base.logs : []) {
      const own = snapshot === undefined ? [] : retained.filter((key) => key.includes(snapshot.id));
      for (const file of snapshot?.files ?? []) {
        const key = own.find((one) => one.endsWith(`/${file.name}`));
        for (const [index, digest] of file.chunks.entries()) {
          if (key === undefined || stored.has(digest)) continue;
          signal?.throwIfAborted();
          const bytes = await readChunk(source, key, file, index);
          if (bytes === undefined || sha256(bytes) !== digest) continue;
          await bases.writeChunk(bytes, digest);
          stored.add(digest);
          copied.push(bases.chunkKey(digest));
        }
      }
    }
  }
  return copied;
}

async function readChunk(
  source: Repository,
  key: string,
  file: BaseFile,
  index: number,
): Promise<Uint8Array | undefined> {
  const from = index * CHUNK_BYTES;
  const length = Math.min(CHUNK_BYTES, file.bytes - from);
  if (file.bytes > CHUNK_BYTES && source.getRange !== undefined)
    return await source.getRange(key, { from, length });
  return (await source.get(key))?.subarray(from, from + length);
}
