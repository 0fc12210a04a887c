import { crc32c } from '../../../core/codec/common.ts';
import { smallest } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import type { Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import type { Entry } from '../../../core/native/chain.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Random } from '../../../system/ports.ts';
import type { Operation } from '../../zookeeper/operations.ts';
import type { ZooKeeperSession } from '../../zookeeper/session.ts';

/**
 * Entries are stored in *chunks* of consecutive entries, one znode each. A chunk is a child of the *bucket*
 * of its first position, so no listing grows with the length of the loglet. A chunk has at most as many
 * entries as a bucket has positions, so an entry is always in its own bucket or the previous one.
 */
const BUCKET_POSITIONS = 512;
/** A chunk exceeds this size only if it holds a single entry. */
const CHUNK_BYTES = 256 * 1024;
/** The most data that one request carries. The rest of ZooKeeper's 1 MiB is left for paths and records. */
export const REQUEST_BYTES: number = 768 * 1024;
/** Each entry is preceded by its length and its CRC-32C. */
export const ENTRY_HEADER_BYTES = 8;
const PARTS_AT_A_TIME = 4;

/** Encoded entries that have no position yet. */
export interface Chunk {
  /** A random id, by which a writer recognizes its own chunk. */
  readonly id: string;
  readonly count: number;
  readonly body: Buffer;
  /**
   * The body is written to separate *parts* before the transaction, because the batch does not fit in one
   * request.
   */
  readonly isStaged: boolean;
}

/** The name of a stored chunk describes it, so that a reader fetches only the chunks that it needs. */
export interface StoredChunk {
  readonly path: string;
  readonly id: string;
  readonly from: Position;
  readonly to: Position;
  readonly bytes: number;
  readonly isStaged: boolean;
}

type Payload = Pick<Entry, 'payload' | 'crc'>;

export function encodeChunks(entries: readonly Payload[], random: Random): Chunk[] {
  const groups: Payload[][] = [];
  let room = 0;
  for (const entry of entries) {
    room -= ENTRY_HEADER_BYTES + entry.payload.length;
    const last = groups.at(-1);
    if (last !== undefined && room >= 0 && last.length < BUCKET_POSITIONS) last.push(entry);
    else {
      groups.push([entry]);
      room = CHUNK_BYTES - ENTRY_HEADER_BYTES - entry.payload.length;
    }
  }
  const isStaged = encodedBytes(entries) > REQUEST_BYTES;
  return groups.map((group) => ({
    id: random.uuid().replaceAll('-', '').slice(-16),
    count: group.length,
    body: encodeBody(group),
    isStaged,
  }));
}

function encodedBytes(entries: readonly Payload[]): number {
  return entries.reduce((sum, { payload }) => sum + ENTRY_HEADER_BYTES + payload.length, 0);
}

function encodeBody(entries: readonly Payload[]): Buffer {
  const body = Buffer.allocUnsafe(encodedBytes(entries));
  let offset = 0;
  for (const { payload, crc } of entries) {
    offset = body.writeUInt32BE(crc, body.writeUInt32BE(payload.length, offset));
    body.set(payload, offset);
    offset += payload.length;
  }
  return body;
}

/** Returns the entries that pass their checksum. Decoding stops where the body is cut short. */
function decodeBody({ from, to }: StoredChunk, body: Buffer): Entry[] {
  const entries: Entry[] = [];
  let offset = 0;
  for (let position = from; position < to && offset + ENTRY_HEADER_BYTES <= body.length; position += 1n) {
    const start = offset + ENTRY_HEADER_BYTES;
    const crc = body.readUInt32BE(offset + 4);
    offset = start + body.readUInt32BE(offset);
    const payload = body.subarray(start, offset);
    if (offset <= body.length && crc32c(payload) === crc) entries.push({ position, payload, crc });
  }
  return entries;
}

export function bucketOf(position: Position): bigint {
  return position / BigInt(BUCKET_POSITIONS);
}

/** The chunks of one loglet. */
export class Chunks {
  readonly #session: Session;
  readonly #path: string;
  readonly partsPath: string;

  constructor(session: Session, copyPath: string) {
    this.#session = session;
    this.#path = copyPath;
    this.partsPath = `${copyPath}/parts`;
  }

  bucketPath(bucket: bigint): string {
    return `${this.#path}/${bucket}`;
  }

  /** The operations that create the znodes of an empty loglet. */
  initialize(start: Position): Operation[] {
    const paths = [this.#path, this.partsPath, this.bucketPath(bucketOf(start))];
    return paths.map((path) => ({ type: 'create', path }));
  }

  /** The operations that create the buckets for a new tail. The bucket of a loglet's tail always exists. */
  extend(oldTail: Position, newTail: Position): Operation[] {
    const operations: Operation[] = [];
    for (let bucket = bucketOf(oldTail) + 1n; bucket <= bucketOf(newTail); bucket += 1n)
      operations.push({ type: 'create', path: this.bucketPath(bucket) });
    return operations;
  }

  /**
   * The operations that store the chunks at consecutive positions. Staged chunks must have been staged
   * already.
   */
  place(from: Position, chunks: readonly Chunk[]): Operation[] {
    let position = from;
    return chunks.map(({ id, count, body, isStaged }) => {
      const offset = position % BigInt(BUCKET_POSITIONS);
      const name = `${offset}-${count}-${body.length}-${id}${isStaged ? '-parts' : ''}`;
      const path = `${this.bucketPath(bucketOf(position))}/${name}`;
      position += BigInt(count);
      return { type: 'create', path, data: isStaged ? undefined : body };
    });
  }

  /**
   * Writes the parts of staged chunks. No reader sees them until a transaction places the chunks. It is
   * idempotent.
   */
  async stage(chunks: readonly Chunk[]): Promise<void> {
    const parts = chunks.flatMap(({ id, body, isStaged }) =>
      this.partPaths({ id, bytes: body.length, isStaged }).map((path, index) => ({
        path,
        data: body.subarray(index * REQUEST_BYTES, (index + 1) * REQUEST_BYTES),
      })),
    );
    await TaskPool.each(parts, PARTS_AT_A_TIME, async (part) => {
      const created = await this.#session.multi([{ type: 'create', ...part }]);
      if (created.ok || created.reason === 'nodeExists') return;
      throw new PortError('unavailable', {
        subject: 'zookeeper write',
        message: `${this.partsPath} is missing`,
      });
    });
  }

  /** Deletes the parts of chunks that will certainly never be placed. */
  async unstage(chunks: readonly Chunk[]): Promise<void> {
    const paths = chunks.flatMap(({ body, ...chunk }) => this.partPaths({ ...chunk, bytes: body.length }));
    await Promise.all(paths.map((path) => this.#session.multi([{ type: 'delete', path }])));
  }

  partPaths({ id, bytes, isStaged }: Pick<StoredChunk, 'id' | 'bytes' | 'isStaged'>): string[] {
    const length = isStaged ? Math.ceil(bytes / REQUEST_BYTES) : 0;
    return Array.from({ length }, (_, index) => `${this.partsPath}/${id}-${index}`);
  }

  /** Lists the chunks that start in a bucket, in ascending order. */
  async list(bucket: bigint): Promise<StoredChunk[]> {
    const parent = this.bucketPath(bucket);
    const names = bucket < 0n ? [] : ((await this.#session.children(parent)) ?? []);
    const chunks = names.flatMap((name) => {
      const [, offset, count, bytes, id, parts] = /^(\d+)-(\d+)-(\d+)-(\w+)(-parts)?$/.exec(name) ?? [];
      if (offset === undefined || count === undefined || id === undefined) return [];
      const from = bucket * BigInt(BUCKET_POSITIONS) + BigInt(offset);
      const to = from + BigInt(count);
      return { path: `${parent}/${name}`, id, from, to, bytes: Number(bytes), isStaged: parts !== undefined };
    });
    return chunks.sort((a, b) => Number(a.from - b.from));
  }

  /**
   * Fetches entries from `from` on, until it has more than `maxBytes` of them or a full batch. The result is
   * complete below the returned `to`: an entry that it lacks there is missing or damaged. After a repair,
   * chunks may overlap, and the intact entry is used.
   */
  async fetch(
    { from, to: wanted }: { readonly from: Position; readonly to: Position },
    maxBytes: number,
  ): Promise<{ entries: Map<Position, Entry>; to: Position }> {
    let to = smallest(wanted, from + BigInt(LIMITS.batchEntries));
    let room = maxBytes;
    const entries = new Map<Position, Entry>();
    for (let bucket = bucketOf(from); from < to && bucket <= bucketOf(to - 1n); bucket += 1n) {
      const buckets = bucket === bucketOf(from) ? [bucket - 1n, bucket] : [bucket];
      const chosen: StoredChunk[] = [];
      for (const chunk of (await Promise.all(buckets.map((one) => this.list(one)))).flat()) {
        if (room < 0 && chunk.from > from) to = smallest(to, chunk.from);
        if (chunk.to <= from || chunk.from >= to) continue;
        chosen.push(chunk);
        // A chunk that starts below `from` may contribute very little, so its size does not count.
        if (chunk.from >= from) room -= chunk.bytes - Number(chunk.to - chunk.from) * ENTRY_HEADER_BYTES;
      }
      for (const entry of (await Promise.all(chosen.map((chunk) => this.#read(chunk)))).flat())
        entries.set(entry.position, entry);
    }
    return { entries, to };
  }

  async #read(chunk: StoredChunk): Promise<Entry[]> {
    const paths = chunk.isStaged ? this.partPaths(chunk) : [chunk.path];
    const parts = await Promise.all(paths.map((path) => this.#session.get(path)));
    return decodeBody(chunk, Buffer.concat(parts.flatMap((part) => part?.data ?? [])));
  }
}

export type Session = Pick<
  ZooKeeperSession,
  'get' | 'stat' | 'children' | 'sync' | 'multi' | 'ensurePath' | 'close'
>;
