import { sumBy } from '../../../../core/compare.ts';
import type { StoredRecord } from '../../../../core/restate/records.ts';
import { Semaphore } from '../../../../system/concurrency.ts';

/** The limits of one attempt to read a log. */
export interface ReadLimits {
  readonly budget: number;
  /** See `RecordAccess.read`. */
  readonly previousBytes?: number;
  /** How long a node may take before the same records are also requested from another one. */
  readonly hedgeMs?: number;
}

interface Read {
  readonly records: readonly StoredRecord[];
  /** Whether the size limit ended the read. */
  readonly isFull?: boolean;
}

/** Every log may hold a record of this size in memory at the same time. */
const LARGE_BYTES = 2 * 1024 * 1024;
const ROUND_BYTES = 8 * 1024 * 1024;
/** A large record takes long even from a healthy node, and a second request would only double the traffic. */
const HEDGE_MS = 10_000;

/**
 * Bounds the memory of one round of the archive. Logs are read concurrently, and a record may have 32 MiB, so
 * large records are read one at a time, and only until the round is full.
 */
export class LargeRecordLane {
  readonly #turn = new Semaphore(1);
  #room = ROUND_BYTES;

  /** Reads a record again that is known to have this size, and that the round does not retain. */
  readAgain<T>(read: (limits: ReadLimits) => Promise<T>, bytes: number): Promise<T> {
    if (bytes <= LARGE_BYTES) return read({ budget: 1 });
    return this.#turn.take(() => read({ budget: 1, hedgeMs: HEDGE_MS }));
  }

  /** Returns `undefined` if the log's next record is large and has to wait for a later round. */
  async read<T extends Read>(
    read: (limits: ReadLimits) => Promise<T>,
    { budget, previousBytes }: { readonly budget: number; readonly previousBytes: number },
  ): Promise<T | undefined> {
    // A strict read fetches the previous record again, which is too costly after a large one.
    const strict = previousBytes > LARGE_BYTES ? [] : new Set([budget, Math.max(budget, LARGE_BYTES)]);
    for (const limit of strict) {
      const found = await read({ budget: limit, previousBytes });
      if (found.records.length > 0 || !found.isFull) return found;
    }
    return await this.#turn.take(async () => {
      if (this.#room <= 0) return undefined;
      const found = await read({ budget, hedgeMs: HEDGE_MS });
      this.#room -= sumBy(found.records, ({ body }) => body.length);
      return found;
    });
  }
}
