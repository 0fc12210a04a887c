import { z } from 'zod';
import { digestOf } from '../../../core/canonical.ts';
import { chainHeadSchema, type Decoded, decodeJson, leanChainSchema } from '../../../core/codec/chain.ts';
import {
  clusterIdSchema,
  digestSchema,
  type Frozen,
  generationSchema,
  logIdSchema,
  recoveryIdSchema,
  toJson,
  versionSchema,
} from '../../../core/codec/common.ts';
import { parseJson } from '../../../core/codec/json.ts';
import { SameText } from '../../../core/codec/remembered.ts';
import { logId as asLogId, type ClusterId, type LogId, recoveryId } from '../../../core/ids.ts';
import { INPUT_LIMITS, tooLarge } from '../../../core/limits.ts';
import { type Chain, chainDigest, chainProblems } from '../../../core/native/chain.ts';
import type { Generation } from '../../../core/native/generation.ts';

/** Identifies a document of a log: a snapshot, a fence, or (at version 0) the opening of a generation. */
export interface SnapshotRef {
  readonly logId: LogId;
  readonly generation: Generation;
  readonly version: number;
}

/**
 * Numbers in keys are padded so that keys sort in numeric order. The keys are specified in
 * `docs/internals/formats.md`, because other tools may read a repository that we wrote.
 */
const GENERATION_DIGITS = 10;
const VERSION_DIGITS = 16;

export const REPOSITORY_KEY = 'repository.json';

export const CLUSTERS_PREFIX = 'clusters/';
export const generationsPrefix = (cluster: ClusterId) => `clusters/${cluster}/generations/`;
export const logsPrefix = (cluster: ClusterId) => `clusters/${cluster}/logs/`;
export const logPrefix = (cluster: ClusterId, log: LogId) => `${logsPrefix(cluster)}${log}/`;
export const partsPrefix = (cluster: ClusterId, log: LogId) => `clusters/${cluster}/chain-parts/${log}/`;
export const configPrefix = (cluster: ClusterId) => `clusters/${cluster}/config/`;

export function claimKey(cluster: ClusterId, number: number): string {
  return `${generationsPrefix(cluster)}${padded(number, GENERATION_DIGITS)}.json`;
}

export function parseClaimNumber(key: string): number | undefined {
  const match = /\/generations\/(\d{10,16})\.json$/.exec(key);
  return match ? Number(match[1]) : undefined;
}

export function configKey(cluster: ClusterId, digest: string): string {
  return `${configPrefix(cluster)}${digest}.json`;
}

export function documentKey(cluster: ClusterId, ref: SnapshotRef): string {
  return `${logPrefix(cluster, ref.logId)}${versionPath(ref)}.json`;
}

function versionPath({ generation, version }: Omit<SnapshotRef, 'logId'>): string {
  return (
    `${padded(generation.number, GENERATION_DIGITS)}-${generation.recoveryId}/` +
    `${padded(version, VERSION_DIGITS)}`
  );
}

/** The keys of the two copies of a part. `of` is any snapshot that lists the part. */
export function partKeys(
  cluster: ClusterId,
  of: SnapshotRef,
  { version, digest }: PartRef,
): [string, string] {
  const name = `${partsPrefix(cluster, of.logId)}${versionPath({ generation: of.generation, version })}-${digest}`;
  return [`${name}-a.json`, `${name}-b.json`];
}

/**
 * Identifies the snapshot for which a part was written. Returns `undefined` if the key is not that of a part.
 */
export function refOfPartKey(cluster: ClusterId, key: string): SnapshotRef | undefined {
  const [, path] = /^clusters\/[^/]+\/chain-parts\/(.+)-[0-9a-f]{64}-[ab]\.json$/.exec(key) ?? [];
  return path === undefined ? undefined : refOfKey(cluster, `${logsPrefix(cluster)}${path}.json`);
}

/** The key is outside `logs/`, so that the object cannot be mistaken for a snapshot. */
export function divergentKey(cluster: ClusterId, ref: SnapshotRef, chainDigest: string): string {
  return `clusters/${cluster}/divergent/${ref.logId}/${versionPath(ref)}-${chainDigest}.json`;
}

/** The inverse of `documentKey`. Returns `undefined` for any other key. */
export function refOfKey(cluster: ClusterId, key: string): SnapshotRef | undefined {
  const prefix = logsPrefix(cluster);
  if (!key.startsWith(prefix)) return undefined;
  const match = /^([^/]+)\/(\d{10,16})-([0-9A-Z]{26})\/(\d{16})\.json$/.exec(key.slice(prefix.length));
  if (match === null) return undefined;
  const [, log = '', number = '', recovery = '', version = ''] = match;
  return {
    logId: asLogId(log),
    generation: { number: Number(number), recoveryId: recoveryId(recovery) },
    version: Number(version),
  };
}

export function padded(number: number | bigint, digits: number): string {
  return String(number).padStart(digits, '0');
}

/** The immutable documents of a repository. Each carries its own digest; none is ever written twice. */
const place = {
  schemaVersion: z.literal(1),
  clusterId: clusterIdSchema,
  logId: logIdSchema,
  generation: generationSchema,
};
const made = { takenAt: z.number().int().min(0), writtenBy: z.string().max(256), digest: digestSchema };

/**
 * One version of a chain. `previous` links it to the preceding snapshot, so altering the history breaks a
 * link.
 */
const snapshotSchema = z.strictObject({
  kind: z.literal('snapshot'),
  ...place,
  version: versionSchema,
  previous: z
    .strictObject({ generation: generationSchema, version: versionSchema, digest: digestSchema })
    .nullable(),
  chainDigest: digestSchema,
  chain: leanChainSchema,
  ...made,
});

const segmentIndex = z.number().int().min(0);

/**
 * A part holds the segments with the indexes [from, to). `version` is the snapshot for which it was written.
 */
const partRefSchema = z.strictObject({
  version: versionSchema,
  from: segmentIndex,
  to: segmentIndex,
  /** The digest of the list of segments. */
  digest: digestSchema,
});
export type PartRef = z.infer<typeof partRefSchema>;

export const partSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('part'),
  packed: z.string(),
});

/**
 * The stored form of a long chain's snapshot. Its segments are those of `parts`, followed by those in
 * `packed`.
 */
const compactSnapshotSchema = snapshotSchema.omit({ chain: true }).extend({
  schemaVersion: z.literal(2),
  head: chainHeadSchema,
  /** The index of the chain's first segment. */
  firstIndex: segmentIndex,
  parts: z.array(partRefSchema).max(1_024),
  packed: z.string(),
});
export type CompactSnapshot = Frozen<z.infer<typeof compactSnapshotSchema>>;

/** Occupies the key of a generation's next snapshot, so that no writer of that generation can continue. */
const fenceSchema = z.strictObject({
  kind: z.literal('fence'),
  ...place,
  version: z.number().int().min(0).max(Number.MAX_SAFE_INTEGER),
  /** The recovery that wrote the fence. */
  recovery: generationSchema,
  ...made,
});

/**
 * The first object of a generation, at version 0. It records the version of the generation's first snapshot.
 */
const openingSchema = z.strictObject({
  kind: z.literal('opening'),
  ...place,
  version: z.literal(0),
  generationStart: versionSchema,
  ...made,
});

/**
 * Occupies the key of a version that is no longer available anywhere. This keeps writers in order: the writer
 * of that version cannot store it later, after the generation was fenced.
 */
const gapSchema = z.strictObject({
  kind: z.literal('gap'),
  ...place,
  version: versionSchema,
  ...made,
});

const documentSchema = z.discriminatedUnion('kind', [snapshotSchema, fenceSchema, openingSchema, gapSchema]);

/** A snapshot with its whole chain, in whichever form it was stored. `digest` covers the stored form. */
export type SnapshotDocument = Omit<z.infer<typeof snapshotSchema>, 'chain' | 'schemaVersion'> & {
  readonly schemaVersion: 1 | 2;
  readonly chain: Chain;
  readonly parts?: readonly PartRef[];
  /** The keys of copies of its parts that are damaged or missing. The other copy of each is intact. */
  readonly damagedCopies?: readonly string[];
};
export type FenceDocument = z.infer<typeof fenceSchema>;
export type OpeningDocument = z.infer<typeof openingSchema>;
type GapDocument = z.infer<typeof gapSchema>;
export type LogDocument = SnapshotDocument | FenceDocument | OpeningDocument | GapDocument;

const TOO_LARGE = { ok: false, problem: tooLarge(INPUT_LIMITS.textBytes).message } as const;

/** Adds `digest`, the SHA-256 of the canonical form of the rest of the document. */
export function withDigest<T extends object>(document: T): T & { digest: string } {
  return { ...document, digest: digestOf(document) };
}

export function encodeDocument(document: object): Uint8Array {
  return new TextEncoder().encode(toJson(document));
}

/**
 * Decodes an object under `logs/`. A compact snapshot is returned as stored; `assembleSnapshot` reads its
 * chain.
 */
export function decodeLogDocument(bytes: Uint8Array): Decoded<LogDocument | CompactSnapshot> {
  if (bytes.length > INPUT_LIMITS.textBytes) return TOO_LARGE;
  const text = new TextDecoder().decode(bytes);
  if (text.includes('"packed":')) return decodeSignedText(compactSnapshotSchema, text, 2);
  // Cache the result: a document is decoded after it is written, when it is looked up, and as the next one's
  // predecessor.
  return logDocuments.take(text, () => {
    const decoded: Decoded<LogDocument> = decodeSignedText(documentSchema, text);
    if (!decoded.ok || decoded.value.kind !== 'snapshot') return decoded;
    const problems = snapshotProblems(decoded.value);
    return problems.length > 0 ? { ok: false, problem: problems.join(' ') } : decoded;
  });
}

const logDocuments = new SameText<Decoded<LogDocument>>();

export function snapshotProblems(snapshot: SnapshotDocument): string[] {
  const { chain } = snapshot;
  const problems = chainProblems(chain);
  if (chainDigest(chain) !== snapshot.chainDigest) problems.push('Its chain does not match its digest.');
  if (
    chain.clusterId !== snapshot.clusterId ||
    chain.logId !== snapshot.logId ||
    chain.version !== snapshot.version ||
    digestOf(chain.generation) !== digestOf(snapshot.generation)
  )
    problems.push('Its chain does not match its header.');
  return problems;
}

/** Decodes a document that carries its digest, and checks it. */
export function decodeSigned<T extends { digest: string }>(
  schema: z.ZodType<T>,
  bytes: Uint8Array,
): Decoded<T> {
  return bytes.length > INPUT_LIMITS.textBytes
    ? TOO_LARGE
    : decodeSignedText(schema, new TextDecoder().decode(bytes));
}

function decodeSignedText<T extends { digest: string }>(
  schema: z.ZodType<T>,
  text: string,
  knownVersion = 1,
): Decoded<T> {
  const decoded = decodeJson(schema, text, knownVersion);
  if (!decoded.ok)
    return decoded.isUnknownVersion && hasAlteredVersion(text, knownVersion) ? WRONG_DIGEST : decoded;
  const { digest, ...rest } = decoded.value;
  return digestOf(rest) === digest ? decoded : WRONG_DIGEST;
}

const WRONG_DIGEST = { ok: false, problem: 'It does not match its own digest.' } as const;

/** One wrong bit can raise a document's version. Its digest then still fits the version that was written. */
function hasAlteredVersion(text: string, knownVersion: number): boolean {
  const { digest, schemaVersion: declared, ...rest } = parseJson(text) as Record<string, unknown>;
  const known = Array.from({ length: knownVersion }, (_, index) => index + 1);
  try {
    return known.some(
      (schemaVersion) => schemaVersion !== declared && digestOf({ ...rest, schemaVersion }) === digest,
    );
  } catch {
    // A newer format may have values that this release cannot encode canonically.
    return false;
  }
}

/** `repository.json`. A chain uses this id to name the repository that its activations depend on. */
export const repositoryIdentitySchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('repository'),
  repositoryId: z.uuid(),
  createdAt: z.number().int().min(0),
  digest: digestSchema,
});

/** A generation number that one recovery has claimed. No other recovery can use it. */
export const claimSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('claim'),
  clusterId: clusterIdSchema,
  number: z.number().int().min(1).max(Number.MAX_SAFE_INTEGER),
  recoveryId: recoveryIdSchema,
  claimedAt: z.number().int().min(0),
  digest: digestSchema,
});

export type ClaimDocument = z.infer<typeof claimSchema>;

/** The cluster's configuration, saved so that it survives the loss of the operator's machine. */
export const savedConfigSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('config'),
  clusterId: clusterIdSchema,
  savedAt: z.number().int().min(0),
  text: z.string().max(16 * 1024 * 1024),
  digest: digestSchema,
});
