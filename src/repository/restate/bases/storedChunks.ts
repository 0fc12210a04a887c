import { hideObjects } from '../../checks/knownDamage.ts';
import { Bases } from './bases.ts';
import { type BaseFile, CHUNK_BYTES } from './format.ts';

/** Slightly smaller chunks have other names, and so avoid a damaged chunk that cannot be overwritten. */
const DIVISIONS = 4;

/** Lists the sizes into which a file may be divided, in the order in which a backup tries them. */
export function listChunkSizes(fileBytes: number): number[] {
  const largest = Math.min(CHUNK_BYTES, fileBytes);
  return Array.from({ length: DIVISIONS }, (_, shorter) => Math.max(1, largest - shorter));
}

/** The chunks that a new base may reuse. One listing shows which ones exist and have the right size. */
export class StoredChunks {
  readonly #bases: Bases;
  readonly #digests: Set<string>;
  /** The reports of the listing, by key. */
  readonly #sizes: Map<string, (readonly number[])[]>;

  private constructor(bases: Bases, digests: Set<string>, sizes: Map<string, (readonly number[])[]>) {
    this.#bases = bases;
    this.#digests = digests;
    this.#sizes = sizes;
  }

  static async list(bases: Bases): Promise<StoredChunks> {
    const sizes = new Map<string, (readonly number[])[]>();
    const digests = await bases.storedChunks({
      onSize: (key, possible) => sizes.set(key, [...(sizes.get(key) ?? []), possible]),
    });
    return new StoredChunks(bases, digests, sizes);
  }

  /** Whether every chunk of a file is stored, and has the right size. */
  holdsFile(file: BaseFile): boolean {
    return file.chunks.every((digest) => this.#digests.has(digest)) && this.listSuspects(file).length === 0;
  }

  /** Lists the keys of the file's chunks that have an unexpected size. */
  listSuspects({ bytes, chunks }: BaseFile): string[] {
    const keys = chunks.map((digest) => this.#bases.chunkKey(digest));
    // A base does not state how its files were divided, so the division that fits best counts.
    return listChunkSizes(bytes)
      .filter((size) => Math.ceil(bytes / size) === keys.length)
      .map((size) => keys.filter((key, index) => !this.#fits(key, Math.min(size, bytes - index * size))))
      .reduce((best, suspects) => (suspects.length < best.length ? suspects : best), keys);
  }

  /** Uploads a chunk unless it can be reused. Returns false if a damaged chunk cannot be overwritten. */
  async store(bytes: Uint8Array, digest: string): Promise<boolean> {
    const { repository, fingerprint } = this.#bases;
    const key = this.#bases.chunkKey(digest);
    const isListed = this.#digests.has(digest);
    if (isListed && this.#fits(key, bytes.length)) return true;
    const target = isListed ? hideObjects(repository, new Set([key])) : repository;
    if (!(await new Bases(target, fingerprint).writeChunk(bytes, digest))) return false;
    this.#digests.add(digest);
    this.#sizes.delete(key);
    return true;
  }

  #fits(key: string, bytes: number): boolean {
    return (this.#sizes.get(key) ?? []).every((possible) => possible.includes(bytes));
  }
}
