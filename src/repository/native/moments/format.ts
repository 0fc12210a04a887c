import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { z } from 'zod';
import { sha256 } from '../../../core/canonical.ts';
import type { Decoded } from '../../../core/codec/chain.ts';
import {
  digestSchema,
  type Frozen,
  logIdSchema,
  logletIdSchema,
  spanSchema,
} from '../../../core/codec/common.ts';
import { sumBy } from '../../../core/compare.ts';
import { messageOf } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { INPUT_LIMITS } from '../../../core/limits.ts';
import { decodeSigned, encodeDocument, padded, withDigest } from '../snapshots/format.ts';
import { momentChangeSchema, type Rank, setAsideSchema } from './moment.ts';

/**
 * The objects of the continuous archive (docs/internals/formats.md). A follower works in *periods*. It writes
 * a period's marker, then a batch for each round, and finally the period's index. Batches and indexes are
 *
 *   "VLB1" · raw deflate(u32 length · head · entries of the runs) · SHA-256 of the preceding bytes
 */
const MAGIC = Buffer.from('VLB1');
const LENGTH_BYTES = 4;
const DIGEST_BYTES = 32;

export const logletSpanSchema = spanSchema.extend({
  logId: logIdSchema,
  logletId: logletIdSchema,
  setAside: setAsideSchema,
});
export type LogletSpan = Frozen<z.infer<typeof logletSpanSchema>>;

const headSchema = z.strictObject({
  schemaVersion: z.literal(1),
  key: z.string(),
  clusterName: z.string(),
  writtenBy: z.string(),
  moments: z.array(momentChangeSchema),
  runs: z.array(logletSpanSchema.extend({ sizeBytes: z.number().int().min(0) })),
  /** The entries in the period's earlier batches, so that the newest batch shows what all of them hold. */
  earlier: z.array(logletSpanSchema),
  digest: digestSchema,
});

/** Consecutive entries of one loglet, encoded as in a data object. */
export interface Run extends LogletSpan {
  readonly bytes: Buffer;
}

/** An index has the same form, with all moments of its period and no entries. */
export interface Batch extends Omit<Frozen<z.infer<typeof headSchema>>, 'schemaVersion' | 'runs' | 'digest'> {
  readonly runs: readonly Run[];
}

export function encodeBatch(batch: Batch): Buffer {
  const runs = batch.runs.map(({ bytes, ...run }) => ({ ...run, sizeBytes: bytes.length }));
  const head = encodeDocument(withDigest({ schemaVersion: 1, ...batch, runs }));
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32BE(head.length);
  const content = Buffer.concat([length, head, ...batch.runs.map(({ bytes }) => bytes)]);
  const body = Buffer.concat([MAGIC, deflateRawSync(content, { level: 1 })]);
  return Buffer.concat([body, Buffer.from(sha256(body), 'hex')]);
}

export function decodeBatch(key: string, stored: Uint8Array): Decoded<Batch> {
  const content = inflate(stored);
  if (!content.ok) return content;
  const bytes = content.value;
  let at = LENGTH_BYTES + (bytes.length < LENGTH_BYTES ? 0 : bytes.readUInt32BE(0));
  const head = decodeSigned(headSchema, bytes.subarray(LENGTH_BYTES, at));
  if (!head.ok) return head;
  if (head.value.key !== key) return { ok: false, problem: 'Its contents do not match its name.' };
  if (at + sumBy(head.value.runs, ({ sizeBytes }) => sizeBytes) !== bytes.length)
    return { ok: false, problem: 'Its size does not match its header.' };
  const runs = head.value.runs.map(({ sizeBytes, ...run }) => {
    at += sizeBytes;
    return { ...run, bytes: bytes.subarray(at - sizeBytes, at) };
  });
  return { ok: true, value: { ...head.value, runs } };
}

function inflate(stored: Uint8Array): Decoded<Buffer> {
  const body = stored.subarray(0, -DIGEST_BYTES);
  if (sha256(body) !== Buffer.from(stored.subarray(-DIGEST_BYTES)).toString('hex'))
    return { ok: false, problem: 'It does not match its checksum.' };
  try {
    const options = { maxOutputLength: INPUT_LIMITS.inflatedBatchBytes };
    return { ok: true, value: inflateRawSync(body.subarray(MAGIC.length), options) };
  } catch (error) {
    return { ok: false, problem: `It cannot be decompressed: ${messageOf(error)}.` };
  }
}

const TIME_DIGITS = 16;
const SEQUENCE_DIGITS = 10;

/** Like the restore points, the periods of all clusters can be found with one listing. */
export const MOMENTS_PREFIX = 'moments/';
export const periodsPrefix = (cluster: ClusterId) => `${MOMENTS_PREFIX}${cluster}/`;
export const allBatchesPrefix = (cluster: ClusterId) => `clusters/${cluster}/batches/`;
export const batchesPrefix = (cluster: ClusterId, period: string) => `${allBatchesPrefix(cluster)}${period}/`;
export const markerKey = (cluster: ClusterId, period: string) => `${periodsPrefix(cluster)}${period}.open`;
export const singleKey = (cluster: ClusterId, period: string) => `${periodsPrefix(cluster)}${period}.single`;
export const stoppedKey = (cluster: ClusterId, period: string) =>
  `${periodsPrefix(cluster)}${period}.stopped`;

/** The summary of a period's moments, as its keys give it. All times are 0 if it has none. */
export interface PeriodSummary {
  readonly batches: number;
  readonly firstAt: number;
  readonly lastAt: number;
  /** The rank of the last moment. */
  readonly rank: Rank;
}

/** The first part of a batch's name. */
export function batchNumber(sequence: number): string {
  return padded(sequence, SEQUENCE_DIGITS);
}

function summaryName({ batches, firstAt, lastAt, rank }: PeriodSummary): string {
  const times = [firstAt, lastAt].map((at) => padded(at, TIME_DIGITS));
  return [batchNumber(batches), ...times, ...rank].join('-');
}

/** `summary` describes the period up to and including this batch. */
export function batchKey(cluster: ClusterId, period: string, summary: PeriodSummary): string {
  return `${batchesPrefix(cluster, period)}${summaryName(summary)}.batch`;
}

export function indexKey(cluster: ClusterId, period: string, summary: PeriodSummary): string {
  return `${periodsPrefix(cluster)}${period}-${summaryName(summary)}.index`;
}

/** Returns `undefined` unless the key is that of a batch or an index. */
export function parseSummary(key: string): PeriodSummary | undefined {
  const match = /(\d{10})-(\d{16})-(\d{16})-(\d+)-(\d+)-(\d+)\.(?:batch|index)$/.exec(key);
  if (match === null) return undefined;
  const [, batches, firstAt, lastAt, generations = '', segments = '', entries = ''] = match;
  return {
    batches: Number(batches),
    firstAt: Number(firstAt),
    lastAt: Number(lastAt),
    rank: [BigInt(generations), BigInt(segments), BigInt(entries)],
  };
}

/** Returns `undefined` unless the key is that of a batch. */
export function parseBatchKey(key: string): { readonly key: string; readonly id: string } | undefined {
  const [, id] = /\/batches\/([0-9A-Z]{26})\/[-\d]+\.batch$/.exec(key) ?? [];
  return id === undefined || parseSummary(key) === undefined ? undefined : { key, id };
}

/** Returns `undefined` unless the key is that of a marker or an index. */
export function parsePeriodKey(key: string) {
  const [, cluster, id] =
    /^moments\/([0-9a-fA-F-]{36})\/([0-9A-Z]{26})(?:\.open|\.single|\.stopped|[-\d]+\.index)$/.exec(key) ??
    [];
  return id === undefined ? undefined : { key, clusterId: cluster as ClusterId, id };
}
