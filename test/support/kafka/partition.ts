import { gzipSync } from 'node:zlib';
import Encoder from 'kafkajs/src/protocol/encoder.js';
import crc32C from 'kafkajs/src/protocol/recordBatch/crc32C/index.js';
import encodeRecord from 'kafkajs/src/protocol/recordBatch/record/v0/index.js';

export interface KafkaEvent {
  readonly key: string | null;
  readonly value: string | null;
  /** The producer's timestamp, in milliseconds. */
  readonly at: number;
}

export interface StoredEvent extends KafkaEvent {
  readonly offset: bigint;
}

export interface AppendOptions {
  readonly transaction?: 'commit' | 'abort' | 'open';
  readonly compression?: 'gzip';
}

/** Each transaction has its own producer. It is open until it has a marker. */
interface Transaction {
  readonly producer: number;
  readonly first: bigint;
  marker?: { readonly offset: bigint; readonly outcome: 'commit' | 'abort' };
}

/** A batch keeps its range of offsets when compaction removes some of its records. */
interface Batch {
  readonly first: bigint;
  last: bigint;
  records: StoredEvent[];
  readonly transaction?: Transaction;
  readonly isControl?: boolean;
  readonly compression?: 'gzip';
}

const ATTRIBUTE = { gzip: 1, transactional: 16, control: 32 };
/** The key of a marker is a version and a type. Its value is a version and the coordinator's epoch. */
const MARKER = { abort: '\0\0\0\0', commit: '\0\0\0\x01', value: '\0\0\0\0\0\0' };

/** The log of one Kafka partition. */
export class Partition {
  first = 0n;
  end = 0n;
  #batches: Batch[] = [];
  #transactions: Transaction[] = [];
  #producers = 0;

  /** The last stable offset, at which a `read_committed` consumer stops. */
  get stableEnd(): bigint {
    const held = this.#transactions.find(({ marker }) => marker === undefined)?.first ?? this.end;
    return held > this.first ? held : this.first;
  }

  /** Appends one batch. A transaction's marker takes the next offset, and has the time of the last event. */
  append(events: readonly KafkaEvent[], { transaction: outcome, compression }: AppendOptions = {}): void {
    if (events.length === 0) throw new Error('Kafka refuses a batch without records');
    const transaction = outcome && { producer: ++this.#producers, first: this.end };
    this.#push(events, { transaction, compression });
    if (transaction === undefined) return;
    this.#transactions.push(transaction);
    if (outcome !== 'open') this.#mark(transaction, outcome, events.at(-1).at);
  }

  /** Commits or aborts every open transaction. */
  endTransactions(outcome: 'commit' | 'abort', at: number = Date.now()): void {
    for (const transaction of this.#transactions)
      if (transaction.marker === undefined) this.#mark(transaction, outcome, at);
  }

  /** Moves the first offset forward. As with DeleteRecords, a batch that spans it stays whole. */
  expire(before: bigint): void {
    if (before > this.end) throw new RangeError(`offset ${before} is beyond the end, ${this.end}`);
    if (before > this.first) this.first = before;
    this.#batches = this.#batches.filter(({ last }) => last >= this.first);
  }

  /**
   * Keeps the last event of each key, and the markers. Like Kafka's cleaner, it removes aborted events and
   * events without a key, stops at the last stable offset, and keeps the last batch even if it is empty.
   */
  compact(): void {
    const latest = new Map(this.events().map(({ key, offset }) => [key, offset]));
    const stable = this.#listVisible(true);
    for (const batch of stable.filter(({ isControl }) => !isControl))
      batch.records = batch.records.filter(({ key, offset }) => key !== null && latest.get(key) === offset);
    this.#batches = this.#batches.filter((batch) => batch.records.length > 0 || batch === stable.at(-1));
  }

  /** Loses the offsets from `end` on. A transaction that loses its marker is open again. */
  truncate(end: bigint): void {
    if (end >= this.end) return;
    this.end = end;
    if (end < this.first) this.first = end;
    this.#batches = this.#batches.filter(({ first }) => first < end && this.first < end);
    for (const batch of this.#batches.filter(({ last }) => last >= end)) {
      batch.last = end - 1n;
      batch.records = batch.records.filter(({ offset }) => offset < end);
    }
    this.#transactions = this.#transactions.filter(({ first }) => first < end);
    for (const one of this.#transactions) if (one.marker && one.marker.offset >= end) one.marker = undefined;
  }

  /** Returns the events that a `read_committed` consumer gets. */
  events(): StoredEvent[] {
    return this.#listVisible(true)
      .filter(({ isControl, transaction }) => !isControl && transaction?.marker?.outcome !== 'abort')
      .flatMap(({ records }) => records.filter(({ offset }) => offset >= this.first));
  }

  /** Returns the first record dated `at` or later. As in Kafka, it may be aborted, or a marker. */
  findByTime(at: number, isCommitted: boolean): StoredEvent | undefined {
    return this.#listVisible(isCommitted)
      .flatMap(({ records }) => records)
      .find((record) => record.offset >= this.first && record.at >= at);
  }

  /**
   * Encodes whole batches from the one that holds `from`, and lists the aborted transactions among them.
   * With `needsOne`, the first batch may exceed `maxBytes`.
   */
  read(from: bigint, isCommitted: boolean, maxBytes: number, needsOne: boolean) {
    const encoded: Buffer[] = [];
    let size = 0;
    let next = from;
    for (const batch of this.#listVisible(isCommitted).filter(({ last }) => last >= from)) {
      const bytes = encodeBatch(batch);
      size += bytes.length;
      if (size > maxBytes && !(needsOne && encoded.length === 0)) break;
      encoded.push(bytes);
      next = batch.last + 1n;
    }
    const aborted = this.#transactions.filter(
      ({ first, marker }) => marker?.outcome === 'abort' && marker.offset >= from && first < next,
    );
    return { records: Buffer.concat(encoded), aborted: encoded.length > 0 ? aborted : [] };
  }

  #listVisible(isCommitted: boolean): Batch[] {
    const end = isCommitted ? this.stableEnd : this.end;
    return this.#batches.filter(({ last }) => last < end);
  }

  #mark(transaction: Transaction, outcome: 'commit' | 'abort', at: number): void {
    transaction.marker = { offset: this.end, outcome };
    this.#push([{ key: MARKER[outcome], value: MARKER.value, at }], { transaction, isControl: true });
  }

  #push(events: readonly KafkaEvent[], kind: Omit<Batch, 'first' | 'last' | 'records'>): void {
    const first = this.end;
    const records = events.map(({ key, value, at }, i) => ({ offset: first + BigInt(i), key, value, at }));
    this.end += BigInt(events.length);
    this.#batches.push({ ...kind, first, last: this.end - 1n, records });
  }
}

/** Encodes version 2 of the format. The encoder of kafkajs cannot write a control batch. */
function encodeBatch({ first, last, records, transaction, isControl, compression }: Batch): Buffer {
  const firstAt = records[0]?.at ?? -1;
  const plain = Buffer.concat(
    records.map(
      ({ offset, key, value, at }) =>
        encodeRecord({ offsetDelta: Number(offset - first), timestampDelta: at - firstAt, key, value })
          .buffer,
    ),
  );
  const isCompressed = compression === 'gzip' && records.length > 0;
  const attributes =
    (isCompressed ? ATTRIBUTE.gzip : 0) |
    (transaction ? ATTRIBUTE.transactional : 0) |
    (isControl ? ATTRIBUTE.control : 0);
  const body = new Encoder()
    .writeInt16(attributes)
    .writeInt32(Number(last - first))
    .writeInt64(firstAt)
    .writeInt64(records.reduce((latest, { at }) => Math.max(latest, at), -1))
    .writeInt64(transaction?.producer ?? -1)
    .writeInt16(transaction ? 0 : -1) // The producer's epoch.
    .writeInt32(transaction && !isControl ? 0 : -1) // The first sequence number.
    .writeInt32(records.length)
    .writeBuffer(isCompressed ? gzipSync(plain) : plain);
  // The leader's epoch and the version of the format precede the checksum.
  const batch = new Encoder().writeInt32(0).writeInt8(2).writeUInt32(crc32C(body.buffer)).writeEncoder(body);
  return new Encoder().writeInt64(first).writeBytes(batch.buffer).buffer;
}
