import { crc32c as castagnoli } from '@node-rs/crc32';
import { z } from 'zod';
import { isConsentFlag } from '../consent.ts';
import type { ClusterId, Incarnation, LogId, LogletId, RecoveryId, ServerId, StoreId } from '../ids.ts';
import { jsonPieces } from '../jsonPieces.ts';
import { LIMITS } from '../limits.ts';

/**
 * Schemas for data that is stored or transmitted. The wire format differs from the core types in one way
 * only: a position is a decimal string. Decoding produces core values, and `toJson` encodes any core value.
 */
const name = z
  .string()
  .min(1)
  .max(LIMITS.idLength)
  .regex(/^[A-Za-z0-9][A-Za-z0-9._-]*$/, 'letters, digits, dot, dash and underscore only');

export const clusterIdSchema = z.uuid().transform((text) => text as ClusterId);
export const storeIdSchema = z.uuid().transform((text) => text as StoreId);
export const incarnationSchema = z.uuid().transform((text) => text as Incarnation);
export const logIdSchema = name.transform((text) => text as LogId);
export const serverIdSchema = name.transform((text) => text as ServerId);

export const ULID = /^[0-7][0-9A-HJKMNP-TV-Z]{25}$/;
const ulidText = z.string().regex(ULID, 'a ULID');
export const logletIdSchema = ulidText.transform((text) => text as LogletId);
export const recoveryIdSchema = ulidText.transform((text) => text as RecoveryId);
export const pointIdSchema = ulidText;

/** Below 2^63, so that every engine can hold it. */
export const positionSchema = z
  .string()
  // Abort here, so that `BigInt` never sees non-numeric text. A decoder must report a problem rather than
  // throw.
  .regex(/^(0|[1-9][0-9]{0,18})$/, { error: 'a position: a decimal string', abort: true })
  .refine((text) => text.length < 19 || BigInt(text) < 1n << 63n, 'below 2^63')
  .transform((text) => BigInt(text));
export const spanSchema = z.strictObject({ from: positionSchema, to: positionSchema });

export const versionSchema = z.number().int().min(1).max(Number.MAX_SAFE_INTEGER);
export const digestSchema = z.string().regex(/^[0-9a-f]{64}$/, 'a SHA-256 in hex');
export const locationSchema = z
  .string()
  .max(LIMITS.idLength * 3)
  .regex(/^[^/\s]+(\/[^/\s]+){0,2}$/, 'region/zone/rack');

/**
 * Identifies the recovery under which a cluster runs. Two recoveries that cannot reach each other's servers
 * may choose the same number. Generations are therefore ordered by both fields, so that one recovery's fence
 * still stops the other.
 */
export const generationSchema = z.strictObject({
  number: z.number().int().min(1).max(Number.MAX_SAFE_INTEGER),
  recoveryId: recoveryIdSchema,
});

export const stripeSchema = z
  .number()
  .int()
  .min(0)
  .max(LIMITS.stripes - 1);

/** The kinds of loglet that can accept appends. */
export const logletKindSchema = z.enum(['native', 'striped', 'zookeeper']);

/**
 * One store of a loglet. Membership belongs to the store, not the server, so a replaced disk is not a member.
 */
export const nodesetMemberSchema = z.strictObject({
  serverId: serverIdSchema,
  storeId: storeIdSchema,
  location: locationSchema,
  /**
   * Set if the loglet is striped over separate nodesets. The store then holds only the positions of this
   * stripe.
   */
  stripe: stripeSchema.exactOptional(),
});
export const nodesetSchema = z.array(nodesetMemberSchema).min(1).max(LIMITS.nodesetSize);

const copies = z.number().int().min(1).max(LIMITS.nodesetSize);

/**
 * Defines which sets of stores make an entry durable: an upward-closed family of commit quorums over a
 * nodeset. `quorum.ts` computes the family, and seal quorums, margins and tails all derive from it.
 */
export const durabilitySchema = z.discriminatedUnion('kind', [
  z.strictObject({ kind: z.literal('all') }),
  z.strictObject({ kind: z.literal('majority') }),
  z.strictObject({ kind: z.literal('count'), copies }),
  z.strictObject({ kind: z.literal('spread'), zones: copies, copies }),
  z.strictObject({
    kind: z.literal('any-of'),
    quorums: z
      .array(z.array(serverIdSchema).min(1).max(LIMITS.nodesetSize))
      .min(1)
      .max(LIMITS.quorumsPerPolicy),
  }),
  z.strictObject({
    kind: z.literal('scopes'),
    copies: z
      .strictObject({
        node: copies.exactOptional(),
        zone: copies.exactOptional(),
        region: copies.exactOptional(),
      })
      .refine((named) => Object.keys(named).length > 0, 'a scope'),
  }),
]);

/**
 * The rules that a loglet imposes on its successor. No reconfigurer provisions a loglet that violates them.
 */
export const successorRulesSchema = z
  .array(
    z.strictObject({
      durability: durabilitySchema,
      minNodesetSize: z.number().int().min(1).max(LIMITS.nodesetSize),
      minZones: z.number().int().min(0).max(LIMITS.nodesetSize),
    }),
  )
  .max(LIMITS.rulesPerDescriptor);

/** Whether a chain version must be in the repository before its last loglet may be activated. */
export const snapshotPolicySchema = z.strictObject({
  mode: z.enum(['required', 'best-effort', 'off']),
  /** Identity of the repository, as written in its `repository.json`. Present unless the mode is `off`. */
  repositoryId: z.uuid().exactOptional(),
});

const processSchema = z.strictObject({ serverId: serverIdSchema, incarnation: incarnationSchema });

/**
 * Identifies the process that assigns positions in a loglet. It is one incarnation of a server, not the
 * server itself.
 */
export const sequencerSchema = processSchema.extend({
  /**
   * The sequencer of each stripe of a striped loglet. The first one is the process that assigns positions.
   */
  stripes: z.array(processSchema).min(1).max(LIMITS.stripes).exactOptional(),
});

/** JSON text of any core value: positions become decimal strings, absent members are left out. */
export function toJson(value: unknown, indent?: number): string {
  return JSON.stringify(
    value,
    (_, member: unknown) => (typeof member === 'bigint' ? String(member) : member),
    indent,
  );
}

/**
 * Yields the text of `toJson(value, 2)` in pieces. The plan of a large cluster exceeds the maximum length of
 * a string.
 */
export function toJsonPieces(value: object): Iterable<string> {
  return jsonPieces(value, { isSorted: false, indent: '  ', other: (member) => toJson(member, 2) });
}

/** A deeply read-only decoded value. It can be built from core values without copying them. */
export type Frozen<T> = T extends string | number | bigint | boolean | null | undefined
  ? T
  : T extends readonly (infer Item)[]
    ? readonly Frozen<Item>[]
    : { readonly [Key in keyof T]: Frozen<T[Key]> };

/**
 * Makes `safeParse` stop at the first problem, which is the only one that we report. Use it for external
 * input: ten megabytes of tiny invalid elements contain millions of problems, and collecting them takes
 * minutes.
 */
export const UNTIL_FIRST_PROBLEM: z.core.ParseContextInternal<z.core.$ZodIssue> = { abortEarly: true };

/** How much free space a disk has. */
export const roomSchema = z.enum(['little', 'none']);

/**
 * Describes the first problem as one line that ends in a full stop, such as
 * `segments.3.start: a whole number, please.`
 */
export function firstProblem({ issues: [issue] }: z.ZodError, whole = 'It'): string {
  const where = issue?.path.join('.') || whole;
  if (issue?.code === 'invalid_type' && issue.message.endsWith('received undefined'))
    return `${where} is missing.`;
  return `${where}: ${issue?.message ?? 'is not valid'}.`;
}

/** CRC-32C (Castagnoli, RFC 3720 §12.1) of some bytes, as an unsigned 32-bit number. */
export function crc32c(bytes: Uint8Array): number {
  return castagnoli(bytes) >>> 0;
}

/** A range of positions, as a plan file stores it. The range is open-ended if `to` is absent. */
export const intervalSchema = z.strictObject({ from: positionSchema, to: positionSchema.exactOptional() });

/** Views the bytes as a `Buffer`, without copying them. */
export function toBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** A `DataView` reads and writes a bigint without the temporary ones that the methods of `Buffer` allocate. */
export function toDataView(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

export const verdictSchema = z.enum(['proven', 'unproven', 'contradiction']);

/** The fingerprint of a Restate cluster, in decimal. */
export const fingerprintSchema = z.string().regex(/^\d{1,20}$/);

export const consentFlagSchema = z.string().refine(isConsentFlag, 'is not a known consent');
