import { sumBy } from '../../../core/compare.ts';
import { processBudget } from '../../../system/budget.ts';
import { Semaphore } from '../../../system/concurrency.ts';
import type { RecordBatch } from '../cluster.ts';

/** The limits of one attempt to read a log. */
export interface ReadLimits {
  readonly budget: number;
  /** See `RecordAccess.read`. */
  readonly previousBytes?: number;
  readonly maxReplyBytes?: number;
  /** Requests only the first record, so that a node that lacks it does not send a later, large one. */
  readonly isSingle?: boolean;
  /** How long a node may take before the same records are also requested from another one. */
  readonly hedgeMs?: number;
}

export type Read = Pick<RecordBatch, 'records' | 'isFull' | 'isOversized'>;

type Reader<T> = (limits: ReadLimits) => Promise<T>;

/** Every log may hold a record of this size in memory at the same time. */
const LARGE_BYTES = 2 * 1024 * 1024;
const ROUND_BYTES = 8 * 1024 * 1024;
/** A large record takes long even from a healthy node, and a second request would only double the traffic. */
const ONE_LARGE_RECORD: ReadLimits = { budget: 1, isSingle: true, hedgeMs: 10_000 };

/**
 * Bounds the memory of one round of the archive. Logs are read concurrently, and a record may have 32 MiB, so
 * large records are read one at a time, and only until the round is full.
 */
export class LargeRecordLane {
  readonly #turn = new Semaphore(1);
  readonly #admit: () => Promise<boolean>;
  #room = ROUND_BYTES;

  /** `admit` waits until earlier rounds have freed their memory. It returns false if this one is dropped. */
  constructor(admit: () => Promise<boolean> = async () => true) {
    this.#admit = admit;
  }

  /** Reads one record that the round does not retain. `bytes` is its size, or 0 if that is unknown. */
  async inspect<T extends Read>(read: Reader<T>, bytes: number): Promise<T> {
    const found = bytes > LARGE_BYTES ? undefined : await read({ budget: 1, maxReplyBytes: LARGE_BYTES });
    if (found !== undefined && (found.records.length > 0 || !found.isOversized)) return found;
    await this.#admit();
    return await this.#turn.take(() => readLarge(read));
  }

  /** Returns `undefined` if the log's next record may be large and has to wait for a later round. */
  async read<T extends Read>(
    read: Reader<T>,
    next: { readonly budget: number; readonly previousBytes: number; readonly mayBeLarge: boolean },
  ): Promise<T | undefined> {
    const { budget, previousBytes, mayBeLarge } = next;
    // A strict read fetches the previous record again, which is too costly after a large one.
    const isStrict = !mayBeLarge && previousBytes <= LARGE_BYTES;
    for (const limit of new Set(isStrict ? [budget, Math.max(budget, LARGE_BYTES)] : [])) {
      const maxReplyBytes = limit + previousBytes + LARGE_BYTES;
      const found = await read({ budget: limit, previousBytes, maxReplyBytes });
      if (found.records.length > 0 || !found.isFull) return found;
      if (found.isOversized) break;
    }
    return await this.#turn.take(async () => {
      if (this.#room <= 0 || !(await this.#admit())) return undefined;
      const found = await readLarge(read);
      this.#room -= sumBy(found.records, ({ body }) => body.length);
      return found;
    });
  }
}

function readLarge<T>(read: Reader<T>): Promise<T> {
  return processBudget.takeForObject(Infinity, () => read(ONE_LARGE_RECORD));
}
