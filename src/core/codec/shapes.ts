import { z } from 'zod';
import { LIMITS } from '../limits.ts';
import {
  clusterIdSchema,
  digestSchema,
  durabilitySchema,
  generationSchema,
  incarnationSchema,
  locationSchema,
  logIdSchema,
  logletIdSchema,
  nodesetSchema,
  pointIdSchema,
  positionSchema,
  roomSchema,
  sequencerSchema,
  serverIdSchema,
  snapshotPolicySchema,
  spanSchema,
  storeIdSchema,
  successorRulesSchema,
  versionSchema,
} from './common.ts';

/** What MetaStores, stores and backups hold, and what they send each other. Types are made of these schemas. */
const indexSchema = z.number().int().min(0).max(LIMITS.segmentsPerChain);
export const retiredStoresSchema = z.array(storeIdSchema).max(100_000);
const spansSchema = z.array(spanSchema).max(LIMITS.segmentsPerChain);

export const segmentSchema = z.strictObject({
  index: indexSchema,
  logletId: logletIdSchema,
  /** `archive`: it was native, no server of it is left, and its entries are read in place from a repository. */
  kind: z.enum(['native', 'archive']),
  start: positionSchema,
  /** Exclusive. Absent on the last segment only; equal to the next one's `start`. */
  end: positionSchema.exactOptional(),
  nodeset: nodesetSchema,
  durability: durabilitySchema,
  /** Absent only on a rebuilt segment of which no store survived: if it is the last, the log waits for a successor. */
  sequencer: sequencerSchema.exactOptional(),
  /**
   * The rule of its predecessor required a snapshot before this loglet's activation. Whoever extends a chain whose
   * last loglet has this and is not active must get that snapshot written first, whatever the rule is by then.
   */
  snapshotRequired: z.boolean().exactOptional(),
  /** Loss that an operator accepted: everything at or above `from` may be missing. */
  loss: z
    .strictObject({
      from: positionSchema,
      /** Servers that were silent and that the operator stated to be cut off for good. */
      fencedOutside: z.array(serverIdSchema).max(LIMITS.nodesetSize),
      reason: z.string().max(1024),
    })
    .exactOptional(),
  /** Positions that no server gives, and without which an operator goes on. For findings only: no verdict rests on it. */
  lost: spansSchema.exactOptional(),
  /**
   * Stores beside the nodeset that hold a whole copy, made once the end was final. They serve reads and count for
   * redundancy. No quorum counts them: the nodeset stays what it was when entries were acknowledged.
   */
  copies: nodesetSchema.exactOptional(),
  /**
   * Of an `archive` segment: where its entries are read in place. Its other members still say what its loglet was: copies that return
   * are what they were.
   */
  archive: z
    .strictObject({
      repositoryId: z.uuid(),
      /** Digest of the manifest, which names every object by its own: nothing else in the repository is believed. */
      manifest: digestSchema,
      /** What it holds; ascending, not touching each other. The whole segment, unless a loss was accepted. */
      spans: spansSchema,
    })
    .exactOptional(),
});

/** The value of one log's register. Its JSON form is what the MetaStore holds and what a snapshot carries. */
export const chainSchema = z.strictObject({
  clusterId: clusterIdSchema,
  logId: logIdSchema,
  generation: generationSchema,
  /** Rises by one with every reconfiguration, by a thousand or more with a recovery. */
  version: versionSchema,
  /** The first version of this generation: the one that has no predecessor in the repository. */
  generationStart: versionSchema,
  /** Positions below it are gone on purpose. */
  trimPoint: positionSchema,
  /** Stores taken out of service for good: they can hold no successor. */
  retired: retiredStoresSchema,
  /** Ascending by index, without gaps. Segments wholly below the trim point may be left out. */
  segments: z.array(segmentSchema).min(1).max(LIMITS.segmentsPerChain),
  /** What the last segment allows its successor to be; the same as in its descriptor. */
  nextRules: successorRulesSchema,
  /** What binds the activation of the last segment's successor; the same as in its descriptor. */
  snapshots: snapshotPolicySchema,
  /** Set by a recovery until it is verified: nothing may be trimmed or collected. */
  frozen: z.boolean().exactOptional(),
  /** Loglets beside the chain whose entries somebody has dealt with. For findings only: no verdict rests on it. */
  dismissed: z.array(logletIdSchema).max(LIMITS.segmentsPerChain).exactOptional(),
});

/** What a compare-and-set compares: never an engine's own revision alone. */
export const chainIdentitySchema = z.strictObject({
  generation: generationSchema,
  version: versionSchema,
  digest: digestSchema,
});

/** A predecessor as its successors remember it. */
export const lineageEntrySchema = z.strictObject({
  logletId: logletIdSchema,
  index: indexSchema,
  start: positionSchema,
  nodeset: nodesetSchema,
  durability: durabilitySchema,
});

export const storesSchema = z
  .array(z.strictObject({ serverId: serverIdSchema, storeId: storeIdSchema }))
  .max(10_000);

/**
 * What every store of a loglet keeps about it, the same bytes on each. It is written before the loglet enters the
 * chain and never changes: the chain can be rebuilt from descriptors because each one names what it extends.
 */
export const descriptorSchema = z.strictObject({
  clusterId: clusterIdSchema,
  logId: logIdSchema,
  logletId: logletIdSchema,
  kind: z.literal('native'),
  index: indexSchema,
  start: positionSchema,
  nodeset: nodesetSchema,
  durability: durabilitySchema,
  /** What the successor may be. No reconfigurer provisions outside it. */
  nextRules: successorRulesSchema,
  /** What binds the activation of the successor. */
  snapshots: snapshotPolicySchema,
  sequencer: sequencerSchema,
  /** The chain version that will install it. */
  chainVersion: versionSchema,
  generation: generationSchema,
  /** The last eight predecessors, nearest first; empty for a log's first loglet. */
  lineage: z.array(lineageEntrySchema).max(LIMITS.lineageLength),
  /** SHA-256 of the canonical chain that it extends; of the empty string for a log's first loglet. */
  chainDigest: digestSchema,
  /** Stores taken out of service for good when it was provisioned. */
  retired: retiredStoresSchema,
  /**
   * Stores that are at least as old as the loglet, and that held no sibling of it or of its ancestors when it was provisioned. Releases up to
   * 3c403f12 listed every store that answered.
   */
  stores: storesSchema,
  /** Milliseconds since 1970, by the clock of whoever provisioned it. For people only; nothing is decided by it. */
  createdAt: z.number().int().min(0),
  /** Of a log that a restore point gives back: until its copies reach `end`, there is no such log yet. */
  restored: z.strictObject({ point: pointIdSchema, end: positionSchema }).exactOptional(),
});

/** Written on a loglet once its successor is active on a commit quorum: the loglet's end is final. */
export const closeRecordSchema = z.strictObject({
  end: positionSchema,
  successor: z.strictObject({
    logletId: logletIdSchema,
    nodeset: nodesetSchema,
    chainVersion: versionSchema,
  }),
  /** An operator gave up what lies from `end` on. Without it a copy refuses an end below what it knows to be acknowledged. */
  lossAccepted: z.literal(true).exactOptional(),
});

/**
 * What one store knows about one loglet. The copy is contiguous: it holds every entry in [firstHeld, localTail).
 * Invariants: start <= firstHeld <= localTail; close implies sealed; knownCommitted never falls.
 */
export const logletStateSchema = z.strictObject({
  descriptor: descriptorSchema,
  /** SHA-256 of the canonical descriptor, computed by the store when it was provisioned. */
  descriptorDigest: digestSchema,
  /** Entries below it were trimmed on this store. */
  firstHeld: positionSchema,
  /** The first position this store does not hold. */
  localTail: positionSchema,
  sealed: z.boolean(),
  /**
   * A later copy: made from others once the loglet's end was final, on a store that is not in the nodeset. It gives
   * entries back, and counts for no quorum.
   */
  later: z.literal(true).exactOptional(),
  /**
   * Where its tail was when it was sealed. What repair adds later counts for no commit quorum: two reconfigurers that
   * hear different survivors may repair to different tails, and only one of them becomes the boundary.
   */
  tailAtSeal: positionSchema.exactOptional(),
  /** The chain version under which it was activated here. */
  activatedAt: versionSchema.exactOptional(),
  close: closeRecordSchema.exactOptional(),
  /** The store serves a position only below it. Raised by the sequencer, in order, or by a close record. */
  knownCommitted: positionSchema,
  /**
   * Where entries failed their checksum on this store, as far as was noticed, or are lost and the copy was begun without them.
   * Ascending, not touching each other; at most 1,000 are listed.
   */
  corrupt: z.array(spanSchema).max(LIMITS.corruptPerCopy).exactOptional(),
  /** Every entry below it was held against its checksum when this was asked: what failed is in `corrupt`. */
  checkedTo: positionSchema.exactOptional(),
});

/** A stored record that failed its digest: it exists, and it is not used. */
export const damagedRecordSchema = z.strictObject({
  logletId: logletIdSchema,
  detail: z.string(),
  /** Where only the descriptor is damaged: what it was. The same one, from another store, makes the copy whole again. */
  descriptorDigest: digestSchema.exactOptional(),
});

/** What one store knows about one log, whatever loglets it still has of it. */
export const logTrimSchema = z.strictObject({
  logId: logIdSchema,
  trimPoint: positionSchema,
  generation: generationSchema,
});

/** Who a server is, and under which generation it stands. */
export const serverStatusSchema = z.strictObject({
  serverId: serverIdSchema,
  storeId: storeIdSchema,
  clusterId: clusterIdSchema,
  location: locationSchema,
  /** Absent on a store that was formatted and not yet admitted. */
  generation: generationSchema.exactOptional(),
  /** Taken out of service for good: it refuses every generation. */
  retired: z.boolean(),
  /**
   * How often somebody came to rely on the store: with each loglet it was given, with each `pledge`. A server of before there were
   * pledges says none; what it holds must be readable all the same.
   */
  pledged: z.number().int().min(0).default(0),
  incarnation: incarnationSchema,
  /** Version of the software, for `doctor`. */
  software: z.string().max(128),
  /** What its disk has left for entries: `none` takes no more of them. Absent while there is enough. */
  room: roomSchema.exactOptional(),
});
