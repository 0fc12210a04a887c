import { DrError } from '../../../core/errors.ts';
import { type Chain, chainDigest } from '../../../core/native/chain.ts';
import { compareMoments } from '../../../core/native/generation.ts';
import { listed } from '../../repository.ts';
import { documentKey, generationsPrefix, parseClaimNumber } from './format.ts';
import { assertSameHistory } from './history.ts';
import {
  badSnapshot,
  contradiction,
  describeRef,
  documentRefs,
  type Found,
  findLastSnapshot,
  type SnapshotStore,
} from './read.ts';

type Unusable = Extract<Found, { readonly problem: string }>;

/** The snapshot of a chain's own version is damaged, but the repository accepts the chain's next version. */
class DamagedSnapshot extends DrError {
  constructor(store: SnapshotStore, { ref, problem }: Unusable) {
    const key = documentKey(store.clusterId, ref);
    const command = `vlog-dr reconfigure ${ref.logId} --apply`;
    super('E_BAD_SNAPSHOT', {
      message:
        `The snapshot of ${describeRef(ref)} in ${store.repository.url} is damaged. ${problem} ` +
        `Its key is ${key}. A snapshot is never overwritten, but \`${command}\` stores a new version of the chain.`,
      hint: `Run \`${command}\`.`,
      context: { key },
    });
  }
}

/**
 * Throws unless a writer may store the version after an unusable document (protocol §5, damaged chain
 * snapshots). The document must be damaged for every reader, and it must not be a fence. A recovery claims its
 * generation before it writes a fence, so a generation without a later claim has no fence.
 */
export async function assertPassable(store: SnapshotStore, found: Unusable): Promise<void> {
  const { ref, problem } = found;
  if (found.stored !== undefined) return;
  if (found.mayBeIntact) throw badSnapshot(store, ref, problem);
  const claimed = await listed(store.repository, generationsPrefix(store.clusterId), parseClaimNumber);
  const later = claimed.findLast((number) => number > ref.generation.number);
  if (later === undefined) return;
  const reason = `It may be the fence with which recovery ${later} closed this generation.`;
  throw badSnapshot(store, ref, `${problem} ${reason}`);
}

/**
 * Rejects a chain whose own key holds an unusable document. Throws `DamagedSnapshot` only if nothing in the
 * repository prevents the chain's next version.
 */
export async function rejectUnusable(store: SnapshotStore, chain: Chain, found: Unusable): Promise<never> {
  const [ours, theirs] = [chainDigest(chain), found.stored?.chainDigest];
  if (theirs !== undefined && theirs !== ours) throw contradiction(store, found.ref, { ours, theirs });
  await assertPassable(store, found);
  const others = (await documentRefs(store, chain.logId)).filter((ref) => compareMoments(ref, chain) !== 0);
  assertSameHistory(store, chain, await findLastSnapshot(store, others));
  throw new DamagedSnapshot(store, found);
}

/** Runs the write of a snapshot for a caller that can continue if the stored one is damaged. */
export async function ignoreDamage(write: () => Promise<void>): Promise<void> {
  try {
    await write();
  } catch (error) {
    if (!(error instanceof DamagedSnapshot)) throw error;
  }
}
