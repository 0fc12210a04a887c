import { isPortError } from '../../../core/errors.ts';
import type { Clock } from '../../../system/ports.ts';
import { retry } from '../../../system/retry.ts';

const RETRYING = { forMs: 60_000, everyMs: 250 };

type Write = (address: string) => Promise<void>;

/**
 * Sends the writes of one new loglet to all its nodes, without waiting for earlier replies. A log-server
 * refuses every batch behind a lost one, so failed writes are repeated in their original order.
 */
export class StorePipeline {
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
