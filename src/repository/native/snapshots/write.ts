import { DrError, NOTHING_WRITTEN } from '../../../core/errors.ts';
import { type Chain, chainDigest } from '../../../core/native/chain.ts';
import { compareMoments, sameGeneration } from '../../../core/native/generation.ts';
import {
  gapDocument,
  openingDocument,
  putDocument,
  type SnapshotWriter,
  sameBytes,
} from '../../documents.ts';
import { assertPassable, rejectUnusable } from './damage.ts';
import {
  type CompactSnapshot,
  documentKey,
  type LogDocument,
  type SnapshotDocument,
  type SnapshotRef,
} from './format.ts';
import { assertSameHistory } from './history.ts';
import {
  badSnapshot,
  contradiction,
  documentRefs,
  examine,
  type Found,
  fenced,
  findDocument,
  findLastSnapshot,
  givenUp,
  sound,
} from './read.ts';
import { type Previous, prepareSnapshot, restoreParts } from './writeParts.ts';

/**
 * The versions of one generation are written without holes, each with create-if-absent:
 *
 *   1. Open the generation: an object at a fixed key records the version at which it begins.
 *   2. Write every missing lower version, ascending. Mark a version that is no longer available as a gap.
 *   3. Write the version itself, and read it back.
 *
 * A recovery that occupies the version after the newest one (or the opening) therefore stops every slower
 * writer. The writer cannot get past that key, whichever version it meant to write.
 *
 * Each snapshot must also continue the previous one, so the newest snapshot accounts for the whole
 * generation.
 */
export interface EnsureOptions {
  /** Returns an earlier value of the register from the same generation, if it is still available. */
  readonly lower?: (version: number) => Promise<Chain | undefined>;
  /** Marks unavailable lower versions as gaps. Otherwise they are an error. */
  readonly fillGaps?: boolean;
  /** Must resolve before anything is written. It runs concurrently with the lookup of existing documents. */
  readonly guard?: () => Promise<void>;
  /**
   * The snapshot of the previous version, if the caller has written or read it. The lookups are then skipped,
   * and the write itself reveals an existing document. Use this only if create-if-absent is reliable.
   */
  readonly after?: SnapshotDocument | undefined;
  /** A document that the caller has just read. If it is at this version's key, it is not read again. */
  readonly newest?: Found | undefined;
  /** Whether to read the snapshot back and check its digests. Defaults to true. */
  readonly readBack?: boolean;
}

export interface Ensured {
  readonly ref: SnapshotRef;
  /** `superseded` means that a higher version exists and this one was pruned. */
  readonly outcome: 'written' | 'there' | 'superseded';
  /** The lower versions that were missing and have now been written. */
  readonly added: readonly number[];
  /** The lower versions that were unavailable. */
  readonly gaps: readonly number[];
  /** The stored snapshot. Absent if it was pruned. */
  readonly document?: SnapshotDocument;
  /** The size of the document and of its new parts, if this call wrote it. */
  readonly sizeBytes?: number;
}

/** Idempotent. When it resolves, the repository has this chain, or had it and now has a later one. */
export async function ensureSnapshot(
  writer: SnapshotWriter,
  chain: Chain,
  options: EnsureOptions = {},
): Promise<Ensured> {
  assertOurs(writer, chain);
  const ref = refOf(chain, chain.version);
  const { after, newest } = options;
  if (after?.version === chain.version - 1 && sameGeneration(after.generation, chain.generation))
    return { ref, added: [], gaps: [], ...(await addSnapshot(writer, chain, { previous: after, options })) };
  const isRead = newest?.ref.version === ref.version && sameGeneration(newest.ref.generation, ref.generation);
  const [there, before] = await Promise.all([
    isRead ? newest : findDocument(writer, ref),
    isRead ? undefined : findBefore(writer, chain),
    options.guard?.(),
  ]);
  if (there !== undefined) {
    const found = await withPartsRestored(writer, chain, there);
    if ('problem' in found) return await rejectUnusable(writer, chain, found);
    const document = assertHolds(writer, chain, found.document);
    return { ref, outcome: 'there', added: [], gaps: [], document };
  }
  const base = await findBase(writer, chain, before);
  if (base === 'superseded') return { ref, outcome: 'superseded', added: [], gaps: [] };
  const lower = await addLower(writer, chain, { ...base, options });
  const snapshot = await addSnapshot(writer, chain, { previous: lower.previous, options });
  return { ref, added: lower.added, gaps: lower.gaps, ...snapshot };
}

/**
 * If copies of the parts of this chain's snapshot are missing, writes them again and reads the snapshot once
 * more.
 */
async function withPartsRestored(writer: SnapshotWriter, chain: Chain, found: Found): Promise<Found> {
  const snapshot = 'problem' in found ? found.stored : found.document;
  if (snapshot?.kind !== 'snapshot' || snapshot.chainDigest !== chainDigest(chain)) return found;
  if ('chain' in snapshot && snapshot.damagedCopies === undefined) return found;
  await restoreParts(writer, chain, snapshot.parts ?? []);
  return (await findDocument(writer, found.ref)) ?? found;
}

interface Base {
  /** The lowest missing version. */
  readonly next: number;
  /** The snapshot that precedes `next`. */
  readonly previous: Previous | undefined;
}

/** Finds the previous version in the same generation, which almost always exists. */
async function findBefore(writer: SnapshotWriter, chain: Chain): Promise<Found | undefined> {
  if (chain.version === chain.generationStart) return undefined;
  return await findDocument(writer, refOf(chain, chain.version - 1));
}

async function findBase(
  writer: SnapshotWriter,
  chain: Chain,
  before: Found | undefined,
): Promise<'superseded' | Base> {
  const document = before && ('problem' in before ? before.stored : before.document);
  if (document?.kind === 'snapshot') return { next: chain.version, previous: document };
  const all = await documentRefs(writer, chain.logId);
  const own = all.filter((ref) => sameGeneration(ref.generation, chain.generation) && ref.version > 0);
  const newest = own.at(-1);
  if (newest !== undefined && newest.version >= chain.version) {
    assertSameHistory(writer, chain, await findLastSnapshot(writer, own));
    return 'superseded';
  }
  const next = newest === undefined ? chain.generationStart : newest.version + 1;
  if (newest === undefined) await openGeneration(writer, chain);
  else
    await assertNotFenced(
      writer,
      newest.version === before?.ref.version ? before : await findDocument(writer, newest),
    );
  const earlier = all.filter((ref) => compareMoments(ref, refOf(chain, next)) < 0);
  return { next, previous: await findLastSnapshot(writer, earlier) };
}

async function assertNotFenced(writer: SnapshotWriter, found: Found | undefined): Promise<void> {
  if (found === undefined) return;
  if ('problem' in found) await assertPassable(writer, found);
  else if (found.document.kind === 'fence') throw fenced(writer, found.ref, found.document.recovery);
}

async function openGeneration(writer: SnapshotWriter, chain: Chain): Promise<void> {
  const ref = refOf(chain, 0);
  const opening = openingDocument(writer, chain);
  const there = await putDocument(writer, opening);
  if (there === undefined) return;
  if (there.kind === 'fence') throw fenced(writer, ref, there.recovery);
  if (there.kind === 'opening' && there.generationStart === chain.generationStart) return;
  throw contradiction(writer, ref, { ours: opening.digest, theirs: there.digest });
}

async function addLower(
  writer: SnapshotWriter,
  chain: Chain,
  { next, previous, options }: Base & { options: EnsureOptions },
) {
  const added: number[] = [];
  const gaps: number[] = [];
  let last = previous;
  for (let version = next; version < chain.version; version += 1) {
    // A gap from another branch would take a version that the stored branch still needs.
    assertSameHistory(writer, chain, last);
    const lower = await lowerChain(chain, version, options);
    if (lower === undefined) last = (await addGap(writer, refOf(chain, version))) ?? last;
    else last = (await addSnapshot(writer, lower, { previous: last, options })).document;
    (lower === undefined ? gaps : added).push(version);
  }
  return { previous: last, added, gaps };
}

async function lowerChain(chain: Chain, version: number, options: EnsureOptions): Promise<Chain | undefined> {
  const lower = await options.lower?.(version);
  const fits =
    lower?.logId === chain.logId &&
    lower.version === version &&
    sameGeneration(lower.generation, chain.generation);
  if (fits) return lower;
  if (options.fillGaps === true) return undefined;
  throw new DrError('E_SNAPSHOT_GAP', {
    message:
      `Version ${chain.version} of log ${chain.logId} was not written to the repository, ` +
      `because version ${version} is missing there and was not supplied. The chain itself is intact.`,
    context: { logId: chain.logId, missing: version },
  });
}

/** Returns the snapshot if another writer has stored that version in the meantime. */
async function addGap(writer: SnapshotWriter, ref: SnapshotRef): Promise<SnapshotDocument | undefined> {
  const there = await putDocument(writer, gapDocument(writer, ref));
  if (there?.kind === 'fence') throw fenced(writer, ref, there.recovery);
  return there?.kind === 'snapshot' ? there : undefined;
}

async function addSnapshot(
  writer: SnapshotWriter,
  chain: Chain,
  { previous, options }: { previous: Previous | undefined; options: EnsureOptions },
): Promise<Pick<Ensured, 'outcome' | 'sizeBytes'> & { readonly document: SnapshotDocument }> {
  assertSameHistory(writer, chain, previous);
  const ref = refOf(chain, chain.version);
  const { document, bytes, sizeBytes } = await prepareSnapshot(writer, chain, previous);
  const there = await putDocument(writer, document, bytes);
  if (there !== undefined) return { outcome: 'there', document: assertHolds(writer, chain, there) };
  const written = { outcome: 'written', document, sizeBytes } as const;
  if (options.readBack === false) return written;
  const back = await writer.repository.get(documentKey(writer.clusterId, ref));
  if (back === undefined) throw badSnapshot(writer, ref, 'It was written, but could not be read back.');
  // If the bytes are identical to those sent, there is no need to decode them.
  if (sameBytes(back, bytes)) return written;
  return {
    ...written,
    document: assertHolds(writer, chain, sound(writer, await examine(writer, ref, back))),
  };
}

/** Throws unless the document at a chain's key is a snapshot of exactly that chain. */
function assertHolds(writer: SnapshotWriter, chain: Chain, there: LogDocument): SnapshotDocument {
  const ref = refOf(chain, chain.version);
  if (there.kind === 'fence') throw fenced(writer, ref, there.recovery);
  if (there.kind === 'gap') throw givenUp(ref, there.writtenBy);
  const ours = chainDigest(chain);
  if (there.kind === 'snapshot' && there.chainDigest === ours) return there;
  throw contradiction(writer, ref, {
    ours,
    theirs: there.kind === 'snapshot' ? there.chainDigest : there.digest,
  });
}

/**
 * Like `sound`, but accepts a snapshot whose parts are unreadable. Writing the next version does not need
 * them.
 */
export function intactObject(writer: SnapshotWriter, found: Found): LogDocument | CompactSnapshot {
  return ('problem' in found ? found.stored : undefined) ?? sound(writer, found);
}

function assertOurs(writer: SnapshotWriter, chain: Chain): void {
  if (chain.clusterId === writer.clusterId) return;
  throw new DrError('E_WRONG_CLUSTER', {
    message:
      `The chain of log ${chain.logId} belongs to cluster ${chain.clusterId}, ` +
      `not to ${writer.clusterId}.`,
    effect: NOTHING_WRITTEN,
  });
}

function refOf(chain: Chain, version: number): SnapshotRef {
  return { logId: chain.logId, generation: chain.generation, version };
}
