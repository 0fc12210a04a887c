import type { ObjectPart } from '../../repository.ts';
import type { Bases } from './bases.ts';
import { type BaseFile, CHUNK_BYTES } from './format.ts';

/** Describes the chunks of a file as the parts of one object. `advance` is called for each copied part. */
export async function listFileParts(
  bases: Bases,
  file: BaseFile,
  advance: (bytes: number) => void,
): Promise<ObjectPart[]> {
  const parts: ObjectPart[] = [];
  for (const [index, digest] of file.chunks.entries()) {
    const location = await bases.repository.locate?.(bases.chunkKey(digest));
    const bytes = Math.min(CHUNK_BYTES, file.bytes - index * CHUNK_BYTES);
    const read = async (): Promise<Uint8Array> => {
      const chunk = await bases.readChunk(digest);
      advance(chunk.length);
      return chunk;
    };
    parts.push({
      digest,
      read,
      original: location && { ...location, bytes, onCopied: () => advance(bytes) },
    });
  }
  return parts;
}
