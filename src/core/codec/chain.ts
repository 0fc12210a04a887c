import { z } from 'zod';
import { digestOf } from '../canonical.ts';
import type { LogId } from '../ids.ts';
import { explainLimit, LIMITS, OverLimit } from '../limits.ts';
import { type Chain, chainDigest, chainProblems, type Segment } from '../native/chain.ts';
import { toJsonWithChain } from './chainJson.ts';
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
import { parseJson } from './json.ts';
import { packChecked, packSegments, unpackSegments } from './packedSegments.ts';
import { isPlainWithin } from './plainSize.ts';
import { compiled, isEqual, SameText, shared, sharedById } from './remembered.ts';
import { chainIdentitySchema, chainSchema, segmentSchema } from './shapes.ts';

/** Thousands of segments use only a few distinct placements, so the decoded values are shared. */
export const SHARED_PLACEMENT = { nodeset: shared(nodesetSchema), durability: shared(durabilitySchema) };

const SEGMENTS_REMEMBERED = 4_096;

/**
 * Successive versions of a chain share nearly all segments. This schema validates, stores and digests each
 * segment only once.
 */
export const leanChainSchema = chainSchema.extend({
  segments: z
    .array(sharedById(segmentSchema.extend(SHARED_PLACEMENT), SEGMENTS_REMEMBERED))
    .min(1)
    .max(LIMITS.segmentsPerChain),
});

/**
 * The stored form of a register value. It includes its own digest, so that a damaged value is detected and
 * never served.
 */
const registerSchema = z.strictObject({
  schemaVersion: z.literal(1),
  digest: digestSchema,
  chain: leanChainSchema,
});

/** A chain without its segments. The compact formats store the segments separately. */
export const chainHeadSchema = chainSchema.omit({ segments: true });

/** The stored form of a long chain. `digest` is the digest of the whole chain, as in the plain form. */
const compactRegisterSchema = z.strictObject({
  schemaVersion: z.literal(2),
  digest: digestSchema,
  head: chainHeadSchema,
  packed: z.string(),
});

/**
 * A chain is stored as plain JSON up to this size, because earlier releases read only that form. It is half
 * of etcd's default limit.
 */
const PLAIN_BYTES = 768 * 1024;

/** The result of decoding stored bytes: a value, or the reason why they are invalid. */
export type Decoded<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly problem: string; readonly isUnknownVersion?: true };

/**
 * Throws if the chain could not be decoded again. That indicates a bug, and an unreadable value must never be
 * stored.
 */
export function encodeRegister(logId: LogId, chain: Chain, plainBytes = PLAIN_BYTES): string {
  const text = isPlainWithin(chain, plainBytes) ? encodePlain(chain) : encodeCompact(chain);
  const back = decodeRegister(logId, text);
  if (!back.ok) throw new Error(`not a chain of log ${logId}: ${back.problem}`);
  return text;
}

function encodePlain(chain: Chain): string {
  const text = toJsonWithChain({ schemaVersion: 1, digest: chainDigest(chain), chain });
  // A chain that came from the schema would pass it again.
  if (validated.has(chain) && chainProblems(chain).length === 0)
    registers.take(text, () => ({ ok: true, value: chain }));
  return text;
}

/** The chains that a server has decoded from requests. */
const validated = new WeakSet<Chain>();

/** Caches the packed text of each chain, so that one packing serves to measure, store and cache the chain. */
const compactTexts = new WeakMap<Chain, string>();

/** The segments of the compact register that was last encoded or decoded. */
let recentSegments: Chain['segments'] = [];

function findRecent({ index }: Segment): Segment | undefined {
  return recentSegments[index - (recentSegments[0]?.index ?? 0)];
}

/**
 * Replaces each segment with an equal recent one, if there is one. Successive versions then share their
 * segments, so that the digest of the next version continues from that of the last.
 */
function shareWithRecent(segments: Chain['segments']): Chain['segments'] {
  recentSegments = segments.map((segment) => {
    const recent = findRecent(segment);
    return recent !== undefined && isEqual(recent, segment) ? recent : segment;
  });
  return recentSegments;
}

function encodeCompact(chain: Chain): string {
  const { segments, ...head } = chain;
  const toText = (packed: string): string =>
    toJson({ schemaVersion: 2, digest: chainDigest(chain), head, packed });
  const text = compactTexts.get(chain) ?? encodeExtension(chain, toText) ?? toText(packSegments(segments));
  compactTexts.set(chain, text);
  return text;
}

/**
 * Encodes a chain that begins with recent segments. It checks everything else as the decoder would, and caches
 * the result for the decoder. Returns `undefined` if the whole text must be decoded instead.
 */
function encodeExtension(chain: Chain, toText: (packed: string) => string): string | undefined {
  const { segments, ...head } = chain;
  const firstNew = segments.findIndex((segment) => findRecent(segment) !== segment);
  if (firstNew === 0 || chainProblems(chain).length > 0) return undefined;
  if (!isEqual(tryDecodeJson(chainHeadSchema, toJson(head)), head)) return undefined;
  const packed = packChecked(segments, firstNew < 0 ? segments.length : firstNew);
  if (packed === undefined) return undefined;
  const text = toText(packed);
  recentSegments = segments;
  compactRegisters.take(text, () => ({ ok: true, value: chain }));
  return text;
}

export function decodeRegister(logId: LogId, text: string): Decoded<Chain> {
  const decoded = decodeAnyRegister(text);
  if (!decoded.ok || decoded.value.logId === logId) return decoded;
  return { ok: false, problem: `It is the chain of log ${decoded.value.logId}.` };
}

/** Decodes the register of any log, such as one that a client cached or that `etcdctl` printed. */
export function decodeAnyRegister(text: string): Decoded<Chain> {
  return text.includes('"packed":')
    ? compactRegisters.take(text.trimEnd(), () => decodeCompact(text.trimEnd()))
    : registers.take(text, () => decodePlain(text));
}

const registers = new SameText<Decoded<Chain>>();
/** A compact text decodes to twenty times its size, so only a few are cached. */
const compactRegisters = new SameText<Decoded<Chain>>({ texts: 2, longest: 16 * 1024 * 1024 });

function decodePlain(text: string): Decoded<Chain> {
  const parsed = decodeJson(registerSchema, text);
  if (!parsed.ok) return parsed.isUnknownVersion || matchesOwnDigest(text) ? UNKNOWN_VERSION : parsed;
  return checkChain(parsed.value.chain, parsed.value.digest);
}

const anyCompactSchema = z.looseObject({
  schemaVersion: z.literal(2),
  digest: z.unknown(),
  head: z.looseObject({}),
  packed: z.string(),
});

function decodeCompact(text: string): Decoded<Chain> {
  const envelope = decodeJson(anyCompactSchema, text, 2);
  if (!envelope.ok) return envelope;
  const segments = decodeSegments(envelope.value.packed);
  if (!segments.ok) return segments;
  const parsed = compactRegisterSchema.safeParse(envelope.value, UNTIL_FIRST_PROBLEM);
  if (!parsed.success) {
    const { digest, head } = envelope.value;
    const isIntact = matchesOwnDigest(toJson({ digest, chain: { ...head, segments: segments.value } }));
    return isIntact ? UNKNOWN_VERSION : { ok: false, problem: firstProblem(parsed.error) };
  }
  const chain = { ...parsed.data.head, segments: shareWithRecent(segments.value) };
  compactTexts.set(chain, text);
  return checkChain(chain, parsed.data.digest);
}

/** Decodes the result of `packSegments`. */
export function decodeSegments(packed: string): Decoded<Chain['segments']> {
  const segments = unpackSegments(packed);
  if (segments === 'unknown version') return UNKNOWN_VERSION;
  if (segments === 'damaged' || segments instanceof OverLimit)
    return { ok: false, problem: `Its segments cannot be unpacked.${explainLimit(segments)}` };
  return { ok: true, value: segments };
}

function checkChain(chain: Chain, digest: string): Decoded<Chain> {
  if (chainDigest(chain) !== digest) return { ok: false, problem: 'It does not match its own digest.' };
  const problems = chainProblems(chain);
  return problems.length > 0 ? { ok: false, problem: problems.join(' ') } : { ok: true, value: chain };
}

/**
 * A register that fails its schema but matches its digest is not damaged: it has fields from a newer version.
 */
function matchesOwnDigest(text: string): boolean {
  try {
    const { digest, chain } = parseJson(text) as Record<string, unknown>;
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

/** Whether a document declares a later format than `known`, the latest version of its kind. */
export function hasLaterVersion(json: unknown, known = 1): boolean {
  const version = (json as { schemaVersion?: unknown } | null)?.schemaVersion;
  return Number.isInteger(version) && Number(version) > known;
}

/** An unknown member is not damage if the document's digest covers it. */
function hasLaterMembers(json: unknown, { issues: [issue] }: z.ZodError): boolean {
  if (issue?.code !== 'unrecognized_keys') return false;
  const { digest, ...content } = json as Record<string, unknown>;
  try {
    return digest !== undefined && digestOf(content) === digest;
  } catch {
    return false;
  }
}

/** Parses and validates JSON text. Returns the value or a one-line problem, and never throws. */
export function decodeJson<T>(schema: z.ZodType<T>, text: string, knownVersion = 1): Decoded<T> {
  let json: unknown;
  try {
    json = parseJson(text);
  } catch (error) {
    return { ok: false, problem: error instanceof OverLimit ? error.message : 'It is not JSON.' };
  }
  const parsed = compiled(schema).safeParse(json, UNTIL_FIRST_PROBLEM);
  if (parsed.success) return { ok: true, value: parsed.data };
  return hasLaterVersion(json, knownVersion) || hasLaterMembers(json, parsed.error)
    ? UNKNOWN_VERSION
    : { ok: false, problem: firstProblem(parsed.error) };
}

/** Like `decodeJson`, but returns `undefined` in place of the problem. */
export function tryDecodeJson<T>(schema: z.ZodType<T>, text: string): T | undefined {
  const decoded = decodeJson(schema, text);
  return decoded.ok ? decoded.value : undefined;
}

/** `metastore.json`: which cluster a directory of registers belongs to. */
export const metaStoreIdentitySchema = z.strictObject({
  schemaVersion: z.literal(1),
  clusterId: clusterIdSchema,
});

/** Bodies of the MetaStore's HTTP interface. */
export const compareAndSetRequestSchema = z.strictObject({
  expected: chainIdentitySchema.nullable(),
  chain: leanChainSchema.transform((chain) => {
    validated.add(chain);
    return chain;
  }),
});
export const compareAndSetReplySchema = z.discriminatedUnion('outcome', [
  z.strictObject({ outcome: z.literal('installed') }),
  z.strictObject({ outcome: z.literal('conflict'), current: leanChainSchema.nullable() }),
]);
export const registerReplySchema = z.strictObject({ chain: leanChainSchema.nullable() });
export const logListReplySchema = z.strictObject({
  logs: z.array(logIdSchema).max(1_000_000),
  /** One mark for each log, if marks were requested. */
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
      /**
       * The space that the member has left for registers. Absent if there is enough, or if the member does
       * not report it.
       */
      room: roomSchema.exactOptional(),
      /**
       * etcd and ZooKeeper only: the id of the cluster that this member belongs to, and its current revision.
       */
      clusterId: z.string().exactOptional(),
      revision: z.string().exactOptional(),
      /** etcd only: `false` if the configuration names this endpoint and etcd's member list does not. */
      isMember: z.literal(false).exactOptional(),
      /** etcd only: set if the member is unreachable, but has joined the cluster that answers and so has its data. */
      hasJoined: z.literal(true).exactOptional(),
      /** `false` for an etcd learner or a ZooKeeper observer, neither of which counts towards a majority. */
      isVoter: z.literal(false).exactOptional(),
      /**
       * Restate's built-in store only: `false` if the node answers but is not a working member, as while it
       * starts.
       */
      isServing: z.literal(false).exactOptional(),
      /** Why this machine cannot use a member that answers. Such a member is not lost, whatever its `state`. */
      obstacle: z.string().exactOptional(),
      /** etcd learners only: the id that `etcdctl member promote` takes. */
      learnerId: z.string().exactOptional(),
      /**
       * etcd only: set if the member's data differs from that of a majority that agrees, or from that of other
       * members while no majority is known to agree.
       */
      differsFrom: z.enum(['majority', 'others']).exactOptional(),
    }),
  ),
});
export type MetaStoreHealth = Frozen<z.infer<typeof metaStoreHealthSchema>>;
/** One line of a history stream: a chain, the end marker, or the failure that interrupted the stream. */
export const chainLineSchema = z.union([
  z.strictObject({ chain: leanChainSchema }),
  z.strictObject({ end: z.literal(true) }),
  z.strictObject({ failure: z.string(), message: z.string(), code: z.string().exactOptional() }),
]);
export const failureReplySchema = z.strictObject({
  error: z.strictObject({ failure: z.string(), message: z.string(), code: z.string().exactOptional() }),
});
