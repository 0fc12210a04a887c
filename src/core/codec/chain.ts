import { z } from 'zod';
import { digestOf } from '../canonical.ts';
import { type Chain, chainDigest, chainProblems } from '../chain.ts';
import type { LogId } from '../ids.ts';
import { LIMITS } from '../limits.ts';
import {
  clusterIdSchema,
  digestSchema,
  durabilitySchema,
  type Frozen,
  firstProblem,
  logIdSchema,
  nodesetSchema,
  roomSchema,
  toJson,
  UNTIL_FIRST_PROBLEM,
} from './common.ts';
import { compiled, SameText, shared, sharedById } from './remembered.ts';
import { chainIdentitySchema, chainSchema, segmentSchema } from './shapes.ts';

/** Thousands of segments are placed in a few ways. */
export const SHARED_PLACEMENT = { nodeset: shared(nodesetSchema), durability: shared(durabilitySchema) };

const SEGMENTS_REMEMBERED = 4_096;

/** A version of a chain has nearly all segments of the one before: these are not checked, kept or digested again. */
export const leanChainSchema = chainSchema.extend({
  segments: z
    .array(sharedById(segmentSchema.extend(SHARED_PLACEMENT), SEGMENTS_REMEMBERED))
    .min(1)
    .max(LIMITS.segmentsPerChain),
});

/** One value of a register as it is stored: it carries its own digest, so that damage is seen and never served. */
const registerSchema = z.strictObject({
  schemaVersion: z.literal(1),
  digest: digestSchema,
  chain: leanChainSchema,
});

/** Bytes that were stored, or why they are not a value. */
export type Decoded<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly problem: string; readonly isUnknownVersion?: true };

/** Refuses, as our own bug, a chain that would not be given back: nobody may store what nobody can read. */
export function encodeRegister(logId: LogId, chain: Chain): string {
  const text = toJson({ schemaVersion: 1, digest: chainDigest(chain), chain });
  const back = decodeRegister(logId, text);
  if (!back.ok) throw new Error(`not a chain of log ${logId}: ${back.problem}`);
  return text;
}

export function decodeRegister(logId: LogId, text: string): Decoded<Chain> {
  const decoded = decodeAnyRegister(text);
  if (!decoded.ok || decoded.value.logId === logId) return decoded;
  return { ok: false, problem: `It is the chain of log ${decoded.value.logId}.` };
}

/** Of whichever log: what a client had cached, what `etcdctl` printed. */
export function decodeAnyRegister(text: string): Decoded<Chain> {
  return registers.take(text, () => checked(text));
}

const registers = new SameText<Decoded<Chain>>();

function checked(text: string): Decoded<Chain> {
  const parsed = decodeJson(registerSchema, text);
  if (!parsed.ok) return parsed.isUnknownVersion || matchesOwnDigest(text) ? UNKNOWN_VERSION : parsed;
  const { chain, digest } = parsed.value;
  if (chainDigest(chain) !== digest) return { ok: false, problem: 'It does not match its own digest.' };
  const problems = chainProblems(chain);
  return problems.length > 0 ? { ok: false, problem: problems.join(' ') } : { ok: true, value: chain };
}

/** A register that fails its schema but matches its digest is not damaged: it has fields from a newer version. */
function matchesOwnDigest(text: string): boolean {
  try {
    const { digest, chain } = JSON.parse(text);
    return digestOf(chain) === digest;
  } catch {
    return false;
  }
}

const UNKNOWN_VERSION = {
  ok: false,
  problem: 'It was written by a newer version of vlog-dr.',
  isUnknownVersion: true,
} as const;

/** Whether a document declares a later format than version 1, the only one so far. */
export function hasLaterVersion(json: unknown): boolean {
  const version = (json as { schemaVersion?: unknown } | null)?.schemaVersion;
  return Number.isInteger(version) && Number(version) > 1;
}

/** JSON text to a checked value; a problem in one line otherwise. Never throws. */
export function decodeJson<T>(schema: z.ZodType<T>, text: string): Decoded<T> {
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch {
    return { ok: false, problem: 'It is not JSON.' };
  }
  const parsed = compiled(schema).safeParse(json, UNTIL_FIRST_PROBLEM);
  if (parsed.success) return { ok: true, value: parsed.data };
  return hasLaterVersion(json) ? UNKNOWN_VERSION : { ok: false, problem: firstProblem(parsed.error) };
}

/** `metastore.json`: which cluster a directory of registers belongs to. */
export const metaStoreIdentitySchema = z.strictObject({
  schemaVersion: z.literal(1),
  clusterId: clusterIdSchema,
});

/** Bodies of the MetaStore's HTTP interface. */
export const compareAndSetRequestSchema = z.strictObject({
  expected: chainIdentitySchema.nullable(),
  chain: leanChainSchema,
});
export const compareAndSetReplySchema = z.discriminatedUnion('outcome', [
  z.strictObject({ outcome: z.literal('installed') }),
  z.strictObject({ outcome: z.literal('conflict'), current: leanChainSchema.nullable() }),
]);
export const registerReplySchema = z.strictObject({ chain: leanChainSchema.nullable() });
export const logListReplySchema = z.strictObject({
  logs: z.array(logIdSchema).max(1_000_000),
  /** One for each log, where they were asked for. An older server tells none. */
  marks: z.array(z.string().max(64)).exactOptional(),
});
export const metaStoreHealthSchema = z.strictObject({
  /** `ok`: a linearizable read works. `degraded`: it works, with members missing. `lost`: it does not. */
  health: z.enum(['ok', 'degraded', 'lost']),
  members: z.array(
    z.strictObject({
      id: z.string(),
      endpoint: z.string(),
      state: z.enum(['ok', 'unreachable']),
      detail: z.string().exactOptional(),
      /** What it has left for registers; absent while there is enough, or it does not tell. */
      room: roomSchema.exactOptional(),
      /** etcd only: the id of the etcd cluster that this member belongs to, and its current revision. */
      clusterId: z.string().exactOptional(),
      revision: z.string().exactOptional(),
      /** etcd only: `false` if the configuration names this endpoint and etcd's member list does not. */
      isMember: z.literal(false).exactOptional(),
    }),
  ),
});
export type MetaStoreHealth = Frozen<z.infer<typeof metaStoreHealthSchema>>;
/** One line of a history: a value, a dda11f9d server's keep-alive, the end, or the failure that cut it short. */
export const chainLineSchema = z.union([
  z.strictObject({ chain: leanChainSchema }),
  z.strictObject({ end: z.literal(true) }),
  z.strictObject({ alive: z.literal(true) }),
  z.strictObject({ failure: z.string(), message: z.string(), code: z.string().exactOptional() }),
]);
export const failureReplySchema = z.strictObject({
  error: z.strictObject({ failure: z.string(), message: z.string(), code: z.string().exactOptional() }),
});
