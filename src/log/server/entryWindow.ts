import { takeBatch } from '../../core/compare.ts';
import type { Position } from '../../core/ids.ts';
import type { Entry } from '../../core/native/chain.ts';

/** The entries that a sequencer still keeps, consecutive in [base, end). */
export class EntryWindow {
  #entries: Entry[] = [];
  #base: Position;
  #sizeBytes = 0;

  constructor(base: Position) {
    this.#base = base;
  }

  get base(): Position {
    return this.#base;
  }

  get end(): Position {
    return this.#base + BigInt(this.#entries.length);
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  push(payload: Uint8Array, crc: number): void {
    this.#entries.push({ position: this.end, payload, crc });
    this.#sizeBytes += payload.length;
  }

  /** As many entries from `from` on as fit within the limits, but at least one if any exists. */
  slice(from: Position, limits: { readonly bytes: number; readonly entries: number }): Entry[] {
    const first = Number(from - this.#base);
    let room = limits.bytes;
    return takeBatch(this.#entries.slice(first, first + limits.entries), ({ payload }) => {
      room -= payload.length;
      return room >= 0;
    });
  }

  /**
   * Drops the entries below a position once they make up half of the window, which keeps the amortized cost
   * per entry constant.
   */
  release(below: Position): void {
    const count = Number(below - this.#base);
    if (count <= 0 || count * 2 < this.#entries.length) return;
    for (const entry of this.#entries.splice(0, count)) this.#sizeBytes -= entry.payload.length;
    this.#base = below;
  }
}
