import { attempt, DrError, type Effect, isPortError, NOTHING_WRITTEN } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import {
  compareMoments,
  describeGeneration,
  type Generation,
  sameGeneration,
} from '../../../core/native/generation.ts';
import { capital } from '../../../core/text.ts';
import { listed, NotDecrypted, type Repository } from '../../repository.ts';
import {
  type CompactSnapshot,
  decodeLogDocument,
  documentKey,
  type LogDocument,
  logPrefix,
  logsPrefix,
  refOfKey,
  type SnapshotDocument,
  type SnapshotRef,
} from './format.ts';
import { assembleSnapshot, type PartStore } from './parts.ts';

export type SnapshotStore = PartStore;

/**
 * A stored document, or the reason why the object is not a valid one. A damaged document never hides the
 * others.
 */
export type Found<Document = LogDocument> =
  | { readonly ref: SnapshotRef; readonly document: Document; readonly sizeBytes: number }
  | {
      readonly ref: SnapshotRef;
      readonly problem: string;
      /** Present if the object itself is intact, and only its chain cannot be assembled. */
      readonly stored?: CompactSnapshot;
      /** Present if a machine with another identity or a newer release may be able to read the object. */
      readonly mayBeIntact?: true;
    };

export type SnapshotItem = Found<SnapshotDocument>;

/** Returns `undefined` if no object has the key. */
export async function findDocument(store: SnapshotStore, ref: SnapshotRef): Promise<Found | undefined> {
  const key = documentKey(store.clusterId, ref);
  const read = () => attempt(() => store.repository.get(key), 'corrupt');
  const object = await read();
  if (object === undefined) return undefined;
  if (isPortError(object)) {
    const problem = `${capital(object.detail)}.`;
    return { ref, problem, ...(object instanceof NotDecrypted && { mayBeIntact: true }) };
  }
  const found = await examine(store, ref, object);
  // A concurrent prune may have deleted the snapshot, and then its parts.
  return 'stored' in found && (await read()) === undefined ? undefined : found;
}

/**
 * Checks the digests, and that the document's fields match its key. Reads the parts of a compact snapshot.
 */
export async function examine(store: SnapshotStore, ref: SnapshotRef, bytes: Uint8Array): Promise<Found> {
  const decoded = decodeLogDocument(bytes);
  if (!decoded.ok)
    return { ref, problem: decoded.problem, ...(decoded.isUnknownVersion && { mayBeIntact: true }) };
  const document = decoded.value;
  const isOurs =
    document.clusterId === store.clusterId &&
    document.logId === ref.logId &&
    document.version === ref.version &&
    sameGeneration(document.generation, ref.generation);
  if (!isOurs)
    return { ref, problem: 'The document belongs under a different key, so it was moved or copied here.' };
  if (!('packed' in document)) return { ref, document, sizeBytes: bytes.length };
  const assembled = await assembleSnapshot(store, document);
  return assembled.ok
    ? { ref, document: assembled.value, sizeBytes: bytes.length }
    : { ref, problem: assembled.problem, stored: document };
}

/** Lists every document of a log, sorted by generation and version. Only the keys are held in memory. */
export async function documentRefs(store: SnapshotStore, logId: LogId): Promise<SnapshotRef[]> {
  const { repository, clusterId } = store;
  const refs = await listed(repository, logPrefix(clusterId, logId), (key) => refOfKey(clusterId, key));
  return refs.sort(compareMoments);
}

/** A damaged document counts as a snapshot, because nothing shows that it was not one. */
export function asSnapshot(found: Found): SnapshotItem | undefined {
  if ('problem' in found) return found;
  const { document } = found;
  return document.kind === 'snapshot' ? { ...found, document } : undefined;
}

/** Yields the snapshots among `refs`, newest first, including damaged ones. Each is read on demand. */
export async function* newestFirst(
  store: SnapshotStore,
  refs: readonly SnapshotRef[],
): AsyncIterable<SnapshotItem> {
  for (const ref of refs.toReversed()) {
    const found = ref.version === 0 ? undefined : await findDocument(store, ref);
    const item = found && asSnapshot(found);
    if (item !== undefined) yield item;
  }
}

/** Returns the newest snapshot of the highest generation, even if it is damaged. */
export async function newestSnapshot(store: SnapshotStore, logId: LogId): Promise<SnapshotItem | undefined> {
  for await (const item of newestFirst(store, await documentRefs(store, logId))) return item;
  return undefined;
}

/** Returns the last intact snapshot among `refs`. Damaged ones are skipped. */
export async function findLastSnapshot(
  store: SnapshotStore,
  refs: readonly SnapshotRef[],
): Promise<SnapshotDocument | undefined> {
  for await (const item of newestFirst(store, refs)) if ('document' in item) return item.document;
  return undefined;
}

/** Lists the logs that have at least one document in the repository. */
export async function* loggedIds(store: SnapshotStore): AsyncIterable<LogId> {
  let last: LogId | undefined;
  for await (const key of store.repository.list(logsPrefix(store.clusterId))) {
    const ref = refOfKey(store.clusterId, key);
    if (ref === undefined || ref.logId === last) continue;
    last = ref.logId;
    yield last;
  }
}

/**
 * Lists the documents of all logs in one pass, and yields them log by log, in the order of `documentRefs`.
 */
export async function* refsByLog(store: SnapshotStore): AsyncIterable<[LogId, SnapshotRef[]]> {
  let refs: SnapshotRef[] = [];
  for await (const key of store.repository.list(logsPrefix(store.clusterId))) {
    const ref = refOfKey(store.clusterId, key);
    if (ref === undefined) continue;
    const [first] = refs;
    if (first !== undefined && first.logId !== ref.logId) {
      yield [first.logId, refs.sort(compareMoments)];
      refs = [];
    }
    refs.push(ref);
  }
  if (refs[0] !== undefined) yield [refs[0].logId, refs.sort(compareMoments)];
}

export function describeRef(ref: SnapshotRef): string {
  return `log ${ref.logId}, generation ${describeGeneration(ref.generation)}, version ${ref.version}`;
}

export function badSnapshot(store: SnapshotStore, ref: SnapshotRef, problem: string): DrError {
  return new DrError('E_BAD_SNAPSHOT', {
    message:
      `The snapshot of ${describeRef(ref)} in ${store.repository.url} cannot be used. ${problem} ` +
      `Its key is ${documentKey(store.clusterId, ref)}.`,
    context: { key: documentKey(store.clusterId, ref) },
  });
}

export function fenced(store: SnapshotStore, ref: SnapshotRef, recovery: Generation): DrError {
  return new DrError('E_FENCED', {
    message:
      `Recovery ${describeGeneration(recovery)} closed ${describeRef(ref)} in ${store.repository.url}. ` +
      'That chain can no longer be extended.',
    effect: NOTHING_WRITTEN,
    context: { logId: ref.logId, version: ref.version, recovery },
  });
}

export function contradiction(
  store: SnapshotStore,
  ref: SnapshotRef,
  digests: { ours: string; theirs: string },
): DrError {
  return new DrError('E_CONTRADICTION', {
    message:
      `${store.repository.url} holds a different chain for ${describeRef(ref)}: ` +
      `its digest is ${digests.theirs}, and this chain's is ${digests.ours}.`,
    effect: NOTHING_WRITTEN,
    context: { logId: ref.logId, version: ref.version, ...digests },
  });
}

export function givenUp(ref: SnapshotRef, by: string): DrError {
  return new DrError('E_SNAPSHOT_GAP', {
    message:
      `The snapshot of ${describeRef(ref)} was marked as skipped by ${by}, which had a later version. ` +
      'Do not use this version; read the register again.',
    context: { logId: ref.logId, version: ref.version },
  });
}

/** `effect` is a sentence that describes the resulting state of the log. */
export function wrongRepository(
  { url }: Pick<Repository, 'url'>,
  { logId, repositoryId, found }: { logId: LogId; repositoryId: string; found: string | undefined },
  effect: Effect,
): DrError {
  const there = found === undefined ? 'no repository yet' : `repository ${found}`;
  return new DrError('E_WRONG_REPOSITORY', {
    message: `Log ${logId} requires snapshots in repository ${repositoryId}, but ${url} holds ${there}.`,
    effect,
    context: { logId, required: repositoryId, found: found ?? null },
  });
}

export function sound(store: SnapshotStore, found: Found): LogDocument {
  if ('problem' in found) throw badSnapshot(store, found.ref, found.problem);
  return found.document;
}
