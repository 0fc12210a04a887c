import { createHash } from 'node:crypto';
import { finished } from 'node:stream/promises';
import { promisify } from 'node:util';
import { createDeflateRaw, deflateRawSync, inflateRaw, inflateRawSync } from 'node:zlib';
import { z } from 'zod';
import type { Decoded } from '../../core/codec/chain.ts';
import { digestSchema, positionSchema, toJson } from '../../core/codec/common.ts';
import { sumBy } from '../../core/compare.ts';
import { isPortError, UnknownVersion } from '../../core/errors.ts';
import { capital } from '../../core/logNames.ts';
import type { History, Progress } from '../../core/restate/history.ts';
import { type Repository, readObject } from '../Repository.ts';
import { decodeSigned, encodeDocument, withDigest } from '../snapshots/format.ts';
import type { HistoryKeys } from './keys.ts';
import type { Run } from './runs.ts';

/** An object of the archive that cannot be used. */
export interface ArchiveProblem {
  /** The object's key. If the object is missing, this is the beginning that its key would have. */
  readonly key: string;
  readonly state: 'damaged' | 'missing';
  /** A whole sentence. */
  readonly problem: string;
  /** The records that cannot be read as a result, if they are known. */
  readonly records?: { readonly logId: number; readonly from: bigint; readonly to: bigint };
}

const count = z.number().int().min(0);

const progressSchema = z.strictObject({
  completeUntil: count.exactOptional(),
  clockEpoch: count.exactOptional(),
  formerUntil: count.exactOptional(),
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

/** Every object states its own key, so that it is not trusted in another place even if the repository is unsigned. */
const common = { schemaVersion: z.literal(1), key: z.string() };

/** States that chunks hold all records up to `progress`. It repeats the start, so any one checkpoint describes the history. */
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
const MAGIC = Buffer.from('VLR1');
const DIGEST_BYTES = 32;
const LENGTH_BYTES = 4;
/** The fastest level already removes most of the repetition in Restate's records. */
const DEFLATE = { level: 1, chunkSize: 256 * 1024 };
/** Smaller content is compressed in about a millisecond, which is less than the hand-offs to another thread cost. */
const INLINE_BYTES = 256 * 1024;
const INLINE_DEFLATED_BYTES = 16 * 1024;
const INFLATE = { maxOutputLength: 1024 * 1024 * 1024, chunkSize: 1024 * 1024 };

/** `"VLR1" · deflate(u32 length · JSON head · the records of each run) · SHA-256 of everything before it`. */
export async function encodeRecordObject(key: string, { runs, progress }: RecordObject): Promise<Buffer> {
  const described = runs.map(({ bytes, ...run }) => ({ ...run, sizeBytes: bytes.length }));
  const head = Buffer.from(toJson({ schemaVersion: 1, key, runs: described, progress }));
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32BE(head.length);
  const parts = [MAGIC, ...(await deflateParts([length, head, ...runs.map(({ bytes }) => bytes)]))];
  const digest = parts.reduce((hash, part) => hash.update(part), createHash('sha256')).digest();
  return Buffer.concat([...parts, digest]);
}

/** Large content is not joined, because every copy of a large record adds to the follower's peak memory. */
async function deflateParts(parts: readonly Buffer[]): Promise<Buffer[]> {
  if (sumBy(parts, ({ length }) => length) < INLINE_BYTES)
    return [deflateRawSync(Buffer.concat(parts), { level: DEFLATE.level })];
  const [deflate, deflated] = [createDeflateRaw(DEFLATE), [] as Buffer[]];
  deflate.on('data', (part: Buffer) => deflated.push(part));
  for (const part of parts) deflate.write(part);
  await finished(deflate.end());
  return deflated;
}

/** Returns `undefined` if the object does not exist. Throws `UnknownVersion` if it is intact but cannot be understood. */
export async function readRecordObject(
  repository: Repository,
  key: string,
): Promise<Decoded<RecordObject> | undefined> {
  let stored: Uint8Array | undefined;
  try {
    stored = await repository.get(key);
  } catch (error) {
    if (!isPortError(error, 'corrupt')) throw error;
    return { ok: false, problem: `${capital(error.detail)}.` };
  }
  if (stored === undefined) return undefined;
  const checked = stored.subarray(0, Math.max(0, stored.length - DIGEST_BYTES));
  if (!createHash('sha256').update(checked).digest().equals(stored.subarray(checked.length)))
    return { ok: false, problem: 'It does not match its checksum.' };
  try {
    if (!MAGIC.equals(checked.subarray(0, MAGIC.length))) throw new RangeError('unknown format');
    const deflated = checked.subarray(MAGIC.length);
    const content =
      deflated.length < INLINE_DEFLATED_BYTES
        ? inflateRawSync(deflated)
        : await promisify(inflateRaw)(deflated, INFLATE);
    return parseContent(key, content);
  } catch (cause) {
    throw new UnknownVersion(`read ${key}`, cause);
  }
}

function parseContent(key: string, content: Buffer): Decoded<RecordObject> {
  let at = LENGTH_BYTES + content.readUInt32BE(0);
  const head = headSchema.parse(JSON.parse(content.toString('utf8', LENGTH_BYTES, at)));
  if (head.key !== key) return MISPLACED;
  const runs = head.runs.map(({ sizeBytes, ...run }) => {
    at += sizeBytes;
    return { ...run, bytes: content.subarray(at - sizeBytes, at) };
  });
  if (at !== content.length) return { ok: false, problem: 'Its records do not have the stated length.' };
  return { ok: true, value: { runs, ...(head.progress && { progress: head.progress }) } };
}
