import { sha256 } from '../../../core/canonical.ts';
import { DrError, ignorePortError } from '../../../core/errors.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { createObject } from '../../documents.ts';
import type { ListOptions } from '../../keyRange.ts';
import { encodeDocument, padded, withDigest } from '../../native/snapshots/format.ts';
import { listed, type ObjectPart, type Repository, readObject } from '../../repository.ts';
import { type Base, type BaseFile, CHUNK_BYTES, decodeBase, listFiles } from './format.ts';

/** The facts about a base that its key reveals without a read. */
export interface BaseRef {
  readonly key: string;
  readonly id: string;
  readonly at: number;
}

export type BaseItem =
  | { readonly ref: BaseRef; readonly base: Base }
  | { readonly ref: BaseRef; readonly problem: string };

/** The digests of the chunks of intact bases, by the key of each base. */
export type ChunksByBase = ReadonlyMap<string, readonly string[]>;

const TIME_DIGITS = 16;
const PARALLEL_REQUESTS = 16;

/**
 * The bases of one Restate cluster. A base is a document that lists the chunks of its snapshot files. A chunk
 * is named after its SHA-256, so bases share the chunks that they have in common. Calls may throw
 * `PortError`.
 */
export class Bases {
  readonly repository: Repository;
  readonly fingerprint: bigint;
  readonly chunksPrefix: string;
  readonly documentsPrefix: string;

  constructor(repository: Repository, fingerprint: bigint) {
    this.fingerprint = fingerprint;
    this.repository = repository;
    this.documentsPrefix = `restate-bases/${fingerprint}/bases/`;
    this.chunksPrefix = `restate-bases/${fingerprint}/chunks/`;
  }

  /** Oldest first. */
  list(): Promise<BaseRef[]> {
    return listed(this.repository, this.documentsPrefix, parseBaseKey);
  }

  /** The bases that no trusted key has signed, oldest first. */
  async listUntrusted(): Promise<BaseRef[]> {
    const { signed } = this.repository;
    return signed ? await listed({ list: signed.listUntrusted }, this.documentsPrefix, parseBaseKey) : [];
  }

  async read(ref: BaseRef): Promise<BaseItem> {
    const found = await readObject(this.repository, ref.key, decodeBase);
    if (found === undefined) return { ref, problem: 'It is missing.' };
    if (!found.ok) return { ref, problem: found.problem };
    return this.refOf(found.value).key === ref.key
      ? { ref, base: found.value }
      : { ref, problem: 'Its content does not match its name.' };
  }

  refOf({ id, at }: Pick<Base, 'id' | 'at'>): BaseRef {
    return { key: `${this.documentsPrefix}${padded(at, TIME_DIGITS)}-${id}.json`, id, at };
  }

  /** The base is durable when this resolves. Its chunks must have been written before. */
  async write(unwritten: Omit<Base, 'digest'>): Promise<Base> {
    const base = withDigest(unwritten);
    await this.repository.locks?.extend(listChunks(base).map((digest) => this.chunkKey(digest)));
    // A concurrent prune may have deleted a chunk that this base shares with an expired one.
    const [missing] = await this.findMissingChunks(base);
    if (missing !== undefined)
      throw new DrError('E_BAD_DATA', {
        message:
          `${missing} disappeared from ${this.repository.url} while the snapshots were being copied. ` +
          'No base was written.',
        hint: 'Run the command again.',
      });
    await createObject(this.repository, this.refOf(base).key, encodeDocument(base));
    return base;
  }

  /**
   * Deletes bases, and then the chunks that only they used and the given orphans. Other chunks that no base
   * lists are kept, because a base that is being taken may need them. If a remaining base is unreadable, no
   * chunk is deleted. The remaining bases in `known` are not read again. Returns the deleted keys.
   */
  async remove(
    refs: readonly BaseRef[],
    orphans: readonly string[] = [],
    known?: ChunksByBase,
  ): Promise<string[]> {
    const unused = new Set(orphans);
    for (const ref of refs) {
      for (const digest of (await this.#readChunkList(ref)) ?? []) unused.add(digest);
      await this.repository.delete(ref.key);
    }
    const deleted = refs.map(({ key }) => key);
    const seen = new Set<string>();
    while (unused.size > 0) {
      // The bases are listed again before each group, because a new base may have reused one of the chunks.
      for (const ref of (await this.list()).filter(({ key }) => !seen.has(key))) {
        seen.add(ref.key);
        const chunks = known?.get(ref.key) ?? (await this.#readChunkList(ref));
        if (chunks === undefined) return deleted;
        for (const digest of chunks) unused.delete(digest);
      }
      await TaskPool.each([...unused].slice(0, PARALLEL_REQUESTS), PARALLEL_REQUESTS, async (digest) => {
        unused.delete(digest);
        // A base that failed may have extended the lock. A later prune finds the chunk as an orphan.
        if (await this.repository.locks?.isLocked(this.chunkKey(digest))) return;
        await this.repository.delete(this.chunkKey(digest));
        deleted.push(this.chunkKey(digest));
      });
    }
    return deleted;
  }

  /** Finds the digests of the chunks that were stored before this time and that none of the bases lists. */
  async findOrphans(bases: ChunksByBase, storedBefore: number): Promise<string[]> {
    const unlisted = await this.storedChunks();
    for (const chunks of bases.values()) for (const digest of chunks) unlisted.delete(digest);
    const old = await TaskPool.each([...unlisted], PARALLEL_REQUESTS, async (digest) => {
      const storedAt = await this.repository.storedAt?.(this.chunkKey(digest));
      return storedAt !== undefined && storedAt < storedBefore ? [digest] : [];
    });
    return old.flat();
  }

  chunkKey(digest: string): string {
    return `${this.chunksPrefix}sha256-${digest}.chunk`;
  }

  /** The digests of all stored chunks. */
  async storedChunks(options?: ListOptions): Promise<Set<string>> {
    const digestIn = (key: string): string | undefined => /-([0-9a-f]{64})\.chunk$/.exec(key)?.[1];
    return new Set(await listed(this.repository, this.chunksPrefix, digestIn, options));
  }

  /** The keys of the chunks that a base lists and the repository lacks. */
  async findMissingChunks(base: Pick<Base, 'logs'>): Promise<string[]> {
    const stored = await this.storedChunks();
    return listChunks(base).flatMap((digest) => (stored.has(digest) ? [] : [this.chunkKey(digest)]));
  }

  /**
   * Returns false if a damaged chunk has this name and cannot be overwritten, as under Object Lock. The caller can
   * then divide the content differently, which gives it other names.
   */
  async writeChunk(bytes: Uint8Array, digest: string): Promise<boolean> {
    const write = () => this.repository.putIfAbsent(this.chunkKey(digest), bytes, digest);
    return (await ignorePortError(write, 'corrupt')) !== undefined;
  }

  /** Throws `E_BAD_DATA`, with the key in its context, if the chunk is missing or damaged. */
  async readChunk(digest: string): Promise<Uint8Array> {
    const key = this.chunkKey(digest);
    const found = await readObject<Uint8Array>(this.repository, key, (value) =>
      sha256(value) === digest
        ? { ok: true, value }
        : { ok: false, problem: 'It does not match its digest.' },
    );
    if (found?.ok === true) return found.value;
    if (found !== undefined) await this.repository.onDamage?.(key, found.problem);
    throw new DrError('E_BAD_DATA', {
      message: `${key} in ${this.repository.url} cannot be used. ${found?.problem ?? 'It is missing.'}`,
      context: { key },
    });
  }

  async #readChunkList(ref: BaseRef): Promise<string[] | undefined> {
    const item = await this.read(ref);
    return 'base' in item ? listChunks(item.base) : undefined;
  }
}

function parseBaseKey(key: string): BaseRef | undefined {
  const [, at, id] = /\/(\d{16})-([0-9A-Z]{26})\.json$/.exec(key) ?? [];
  return id === undefined ? undefined : { key, id, at: Number(at) };
}

export function listChunks(base: Pick<Base, 'logs'>): string[] {
  const records = base.logs.flatMap((log) => log.records ?? []).map(({ digest }) => digest);
  return [...new Set([...listFiles(base).flatMap(({ chunks }) => chunks), ...records])];
}

/** The error for content whose every division is blocked by a damaged chunk. */
export function unwritableChunk(bases: Bases, what: string): DrError {
  return new DrError('E_BAD_DATA', {
    message: `A damaged chunk of ${what} in ${bases.repository.url} cannot be overwritten. No base was written.`,
    hint: 'Run the command again after the partition has done more work.',
  });
}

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
