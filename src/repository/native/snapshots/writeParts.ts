import { toJsonWithChain } from '../../../core/codec/chainJson.ts';
import { packSegments } from '../../../core/codec/packedSegments.ts';
import { isPlainWithin } from '../../../core/codec/plainSize.ts';
import { sumBy } from '../../../core/compare.ts';
import type { LogId } from '../../../core/ids.ts';
import { type Chain, lastSegment, type Segment } from '../../../core/native/chain.ts';
import { compareMoments, sameGeneration } from '../../../core/native/generation.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { createObject, type SnapshotWriter, snapshotDocument, snapshotFields } from '../../documents.ts';
import { filterUnlocked, listed, readObject } from '../../repository.ts';
import {
  type CompactSnapshot,
  decodeLogDocument,
  documentKey,
  encodeDocument,
  type PartRef,
  partKeys,
  partsPrefix,
  refOfPartKey,
  type SnapshotDocument,
  withDigest,
} from './format.ts';
import {
  digestSegments,
  encodePart,
  type IndexRange,
  partRanges,
  readPart,
  sameSegments,
  segmentsIn,
} from './parts.ts';
import { badSnapshot, documentRefs, type SnapshotStore } from './read.ts';

/**
 * A snapshot holds its whole chain as plain JSON up to this size, about 200 segments, because earlier
 * releases read only that form.
 */
const PLAIN_BYTES = 96 * 1024;
const AT_ONCE = 8;

/**
 * The snapshot before the one that is being written. It is a `CompactSnapshot` if its parts are unreadable.
 */
export type Previous = SnapshotDocument | CompactSnapshot;

export interface PreparedSnapshot {
  readonly document: SnapshotDocument;
  /** The object to store under the snapshot's key. */
  readonly bytes: Uint8Array;
  /** The size of that object and of the parts that were written for it. */
  readonly sizeBytes: number;
}

/** Encodes the snapshot of a chain. When it resolves, every part that the snapshot lists is durable. */
export async function prepareSnapshot(
  writer: SnapshotWriter,
  chain: Chain,
  previous: Previous | undefined,
): Promise<PreparedSnapshot> {
  if (isPlainWithin(chain, PLAIN_BYTES)) {
    const document = snapshotDocument(writer, chain, previous);
    const bytes = Buffer.from(toJsonWithChain(document));
    return { document, bytes, sizeBytes: bytes.length };
  }
  const stored = await storeParts(writer, chain, previous);
  const parts = stored.map(({ part }) => part);
  await writer.repository.locks?.extend(parts.flatMap((part) => partKeys(writer.clusterId, chain, part)));
  const fields = { ...snapshotFields(writer, chain, previous), schemaVersion: 2 as const, parts };
  const snapshot: CompactSnapshot = withDigest({ ...fields, ...compactChain(chain, parts) });
  const bytes = encodeDocument(snapshot);
  const sizeBytes = bytes.length + sumBy(stored, ({ writtenBytes }) => writtenBytes);
  return { document: { ...fields, chain, digest: snapshot.digest }, bytes, sizeBytes };
}

/** The fields in which a compact snapshot stores the part of its chain that `parts` does not hold. */
export function compactChain(chain: Chain, parts: readonly PartRef[]) {
  const { segments, ...head } = chain;
  const newest = segmentsIn(chain, { from: parts.at(-1)?.to ?? 0, to: lastSegment(chain).index + 1 });
  return { head, firstIndex: segments[0]?.index ?? 0, packed: packSegments(newest) };
}

interface StoredPart {
  readonly part: PartRef;
  readonly writtenBytes: number;
}

/**
 * A snapshot lists only parts of its predecessor, and parts that it writes under its own version.
 * `removeUnusedParts` depends on this rule.
 */
async function storeParts(
  writer: SnapshotWriter,
  chain: Chain,
  previous: Previous | undefined,
): Promise<StoredPart[]> {
  const wanted = partRanges(chain).map((range) => ({
    range,
    reused: findReusable(writer, chain, range, previous),
  }));
  // A follower never reads its previous snapshot again, so the older parts are checked whenever a part is
  // added.
  const isChecked = wanted.some(({ reused }) => reused === undefined);
  const isIntact = async (part: PartRef): Promise<boolean> =>
    !isChecked || (await readPart(writer, chain, part)).damagedCopies.length === 0;
  return await TaskPool.each(wanted, AT_ONCE, async ({ range, reused }) =>
    reused !== undefined && (await isIntact(reused))
      ? { part: reused, writtenBytes: 0 }
      : await writePart(writer, chain, range),
  );
}

/**
 * Finds the previous snapshot's part for a range, unless a segment in it has changed or a copy of it is
 * damaged.
 */
function findReusable(
  { clusterId }: SnapshotStore,
  chain: Chain,
  range: IndexRange,
  previous: Previous | undefined,
): PartRef | undefined {
  if (previous === undefined || !('chain' in previous)) return undefined;
  if (!sameGeneration(previous.generation, chain.generation)) return undefined;
  const part = previous.parts?.find(({ from, to }) => from <= range.from && to === range.to);
  if (part === undefined) return undefined;
  const isDamaged = partKeys(clusterId, chain, part).some((key) => previous.damagedCopies?.includes(key));
  const isSame = sameSegments(segmentsIn(previous.chain, range), segmentsIn(chain, range));
  return isSame && !isDamaged ? part : undefined;
}

async function writePart(writer: SnapshotWriter, chain: Chain, range: IndexRange): Promise<StoredPart> {
  const segments = segmentsIn(chain, range);
  const part = { version: chain.version, ...range, digest: digestSegments(segments) };
  const writtenBytes = await createCopies(writer, partKeys(writer.clusterId, chain, part), segments);
  const back = await readPart(writer, chain, part);
  if (back.segments !== undefined) return { part, writtenBytes };
  throw badSnapshot(writer, chain, `Its part ${back.damagedCopies[0]} was written, but cannot be read back.`);
}

async function createCopies(
  { repository }: SnapshotStore,
  keys: readonly string[],
  segments: readonly Segment[],
): Promise<number> {
  const bytes = encodePart(segments);
  const created = await Promise.all(keys.map((key) => createObject(repository, key, bytes)));
  return sumBy(created, ({ outcome }) => (outcome === 'created' ? bytes.length : 0));
}

/**
 * Writes the missing copies of a snapshot's parts again, from the other copy or from the snapshot's chain. A
 * damaged copy is never overwritten; it is restored after an operator has deleted it.
 */
export async function restoreParts(
  store: SnapshotStore,
  chain: Chain,
  parts: readonly PartRef[],
): Promise<void> {
  await TaskPool.each(parts, AT_ONCE, async (part) => {
    const { segments = segmentsIn(chain, part), damagedCopies } = await readPart(store, chain, part);
    if (damagedCopies.length > 0 && digestSegments(segments) === part.digest)
      await createCopies(store, damagedCopies, segments);
  });
}

/**
 * Deletes the parts that no snapshot of the log lists. It deletes nothing if a document is unreadable,
 * because that document may list any part.
 *
 * This is safe while snapshots are being written. A new snapshot lists only the parts of the newest snapshot,
 * which are kept, and parts of a later version, which are kept too.
 */
export async function removeUnusedParts(store: SnapshotStore, logId: LogId): Promise<void> {
  const { repository, clusterId } = store;
  const stored = await listed(repository, partsPrefix(clusterId, logId), (key) => {
    const ref = refOfPartKey(clusterId, key);
    return ref && { key, ref };
  });
  if (stored.length === 0) return;
  const read = await TaskPool.each(await documentRefs(store, logId), AT_ONCE, async (ref) => {
    const found = await readObject(repository, documentKey(clusterId, ref), decodeLogDocument);
    if (!found?.ok) return undefined;
    const parts = 'packed' in found.value ? found.value.parts : [];
    return { ref, kind: found.value.kind, keys: parts.flatMap((part) => partKeys(clusterId, ref, part)) };
  });
  const documents = read.filter((document) => document !== undefined);
  const newest = documents.findLast(({ kind }) => kind === 'snapshot');
  if (documents.length < read.length || newest === undefined) return;
  const used = new Set(documents.flatMap(({ keys }) => keys));
  const unused = stored.filter(({ key, ref }) => !used.has(key) && compareMoments(ref, newest.ref) <= 0);
  const unlocked = await filterUnlocked(repository, unused, ({ key }) => key);
  await TaskPool.each(unlocked, AT_ONCE, ({ key }) => repository.delete(key));
}
