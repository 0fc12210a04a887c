import { z } from 'zod';
import {
  digestSchema,
  logIdSchema,
  logletIdSchema,
  positionSchema,
  versionSchema,
} from '../../../core/codec/common.ts';
import { descriptorSchema, lineageEntrySchema, logletStateSchema } from '../../../core/codec/shapes.ts';
import { LIMITS } from '../../../core/limits.ts';
import { inventoryQuerySchema } from '../logServer.ts';

/**
 * The paged inventory, which `POST /v1/inventory` returns. It uses the records of the plain binary inventory
 * (`frames.ts`) and adds two kinds:
 *
 *   kind 3   a page of consecutive loglets, as JSON (`pageSchema`)
 *   kind 4   the fingerprint of a page that the client already holds, as JSON (`knownPageSchema`)
 *
 * A page omits two kinds of repetition. A value that many loglets share, such as a nodeset, is sent once as a
 * numbered *part*. A lineage lists only the entries that the previous loglet of the same log did not have.
 * The client reassembles the stored bytes of each descriptor and checks them against the digest.
 *
 * The server keeps no state between requests. It reads and verifies every record for every request, so a
 * known page is evidence as fresh as a page that is sent again.
 */
export const PAGED_INVENTORY_TYPE = 'application/vnd.vlog-dr.inventory-pages';

export const PAGE = 3;
export const KNOWN_PAGE = 4;

export const LOGS_PER_REQUEST = 1_000;
export const KNOWN_PAGES_PER_REQUEST = 100_000;
export const EXCEPTED_PER_REQUEST = 400_000;
const LOGLET_ID_LENGTH = 26;
export const FINGERPRINT_LENGTH = 32;

const fingerprintSchema = z.string().length(FINGERPRINT_LENGTH);

export const inventoryRequestSchema = z.strictObject({
  /** If given, the response is one complete inventory for each of these logs, in the same order. */
  logIds: z.array(logIdSchema).min(1).max(LOGS_PER_REQUEST).exactOptional(),
  checkMs: inventoryQuerySchema.shape.checkMs,
  /** The fingerprints of the pages that the client holds. */
  known: z.array(fingerprintSchema).max(KNOWN_PAGES_PER_REQUEST).exactOptional(),
  /** The ids of the loglets to leave out, separated by spaces. An array would take longer to validate. */
  except: z
    .string()
    .max(EXCEPTED_PER_REQUEST * (LOGLET_ID_LENGTH + 1))
    .exactOptional(),
});
export type InventoryRequest = z.infer<typeof inventoryRequestSchema>;

/** The members of a descriptor and of a lineage entry, in the order of their canonical JSON. */
export const DESCRIPTOR_KEYS = descriptorSchema.keyof().options.toSorted();
export const LINEAGE_KEYS = lineageEntrySchema.keyof().options.toSorted();

/**
 * The number of a part. The parts of a response are numbered from 0, in the order in which its pages list
 * them.
 */
const part = z.number().int().min(0);

/**
 * `[logletId, index, start, durability, nodeset]`. The values are validated when a descriptor first needs the
 * entry.
 */
const lineageRowSchema = z.tuple([z.string(), z.number(), z.string(), part, part]);
export const lineageValuesSchema = z.tuple([logletIdSchema, descriptorSchema.shape.index, positionSchema]);
export type LineageRow = z.infer<typeof lineageRowSchema>;

/**
 * Every member of a copy's state that has no place of its own in a row. A new member travels here without a
 * change to this folder.
 */
export const otherMembersSchema = logletStateSchema.omit({
  descriptor: true,
  descriptorDigest: true,
  firstHeld: true,
  localTail: true,
  knownCommitted: true,
  sealed: true,
  tailAtSeal: true,
  activatedAt: true,
  close: true,
  checkedTo: true,
});
export const OTHER_MEMBERS = otherMembersSchema.keyof().options;

/**
 * A row has a fixed place for each member of a descriptor, a lineage entry and a close record. The decoder builds
 * them with `satisfies EveryMember`, so that a new member, even an optional one, does not compile until it has a place.
 */
export type EveryMember<T, Except extends keyof T = never> = Record<Exclude<keyof T, Except>, unknown>;

/** `[digest, firstHeld, localTail, knownCommitted, sealed, tailAtSeal, activatedAt, close, other members]` */
export const stateRowSchema = z.tuple([
  digestSchema,
  positionSchema,
  positionSchema,
  positionSchema,
  z.boolean(),
  positionSchema.nullable(),
  versionSchema.nullable(),
  // `[end, successor's logletId, successor's chainVersion, lossAccepted]`
  z.tuple([positionSchema, logletIdSchema, versionSchema, z.boolean()]).nullable(),
  otherMembersSchema.nullable(),
]);

/**
 * `[logletId, index, start, chainVersion, chainDigest, createdAt,
 * sequencer]` as values, followed by `[clusterId, durability, generation, kind, nextRules, nodeset, retired,
 * snapshots, stores, restored]` as parts.
 */
export const descriptorRowSchema = z.tuple([
  logletIdSchema,
  descriptorSchema.shape.index,
  positionSchema,
  versionSchema,
  digestSchema,
  z.number().int().min(0),
  z.unknown(),
  z.tuple([part, part, part, part, part, part, part, part, part, part.nullable()]),
]);

/**
 * `[state, successor's nodeset, checkedTo, logId, new lineage entries, reused lineage entries, descriptor]`.
 * The lineage consists of the new entries, followed by the given number of entries from the start of the
 * previous lineage of that log. The state (`stateRowSchema`), `checkedTo` and the descriptor are validated
 * only if the client does not already have the same values from another server.
 */
const rowSchema = z.tuple([
  z.array(z.unknown()),
  part.nullable(),
  z.string().nullable(),
  part,
  z.array(lineageRowSchema).max(LIMITS.lineageLength),
  z.number().int().min(0).max(LIMITS.lineageLength),
  z.unknown(),
]);
export type Row = z.infer<typeof rowSchema>;

export const pageSchema = z.strictObject({
  /** Covers everything in the page's loglets except `checkedTo`. */
  fingerprint: fingerprintSchema,
  /** The JSON texts of the parts that this page introduces. */
  parts: z.array(z.string()),
  rows: z.array(rowSchema),
});

export const knownPageSchema = z.strictObject({
  fingerprint: fingerprintSchema,
  /**
   * True if every entry of every loglet was verified for this request, and false if no loglet has
   * `checkedTo`.
   */
  checked: z.boolean(),
});
