import { createHash, subtle } from 'node:crypto';
import { promisify } from 'node:util';
import { constants, inflateRaw, inflateRawSync } from 'node:zlib';
import { z } from 'zod';
import type { Decoded } from '../../../core/codec/chain.ts';
import {
  digestSchema,
  positionSchema,
  toBuffer,
  toJson,
  UNTIL_FIRST_PROBLEM,
} from '../../../core/codec/common.ts';
import { parseJson } from '../../../core/codec/json.ts';
import { sumBy } from '../../../core/compare.ts';
import { UnknownVersion } from '../../../core/errors.ts';
import { INPUT_LIMITS } from '../../../core/limits.ts';
import type { History, Progress } from '../../../core/restate/restore/history.ts';
import type { ObjectProblem } from '../../checks/problem.ts';
import { decodeSigned, encodeDocument, withDigest } from '../../native/snapshots/format.ts';
import { type Repository, readObject } from '../../repository.ts';
import {
  type DecodeFacts,
  decodeFactIndex,
  encodeFactIndex,
  endsWithFactIndex,
  type IndexedFact,
} from './factIndex.ts';
import type { HistoryKeys } from './keys.ts';
import { deflatedBound, deflateInto, type PackedRun, packRun } from './packedRuns.ts';
import { joinSpans, type Run } from './runs.ts';

/** An object of the archive that cannot be used. The key of a missing object may be only its beginning. */
export interface ArchiveProblem extends ObjectProblem {
  /** The records that cannot be read as a result, if they are known. */
  readonly records?: { readonly logId: number; readonly from: bigint; readonly to: bigint };
}

/** Describes an object that a read found to be damaged, or did not find. */
export function toProblem(key: string, found?: { readonly problem: string }): ArchiveProblem {
  if (found === undefined) return { key, state: 'missing', problem: 'It does not exist.' };
  return { key, state: 'damaged', problem: found.problem };
}

const count = z.number().int().min(0);

const progressSchema = z.strictObject({
  completeUntil: count.exactOptional(),
  clockEpoch: count.exactOptional(),
  formerUntil: count.exactOptional(),
  recordsUntil: count.exactOptional(),
  followedAt: count.exactOptional(),
  stoppedAfter: count.exactOptional(),
  logs: z.array(
    z.strictObject({
      logId: count,
      from: positionSchema,
      next: positionSchema,
      last: z
        .strictObject({
          createdAt: positionSchema.exactOptional(),
          segmentIndex: count,
          segmentBase: positionSchema,
        })
        .exactOptional(),
    }),
  ),
});

/**
 * Every object states its own key, so that it is not trusted in another place even if the repository is
 * unsigned.
 */
const common = { schemaVersion: z.literal(1), key: z.string() };

/**
 * States that chunks hold all records up to `progress`. It repeats the start, so any one checkpoint describes
 * the history.
 */
const checkpointSchema = z.strictObject({
  ...common,
  kind: z.literal('record-checkpoint'),
  start: z.strictObject({
    at: count,
    reason: z.enum(['first', 'gap', 'diverged']),
    gaps: z.array(z.strictObject({ logId: count, from: positionSchema, to: positionSchema })),
    rolledBack: z.array(count).exactOptional(),
  }),
  progress: progressSchema,
  digest: digestSchema,
});

/** States that the records below `from` were deleted deliberately. */
const floorSchema = z.strictObject({
  ...common,
  kind: z.literal('record-floor'),
  logs: z.array(z.strictObject({ logId: count, from: positionSchema })),
  digest: digestSchema,
});

const headSchema = z.strictObject({
  ...common,
  runs: z.array(
    z.strictObject({
      logId: count,
      from: positionSchema,
      to: positionSchema,
      oldest: positionSchema,
      newest: positionSchema,
      sizeBytes: count,
    }),
  ),
  progress: progressSchema.exactOptional(),
});

export type Floor = z.infer<typeof floorSchema>['logs'];

/** The content of a chunk or a batch. Only a batch has `progress`. */
export interface RecordObject {
  readonly runs: readonly Run[];
  readonly progress?: Progress;
  /** Present if the index of a chunk was read instead of its records. */
  readonly index?: readonly IndexedFact[];
}

export function encodeCheckpoint(key: string, { number: _, start, ...progress }: History): Uint8Array {
  return encodeDocument(withDigest({ schemaVersion: 1, kind: 'record-checkpoint', key, start, progress }));
}

export async function readCheckpoint(
  repository: Repository,
  keys: HistoryKeys,
  number: number,
): Promise<Decoded<History> | undefined> {
  const found = await readDocument(repository, keys.checkpoint(number), checkpointSchema);
  if (!found?.ok) return found;
  return { ok: true, value: { number: keys.number, start: found.value.start, ...found.value.progress } };
}

export function encodeFloor(key: string, logs: Floor): Uint8Array {
  return encodeDocument(withDigest({ schemaVersion: 1, kind: 'record-floor', key, logs }));
}

export async function readFloor(repository: Repository, key: string): Promise<Decoded<Floor> | undefined> {
  const found = await readDocument(repository, key, floorSchema);
  return found?.ok ? { ok: true, value: found.value.logs } : found;
}

async function readDocument<T extends { key: string; digest: string }>(
  repository: Repository,
  key: string,
  schema: z.ZodType<T>,
): Promise<Decoded<T> | undefined> {
  const found = await readObject(repository, key, (bytes) => decodeSigned(schema, bytes));
  return found?.ok && found.value.key !== key ? MISPLACED : found;
}

const MISPLACED = { ok: false, problem: 'It was written under a different key.' } as const;
/** A chunk is closed once its records reach this size. */
export const CHUNK_BYTES: number = 4 * 1024 * 1024;
const MAGIC = Buffer.from('VLR1');
const DIGEST_BYTES = 32;
const LENGTH_BYTES = 4;
/** The head of an object lies within this many of its deflated bytes. */
const HEAD_BYTES = 256 * 1024;
const CHUNK_HEAD_BYTES = 1024;
const INLINE_DEFLATED_BYTES = 16 * 1024;
const LARGE_DEFLATED_BYTES = 8 * 1024 * 1024;
const INFLATE = { maxOutputLength: INPUT_LIMITS.inflatedRecordsBytes, chunkSize: 1024 * 1024 };

interface Encoded {
  readonly stored: Buffer;
  /** The runs, in the form from which `encodeChunk` builds a chunk most cheaply. */
  readonly packed: readonly PackedRun[];
}

export async function encodeRecordObject(key: string, object: RecordObject): Promise<Buffer> {
  return (await encodeBatch(key, object)).stored;
}

export function encodeBatch(key: string, { runs, progress }: RecordObject): Promise<Encoded> {
  const described = runs.map(({ bytes, ...run }) => ({ ...run, sizeBytes: bytes.length }));
  return encode({ key, runs: described, progress }, runs.map(packRun));
}

/** Encodes consecutive runs of one log as a single run. With `decode`, it also indexes them. */
export async function encodeChunk(
  key: string,
  runs: readonly PackedRun[],
  decode?: DecodeFacts,
): Promise<Buffer> {
  const { from, to, oldest, newest } = joinSpans(runs);
  const sizeBytes = sumBy(runs, (run) => run.sizeBytes);
  const joined = { logId: runs[0]?.logId, from, to, oldest, newest, sizeBytes };
  const index = decode && (await encodeFactIndex(runs, decode));
  return (await encode({ key, runs: [joined] }, runs, index)).stored;
}

/**
 * `"VLR1" · deflate(u32 length · JSON head · the records of each run) · index · SHA-256 of everything before
 * it`. Inflating stops at the end of the stream, so a release that knows no index ignores it.
 */
async function encode(
  description: object,
  runs: readonly PackedRun[],
  index: Buffer = Buffer.alloc(0),
): Promise<Encoded> {
  const json = Buffer.from(toJson({ schemaVersion: 1, ...description }));
  const head = Buffer.concat([Buffer.alloc(LENGTH_BYTES), json]);
  head.writeUInt32BE(json.length);
  // Every copy of a large record adds to the follower's peak memory, so the result is assembled in place.
  const stored = Buffer.allocUnsafeSlow(
    MAGIC.length + deflatedBound(head, runs) + index.length + DIGEST_BYTES,
  );
  MAGIC.copy(stored);
  const { size, packed } = await deflateInto(stored.subarray(MAGIC.length), head, runs);
  stored.set(index, MAGIC.length + size);
  const end = MAGIC.length + size + index.length;
  stored.set(createHash('sha256').update(stored.subarray(0, end)).digest(), end);
  return { stored: stored.subarray(0, end + DIGEST_BYTES), packed };
}

/**
 * Returns `undefined` if the object does not exist. Throws `UnknownVersion` if it is intact but cannot be
 * understood. A large object is inflated only if `isNeeded` accepts one of its runs. Otherwise its runs have
 * no bytes.
 */
export function readRecordObject(
  repository: Repository,
  key: string,
  isNeeded: (run: Omit<Run, 'bytes'>) => boolean = () => true,
): Promise<Decoded<RecordObject> | undefined> {
  return readChecked(repository, key, (deflated) => {
    if (deflated.length < LARGE_DEFLATED_BYTES) return undefined;
    const described = describeContent(key, deflated.subarray(0, HEAD_BYTES));
    return described.ok && !described.value.runs.some(isNeeded) ? described : undefined;
  });
}

/** Like `readRecordObject`, but returns a chunk's index instead of its bytes if it has a readable one. */
export function skimChunk(repository: Repository, key: string): Promise<Decoded<RecordObject> | undefined> {
  return readChecked(repository, key, (deflated) => {
    if (!endsWithFactIndex(deflated)) return undefined;
    try {
      const described = describeContent(key, deflated.subarray(0, CHUNK_HEAD_BYTES));
      const run = described.ok ? described.value.runs[0] : undefined;
      return run && { ok: true, value: { runs: [run], index: decodeFactIndex(deflated, run.from) } };
    } catch {
      return undefined;
    }
  });
}

/** Verifies the checksum of an object, and inflates it unless `shortcut` returns a result. */
async function readChecked(
  repository: Repository,
  key: string,
  shortcut: (deflated: Buffer) => Decoded<RecordObject> | undefined,
): Promise<Decoded<RecordObject> | undefined> {
  const found = await readObject<Uint8Array>(repository, key, (value) => ({ ok: true, value }));
  if (!found?.ok) return found;
  const stored = found.value;
  const checked = stored.subarray(0, Math.max(0, stored.length - DIGEST_BYTES));
  if (!(await computeDigest(checked)).equals(stored.subarray(checked.length)))
    return { ok: false, problem: 'It does not match its checksum.' };
  try {
    if (!MAGIC.equals(checked.subarray(0, MAGIC.length))) throw new RangeError('unknown format');
    const deflated = toBuffer(checked.subarray(MAGIC.length));
    return shortcut(deflated) ?? (await inflateContent(key, deflated));
  } catch (cause) {
    throw new UnknownVersion(`read ${key}`, cause);
  }
}

/** Web Crypto hashes on another thread, but it copies its input, which a large object cannot afford. */
async function computeDigest(bytes: Uint8Array): Promise<Buffer> {
  if (bytes.length < INLINE_DEFLATED_BYTES || bytes.length >= LARGE_DEFLATED_BYTES)
    return createHash('sha256').update(bytes).digest();
  return Buffer.from(await subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>));
}

function parseHead(content: Buffer): z.infer<typeof headSchema> {
  const end = LENGTH_BYTES + content.readUInt32BE(0);
  return headSchema.parse(parseJson(content.toString('utf8', LENGTH_BYTES, end)), UNTIL_FIRST_PROBLEM);
}

function describeContent(key: string, start: Uint8Array): Decoded<RecordObject> {
  const head = parseHead(inflateRawSync(start, { finishFlush: constants.Z_SYNC_FLUSH }));
  if (head.key !== key) return MISPLACED;
  const runs = head.runs.map(({ sizeBytes: _, ...run }) => ({ ...run, bytes: Buffer.alloc(0) }));
  return { ok: true, value: { runs, ...(head.progress && { progress: head.progress }) } };
}

/** With a buffer of this size, zlib inflates the content in one step, and need not join any pieces. */
function guessContentSize(deflated: Uint8Array): number {
  const start = inflateRawSync(deflated.subarray(0, CHUNK_HEAD_BYTES), {
    finishFlush: constants.Z_SYNC_FLUSH,
  });
  const headEnd = start.length < LENGTH_BYTES ? Infinity : LENGTH_BYTES + start.readUInt32BE(0);
  if (start.length < headEnd) return INFLATE.chunkSize;
  const size = headEnd + sumBy(parseHead(start).runs, ({ sizeBytes }) => sizeBytes);
  return Math.min(size + constants.Z_MIN_CHUNK, INFLATE.maxOutputLength);
}

async function inflateContent(key: string, deflated: Uint8Array): Promise<Decoded<RecordObject>> {
  const content =
    deflated.length < INLINE_DEFLATED_BYTES
      ? inflateRawSync(deflated)
      : await promisify(inflateRaw)(deflated, { ...INFLATE, chunkSize: guessContentSize(deflated) });
  let at = LENGTH_BYTES + content.readUInt32BE(0);
  const head = parseHead(content);
  if (head.key !== key) return MISPLACED;
  const runs = head.runs.map(({ sizeBytes, ...run }) => {
    at += sizeBytes;
    return { ...run, bytes: content.subarray(at - sizeBytes, at) };
  });
  if (at !== content.length) return { ok: false, problem: 'Its records do not have the stated length.' };
  return { ok: true, value: { runs, ...(head.progress && { progress: head.progress }) } };
}
