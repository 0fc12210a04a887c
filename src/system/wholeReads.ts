import { collectGarbage } from './ownProcess.ts';

/** The memory of one reply or file that is read whole. */
export interface WholeRead {
  /**
   * Counts `bytes` in all. If there is no room, it returns a promise, and the caller must pause until that resolves.
   * A paused read has not stalled, so `progress` is called meanwhile.
   */
  reserve(bytes: number, progress?: () => void): Promise<void> | undefined;
  end(): void;
}

/** A read up to this size is not counted, so it never waits for a large one. The open files limit their number. */
const SMALL_BYTES = 256 * 1024;
const WAITING_PROGRESS_MS = 100;

interface Share {
  bytes: number;
}

/**
 * The part of the `Budget` for reads whose size shows only after they have begun. Such reads could fill it and wait
 * for each other, so one of them at a time may exceed it. A read must not wait for any other part of the budget.
 */
export class WholeReads {
  readonly #most: number;
  readonly #waiting = new Map<Share, { readonly bytes: number; readonly resume: () => void }>();
  #free: number;
  #exceeding: Share | undefined;
  #hasGarbage = false;

  constructor(most: number) {
    this.#most = most;
    this.#free = most;
  }

  begin(): WholeRead {
    const share = { bytes: 0 };
    let size = 0;
    return {
      reserve: (bytes, progress) => {
        size = bytes;
        return bytes <= SMALL_BYTES || this.#grow(share, bytes)
          ? undefined
          : this.#wait(share, bytes, progress);
      },
      end: () => {
        if (size <= SMALL_BYTES) return;
        this.#waiting.get(share)?.resume();
        if (size <= this.#most) return this.#release(share);
        // The caller decodes the bytes first, so that they are garbage when the next large read begins.
        setImmediate(() => {
          this.#hasGarbage = true;
          this.#release(share);
        });
      },
    };
  }

  #grow(share: Share, bytes: number): boolean {
    if (this.#exceeding === share || bytes <= share.bytes) return true;
    if (bytes - share.bytes <= this.#free) {
      this.#free -= bytes - share.bytes;
      share.bytes = bytes;
      return true;
    }
    if (this.#exceeding !== undefined) return false;
    this.#exceeding = share;
    if (this.#hasGarbage) collectGarbage();
    this.#hasGarbage = false;
    return true;
  }

  #wait(share: Share, bytes: number, progress: (() => void) | undefined): Promise<void> {
    const timer = progress && setInterval(progress, WAITING_PROGRESS_MS);
    return new Promise((resolve) => {
      const resume = (): void => {
        clearInterval(timer);
        this.#waiting.delete(share);
        resolve();
      };
      this.#waiting.set(share, { bytes, resume });
    });
  }

  #release(share: Share): void {
    this.#free += share.bytes;
    if (this.#exceeding === share) this.#exceeding = undefined;
    for (const [other, { bytes, resume }] of this.#waiting) if (this.#grow(other, bytes)) resume();
  }
}
