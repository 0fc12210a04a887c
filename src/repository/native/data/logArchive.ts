import { type ArchiveRef, type DataObject, OBJECT_BYTES, type Span } from '../../../core/archive.ts';
import { toBuffer } from '../../../core/codec/common.ts';
import { largest } from '../../../core/compare.ts';
import { attempt, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import type { BackedUpLoglet } from '../../../core/evidence.ts';
import type { ClusterId, LogId, LogletId } from '../../../core/ids.ts';
import type { Entry, Segment } from '../../../core/native/chain.ts';
import { encloses } from '../../../core/native/merging.ts';
import { type Budget, processBudget } from '../../../system/budget.ts';
import { sha256InBackground } from '../../../system/hashing.ts';
import { listed, NotReplaced, type Repository } from '../../repository.ts';
import { listData } from '../catalogue/listData.ts';
import { decodeStored, encodeAs, findOriginalKey } from '../inheritance/author.ts';
import type { LogletRef } from '../location.ts';
import { listBatchedSpans } from '../moments/periods.ts';
import { groupStored, isCurrent, mergeSpans } from '../moments/stored.ts';
import { encodeDocument } from '../snapshots/format.ts';
import { compressObject } from './compression.ts';
import {
  buildDataObject,
  type DecodedObject,
  decodeDataObject,
  type EncodedObject,
  encodeDataObject,
  padHead,
  readAuthor,
  weighObject,
} from './dataObject.ts';
import type { ManifestRef } from './format.ts';
import {
  allDataPrefix,
  type DataManifest,
  dataOfKey,
  dataPrefix,
  decodeDataManifest,
  describeManifest,
  describePage,
  type ManifestBounds,
  type ManifestContents,
  manifestKey,
  type NamedData,
  objectKey,
  objectOfKey,
  objectsPrefix,
  partKey,
  SET_ASIDE,
  type SegmentRef,
  segmentKey,
  segmentOfKey,
  segmentsPrefix,
  someSetAsideKey,
  withoutSetAside,
} from './format.ts';
import { Recent } from './recent.ts';

/** How often a write is attempted before its unknown outcome is reported. */
const TRIES = 3;
/** The number of objects that a sequential reader prefetches, so that downloads and hashing overlap. */
export const OBJECTS_AHEAD = 2;
const CACHED_OBJECTS = OBJECTS_AHEAD + 2;
const CACHED_MANIFESTS = 8;

interface ArchiveDeps extends Pick<LogArchive, 'repository' | 'clusterId'> {
  readonly objectBytes?: number;
  readonly budget?: Budget;
  /** Whether to compress new objects. Default: true. */
  readonly compression?: boolean | undefined;
}

/**
 * The entries of one cluster's logs in a repository. Objects are immutable, content-addressed and created
 * only if absent, so two processes that back up the same entries write the same objects. As
 * docs/internals/formats.md specifies, a manifest is written after the objects that it names. Every read
 * verifies digests. Calls may throw `PortError`.
 */
export class LogArchive {
  readonly repository: Repository;
  readonly clusterId: ClusterId;
  /** The target size of an object. An object ends after the entry that reaches this size. */
  readonly objectBytes: number;
  /** The callers take their memory from it, because only they know how long they hold an object. */
  readonly budget: Budget;
  readonly #objects = new Recent<string, DecodedObject>(CACHED_OBJECTS);
  readonly #manifests = new Recent<string, DataManifest>(CACHED_MANIFESTS);
  readonly #others = new Map<ClusterId, LogArchive>();
  readonly #compression: boolean;

  constructor(deps: ArchiveDeps) {
    this.repository = deps.repository;
    this.clusterId = deps.clusterId;
    this.objectBytes = deps.objectBytes ?? OBJECT_BYTES;
    this.budget = deps.budget ?? processBudget;
    this.#compression = deps.compression ?? true;
  }

  /** Returns an archive with the same settings and an empty cache, on another view of the same repository. */
  withRepository(repository: Repository): LogArchive {
    const { clusterId, objectBytes, budget } = this;
    return new LogArchive({ repository, clusterId, objectBytes, budget, compression: this.#compression });
  }

  /** Returns the archive of any cluster in the same view of the repository. */
  withCluster(clusterId: ClusterId): LogArchive {
    if (clusterId === this.clusterId) return this;
    const { repository, budget } = this;
    const other = this.#others.get(clusterId) ?? new LogArchive({ repository, clusterId, budget });
    this.#others.set(clusterId, other);
    return other;
  }

  /** Lists the stored objects of a loglet that were not set aside. Every listed object is complete. */
  async objects(logId: LogId, logletId: LogletId): Promise<DataObject[]> {
    const keys = await this.#current(objectsPrefix(this.clusterId, logId, logletId));
    return keys.flatMap((key) => objectOfKey(key) ?? []);
  }

  /** Like `objects`, but includes the objects that were set aside. */
  async allObjects(logId: LogId, logletId: LogletId): Promise<DataObject[]> {
    return await listed(this.repository, objectsPrefix(this.clusterId, logId, logletId), objectOfKey);
  }

  /** Lists the completely stored segments by index. It reads only their keys. */
  async segments(logId: LogId): Promise<SegmentRef[]> {
    const keys = await this.#current(segmentsPrefix(this.clusterId, logId));
    return keys.flatMap((key) => segmentOfKey(key) ?? []);
  }

  /** Finds how far each loglet of every log is backed up, in data objects or in batches. */
  async loglets(): Promise<BackedUpLoglet[]> {
    const root = allDataPrefix(this.clusterId);
    const found = new Map<string, BackedUpLoglet>();
    // A compaction moves entries from batches to data objects, so the batches are listed first.
    const batched = await listBatchedSpans(this);
    const { keys } = await listData(this, root);
    const stored = groupStored({ keys: batched.length === 0 ? [] : keys, skipped: [] });
    for (const { logId, logletId, to } of mergeSpans(batched.filter((span) => isCurrent(span, stored))))
      found.set(`${logId} ${logletId}`, { logId, logletId, to, hasManifest: false });
    for (const key of withoutSetAside(keys)) {
      const named = dataOfKey(key);
      if (named === undefined || named.kind === 'part') continue;
      const logId = key.slice(root.length, key.indexOf('/', root.length)) as LogId;
      const { logletId } = named;
      const { to = 0n, hasManifest = false } = found.get(`${logId} ${logletId}`) ?? {};
      found.set(`${logId} ${logletId}`, {
        logId,
        logletId,
        to: largest(to, named.kind === 'object' ? named.object.to : named.ref.end),
        hasManifest: hasManifest || named.kind === 'segment',
      });
    }
    return [...found.values()];
  }

  /**
   * Stops counting these objects as the loglet's backup, and its manifests with them. The manifests go first,
   * because a backup skips a segment that has one. Idempotent.
   */
  async setAside(logId: LogId, logletId: LogletId, objects: readonly DataObject[]): Promise<void> {
    const manifests = (await this.segments(logId)).filter((ref) => ref.logletId === logletId);
    const mark = (key: string) => this.#create(`${key}${SET_ASIDE}`, new Uint8Array());
    await this.#create(someSetAsideKey(this.clusterId, logId, logletId), new Uint8Array());
    for (const ref of manifests) await mark(segmentKey(this.clusterId, logId, ref));
    for (const object of objects) await mark(objectKey(this.clusterId, logId, logletId, object));
    // The objects may have been merged since the caller listed them.
    for (const other of await this.objects(logId, logletId)) {
      const enclosed = objects.filter((one) => encloses(other, one));
      if (enclosed.length > 0 && (await this.filterHeldBy({ logId, logletId }, other, enclosed)).length > 0)
        await mark(objectKey(this.clusterId, logId, logletId, other));
    }
  }

  /** Downloads `outer`, and returns the enclosed objects whose very entries it holds. A damaged object holds none. */
  async filterHeldBy(
    { logId, logletId }: LogletRef,
    outer: DataObject,
    enclosed: readonly DataObject[],
  ): Promise<DataObject[]> {
    const decoded = await ignorePortError(
      () => this.downloadObject(logId, logletId, outer),
      'corrupt',
      'notFound',
    );
    if (decoded === undefined) return [];
    const held: DataObject[] = [];
    for (const one of enclosed)
      if (await encodeAs(this, { logId, logletId }, one, decoded.slice(one))) held.push(one);
    return held;
  }

  async #current(prefix: string): Promise<string[]> {
    return withoutSetAside(await listed(this.repository, prefix, (key) => key));
  }

  /** Lists and classifies the keys under a log's data prefix. */
  async *names(logId: LogId): AsyncIterable<NamedData> {
    for await (const key of this.repository.list(dataPrefix(this.clusterId, logId))) {
      const named = dataOfKey(key);
      if (named !== undefined) yield named;
    }
  }

  /** Deletes an object. Idempotent. The caller must have checked that no chain needs the object. */
  async remove(key: string): Promise<void> {
    await this.repository.delete(key);
  }

  /** Stores consecutive entries as one object, and resolves once it is durable. */
  async putObject(logId: LogId, logletId: LogletId, entries: Iterable<Entry>): Promise<DataObject> {
    const [first] = entries;
    if (first === undefined) throw new Error('a data object must have at least one entry');
    const head = { clusterId: this.clusterId, logId, logletId, from: first.position };
    return await this.putEncoded(buildDataObject(head, entries).finish());
  }

  /** If the object's name belongs to a damaged one that cannot be overwritten, the entries get another name. */
  async putEncoded(encoded: EncodedObject): Promise<DataObject> {
    const { logId, logletId, from, to, bytes } = encoded;
    const object = { from, to, sizeBytes: bytes.length, sha256: await sha256InBackground(bytes) };
    const stored = await this.toStoredForm(bytes);
    const digest = stored === bytes ? object.sha256 : undefined;
    const isStored = await this.#createUnlessTaken(
      objectKey(this.clusterId, logId, logletId, object),
      stored,
      digest,
    );
    if (isStored) return object;
    // An inherited object has the head of its author.
    const entries = decodeDataObject(bytes, { ...encoded, ...readAuthor(bytes), ...object });
    const own = encodeDataObject({ clusterId: this.clusterId, logId, logletId, from }, entries);
    return await this.putEncoded({ ...encoded, bytes: padHead(own, bytes.length - own.length + 1) });
  }

  /** Compresses an encoded object, unless compression is off for this repository. */
  async toStoredForm(bytes: Buffer): Promise<Buffer> {
    return this.#compression ? await compressObject(bytes) : bytes;
  }

  /** Reads and fully verifies an object. Throws `corrupt` if it does not match its key, and `notFound` if it is gone. */
  async readObject(logId: LogId, logletId: LogletId, object: DataObject): Promise<DecodedObject> {
    const key = objectKey(this.clusterId, logId, logletId, object);
    return await this.#objects.get(key, () => this.downloadObject(logId, logletId, object));
  }

  /** Like `readObject`, but returns only the first entries of a span, as many as fit in `maxBytes`. */
  async readChunk(
    logId: LogId,
    logletId: LogletId,
    object: DataObject,
    wanted: Span & { readonly maxBytes: number },
  ): Promise<readonly Entry[]> {
    return (await this.readObject(logId, logletId, object)).copyEntries(wanted, wanted.maxBytes);
  }

  /** Like `downloadObject`, for a caller that holds none of the budget and does not keep the entries. */
  verifyObject(logId: LogId, logletId: LogletId, object: DataObject): Promise<DecodedObject> {
    return this.budget.take(weighObject(object), () => this.downloadObject(logId, logletId, object));
  }

  /** Downloads an object, even if it is cached, and reports whether it exists and matches its key. */
  async isIntact(logId: LogId, logletId: LogletId, object: DataObject): Promise<boolean> {
    return !isPortError(
      await attempt(() => this.verifyObject(logId, logletId, object), 'corrupt', 'notFound'),
    );
  }

  /** Like `readObject`, but downloads this very object, even if it is cached. */
  async downloadObject(logId: LogId, logletId: LogletId, object: DataObject): Promise<DecodedObject> {
    const key = objectKey(this.clusterId, logId, logletId, object);
    try {
      const stored = await this.repository.get(key);
      if (stored === undefined) throw gone(key);
      return await decodeStored({ clusterId: this.clusterId, logId, logletId }, object, toBuffer(stored));
    } catch (error) {
      if (!isPortError(error, 'corrupt', 'notFound')) throw error;
      if (error.failure === 'corrupt') await this.repository.onDamage?.(key, error.detail);
      const subject = `read ${await findOriginalKey(this.repository, key)}`;
      throw new PortError(error.failure, { subject, message: error.message, cause: error });
    }
  }

  /** Writes the manifest that declares a segment stored. Its objects must already be durable. */
  async putManifest(logId: LogId, segment: ManifestBounds, held: ManifestContents): Promise<DataManifest> {
    const manifest = describeManifest(this.clusterId, logId, segment, held);
    return await this.#putManifest(manifest, (one) => manifestKey(this.clusterId, one));
  }

  /**
   * Writes a manifest for the part of a segment that a restore point needs. The segment may still grow, so
   * the key does not mark it as complete.
   */
  async putPart(
    logId: LogId,
    segment: Pick<Segment, 'index' | 'logletId' | 'start'>,
    { span, objects }: { readonly span: Span; readonly objects: readonly DataObject[] },
  ): Promise<ManifestRef> {
    const bounds = { ...segment, end: span.to };
    return await this.#putPartial(
      describeManifest(this.clusterId, logId, bounds, { spans: [span], objects }),
    );
  }

  async putPage(loglet: LogletRef, span: Span, objects: readonly DataObject[]): Promise<ManifestRef> {
    return await this.#putPartial(describePage(this.clusterId, loglet, span, objects));
  }

  async #putPartial(manifest: DataManifest): Promise<ManifestRef> {
    const toKey = ({ logId, logletId, digest }: DataManifest): string =>
      partKey(this.clusterId, logId, logletId, digest);
    const stored = await this.#putManifest(manifest, toKey);
    return { key: toKey(stored), digest: stored.digest };
  }

  /** If a damaged manifest cannot be overwritten, this one gets another name by listing its last object again. */
  async #putManifest(
    manifest: DataManifest,
    toKey: (manifest: DataManifest) => string,
  ): Promise<DataManifest> {
    const { logId, spans, objects } = manifest;
    const [key, bytes] = [toKey(manifest), encodeDocument(manifest)];
    if (objects.length === 0) await this.#create(key, bytes);
    if (objects.length === 0 || (await this.#createUnlessTaken(key, bytes))) return manifest;
    const repeated = { spans, objects: [...objects, ...objects.slice(-1)] };
    return await this.#putManifest(describeManifest(this.clusterId, logId, manifest, repeated), toKey);
  }

  /** The manifest that a chain names. */
  async manifestAt(logId: LogId, segment: Segment, ref: ArchiveRef): Promise<DataManifest> {
    return await this.manifest(this.manifestKeyAt(logId, segment, ref), ref.manifest);
  }

  manifestKeyAt(
    logId: LogId,
    segment: Pick<Segment, 'index' | 'logletId' | 'start' | 'end'>,
    ref: Omit<ArchiveRef, 'repositoryId'>,
  ): string {
    const { index, logletId, start, end = start } = segment;
    const shape = { logId, logletId, index, end, spans: ref.spans, digest: ref.manifest };
    return manifestKey(this.clusterId, shape);
  }

  async manifest(key: string, digest: string): Promise<DataManifest> {
    const load = async (): Promise<DataManifest> => {
      const bytes = await this.repository.get(key);
      if (bytes === undefined) throw gone(key);
      const decoded = decodeDataManifest(bytes);
      if (decoded.ok && decoded.value.digest === digest) return decoded.value;
      throw new PortError('corrupt', {
        subject: `read ${key}`,
        message: decoded.ok ? 'The manifest does not match the digest in its name.' : decoded.problem,
      });
    };
    return await this.#manifests.get(key, load);
  }

  /** Returns false if the key keeps its damaged content. */
  async #createUnlessTaken(key: string, bytes: Uint8Array, digest?: string): Promise<boolean> {
    try {
      await this.#create(key, bytes, digest);
      return true;
    } catch (error) {
      if (error instanceof NotReplaced) return false;
      throw error;
    }
  }

  /** Objects are content-addressed, so if the key already exists, it has the same content. */
  async #create(key: string, bytes: Uint8Array, digest?: string): Promise<void> {
    for (let tries = 1; ; tries += 1) {
      const outcome = await attempt(() => this.repository.putIfAbsent(key, bytes, digest), 'outcomeUnknown');
      if (!isPortError(outcome)) return;
      if (tries === TRIES) throw outcome;
    }
  }
}

function gone(key: string): PortError {
  return new PortError('notFound', { subject: `read ${key}`, message: 'the object does not exist' });
}
