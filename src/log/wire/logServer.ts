import { z } from 'zod';
import {
  clusterIdSchema,
  digestSchema,
  generationSchema,
  incarnationSchema,
  logIdSchema,
  logletIdSchema,
  positionSchema,
  serverIdSchema,
  spanSchema,
  storeIdSchema,
  stripeSchema,
  versionSchema,
} from '../../core/codec/common.ts';
import {
  closeRecordSchema,
  damagedRecordSchema,
  descriptorSchema,
  logletStateSchema,
  logTrimSchema,
  serverStatusSchema,
} from '../../core/codec/shapes.ts';
import { LIMITS } from '../../core/limits.ts';
import type { Role } from '../serving/access.ts';

export const refusalSchema = z.discriminatedUnion('code', [
  z.strictObject({ code: z.literal('noGeneration'), storeId: storeIdSchema }),
  z.strictObject({ code: z.literal('staleGeneration'), held: generationSchema }),
  /** `most` is the greatest generation number that the server would accept. */
  z.strictObject({ code: z.literal('generationTooFar'), most: z.number().int().min(1) }),
  z.strictObject({ code: z.literal('retired') }),
  z.strictObject({ code: z.literal('alreadyAdmitted'), held: generationSchema }),
  z.strictObject({ code: z.literal('pledgedSince'), pledged: z.number().int().min(0) }),
  z.strictObject({ code: z.literal('wrongCluster'), held: clusterIdSchema }),
  z.strictObject({ code: z.literal('wrongStore'), held: storeIdSchema }),
  z.strictObject({ code: z.literal('notProvisioned'), logletId: logletIdSchema }),
  z.strictObject({ code: z.literal('notActivated'), logletId: logletIdSchema }),
  z.strictObject({ code: z.literal('descriptorDiffers'), heldDigest: digestSchema }),
  z.strictObject({ code: z.literal('closeDiffers'), held: closeRecordSchema }),
  z.strictObject({ code: z.literal('sealed'), localTail: positionSchema }),
  z.strictObject({ code: z.literal('notSealed'), localTail: positionSchema }),
  z.strictObject({ code: z.literal('gap'), localTail: positionSchema }),
  z.strictObject({ code: z.literal('conflict'), position: positionSchema }),
  z.strictObject({ code: z.literal('notServed'), knownCommitted: positionSchema }),
  z.strictObject({ code: z.literal('trimmed'), firstHeld: positionSchema }),
  z.strictObject({ code: z.literal('corrupt'), position: positionSchema }),
  z.strictObject({ code: z.literal('sequencerGone'), incarnation: incarnationSchema }),
  z.strictObject({ code: z.literal('notPaused') }),
  /**
   * The request names a stripe that this copy or process does not have, or fails to name the one that it has.
   */
  z.strictObject({ code: z.literal('wrongStripe') }),
  z.strictObject({ code: z.literal('full'), detail: z.string() }),
]);

/**
 * The body of an HTTP 409. The request was certainly not executed, and the refusal describes the actual
 * state.
 */
export const refusedSchema = z.strictObject({ refusal: refusalSchema });

/** The body of every other failure. */
export const errorBodySchema = z.strictObject({
  error: z.strictObject({ code: z.string(), message: z.string() }),
});

export const inventoryItemSchema = z.discriminatedUnion('item', [
  z.strictObject({ item: z.literal('server'), status: serverStatusSchema }),
  z.strictObject({ item: z.literal('log'), trim: logTrimSchema }),
  z.strictObject({ item: z.literal('loglet'), state: logletStateSchema }),
  /** A heartbeat that is sent while the entries of a loglet are being verified. */
  z.strictObject({ item: z.literal('checking'), logletId: logletIdSchema, upTo: positionSchema }),
  z.strictObject({ item: z.literal('damaged'), ...damagedRecordSchema.shape }),
  z.strictObject({ item: z.literal('end'), loglets: z.number().int().min(0) }),
]);

/** A server's answer for one loglet, in a call that covers many. */
export function perLogletSchema<Value extends z.ZodType>(value: Value) {
  const accepted = z.strictObject({ ok: z.literal(true), value });
  const refused = z.strictObject({ ok: z.literal(false), refusal: refusalSchema });
  return z.strictObject({
    logletId: logletIdSchema,
    answer: z.discriminatedUnion('ok', [accepted, refused]),
  });
}

export const sealedLogletSchema = perLogletSchema(logletStateSchema);

export const tailSchema = z.strictObject({ tail: positionSchema });

/** Every entry below `tail` is acknowledged, and no store holds an entry at or above it. */
export const pausedLogletSchema = perLogletSchema(tailSchema);

export const appendOutcomeSchema = z.discriminatedUnion('outcome', [
  z.strictObject({ outcome: z.literal('acknowledged'), from: positionSchema }),
  /** The entries were certainly not stored anywhere, so the append may be retried elsewhere. */
  z.strictObject({ outcome: z.literal('rejected'), refusal: refusalSchema }),
  /**
   * The sequencer stopped after it assigned positions. The outcome is settled once the loglet's end is final.
   */
  z.strictObject({ outcome: z.literal('unknown'), from: positionSchema, reason: z.string() }),
]);

/**
 * The maximum number of loglets in one call. It is limited because the response may contain their
 * descriptors.
 */
export const LOGLETS_PER_CALL = 1_000;

const logletIds = z.array(logletIdSchema).max(LOGLETS_PER_CALL);
const generation = generationSchema;
const logletId = logletIdSchema;
const sealedLoglets = z.strictObject({ loglets: z.array(sealedLogletSchema) });
const copyTailSchema = z.strictObject({
  localTail: positionSchema,
  knownCommitted: positionSchema,
  isActive: z.boolean(),
  tailAtSeal: positionSchema.exactOptional(),
  closedAt: positionSchema.exactOptional(),
});
const pauseId = z.string().min(1).max(64);
const pausedLoglets = z.strictObject({ loglets: z.array(pausedLogletSchema) });
/** Clients suspect that a sequencer has failed if it does not respond for longer than this. */
export const LONGEST_PAUSE_MS = 2_000;

/** `incarnation` identifies the process that answered at the peer's address. */
const probedPeerSchema = z.discriminatedUnion('outcome', [
  z.strictObject({ serverId: serverIdSchema, outcome: z.literal('reached'), incarnation: incarnationSchema }),
  z.strictObject({
    serverId: serverIdSchema,
    outcome: z.enum(['no address', 'unreachable', 'denied', 'timeout']),
  }),
]);

/** The calls whose request and response are both JSON: `POST /v1/<name>`. */
export const JSON_CALLS = {
  adopt: {
    role: 'operate',
    summary: 'Move to a generation that is greater than the current one.',
    body: z.strictObject({ generation }),
    reply: serverStatusSchema,
  },
  admit: {
    role: 'operate',
    summary:
      'Give a newly formatted store its first generation. With `clusterId`, an unused store moves to that cluster.',
    body: z.strictObject({ generation, storeId: storeIdSchema, clusterId: clusterIdSchema.exactOptional() }),
    reply: serverStatusSchema,
  },
  pledge: {
    role: 'operate',
    summary:
      'Promise to stay in service: ' +
      'a `retire` request based on an earlier inspection of the store is then refused.',
    body: z.strictObject({ generation }),
    reply: serverStatusSchema,
  },
  retire: {
    role: 'operate',
    summary: 'Retire the store permanently, unless it has made a new pledge since it was inspected.',
    body: z.strictObject({
      generation,
      storeId: storeIdSchema,
      pledged: z.number().int().min(0).exactOptional(),
    }),
    reply: serverStatusSchema,
  },
  provision: {
    role: 'operate',
    summary: 'Write a loglet’s descriptor.',
    body: z.strictObject({
      generation,
      descriptor: descriptorSchema,
      lost: z.array(spanSchema).max(LIMITS.corruptPerCopy).exactOptional(),
    }),
    reply: logletStateSchema,
  },
  provisionCopy: {
    role: 'operate',
    summary:
      'Start an additional copy of a loglet that has ended. ' +
      'The copy is sealed and empty until `repair` fills it.',
    body: z.strictObject({
      generation,
      descriptor: descriptorSchema,
      close: closeRecordSchema,
      from: positionSchema,
      lost: z.array(spanSchema).max(LIMITS.corruptPerCopy).exactOptional(),
      stripe: stripeSchema.exactOptional(),
    }),
    reply: logletStateSchema,
  },
  activate: {
    role: 'operate',
    summary: 'Allow the loglet to accept entries on this server.',
    body: z.strictObject({ generation, logletId, chainVersion: versionSchema }),
    reply: logletStateSchema,
  },
  seal: {
    role: 'operate',
    summary: 'Permanently stop appends to these loglets on this server.',
    body: z.strictObject({ generation, logletIds }),
    reply: sealedLoglets,
  },
  close: {
    role: 'operate',
    summary: 'Record a loglet’s final end.',
    body: z.strictObject({ generation, logletId, close: closeRecordSchema }),
    reply: logletStateSchema,
  },
  trim: {
    role: 'operate',
    summary: 'Record a log’s trim point and drop the data below it.',
    body: z.strictObject({ generation, logId: logIdSchema, trimPoint: positionSchema }),
    reply: logTrimSchema,
  },
  drop: {
    role: 'operate',
    summary: 'Delete a loglet from this server.',
    body: z.strictObject({ generation, logletId }),
    reply: z.null(),
  },
  states: {
    role: 'monitor',
    summary: 'Get the states of the given loglets.',
    body: z.strictObject({ logletIds }),
    reply: sealedLoglets,
  },
  tails: {
    role: 'monitor',
    summary: 'Get the tails of the given loglets, except those that are unchanged since an earlier reply.',
    body: z.strictObject({ logletIds, since: z.string().max(128).exactOptional() }),
    reply: z.strictObject({
      /** The value of `since` for the next call. */
      cursor: z.string().max(128),
      /** `copy` is absent if the store has no copy that counts toward a quorum. */
      loglets: z.array(z.strictObject({ logletId, copy: copyTailSchema.exactOptional() })),
    }),
  },
  readMany: {
    role: 'read',
    summary: 'Read stored entries of several loglets, as many as fit in one reply. They may be uncommitted.',
    body: z.strictObject({
      ranges: z
        .array(z.strictObject({ logletId, from: positionSchema, to: positionSchema }))
        .max(LOGLETS_PER_CALL),
    }),
    /** A frame in base64 for each of the first ranges. */
    reply: z.strictObject({ frames: z.array(z.string()) }),
  },
  reachPeers: {
    role: 'monitor',
    summary: 'Ask these configured peers for their status, and list those that answer within a second.',
    body: z.strictObject({ serverIds: z.array(serverIdSchema).max(10_000) }),
    reply: z.strictObject({
      peers: z.array(serverStatusSchema.pick({ serverId: true, storeId: true, clusterId: true })),
    }),
  },
  probePeers: {
    role: 'monitor',
    summary:
      'Check that a sequencer of this server could store entries on these configured peers. ' +
      'The check changes nothing.',
    body: z.strictObject({ serverIds: z.array(serverIdSchema).max(10_000) }),
    reply: z.strictObject({ peers: z.array(probedPeerSchema) }),
  },
  digest: {
    role: 'read',
    summary: 'Return the digests of entries, so that copies can be compared without transferring them.',
    body: z.strictObject({ logletId, from: positionSchema, to: positionSchema }),
    reply: z.strictObject({
      /** The exclusive end of the range that was read. A store limits how much it reads per call. */
      to: positionSchema,
      /** The total size of the payloads. */
      bytes: z.number().int().min(0),
      /** Computed over each entry's length (32-bit, big-endian) and payload. */
      sha256: digestSchema,
    }),
  },
  reserve: {
    role: 'append',
    summary: 'Assign consecutive positions in a striped loglet.',
    body: z.strictObject({ logletId, count: z.number().int().min(1).max(LIMITS.batchEntries) }),
    reply: z.strictObject({ from: positionSchema }),
  },
  pause: {
    role: 'operate',
    summary: 'Pause appends to these loglets, which may belong to many logs, for a restore point.',
    body: z.strictObject({ pauseId, logletIds, forMs: z.number().int().min(1).max(LONGEST_PAUSE_MS) }),
    reply: pausedLoglets,
  },
  resume: {
    role: 'operate',
    summary: 'End a pause, and report whether it was still in effect.',
    body: z.strictObject({ pauseId, logletIds }),
    reply: pausedLoglets,
  },
} as const satisfies Record<string, { role: Role; summary: string; body: z.ZodType; reply: z.ZodType }>;

/** The calls that a recovery makes for one loglet at a time. They can be batched: `POST /v1/batch/<name>`. */
export const BATCH_CALLS = ['provision', 'activate', 'close'] as const satisfies readonly JsonCall[];

export type JsonCall = keyof typeof JSON_CALLS;
export type JsonBody<Call extends JsonCall> = z.infer<(typeof JSON_CALLS)[Call]['body']>;
export type JsonReply<Call extends JsonCall> = z.infer<(typeof JSON_CALLS)[Call]['reply']>;

/** Parameters of the calls that carry entries. All query values arrive as strings. */
export const logletParamsSchema = z.strictObject({ logletId: logletIdSchema });
export const generationQuerySchema = z.strictObject({
  generation: z.coerce.number().int().min(1).max(Number.MAX_SAFE_INTEGER),
  recoveryId: generationSchema.shape.recoveryId,
});
const stripe = z.coerce
  .number()
  .int()
  .min(0)
  .max(LIMITS.stripes - 1)
  .exactOptional();
export const stripeQuerySchema = z.object({ stripe });
/** The three parameters describe one stripe's part of a batch, and are given together or not at all. */
export const appendQuerySchema = z.object({
  stripe,
  from: positionSchema.exactOptional(),
  count: z.coerce.number().int().min(1).max(LIMITS.batchEntries).exactOptional(),
});
export const readQuerySchema = z.strictObject({
  stripe,
  from: positionSchema,
  to: positionSchema,
  maxBytes: z.coerce.number().int().min(1).exactOptional(),
  uncommitted: z.enum(['true', 'false']).exactOptional(),
  givenUp: z.enum(['true', 'false']).exactOptional(),
});
const ofLog = { logId: logIdSchema.exactOptional() };
export const quarantineQuerySchema = z.strictObject(ofLog);
export const inventoryQuerySchema = z.strictObject({
  ...ofLog,
  checkMs: z.coerce.number().int().min(1).max(86_400_000).exactOptional(),
});

export const localTailSchema = z.strictObject({ localTail: positionSchema });

/** One loglet's entries at or above its final end. They are kept and listed, but never served. */
export const quarantineItemSchema = z.strictObject({ logletId, ...spanSchema.shape });
export type QuarantineItem = z.infer<typeof quarantineItemSchema>;
