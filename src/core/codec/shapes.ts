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
  logletKindSchema,
  nodesetSchema,
  pointIdSchema,
  positionSchema,
  roomSchema,
  sequencerSchema,
  serverIdSchema,
  snapshotPolicySchema,
  spanSchema,
  storeIdSchema,
  stripeSchema,
  successorRulesSchema,
  versionSchema,
} from './common.ts';

/**
 * Schemas of the data that MetaStores, stores and backups hold and exchange. The core types are inferred from
 * them.
 */
const indexSchema = z.number().int().min(0).max(LIMITS.segmentsPerChain);
export const retiredStoresSchema = z.array(storeIdSchema).max(100_000);
const spansSchema = z.array(spanSchema).max(LIMITS.segmentsPerChain);

export const segmentSchema = z.strictObject({
  index: indexSchema,
  logletId: logletIdSchema,
  /**
   * An `archive` segment once had another kind. None of its servers is left, and its entries are read in
   * place from a repository.
   */
  kind: z.enum([...logletKindSchema.options, 'archive']),
  start: positionSchema,
  /** Exclusive. Absent on the last segment only; equal to the next one's `start`. */
  end: positionSchema.exactOptional(),
  nodeset: nodesetSchema,
  durability: durabilitySchema,
  /**
   * Absent only on a rebuilt segment of which no store survived. If that is the last segment, the log waits
   * for a successor.
   */
  sequencer: sequencerSchema.exactOptional(),
  /**
   * True if the predecessor's policy required a snapshot before this loglet's activation. If the last loglet
   * has this flag and is not active, a client must ensure that the snapshot is written before it extends the
   * chain. This applies even if the policy has changed since.
   */
  snapshotRequired: z.boolean().exactOptional(),
  /** Loss that an operator accepted: everything at or above `from` may be missing. */
  loss: z
    .strictObject({
      from: positionSchema,
      /** Unreachable servers that the operator declared to be permanently cut off. */
      fencedOutside: z.array(serverIdSchema).max(LIMITS.nodesetSize),
      reason: z.string().max(1024),
    })
    .exactOptional(),
  /**
   * Positions that no server can return, and that an operator has given up. Only findings use this; no
   * verdict depends on it.
   */
  lost: spansSchema.exactOptional(),
  /**
   * Stores outside the nodeset that hold a complete copy, made after the end became final. They serve reads
   * and count towards redundancy. They count towards no quorum, because the nodeset stays as it was when the
   * entries were acknowledged.
   */
  copies: nodesetSchema.exactOptional(),
  /**
   * The location from which the entries of an `archive` segment are read in place. The segment's other fields
   * still describe the original loglet, so copies that return keep their meaning.
   */
  archive: z
    .strictObject({
      repositoryId: z.uuid(),
      /**
       * The digest of the manifest, which in turn lists the digest of every object. Nothing else in the
       * repository is trusted.
       */
      manifest: digestSchema,
      /**
       * The archived positions, as ascending spans that do not touch. They cover the whole segment, unless a
       * loss was accepted.
       */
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
  /** The first version of this generation. It has no predecessor in the repository. */
  generationStart: versionSchema,
  /** Positions below this one were deliberately deleted. */
  trimPoint: positionSchema,
  /** Stores that are permanently out of service. They cannot hold a successor. */
  retired: retiredStoresSchema,
  /** Ascending by index, without gaps. Segments wholly below the trim point may be left out. */
  segments: z.array(segmentSchema).min(1).max(LIMITS.segmentsPerChain),
  /** The rules for the successor of the last segment. They equal those in the last segment's descriptor. */
  nextRules: successorRulesSchema,
  /**
   * The snapshot policy for activating the successor of the last segment. It equals the one in the last
   * segment's descriptor.
   */
  snapshots: snapshotPolicySchema,
  /**
   * Set by a recovery until the recovery is verified. While it is set, nothing may be trimmed or collected.
   */
  frozen: z.boolean().exactOptional(),
  /**
   * Loglets outside the chain whose entries an operator has dealt with. Only findings use this; no verdict
   * depends on it.
   */
  dismissed: z.array(logletIdSchema).max(LIMITS.segmentsPerChain).exactOptional(),
});

/** The value that a compare-and-set compares. An engine's own revision is never used alone. */
export const chainIdentitySchema = z.strictObject({
  generation: generationSchema,
  version: versionSchema,
  digest: digestSchema,
});

/** A predecessor, as the descriptors of its successors record it. */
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
 * The immutable record of a loglet, stored as identical bytes on each of its stores. It is written before the
 * loglet enters the chain. Each descriptor names the loglets that it extends, so the chain can be rebuilt
 * from descriptors.
 */
export const descriptorSchema = z.strictObject({
  clusterId: clusterIdSchema,
  logId: logIdSchema,
  logletId: logletIdSchema,
  kind: logletKindSchema,
  index: indexSchema,
  start: positionSchema,
  nodeset: nodesetSchema,
  durability: durabilitySchema,
  /** The rules for the successor. No reconfigurer provisions a loglet that violates them. */
  nextRules: successorRulesSchema,
  /** The snapshot policy for activating the successor. */
  snapshots: snapshotPolicySchema,
  sequencer: sequencerSchema,
  /** The chain version that will install this loglet. */
  chainVersion: versionSchema,
  generation: generationSchema,
  /** The last eight predecessors, nearest first; empty for a log's first loglet. */
  lineage: z.array(lineageEntrySchema).max(LIMITS.lineageLength),
  /**
   * The SHA-256 of the canonical chain that this loglet extends, or of the empty string for a log's first
   * loglet.
   */
  chainDigest: digestSchema,
  /** The stores that were permanently out of service when this loglet was provisioned. */
  retired: retiredStoresSchema,
  /**
   * The stores that were checked when this loglet was provisioned. Each is at least as old as the loglet, and
   * held no sibling of the loglet or of its ancestors. Releases up to 0.2.0 listed every store that
   * answered.
   */
  stores: storesSchema,
  /**
   * Milliseconds since 1970, by the clock of the client that provisioned the loglet. It is informational, and
   * no decision depends on it.
   */
  createdAt: z.number().int().min(0),
  /**
   * Set if the log is restored from a restore point. The log does not exist until the loglet's copies reach
   * `end`.
   */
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
  /**
   * True if an operator gave up the positions from `end` on. Without this flag, a store rejects an end that
   * would cut off entries that it knows were acknowledged.
   */
  lossAccepted: z.literal(true).exactOptional(),
});

/**
 * What one store knows about one loglet. The copy is contiguous: it holds every entry in [firstHeld,
 * localTail). Invariants: start <= firstHeld <= localTail; close implies sealed; knownCommitted never falls.
 */
export const logletStateSchema = z.strictObject({
  descriptor: descriptorSchema,
  /** SHA-256 of the canonical descriptor, computed by the store when it was provisioned. */
  descriptorDigest: digestSchema,
  /** Set if the copy holds only one of the loglet's stripes. Its other positions are placeholders. */
  stripe: z
    .strictObject({ index: stripeSchema, count: z.number().int().min(2).max(LIMITS.stripes) })
    .exactOptional(),
  /** Entries below it were trimmed on this store. */
  firstHeld: positionSchema,
  /** The first position this store does not hold. */
  localTail: positionSchema,
  sealed: z.boolean(),
  /**
   * Marks a later copy, which was made from other copies after the loglet's end became final, on a store
   * outside the nodeset. It serves reads but counts towards no quorum.
   */
  later: z.literal(true).exactOptional(),
  /**
   * The local tail at the time of the seal. Entries that repair adds later count towards no commit quorum:
   * two reconfigurers that reach different survivors may repair to different tails, and only one of those
   * becomes the boundary.
   */
  tailAtSeal: positionSchema.exactOptional(),
  /** The chain version under which the loglet was activated on this store. */
  activatedAt: versionSchema.exactOptional(),
  close: closeRecordSchema.exactOptional(),
  /**
   * The store serves only positions below this one. The sequencer raises it, in order, and so does a close
   * record.
   */
  knownCommitted: positionSchema,
  /**
   * Positions that are known to have failed their checksum on this store, or that were already lost when the
   * copy was started. The spans are ascending and do not touch. At most 1,000 are listed.
   */
  corrupt: z.array(spanSchema).max(LIMITS.corruptPerCopy).exactOptional(),
  /**
   * Every entry below this position was verified against its checksum for this request. The failures are in
   * `corrupt`.
   */
  checkedTo: positionSchema.exactOptional(),
});

/** A stored record that failed its digest check. It is reported as present, but is not used. */
export const damagedRecordSchema = z.strictObject({
  logletId: logletIdSchema,
  detail: z.string(),
  /**
   * The original digest, if only the descriptor is damaged. The matching descriptor from another store
   * repairs the copy.
   */
  descriptorDigest: digestSchema.exactOptional(),
  /**
   * The state of a partial copy, which was open when its store lost its journal. The copy may have had a higher
   * tail and an activation mark. It is listed as damaged, so that no caller takes it for a member by default.
   */
  known: logletStateSchema.exactOptional(),
});

/** What one store knows about one log, regardless of which of the log's loglets it still holds. */
export const logTrimSchema = z.strictObject({
  logId: logIdSchema,
  trimPoint: positionSchema,
  generation: generationSchema,
});

/** A server's identity and its current generation. */
export const serverStatusSchema = z.strictObject({
  serverId: serverIdSchema,
  storeId: storeIdSchema,
  clusterId: clusterIdSchema,
  location: locationSchema,
  /** Set if the store is a ZooKeeper ensemble. A LogServer never sends this field. */
  kind: z.literal('zookeeper').exactOptional(),
  /** Absent on a store that was formatted and not yet admitted. */
  generation: generationSchema.exactOptional(),
  /** The store is permanently out of service, and rejects every generation. */
  retired: z.boolean(),
  /**
   * Counts how often a client has come to rely on the store: once for each loglet given to it, and once for
   * each `pledge`. A store that was formatted before pledges existed lacks the field.
   */
  pledged: z.number().int().min(0).default(0),
  incarnation: incarnationSchema,
  /** The name and version of the software, which clients check (`log/http/versionCheck.ts`). */
  software: z.string().max(128),
  /**
   * The disk space left for entries. With `none`, the store accepts no more entries. Absent while there is
   * enough.
   */
  room: roomSchema.exactOptional(),
});
