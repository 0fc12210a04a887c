import { sha256 } from '../../../core/canonical.ts';
import { sumBy } from '../../../core/compare.ts';
import { attempt, causeOf, isFailure, isPortError, PortError } from '../../../core/errors.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Clock, Reporter } from '../../../system/ports.ts';
import { withProgress } from '../../../system/progress.ts';
import { listed, type Repository } from '../../repository.ts';
import { type Bases, listFileParts } from './bases.ts';
import { type Base, type BaseFile, hasSmallChunks, listFiles } from './format.ts';
import { listLineage } from './origins.ts';

interface Filling {
  readonly clock: Clock;
  readonly reporter: Pick<Reporter, 'stage'>;
  readonly signal?: AbortSignal | undefined;
}

const FILES_AT_A_TIME = 2;

/**
 * Holds the snapshot files of the newest base as whole objects. A store copies a whole object with one
 * request, often without moving its bytes, whereas joining chunks makes it read and write all of them.
 *
 * The cache is never needed and never trusted. A file is used only if the store's checksum of it matches the
 * digests in the base, and every failure is only a warning.
 */
export class SnapshotCache {
  readonly #store: Repository;
  readonly #reporter: Pick<Reporter, 'warn'>;
  /** Set after a failed copy, so that an unreachable cache delays a restore only once. */
  #hasFailed = false;

  constructor(store: Repository, reporter: Pick<Reporter, 'warn'>) {
    this.#store = store;
    this.#reporter = reporter;
  }

  /** Adds the files of a new base, and deletes those of older bases and of replaced clusters. */
  async fill(deps: Filling, bases: Bases, base: Base): Promise<void> {
    const files = new Map(
      listFiles(base).flatMap((file) => (isCached(file) ? [[toKey(bases, file), file]] : [])),
    );
    const total = sumBy([...files.values()], ({ bytes }) => bytes);
    try {
      // Deleting comes first, so that a cache whose filling keeps failing does not grow.
      await this.#evict(bases, files);
      await withProgress(deps, { title: 'caching the snapshots', total, unit: 'bytes' }, (advance) =>
        TaskPool.each([...files.values()], FILES_AT_A_TIME, async (file) => {
          if (deps.signal?.aborted !== true) await this.#add(bases, file, advance);
        }),
      );
    } catch (error) {
      if (!isFailure(error)) throw error;
      this.#reporter.warn(
        `Cannot fill the snapshot cache ${this.#store.url}: ${causeOf(error)} ` +
          'A restore will copy the missing files from the repository.',
      );
    }
  }

  /** Returns false if the caller must build the file from its chunks. */
  async copy(bases: Bases, file: BaseFile, destination: Repository, key: string): Promise<boolean> {
    if (!isCached(file) || this.#hasFailed) return false;
    const copied = await attempt(async () => {
      const original = await this.#store.findJoined?.(toKey(bases, file), file.chunks);
      return original !== undefined && (await destination.putCopy?.(key, original)) === true;
    });
    if (!isPortError(copied)) return copied;
    if (!this.#hasFailed)
      this.#reporter.warn(
        `Cannot use the snapshot cache ${this.#store.url}: ${causeOf(copied)} ` +
          'The restore copies the snapshots from the repository.',
      );
    this.#hasFailed = true;
    return false;
  }

  async #add(bases: Bases, file: BaseFile, advance: (bytes: number) => void): Promise<void> {
    const key = toKey(bases, file);
    if (await this.#store.findJoined?.(key, file.chunks)) return advance(file.bytes);
    await this.#store.putInParts?.(key, await listFileParts(bases, file, advance));
    if (await this.#store.findJoined?.(key, file.chunks)) return;
    throw new PortError('corrupt', {
      subject: `head ${key}`,
      message: 'the store does not report the SHA-256 checksum of the uploaded parts',
    });
  }

  async #evict({ repository, fingerprint }: Bases, kept: ReadonlyMap<string, BaseFile>): Promise<void> {
    const isUnused = (key: string): boolean => /\/[0-9a-f]{64}\.sst$/.test(key) && !kept.has(key);
    for await (const cluster of listLineage(repository, fingerprint)) {
      const keys = await listed(this.#store, toPrefix(cluster), (key) => key);
      await TaskPool.each(keys.filter(isUnused), FILES_AT_A_TIME, (key) => this.#store.delete(key));
    }
  }
}

/** An upload needs at least one part. */
function isCached(file: BaseFile): boolean {
  return file.chunks.length > 0 && !hasSmallChunks(file);
}

function toPrefix({ fingerprint }: { readonly fingerprint: bigint }): string {
  return `snapshot-cache/${fingerprint}/`;
}

function toKey(bases: Bases, { chunks }: BaseFile): string {
  return `${toPrefix(bases)}${sha256(Buffer.from(chunks.join(''), 'hex'))}.sst`;
}
