import { z } from 'zod';
import type { Decoded } from '../../../core/codec/chain.ts';
import {
  digestSchema,
  type Frozen,
  fingerprintSchema,
  pointIdSchema,
  positionSchema,
} from '../../../core/codec/common.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import { decodeSigned } from '../../native/snapshots/format.ts';
import { decodeRegisters, registerSchema } from '../registerSet.ts';

/**
 * The size of every chunk of a file but the last, unless the file had to avoid the name of a damaged chunk.
 * S3 accepts the same size for the parts of an upload.
 */
export const CHUNK_BYTES = 8 * 1024 * 1024;

const fileSchema = z.strictObject({
  name: z.string().regex(/^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$/),
  bytes: z.number().int().min(0),
  /**
   * The digest of the node's name and of Restate's description of the file. It recognizes a file that was
   * copied before.
   */
  identity: digestSchema,
  /** The SHA-256 of each chunk, in order. */
  chunks: z.array(digestSchema),
});

const snapshotSchema = z.strictObject({
  id: z.string().max(128),
  /**
   * The snapshot contains the effect of every record up to and including this LSN, and possibly of later
   * ones.
   */
  lsn: positionSchema,
  /** Restate's `metadata.json`, unchanged. */
  metadata: z.string(),
  /**
   * The snapshot is older than the base, and could not be compared with its log because record `lsn` was
   * trimmed.
   */
  isUnchecked: z.literal(true).exactOptional(),
  files: z.array(fileSchema),
});

const baseLogSchema = z.strictObject({
  logId: z.number().int().min(0),
  /** The first record that a restore replays: the one after the snapshot, or 1 if there is no snapshot. */
  from: positionSchema,
  /** The tail after all snapshots were complete. No snapshot contains the effect of a record from here on. */
  settled: positionSchema,
  /**
   * The log's tail after `settled` had been read for every log. If a record in any log is before that log's
   * `settled`, then every record that caused it is before its own log's `end`. A restore from this base must
   * replay each log at least up to `end`.
   */
  end: positionSchema,
  snapshot: snapshotSchema.exactOptional(),
  /**
   * The chunks that hold the records [from, end), in order. The base of a restore point has them, so that the
   * point depends on nothing else. Other bases rely on the record archive.
   */
  records: z
    .array(z.strictObject({ from: positionSchema, to: positionSchema, digest: digestSchema }))
    .exactOptional(),
});

/** The starting point of a restore: a copy of each partition's snapshot, and the registers. */
const baseSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('restate-base'),
  id: pointIdSchema,
  cluster: z.strictObject({ name: z.string(), fingerprint: fingerprintSchema }),
  /** The time by which `end` had been read for every log. The base can restore this moment and later ones. */
  at: z.number().int().min(0),
  /**
   * The time before the first snapshot. If it is present, it and `at` are by the nodes' clocks, otherwise by
   * the writer's.
   */
  begunAt: z.number().int().min(0).exactOptional(),
  /** The history of the record archive that the cluster was in before and after the base was taken. */
  history: z.number().int().min(0).exactOptional(),
  logs: z.array(baseLogSchema),
  registers: z.record(z.string().min(1).max(512), registerSchema),
  writtenBy: z.string().max(256),
  digest: digestSchema,
});

export type Base = Frozen<z.infer<typeof baseSchema>>;
export type BaseLog = Base['logs'][number];
export type BaseSnapshot = Frozen<z.infer<typeof snapshotSchema>>;
export type BaseFile = Frozen<z.infer<typeof fileSchema>>;

export function decodeBase(bytes: Uint8Array): Decoded<Base> {
  return decodeSigned(baseSchema, bytes);
}

export function listFiles({ logs }: Pick<Base, 'logs'>): BaseFile[] {
  return logs.flatMap(({ snapshot }) => snapshot?.files ?? []);
}

/** Whether a small file was divided to avoid a damaged chunk. Its chunks may be too small for the parts of an upload. */
export function hasSmallChunks({ bytes, chunks }: BaseFile): boolean {
  return chunks.length > 1 && bytes <= CHUNK_BYTES;
}

export function listRegisters({ registers }: Pick<Base, 'registers'>): RegisterSet {
  return decodeRegisters(registers);
}
