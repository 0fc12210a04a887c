import type { Decoded } from '../../../core/codec/chain.ts';
import { DrError } from '../../../core/errors.ts';
import type { LogId, RecoveryId } from '../../../core/ids.ts';
import {
  compareGenerations,
  describeGeneration,
  type Generation,
  greatestGeneration,
  sameGeneration,
} from '../../../core/native/generation.ts';
import { createObject, fenceDocument, putDocument, type SnapshotWriter } from '../../documents.ts';
import { listed, readObject } from '../../repository.ts';
import {
  type ClaimDocument,
  claimKey,
  claimSchema,
  decodeSigned,
  encodeDocument,
  generationsPrefix,
  parseClaimNumber,
  type SnapshotRef,
  withDigest,
} from './format.ts';
import {
  describeRef,
  documentRefs,
  findDocument,
  newestSnapshot,
  type SnapshotItem,
  type SnapshotStore,
} from './read.ts';
import { intactObject } from './write.ts';

/** Fencing gives up after a live writer has taken this many versions before the fence could be written. */
const CHASES = 1_000;

export interface LogFence {
  readonly logId: LogId;
  /** One fence for every earlier generation. */
  readonly fences: readonly { readonly ref: SnapshotRef; readonly recovery: Generation }[];
  /** Read after fencing, so those generations will never have a newer snapshot. */
  readonly newest: SnapshotItem | undefined;
}

/**
 * Writes a fence at the key of the next snapshot of each of `generations`, and of every generation that the
 * log has in the repository (protocol §5). Idempotent: an existing fence suffices, whichever recovery wrote
 * it. Throws `E_STALE_GENERATION` if the repository knows a later recovery.
 */
export async function fenceLog(
  writer: SnapshotWriter,
  logId: LogId,
  { recovery, generations }: { recovery: Generation; generations: readonly Generation[] },
): Promise<LogFence> {
  const refs = await documentRefs(writer, logId);
  const known = [...generations, ...refs.map((ref) => ref.generation)].filter(
    (generation) => !sameGeneration(generation, recovery),
  );
  assertLatest(writer, recovery, known);
  const fences: { ref: SnapshotRef; recovery: Generation }[] = [];
  for (const generation of distinct(known)) {
    const own = refs.filter((ref) => sameGeneration(ref.generation, generation));
    const fence = await fenceGeneration(writer, own.at(-1) ?? { logId, generation, version: 0 }, recovery);
    assertLatest(writer, recovery, [fence.recovery]);
    fences.push(fence);
  }
  return { logId, fences, newest: await newestSnapshot(writer, logId) };
}

/** Writes the fence at the first version, from `last` on, that no other kind of document occupies. */
async function fenceGeneration(writer: SnapshotWriter, last: SnapshotRef, recovery: Generation) {
  let ref = last;
  for (let chases = 0; chases < CHASES; chases += 1) {
    const found = await findDocument(writer, ref);
    const fence = fenceDocument(writer, ref, recovery);
    const there = found ? intactObject(writer, found) : ((await putDocument(writer, fence)) ?? fence);
    if (there.kind === 'fence') return { ref, recovery: there.recovery };
    ref = { ...ref, version: there.kind === 'opening' ? there.generationStart : ref.version + 1 };
  }
  throw new DrError('E_REPOSITORY_UNSAFE', {
    message:
      `Could not close ${describeRef(ref)} in ${writer.repository.url}, ` +
      'because another process kept writing there. Generations that were already closed stay closed.',
  });
}

function assertLatest(writer: SnapshotWriter, recovery: Generation, known: readonly Generation[]): void {
  const greatest = greatestGeneration(known);
  if (greatest === undefined || compareGenerations(greatest, recovery) <= 0) return;
  throw new DrError('E_STALE_GENERATION', {
    message:
      `${writer.repository.url} contains generation ${describeGeneration(greatest)}, ` +
      `which is later than this recovery's generation, ${describeGeneration(recovery)}.`,
    context: { held: greatest, ours: recovery },
  });
}

function distinct(generations: readonly Generation[]): Generation[] {
  const byText = new Map(generations.map((generation) => [describeGeneration(generation), generation]));
  return [...byText.values()].sort(compareGenerations);
}

export type Claim =
  | { readonly outcome: 'claimed' }
  /** Another recovery has this number. */
  | { readonly outcome: 'held'; readonly by: RecoveryId };

/** Claims a generation number for a recovery. Idempotent. */
export async function claimGeneration(writer: SnapshotWriter, generation: Generation): Promise<Claim> {
  const document = withDigest({
    schemaVersion: 1,
    kind: 'claim',
    clusterId: writer.clusterId,
    ...generation,
    claimedAt: writer.clock.now(),
  });
  const key = claimKey(writer.clusterId, generation.number);
  const created = await createObject(writer.repository, key, encodeDocument(document));
  if (created.outcome === 'created') return { outcome: 'claimed' };
  const held = claimIn(writer, key, decodeClaim(created.bytes));
  return held.recoveryId === generation.recoveryId
    ? { outcome: 'claimed' }
    : { outcome: 'held', by: held.recoveryId };
}

/**
 * Lists every generation number that a recovery has claimed, ascending, whether or not its claim can be read.
 */
export async function claimedNumbers({ repository, clusterId }: SnapshotStore): Promise<number[]> {
  return await listed(repository, generationsPrefix(clusterId), parseClaimNumber);
}

/**
 * Returns the generations that claimed these numbers. Throws if a claim is unreadable, because its number is
 * still taken.
 */
export async function claims(store: SnapshotStore, numbers: readonly number[]): Promise<Generation[]> {
  const found: Generation[] = [];
  for (const one of numbers) {
    const key = claimKey(store.clusterId, one);
    const claim = await readObject(store.repository, key, decodeClaim);
    if (claim === undefined) continue;
    const { number, recoveryId } = claimIn(store, key, claim);
    found.push({ number, recoveryId });
  }
  return found;
}

function decodeClaim(bytes: Uint8Array): Decoded<ClaimDocument> {
  return decodeSigned(claimSchema, bytes);
}

function claimIn(store: SnapshotStore, key: string, decoded: Decoded<ClaimDocument>): ClaimDocument {
  if (!decoded.ok) throw badClaim(store, key, decoded.problem);
  const { clusterId, number } = decoded.value;
  if (clusterId === store.clusterId && number === parseClaimNumber(key)) return decoded.value;
  throw badClaim(store, key, 'The claim belongs under a different key.');
}

function badClaim(store: SnapshotStore, key: string, problem: string): DrError {
  return new DrError('E_BAD_SNAPSHOT', {
    message:
      `Cannot read the claim ${key} in ${store.repository.url}. ` +
      `${problem} Its generation number is treated as taken.`,
    hint:
      'Inspect that object, ' +
      'and run `vlog-dr backups verify` to check whether other objects are damaged too.',
    context: { key },
  });
}
