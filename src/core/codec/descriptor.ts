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

/** Servers that say the same are read side by side, and some are far ahead of others. */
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
 * Loglets as servers send them. Every store of a nodeset sends the same descriptor, and mostly the same state: decoded for
 * each copy anew, the inventories of a cluster would take twenty times the memory.
 */
export class Descriptors {
  /** By digest, as long as somebody holds them. */
  readonly #descriptors = new Shared<Descriptor>();
  readonly #copies = new WeakMap<LeanState, LogletState>();

  /** A copy whose state is this text. Without a `state` when its descriptor cannot be read; throws for any other text. */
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
   * `digest` is what the sender claims. Bytes that do not have it are decoded for themselves: written by an older
   * version, or damaged, which whoever computes the digest of the value will see. `undefined` for what is no descriptor.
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
  // The same text, kept once. A claim that is not true stays what it is: whoever compares the two must see it.
  const told = own === lean.descriptorDigest && { descriptorDigest: own };
  // Node 20 gives each object that begins with a spread a hidden class of its own: 400 bytes for each loglet.
  return { descriptor, ...lean, ...told };
}

const anyDescriptorSchema = z.looseObject({ logletId: logletIdSchema });

const utf8 = new TextDecoder();

function decoded(bytes: Uint8Array): Descriptor | undefined {
  const found = decodeJson(leanDescriptorSchema, utf8.decode(bytes));
  return found.ok ? found.value : undefined;
}

/** One value for each key, until nobody holds it. */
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
