import { crc32c as castagnoli } from '@node-rs/crc32';
import { z } from 'zod';
import type { ClusterId, Incarnation, LogId, LogletId, RecoveryId, ServerId, StoreId } from '../ids.ts';
import { LIMITS } from '../limits.ts';

/**
 * Schemas of what crosses a boundary. Shapes on the wire differ from core in one way only: a position is a decimal
 * string. `decode` gives core values; encoding is `toJson` (any core value is encodable).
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

const ulidText = z.string().regex(/^[0-7][0-9A-HJKMNP-TV-Z]{25}$/, 'a ULID');
export const logletIdSchema = ulidText.transform((text) => text as LogletId);
export const recoveryIdSchema = ulidText.transform((text) => text as RecoveryId);
export const pointIdSchema = ulidText;

/** Below 2^63, so that every engine can hold it. */
export const positionSchema = z
  .string()
  // Nothing is computed from text that is no number: a decoder answers with a problem, and never throws.
  .regex(/^(0|[1-9][0-9]{0,18})$/, { error: 'a position: a decimal string', abort: true })
  .refine((text) => BigInt(text) < 1n << 63n, 'below 2^63')
  .transform((text) => BigInt(text));
export const spanSchema = z.strictObject({ from: positionSchema, to: positionSchema });

export const versionSchema = z.number().int().min(1).max(Number.MAX_SAFE_INTEGER);
export const digestSchema = z.string().regex(/^[0-9a-f]{64}$/, 'a SHA-256 in hex');
export const locationSchema = z
  .string()
  .max(LIMITS.idLength * 3)
  .regex(/^[^/\s]+(\/[^/\s]+){0,2}$/, 'region/zone/rack');

/**
 * Which recovery a cluster lives under. Ordered as a pair: two recoveries that did not hear each other's
 * servers may draw the same number, and one must still not pass the other's fence.
 */
export const generationSchema = z.strictObject({
  number: z.number().int().min(1).max(Number.MAX_SAFE_INTEGER),
  recoveryId: recoveryIdSchema,
});

/** One store of a loglet. The store counts, not the server: a replaced disk is not a member. */
export const nodesetMemberSchema = z.strictObject({
  serverId: serverIdSchema,
  storeId: storeIdSchema,
  location: locationSchema,
});
export const nodesetSchema = z.array(nodesetMemberSchema).min(1).max(LIMITS.nodesetSize);

const copies = z.number().int().min(1).max(LIMITS.nodesetSize);

/**
 * Which sets of stores make an entry durable: an upward-closed family of commit quorums over a nodeset.
 * What the family is, is decided in `quorum.ts`; everything else (seal quorums, margins, tails) derives from it.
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

/** What a loglet allows its successor to be. No reconfigurer provisions outside it. */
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

/** Who assigns positions in a loglet: one process of a server, not the server. */
export const sequencerSchema = z.strictObject({ serverId: serverIdSchema, incarnation: incarnationSchema });

/** JSON text of any core value: positions become decimal strings, absent members are left out. */
export function toJson(value: unknown, indent?: number): string {
  return JSON.stringify(
    value,
    (_, member: unknown) => (typeof member === 'bigint' ? String(member) : member),
    indent,
  );
}

/**
 * The same text, indented by two, in pieces: cut between the elements of the object's arrays. The plan of a large cluster
 * is longer than a string may be.
 */
export function* toJsonPieces(value: object): Iterable<string> {
  let before = '{\n  ';
  for (const [key, member] of Object.entries(value)) {
    if (member === undefined) continue;
    yield `${before}${JSON.stringify(key)}: `;
    before = ',\n  ';
    if (Array.isArray(member) && member.length > 0) yield* elementsJson(member);
    else yield toJson(member, 2).replaceAll('\n', '\n  ');
  }
  yield before.startsWith('{') ? '{}' : '\n}';
}

function* elementsJson(elements: readonly unknown[]): Iterable<string> {
  // Inside two arrays an element gets its indentation at no cost.
  for (const [index, element] of elements.entries())
    yield `${index === 0 ? '[' : ','}${toJson([[element]], 2).slice('[\n  ['.length, -'\n  ]\n]'.length)}`;
  yield '\n  ]';
}

/** A decoded value, not to be changed: built from core values without copying them. */
export type Frozen<T> = T extends string | number | bigint | boolean | null | undefined
  ? T
  : T extends readonly (infer Item)[]
    ? readonly Frozen<Item>[]
    : { readonly [Key in keyof T]: Frozen<T[Key]> };

/**
 * For `safeParse` of what others wrote: it ends with the first problem, which is all that is told. Ten megabytes of tiny wrong elements have
 * millions, and to collect them took minutes.
 */
export const UNTIL_FIRST_PROBLEM: z.core.ParseContextInternal<z.core.$ZodIssue> = { abortEarly: true };

/** What a disk has left. */
export const roomSchema = z.enum(['little', 'none']);

/** What is wrong with a value, in one line and a full stop: `segments.3.start: a whole number, please.` */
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

/** A plan as a file: what will be done, on what evidence, and what is proven of it. */
export const intervalSchema = z.strictObject({ from: positionSchema, to: positionSchema.exactOptional() });
