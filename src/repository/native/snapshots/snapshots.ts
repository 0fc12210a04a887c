import { DrError } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import { type Chain, chainDigest } from '../../../core/native/chain.ts';
import {
  compareGenerations,
  FIRST_GENERATION,
  type Generation,
  greatestGeneration,
} from '../../../core/native/generation.ts';
import { mapAhead } from '../../../system/concurrency.ts';
import type { Random } from '../../../system/ports.ts';
import { createObject, type SnapshotWriter } from '../../documents.ts';
import {
  ensureRepositoryIdentity,
  loadConfig,
  repositoryIdentity,
  type SavedConfig,
  saveConfig,
} from '../../identity.ts';
import type { Repository } from '../../repository.ts';
import { type Claim, claimedNumbers, claimGeneration, claims, fenceLog, type LogFence } from './fence.ts';
import {
  divergentKey,
  documentKey,
  encodeDocument,
  type SnapshotDocument,
  type SnapshotRef,
  withDigest,
} from './format.ts';
import {
  asSnapshot,
  badSnapshot,
  describeRef,
  documentRefs,
  type Found,
  findDocument,
  loggedIds,
  newestFirst,
  newestSnapshot,
  refsByLog,
  type SnapshotItem,
} from './read.ts';
import { type Ensured, type EnsureOptions, ensureSnapshot } from './write.ts';
import { removeUnusedParts } from './writeParts.ts';

/** An object store has high latency but handles concurrent requests well. */
const DOCUMENTS_AHEAD = 32;

/**
 * The chains of one cluster in a repository. Objects are immutable and written with create-if-absent, and
 * every read checks digests. Calls may throw `PortError`, or `DrError` if an operator has to decide.
 */
export class Snapshots {
  readonly repository: Repository;
  readonly clusterId: ClusterId;
  readonly #writer: SnapshotWriter;
  readonly #random: Random;

  constructor(deps: SnapshotWriter & { readonly random: Random }) {
    const { random, ...writer } = deps;
    this.repository = deps.repository;
    this.clusterId = deps.clusterId;
    this.#writer = writer;
    this.#random = random;
  }

  /**
   * Idempotent. When it resolves, this version and all lower versions of its generation are durable in the
   * repository. Nothing was written at this version if it throws one of these errors:
   *
   *   - `E_FENCED`: a recovery closed the generation.
   *   - `E_CONTRADICTION`: a different chain has that version, or the stored snapshots are of another branch.
   *   - `E_SNAPSHOT_GAP`: a lower version is missing, and `lower` does not supply it.
   *   - `E_BAD_SNAPSHOT`: this version is damaged, or the previous document is unusable and may be a fence.
   */
  ensureSnapshot(chain: Chain, options: EnsureOptions = {}): Promise<Ensured> {
    return ensureSnapshot(this.#writer, chain, options);
  }

  /**
   * Returns the newest snapshot of the highest generation, even if it is damaged and an older one is intact.
   */
  newest(logId: LogId): Promise<SnapshotItem | undefined> {
    return newestSnapshot(this.#writer, logId);
  }

  /** `listed` saves a request if the caller has the log's entry of `listDocuments`. */
  async *newestFirst(logId: LogId, listed?: readonly SnapshotRef[]): AsyncIterable<SnapshotItem> {
    yield* newestFirst(this.#writer, listed ?? (await documentRefs(this.#writer, logId)));
  }

  /** Lists the snapshots of a log, oldest first. A damaged snapshot is returned as `{ref, problem}`. */
  async *list(logId: LogId): AsyncIterable<SnapshotItem> {
    for await (const found of this.documents(logId)) {
      const item = found.ref.version === 0 ? undefined : asSnapshot(found);
      if (item !== undefined) yield item;
    }
  }

  /**
   * Lists all documents, including fences, openings and gaps, oldest first. It reads a few documents ahead.
   * `listed` saves a request if the caller has the log's entry of `listDocuments`.
   */
  async *documents(logId: LogId, listed?: readonly SnapshotRef[]): AsyncIterable<Found> {
    const store = { ...this.#writer, partCache: new Map(), recentSegments: new Map() };
    const refs = listed ?? (await documentRefs(store, logId));
    for await (const found of mapAhead(refs, DOCUMENTS_AHEAD, (ref) => findDocument(store, ref)))
      if (found !== undefined) yield found;
  }

  /** Returns `undefined` if there is no snapshot at `ref`. */
  async find(ref: SnapshotRef): Promise<SnapshotItem | undefined> {
    const found = await findDocument(this.#writer, ref);
    return found && asSnapshot(found);
  }

  /** Throws `E_BAD_SNAPSHOT` when it is damaged, `E_UNKNOWN_LOG` when there is none. */
  async read(ref: SnapshotRef): Promise<SnapshotDocument> {
    const item = await this.find(ref);
    if (item === undefined)
      throw new DrError('E_UNKNOWN_LOG', {
        message: `${this.repository.url} has no snapshot of ${describeRef(ref)}.`,
        hint: 'Run `vlog-dr backups list` to see the available snapshots.',
      });
    if ('problem' in item) throw badSnapshot(this.#writer, ref, item.problem);
    return item.document;
  }

  listLogs(): AsyncIterable<LogId> {
    return loggedIds(this.#writer);
  }

  /** Like `listLogs`, but also yields the documents of each log, without reading them. */
  listDocuments(): AsyncIterable<readonly [LogId, readonly SnapshotRef[]]> {
    return refsByLog(this.#writer);
  }

  /**
   * Checks whether the repository has any document of this log. If it does, an empty register must have been
   * lost.
   */
  async knows(logId: LogId): Promise<boolean> {
    return (await documentRefs(this.#writer, logId)).length > 0;
  }

  /**
   * Saves a chain that a register held but that is not part of the repository's history, so that operators
   * can compare the two histories. It is not a snapshot, and is never restored from. Idempotent. Returns the
   * object's key.
   */
  async keepDivergent(chain: Chain): Promise<string> {
    const { clusterId, clock, writtenBy } = this.#writer;
    const { logId, generation, version } = chain;
    const document = withDigest({
      schemaVersion: 1,
      kind: 'divergent',
      clusterId,
      logId,
      generation,
      version,
      chainDigest: chainDigest(chain),
      chain,
      takenAt: clock.now(),
      writtenBy,
    });
    const key = divergentKey(clusterId, chain, document.chainDigest);
    // An earlier copy of the same chain has another timestamp and so other bytes, but it serves equally well.
    await createObject(this.repository, key, encodeDocument(document));
    return key;
  }

  /**
   * Returns the number of writes to a snapshot's key, if the repository can tell. It should never exceed one.
   */
  async timesWritten(ref: SnapshotRef): Promise<number | undefined> {
    return await this.repository.timesWritten?.(documentKey(this.#writer.clusterId, ref));
  }

  /** Returns the same snapshots, with every request sent through a wrapped repository. */
  through(change: (repository: Repository) => Repository): Snapshots {
    return new Snapshots({ ...this.#writer, repository: change(this.repository), random: this.#random });
  }

  keyOf(ref: SnapshotRef): string {
    return documentKey(this.#writer.clusterId, ref);
  }

  /**
   * Deletes a snapshot. Idempotent. The caller must have checked that it is not the newest snapshot of its
   * log.
   */
  remove(ref: SnapshotRef): Promise<void> {
    return this.repository.delete(documentKey(this.#writer.clusterId, ref));
  }

  /** Deletes the parts of a long chain that none of the log's remaining snapshots lists. */
  removeUnusedParts(logId: LogId): Promise<void> {
    return removeUnusedParts(this.#writer, logId);
  }

  /**
   * Closes every generation before `recovery` to its writers. A chain that the repository does not list now
   * was never activated in such a generation, and never will be. `seen` has the generations that servers or
   * the register reported.
   */
  async fence(logId: LogId, recovery: Generation, seen: readonly Generation[] = []): Promise<LogFence> {
    const numbers = await this.claimedNumbers();
    // The recovery's own attempt to claim may have failed. If a fence is damaged, only the claim still stops writers.
    if (!numbers.includes(recovery.number)) await this.claimGeneration(recovery);
    const claimed = await claims(this.#writer, numbers);
    const generations = [FIRST_GENERATION, ...claimed, ...seen].filter(
      (generation) => compareGenerations(generation, recovery) !== 0,
    );
    return fenceLog(this.#writer, logId, { recovery, generations });
  }

  /** Claims a generation number. Idempotent. */
  claimGeneration(generation: Generation): Promise<Claim> {
    return claimGeneration(this.#writer, generation);
  }

  /**
   * Returns the claimed generation numbers, ascending. A number stays claimed even if its claim is
   * unreadable.
   */
  claimedNumbers(): Promise<number[]> {
    return claimedNumbers(this.#writer);
  }

  /** Throws if one of the claims cannot be read. */
  async greatestClaim(numbers: readonly number[]): Promise<Generation | undefined> {
    return greatestGeneration(await claims(this.#writer, numbers));
  }

  /** Returns the id by which chains refer to this repository, or `undefined` if it has none yet. */
  repositoryId(): Promise<string | undefined> {
    return repositoryIdentity(this.repository);
  }

  /** Gives the repository an id if it has none. */
  ensureRepositoryIdentity(): Promise<string> {
    const now = this.#writer.clock.now();
    return ensureRepositoryIdentity(this.repository, { repositoryId: this.#random.uuid(), now });
  }

  saveConfig(text: string): Promise<'saved' | 'there'> {
    return saveConfig(this.#writer, text);
  }

  loadConfig(): Promise<SavedConfig | undefined> {
    return loadConfig(this.#writer);
  }
}
