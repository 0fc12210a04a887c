import { MIB } from '../core/quantities.ts';
import { MEMORY_BYTES } from './budget.ts';
import type { Clock } from './ports.ts';

/** The window holds as much as the link has recently delivered in this time. */
const TARGET_MS = 1_000;
const WINDOW_BYTES = { least: MIB / 8, first: MIB, most: MEMORY_BYTES.toServers };
const CHUNKS_PER_WINDOW = 4;
const LARGEST_CHUNK_BYTES = 2 * MIB;

/**
 * Limits the bytes that are under way on one link. It keeps a fast link full, and keeps the queue of a slow one so
 * short that other requests are still answered in time. All transfers of a command should share one window.
 */
export class SendWindow {
  /** Set if the link has been measured, and the CPU would limit a transfer sooner. */
  isFast = false;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #largestChunkBytes: number;
  readonly #waiting: { readonly bytes: number; readonly begin: () => void }[] = [];
  #limit = WINDOW_BYTES.first;
  #underWay = 0;
  #delivered = 0;

  constructor(clock: Pick<Clock, 'now'>, largestChunkBytes: number = Infinity) {
    this.#clock = clock;
    this.#largestChunkBytes = Math.min(largestChunkBytes, LARGEST_CHUNK_BYTES);
  }

  /** The size at which a sender should end its next request. */
  get chunkBytes(): number {
    return Math.min(this.#limit / CHUNKS_PER_WINDOW, this.#largestChunkBytes);
  }

  /** Resolves when there is room for these bytes. The caller must then send them through the returned function. */
  async reserve(bytes: number): Promise<<T>(send: () => Promise<T>) => Promise<T>> {
    await new Promise<void>((begin) => {
      this.#waiting.push({ bytes, begin });
      this.#admit();
    });
    return async (send) => {
      const [startedAt, before] = [this.#clock.now(), this.#delivered];
      try {
        return await send();
      } finally {
        this.#underWay -= bytes;
        this.#delivered += bytes;
        this.#adapt(this.#delivered - before, this.#clock.now() - startedAt);
        this.#admit();
      }
    };
  }

  /** A quick request may have had little to send, so only a slow one can shrink the window. */
  #adapt(delivered: number, tookMs: number): void {
    const measured = (delivered * TARGET_MS) / Math.max(1, tookMs);
    const limit = tookMs > TARGET_MS ? measured : Math.max(this.#limit, measured);
    this.#limit = Math.max(WINDOW_BYTES.least, Math.min(limit, WINDOW_BYTES.most));
  }

  /** A request that is larger than the window is sent alone. */
  #admit(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (this.#underWay > 0 && this.#underWay + next.bytes > this.#limit) return;
      this.#waiting.shift();
      this.#underWay += next.bytes;
      next.begin();
    }
  }
}
