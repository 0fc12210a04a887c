import { z } from 'zod';
import { sha256 } from '../canonical.ts';
import { UnknownVersion } from '../errors.ts';
import type { LogletId } from '../ids.ts';
import { LIMITS } from '../limits.ts';
import { type Descriptor, descriptorDigest, knowDescriptorDigest } from '../native/descriptor.ts';
import type { CloseRecord, LogletState } from '../native/logletState.ts';
import { decodeJson, SHARED_PLACEMENT, tryDecodeJson } from './chain.ts';
import {
  generationSchema,
  logletIdSchema,
  sequencerSchema,
  snapshotPolicySchema,
  successorRulesSchema,
  UNTIL_FIRST_PROBLEM,
} from './common.ts';
import { parseJson } from './json.ts';
import { compiled, shared, sharedById } from './remembered.ts';
import {
  closeRecordSchema,
  descriptorSchema,
  lineageEntrySchema,
  logletStateSchema,
  retiredStoresSchema,
  storesSchema,
} from './shapes.ts';

/**
 * The cache size in loglets. Servers that report the same loglets are read concurrently, and some run far
 * ahead of others.
 */
const NEIGHBOURS = 32_768;

const { nodeset } = SHARED_PLACEMENT;

export const leanDescriptorSchema = descriptorSchema.extend({
  ...SHARED_PLACEMENT,
  nextRules: shared(successorRulesSchema),
  snapshots: shared(snapshotPolicySchema),
  sequencer: shared(sequencerSchema),
  generation: shared(generationSchema),
  // Lineage entries are shared, because every loglet appears in the lineages of its next eight successors.
  lineage: z
    .array(sharedById(lineageEntrySchema.extend(SHARED_PLACEMENT), NEIGHBOURS))
    .max(LIMITS.lineageLength),
  retired: shared(retiredStoresSchema),
  stores: shared(storesSchema),
});

const { successor } = closeRecordSchema.shape;
const leanStateSchema = z.strictObject({
  ...logletStateSchema.omit({ descriptor: true }).shape,
  close: closeRecordSchema.extend({ successor: successor.extend({ nodeset }) }).exactOptional(),
  logletId: logletIdSchema,
});
type LeanState = z.infer<typeof leanStateSchema>;

/**
 * Decodes the loglets that servers send, and shares equal values. Every store of a nodeset sends the same
 * descriptor and usually the same state. Decoding each copy separately would make a cluster's inventories use
 * twenty times the memory.
 */
export class Descriptors {
  /**
   * Maps a descriptor's digest to the latest decoded copy of that loglet. An entry lasts while the copy is
   * referenced elsewhere.
   */
  readonly #copies = new WeakCache<LogletState>();

  /** Returns the most recently decoded copy whose descriptor has this digest. */
  latest(digest: string): LogletState | undefined {
    return this.#copies.get(digest);
  }

  /**
   * Returns an equal copy that was decoded earlier, or else this one. The copy's digest must have been
   * verified.
   */
  share(state: LogletState): LogletState {
    const before = this.#copies.get(state.descriptorDigest);
    if (before !== undefined && isSameCopy(before, state)) return before;
    this.#copies.set(state.descriptorDigest, state);
    return state;
  }

  /**
   * Decodes a copy from its state (`text`) and descriptor (`bytes`). Omits `state` if the descriptor is
   * unreadable. Throws if `text` is invalid.
   */
  copy(
    text: string,
    bytes: Uint8Array,
  ): { readonly logletId: LogletId; readonly descriptorDigest: string; readonly state?: LogletState } {
    const lean = compiled(leanStateSchema).parse(parseJson(text), UNTIL_FIRST_PROBLEM);
    const { logletId, descriptorDigest: digest } = lean;
    const descriptor = this.#decode(bytes, digest);
    if (descriptor?.logletId !== logletId) return { logletId, descriptorDigest: digest };
    const state = stateOf(lean, descriptor);
    const isVerified = descriptorDigest(descriptor) === digest;
    return { logletId, descriptorDigest: digest, state: isVerified ? this.share(state) : state };
  }

  /**
   * `digest` is the digest that the sender claims. Bytes that do not match it are decoded without the cache.
   * They were either written by an older version or damaged, and computing the digest of the value reveals
   * the damage. Returns `undefined` if the bytes are not a descriptor.
   */
  #decode(bytes: Uint8Array, digest: string): Descriptor | undefined {
    if (sha256(bytes) !== digest) return tryDecodeJson(leanDescriptorSchema, utf8.decode(bytes));
    const known = this.#copies.get(digest)?.descriptor;
    if (known !== undefined) return known;
    const descriptor = tryDecodeJson(leanDescriptorSchema, utf8.decode(bytes));
    // Bytes that match their digest and name a loglet are not damaged. They are a descriptor in a newer
    // format.
    if (descriptor === undefined && decodeJson(anyDescriptorSchema, utf8.decode(bytes)).ok)
      throw new UnknownVersion('the descriptor of a loglet');
    if (descriptor === undefined) return undefined;
    knowDescriptorDigest(descriptor, digest);
    return descriptor;
  }
}

function stateOf({ logletId: _, ...lean }: LeanState, descriptor: Descriptor): LogletState {
  const own = descriptorDigest(descriptor);
  // Share the digest string if it matches. A wrong digest is kept unchanged, so that a later comparison
  // detects the mismatch.
  const told = own === lean.descriptorDigest && { descriptorDigest: own };
  // Do not start with the spread: Node 20 would give each object its own hidden class, which costs 400 bytes
  // for each loglet.
  return { descriptor, ...lean, ...told };
}

/**
 * Shared values are compared by identity. Two equal copies may therefore be kept apart, which only costs
 * memory.
 */
function isSameCopy(a: LogletState, b: LogletState): boolean {
  return (
    a.descriptor === b.descriptor &&
    a.firstHeld === b.firstHeld &&
    a.localTail === b.localTail &&
    a.sealed === b.sealed &&
    a.later === b.later &&
    a.stripe?.index === b.stripe?.index &&
    a.tailAtSeal === b.tailAtSeal &&
    a.activatedAt === b.activatedAt &&
    a.knownCommitted === b.knownCommitted &&
    a.corrupt === b.corrupt &&
    a.checkedTo === b.checkedTo &&
    isSameClose(a.close, b.close)
  );
}

function isSameClose(a: CloseRecord | undefined, b: CloseRecord | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return (
    a.end === b.end &&
    a.lossAccepted === b.lossAccepted &&
    a.successor.logletId === b.successor.logletId &&
    a.successor.chainVersion === b.successor.chainVersion &&
    a.successor.nodeset === b.successor.nodeset
  );
}

const anyDescriptorSchema = z.looseObject({ logletId: logletIdSchema });

const utf8 = new TextDecoder();

const FIRST_SWEEP = 1_024;

/** A cache that keeps one value for each key until the value is no longer referenced elsewhere. */
class WeakCache<T extends object> {
  readonly #known = new Map<string, WeakRef<T>>();
  #sweepAt = FIRST_SWEEP;

  get(key: string): T | undefined {
    return this.#known.get(key)?.deref();
  }

  set(key: string, value: T): void {
    this.#known.set(key, new WeakRef(value));
    if (this.#known.size < this.#sweepAt) return;
    // Sweeping whenever the size has doubled takes less memory than registering a finalizer for each value.
    for (const [known, reference] of this.#known)
      if (reference.deref() === undefined) this.#known.delete(known);
    this.#sweepAt = Math.max(FIRST_SWEEP, 2 * this.#known.size);
  }
}
