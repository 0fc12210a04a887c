import { z } from 'zod';
import { sha256 } from '../canonical.ts';
import { type Descriptor, descriptorDigest, knowDescriptorDigest } from '../descriptor.ts';
import { UnknownVersion } from '../errors.ts';
import type { LogletId } from '../ids.ts';
import { LIMITS } from '../limits.ts';
import type { LogletState } from '../logletState.ts';
import { decodeJson, SHARED_PLACEMENT } from './chain.ts';
import { generationSchema, logletIdSchema, snapshotPolicySchema, successorRulesSchema } from './common.ts';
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
 * The cache size in loglets. Servers that report the same loglets are read concurrently, and some run far ahead of
 * others.
 */
const NEIGHBOURS = 32_768;

const { nodeset } = SHARED_PLACEMENT;

const leanDescriptorSchema = descriptorSchema.extend({
  ...SHARED_PLACEMENT,
  nextRules: shared(successorRulesSchema),
  snapshots: shared(snapshotPolicySchema),
  generation: shared(generationSchema),
  // Every loglet is in the lineage of the next eight.
  lineage: z
    .array(sharedById(lineageEntrySchema.extend(SHARED_PLACEMENT), NEIGHBOURS))
    .max(LIMITS.lineageLength),
  retired: shared(retiredStoresSchema),
  stores: shared(storesSchema),
});

const { successor } = closeRecordSchema.shape;
const leanStateSchema = sharedById(
  z.strictObject({
    ...logletStateSchema.omit({ descriptor: true }).shape,
    close: closeRecordSchema.extend({ successor: successor.extend({ nodeset }) }).exactOptional(),
    logletId: logletIdSchema,
  }),
  NEIGHBOURS,
);
type LeanState = z.infer<typeof leanStateSchema>;

/**
 * Decodes the loglets that servers send, and shares equal values. Every store of a nodeset sends the same descriptor
 * and usually the same state. Decoding each copy separately would make a cluster's inventories use twenty times the
 * memory.
 */
export class Descriptors {
  /** Descriptors by digest, kept for as long as they are referenced elsewhere. */
  readonly #descriptors = new Shared<Descriptor>();
  readonly #copies = new WeakMap<LeanState, LogletState>();

  /**
   * Decodes a copy from its state (`text`) and descriptor (`bytes`). Omits `state` if the descriptor is unreadable.
   * Throws if `text` is invalid.
   */
  copy(
    text: string,
    bytes: Uint8Array,
  ): { readonly logletId: LogletId; readonly descriptorDigest: string; readonly state?: LogletState } {
    const lean = compiled(leanStateSchema).parse(JSON.parse(text));
    const { logletId, descriptorDigest } = lean;
    const descriptor = this.#decode(bytes, descriptorDigest);
    if (descriptor?.logletId !== logletId) return { logletId, descriptorDigest };
    const before = this.#copies.get(lean);
    if (before?.descriptor === descriptor) return { logletId, descriptorDigest, state: before };
    const state = stateOf(lean, descriptor);
    this.#copies.set(lean, state);
    return { logletId, descriptorDigest, state };
  }

  /**
   * `digest` is the digest that the sender claims. Bytes that do not match it are decoded without the cache. They were
   * either written by an older version or damaged, and computing the digest of the value reveals the damage. Returns
   * `undefined` if the bytes are not a descriptor.
   */
  #decode(bytes: Uint8Array, digest: string): Descriptor | undefined {
    if (sha256(bytes) !== digest) return decoded(bytes);
    const known = this.#descriptors.get(digest);
    if (known !== undefined) return known;
    const descriptor = decoded(bytes);
    // Bytes that match their digest and name a loglet are not damaged. They are a descriptor in a newer format.
    if (descriptor === undefined && decodeJson(anyDescriptorSchema, utf8.decode(bytes)).ok)
      throw new UnknownVersion('the descriptor of a loglet');
    if (descriptor === undefined) return undefined;
    knowDescriptorDigest(descriptor, digest);
    this.#descriptors.add(digest, descriptor);
    return descriptor;
  }
}

function stateOf({ logletId: _, ...lean }: LeanState, descriptor: Descriptor): LogletState {
  const own = descriptorDigest(descriptor);
  // Share the digest string if it matches. A wrong digest is kept unchanged, so that a later comparison detects the
  // mismatch.
  const told = own === lean.descriptorDigest && { descriptorDigest: own };
  // Do not start with the spread: Node 20 would give each object its own hidden class, which costs 400 bytes for each
  // loglet.
  return { descriptor, ...lean, ...told };
}

const anyDescriptorSchema = z.looseObject({ logletId: logletIdSchema });

const utf8 = new TextDecoder();

function decoded(bytes: Uint8Array): Descriptor | undefined {
  const found = decodeJson(leanDescriptorSchema, utf8.decode(bytes));
  return found.ok ? found.value : undefined;
}

/** A weak cache that keeps one value for each key until the value is no longer referenced. */
class Shared<T extends object> {
  readonly #known = new Map<string, WeakRef<T>>();
  readonly #gone = new FinalizationRegistry<string>((key) => {
    if (this.#known.get(key)?.deref() === undefined) this.#known.delete(key);
  });

  get(key: string): T | undefined {
    return this.#known.get(key)?.deref();
  }

  add(key: string, value: T): void {
    this.#known.set(key, new WeakRef(value));
    this.#gone.register(value, key);
  }
}
