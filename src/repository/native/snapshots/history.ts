import { decodeSegments } from '../../../core/codec/chain.ts';
import { DrError } from '../../../core/errors.ts';
import { type Chain, lastSegment, type Segment } from '../../../core/native/chain.ts';
import { sameGeneration } from '../../../core/native/generation.ts';
import { describeRef, type SnapshotStore } from './read.ts';
import type { Previous } from './writeParts.ts';

/**
 * Throws if a chain is on another branch than a stored snapshot of its generation (protocol §5, one branch
 * per generation).
 *
 * A rebuild reads only the newest snapshot, and concludes that a loglet which it lacks was never activated.
 * Create-if-absent alone does not guarantee that. A restored older register first collides with the stored
 * versions, but each trim raises its version, until it reaches a free key. Its snapshot would then hide the
 * loglets of the earlier ones.
 */
export function assertSameHistory(store: SnapshotStore, chain: Chain, stored: Previous | undefined): void {
  if (stored === undefined || !sameGeneration(stored.generation, chain.generation)) return;
  const theirs = listSegments(stored);
  const [earlier, later] =
    stored.version < chain.version ? [theirs, chain.segments] : [chain.segments, theirs];
  const tip = earlier.at(-1);
  if (tip === undefined || descendsFrom(later, tip)) return;
  throw new DrError('E_CONTRADICTION', {
    message:
      `${store.repository.url} holds another history of ${describeRef(stored)}. ` +
      `That snapshot ends with loglet ${theirs.at(-1)?.logletId}, and version ${chain.version} ` +
      `of the register is on a different branch, which ends with ${lastSegment(chain).logletId}. ` +
      'The register may have been restored from an older copy. No snapshot of it was written.',
    hint: 'Run `vlog-dr assess` to compare the register with the repository and the servers.',
    context: { logId: chain.logId, version: chain.version, storedVersion: stored.version },
  });
}

/** If the parts of a long chain are unreadable, the snapshot itself still holds the newest segments. */
function listSegments(stored: Previous): readonly Segment[] {
  if ('chain' in stored) return stored.chain.segments;
  const newest = decodeSegments(stored.packed);
  return newest.ok ? newest.value : [];
}

/**
 * A loglet determines all of its ancestors, so one comparison suffices however long the chain is. If a trim
 * has removed the loglet's index from the chain, only its start can be compared.
 */
function descendsFrom(segments: readonly Segment[], { index, logletId, start }: Segment): boolean {
  const [first] = segments;
  if (first === undefined) return true;
  return index < first.index ? start <= first.start : segments[index - first.index]?.logletId === logletId;
}
