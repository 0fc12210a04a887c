import type { Database, RootDatabase } from 'lmdb';
import { z } from 'zod';
import { canonicalJson } from '../../../core/canonical.ts';
import { SHARED_PLACEMENT } from '../../../core/codec/chain.ts';
import {
  clusterIdSchema,
  crc32c,
  logIdSchema,
  logletIdSchema,
  positionSchema,
  spanSchema,
  toJson,
} from '../../../core/codec/common.ts';
import { leanDescriptorSchema } from '../../../core/codec/descriptor.ts';
import { compiled } from '../../../core/codec/remembered.ts';
import {
  closeRecordSchema,
  descriptorSchema,
  logletStateSchema,
  logTrimSchema,
  serverStatusSchema,
} from '../../../core/codec/shapes.ts';
import { ignoreCorruption, PortError, UnknownVersion } from '../../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { Descriptor } from '../../../core/native/descriptor.ts';
import type { LogTrim } from '../../../core/native/logletState.ts';
import { FramedEntry } from '../../wire/framedEntry.ts';
import {
  type LogletRecord,
  type LogStore,
  PartialCopyError,
  paged,
  type ServerRecord,
  type View,
} from '../store.ts';
import { parseRecordJson } from './damageLists.ts';
import { borrowEntryKey, EntryChecksums } from './entryChecksums.ts';
import { copyValue } from './slabs.ts';

export interface Databases {
  readonly root: RootDatabase<Buffer, string>;
  readonly records: Database<Buffer, string>;
  readonly entries: Database<Uint8Array, Buffer>;
  /** Absent if a store of an earlier release was opened read-only. */
  readonly checksums: Database<Buffer, Buffer> | undefined;
}

/** Reads a store. It sees committed data only. */
export class LmdbView implements View {
  protected readonly databases: Databases;
  protected readonly checksums: EntryChecksums;

  constructor(databases: Databases) {
    this.databases = databases;
    this.checksums = new EntryChecksums(databases.checksums);
  }

  server(): ServerRecord {
    const stored = this.recordAt(KEYS.server, serverRecordSchema);
    if (stored === undefined) throw new Error('the store is not formatted');
    const { format: _, ...record } = stored;
    return record;
  }

  trim(logId: LogId): LogTrim | undefined {
    return this.recordAt(KEYS.trim(logId), logTrimSchema);
  }

  loglet(logletId: LogletId): LogletRecord | undefined {
    const record = this.storedLoglet(logletId);
    if (record?.partial !== undefined) throw new PartialCopyError(record);
    return record;
  }

  /** Unlike `loglet`, this also returns the record of a partial copy. */
  storedLoglet(logletId: LogletId): LogletRecord | undefined {
    const key = KEYS.loglet(logletId);
    const record = this.recordAt(key, logletRecordSchema);
    if (record === undefined || record.logletId === logletId) return record;
    throw new PortError('corrupt', { subject: `store record ${key}`, message: 'its key is wrong' });
  }

  descriptor(logletId: LogletId): Descriptor | undefined {
    return this.recordAt(KEYS.descriptor(logletId), descriptorSchema);
  }

  descriptorBytes(logletId: LogletId): Uint8Array | undefined {
    const key = KEYS.descriptor(logletId);
    const stored = this.databases.records.getBinary(key);
    return stored && soundBody(key, stored);
  }

  protected recordAt<T>(key: string, schema: z.ZodType<T>): T | undefined {
    // LMDB reuses this buffer for the next read. Its `length` is that of the value, which may be less than
    // its size.
    const stored = this.databases.records.getBinaryFast(key);
    return stored && decodeRecord(key, stored.subarray(0, stored.length), schema);
  }

  logletsOf(logId: LogId): Iterable<LogletId> {
    return paged<LogletId>((page) => this.logletIds({ logId, ...page }));
  }

  entry(copy: number, position: Position): Entry | undefined {
    const stored = this.databases.entries.getBinaryFast(borrowEntryKey(copy, position));
    const entry = stored && decodeEntry(position, copyValue(stored));
    return entry && this.checksums.belongsTo(copy, entry) ? entry : undefined;
  }

  logletIds({ after, logId, limit }: Parameters<LogStore['logletIds']>[0]): LogletId[] {
    const key = (id: LogletId | '') => (logId === undefined ? KEYS.loglet(id) : KEYS.index(logId, id));
    return this.#suffixes(key(''), after === undefined ? undefined : key(after), limit) as LogletId[];
  }

  trimmedLogs({ after, limit }: Parameters<LogStore['trimmedLogs']>[0]): LogId[] {
    const last = after === undefined ? undefined : KEYS.trim(after);
    return this.#suffixes(KEYS.trim(''), last, limit) as LogId[];
  }

  #suffixes(prefix: string, after: string | undefined, limit: number): string[] {
    const range = {
      start: after ?? prefix,
      end: prefix + AFTER_ALL,
      exclusiveStart: after !== undefined,
      limit,
    };
    return [...this.databases.records.getKeys(range)].map((key) => key.slice(prefix.length));
  }
}

/**
 * A store consists of three LMDB databases. `records` maps text keys to JSON. `entries` maps (copy, position),
 * two big-endian 64-bit numbers, to the payload. Values are prefixed with their CRC-32C. `checksums`
 * is described in `entryChecksums.ts`.
 */
export const KEYS = {
  server: 'server',
  owner: 'owner',
  epoch: 'epoch',
  trim: (logId: LogId | '') => `trim/${logId}`,
  loglet: (logletId: LogletId | '') => `loglet/${logletId}`,
  descriptor: (logletId: LogletId | '') => `descriptor/${logletId}`,
  /** Indexes the loglets of a log in this store. The value is empty. */
  index: (logId: LogId, logletId: LogletId | '') => `of/${logId}/${logletId}`,
  garbage: (copy: number | '') => `garbage/${copy}`,
} as const;

/** Appended to a prefix, this sorts after every key with that prefix, because keys are ASCII. */
export const AFTER_ALL = '\x7f';

export const serverRecordSchema = serverStatusSchema
  .omit({ incarnation: true, software: true, room: true })
  .extend({
    format: z.literal(1),
    nextCopy: z.number().int().min(1),
    formerClusterIds: z.array(clusterIdSchema).readonly().exactOptional(),
  }) satisfies z.ZodType<ServerRecord>;

export const logletRecordSchema = logletStateSchema.omit({ descriptor: true, checkedTo: true }).extend({
  logletId: logletIdSchema,
  logId: logIdSchema,
  copy: z.number().int().min(1),
  start: positionSchema,
  close: closeRecordSchema
    .extend({ successor: closeRecordSchema.shape.successor.extend({ nodeset: SHARED_PLACEMENT.nodeset }) })
    .exactOptional(),
  // A response lists at most a thousand damaged spans, but the stored record has no such limit.
  corrupt: z.array(spanSchema).exactOptional(),
  // Earlier releases reject this member, and with it the store, so they never report a partial copy's tail.
  partial: z.literal(true).exactOptional(),
}) satisfies z.ZodType<LogletRecord>;

export const garbageSchema = z.strictObject({
  copy: z.number().int(),
  from: positionSchema,
  to: positionSchema,
});
export type Garbage = z.infer<typeof garbageSchema>;

export function encodeRecord(record: unknown): Buffer {
  return withCrc(Buffer.from(toJson(record)));
}

/**
 * Encodes a descriptor as canonical JSON, so that the SHA-256 of the JSON is its digest and it can be sent
 * unchanged.
 */
export function encodeDescriptor(descriptor: Descriptor): Buffer {
  return withCrc(Buffer.from(canonicalJson(descriptor)));
}

/**
 * Throws `corrupt` if the record fails its checksum, and `UnknownVersion` if it is intact but fails its
 * schema.
 */
export function decodeRecord<T>(key: string, stored: Buffer, schema: z.ZodType<T>): T {
  const body = soundBody(key, stored);
  try {
    return compiled(schema).parse(parseRecordJson(body.toString()));
  } catch (error) {
    throw new UnknownVersion(`store record ${key}`, error);
  }
}

/**
 * Throws `UnknownVersion` if any intact record cannot be read. A server that started on such a store would
 * appear to have lost replicas, and a recovery could give up their entries. Damaged records are reported
 * later, by the inventory.
 */
export function assertKnownRecords({ records }: Databases): void {
  const schemas: readonly (readonly [prefix: string, schema: z.ZodType])[] = [
    [KEYS.trim(''), logTrimSchema],
    [KEYS.loglet(''), logletRecordSchema],
    [KEYS.descriptor(''), leanDescriptorSchema],
  ];
  for (const [prefix, schema] of schemas)
    for (const { key, value } of records.getRange({ start: prefix, end: prefix + AFTER_ALL })) {
      ignoreCorruption(() => decodeRecord(key, value, schema));
    }
}

/** Verifies a record's checksum and returns the bytes that follow it. */
function soundBody(key: string, stored: Buffer): Buffer {
  const body = stored.subarray(4);
  if (stored.length < 4 || crc32c(body) !== stored.readUInt32BE(0))
    throw new PortError('corrupt', { subject: `store record ${key}`, message: 'its checksum is wrong' });
  return body;
}

/** An entry of a repair is not copied, because its frame already holds it in the stored form. */
export function encodeEntry(entry: Entry): Uint8Array {
  return entry instanceof FramedEntry ? entry.viewWithCrc() : withCrc(entry.payload, entry.crc);
}

export function decodeEntry(position: Position, stored: Buffer): Entry | undefined {
  if (stored.length < 4) return undefined;
  return { position, crc: stored.readUInt32BE(0), payload: stored.subarray(4) };
}

function withCrc(body: Uint8Array, crc = crc32c(body)): Buffer {
  const stored = Buffer.allocUnsafe(4 + body.length);
  stored.writeUInt32BE(crc, 0);
  stored.set(body, 4);
  return stored;
}

export function encodeServer(record: ServerRecord): Buffer {
  return encodeRecord({ format: 1, ...record });
}
