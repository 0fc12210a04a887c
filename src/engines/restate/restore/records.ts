import { isPortError } from '../../../core/errors.ts';
import type { NewRecord } from '../../../core/restate/logs/records.ts';
import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
import type { Loglet } from '../../../core/restate/values.ts';
import { mapAhead } from '../../../system/concurrency.ts';
import type { Clock } from '../../../system/ports.ts';
import { retry } from '../../../system/retry.ts';
import type { SendWindow } from '../../../system/sendWindow.ts';
import type { RecordAccess } from '../cluster.ts';
import { encodeStoredRecords } from '../format/storedRecords.ts';

const BATCH_BYTES = 1024 * 1024;

export interface Refill {
  readonly loglet: Loglet;
  /** The addresses of the loglet's nodeset. */
  readonly holders: readonly string[];
  readonly records: AsyncIterable<readonly ArchivedRecord[]>;
  /** Batches of records to append after the restored ones, and their creation time in milliseconds. */
  readonly extra: { readonly batches: readonly (readonly NewRecord[])[]; readonly createdAt: number };
  /** The greatest number of batches in flight. A larger record counts as several batches. */
  readonly batchesAtATime: number;
  /** Shared by the logs that are stored together. */
  readonly window: SendWindow;
  readonly advance: (records: number) => void;
}

/** Stores a log's records on every node of a new loglet, and seals it. Storing them again is harmless. */
export async function refillLoglet(
  { access, clock }: { readonly access: RecordAccess; readonly clock: Clock },
  { loglet, holders, records, extra, batchesAtATime, window, advance }: Refill,
): Promise<void> {
  const pipeline = new StorePipeline(clock, holders);
  let firstOffset = 1n;
  const storeNext = async ({ count, encoded }: EncodedBatch): Promise<number> => {
    const request = { firstOffset, encoded };
    firstOffset += BigInt(count);
    const transmit = await window.reserve(encoded.length * holders.length);
    await transmit(() => pipeline.send((address) => access.storeEncoded(address, loglet, request)));
    return count;
  };
  const batches = pipeline.pace(encodeBatches(records));
  for await (const count of mapAhead(batches, batchesAtATime, storeNext, weigh)) advance(count);
  for (const batch of extra.batches) {
    const { createdAt } = extra;
    await pipeline.send((address) =>
      access.store(address, loglet, { firstOffset, records: batch, createdAt }),
    );
    firstOffset += BigInt(batch.length);
  }
  await pipeline.send((address) => access.seal(address, loglet, firstOffset));
}

interface EncodedBatch {
  readonly count: number;
  readonly encoded: Uint8Array;
}

function weigh({ encoded }: EncodedBatch): number {
  return Math.max(1, Math.round(encoded.length / BATCH_BYTES));
}

/** A batch is encoded once for all nodes, and its records can be collected before the nodes reply. */
async function* encodeBatches(records: Refill['records']): AsyncIterable<EncodedBatch> {
  for await (const read of records)
    for (const batch of splitBySize(read)) yield { count: batch.length, encoded: encodeStoredRecords(batch) };
}

export function* splitBySize(records: readonly ArchivedRecord[]): Iterable<readonly ArchivedRecord[]> {
  let [start, size] = [0, 0];
  for (const [index, { body }] of records.entries()) {
    if (size > 0 && size + body.length > BATCH_BYTES) {
      yield records.slice(start, index);
      [start, size] = [index, 0];
    }
    size += body.length;
  }
  if (start < records.length) yield records.slice(start);
}

const RETRYING = { forMs: 60_000, everyMs: 250 };

type Write = (address: string) => Promise<void>;

/**
 * Sends the writes of one new loglet to all its nodes, without waiting for earlier replies. A log-server
 * refuses every batch behind a lost one, so failed writes are repeated in their original order.
 */
class StorePipeline {
  readonly #clock: Clock;
  readonly #unsealed: Set<string>;
  /** Resolves when all writes so far have succeeded. */
  #drained: Promise<void> = Promise.resolve();
  #hasFailed = false;

  constructor(clock: Clock, addresses: readonly string[]) {
    this.#clock = clock;
    this.#unsealed = new Set(addresses);
  }

  /** Resolves when every node has accepted this write and all earlier ones. */
  send(write: Write): Promise<void> {
    const earlier = this.#drained;
    const writes = [...this.#unsealed].map((address) => this.#sendTo(address, write, earlier));
    this.#drained = Promise.all([earlier, ...writes]).then(() => {});
    return this.#drained;
  }

  /** Holds back the next item after a failure, because its write would overtake the repeated ones. */
  async *pace<T>(items: AsyncIterable<T>): AsyncIterable<T> {
    for await (const item of items) {
      if (this.#hasFailed) await this.#drained;
      this.#hasFailed = false;
      yield item;
    }
  }

  async #sendTo(address: string, write: Write, earlier: Promise<void>): Promise<void> {
    try {
      await write(address).catch(async (error: unknown) => {
        if (!isTransient(error)) throw error;
        this.#hasFailed = true;
        await earlier;
        await retry(this.#clock, RETRYING, () => write(address), isTransient);
      });
    } catch (error) {
      // A conflict means that an interrupted run has already sealed the loglet on this node. A run seals
      // only after storing everything.
      if (!isPortError(error, 'conflict')) throw error;
      this.#unsealed.delete(address);
    }
  }
}

function isTransient(error: unknown): boolean {
  return isPortError(error) && error.isTransient;
}
