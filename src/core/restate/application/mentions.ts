/** Compact collections for the message ledger, which sees millions of sequence numbers. */

/** A record that mentions a sequence number. */
export interface Mention {
  readonly lsn: number;
  readonly createdAt: number;
  readonly number: number;
}

const FIELDS = 3;

/** Mentions in one log that ascend both by LSN and by number. */
export class Mentions {
  /** The first number that was appended, even if its mention has since been discarded. */
  lowest = Infinity;
  highest = -1;
  /**
   * The fields of each mention in turn. An array of plain numbers takes a quarter of the memory of objects.
   */
  #fields: number[] = [];

  get length(): number {
    return this.#fields.length / FIELDS;
  }

  /** Returns false, and stores nothing, unless the number is higher than all earlier ones. */
  append({ lsn, createdAt, number }: Mention): boolean {
    if (number <= this.highest) return false;
    this.lowest = Math.min(this.lowest, number);
    this.highest = number;
    this.#fields.push(lsn, createdAt, number);
    return true;
  }

  /** Every mention after one that matches must match too. */
  findFirst(matches: (mention: Mention) => boolean): Mention | undefined {
    return this.#at(this.#search(matches));
  }

  findLastBefore(end: number): Mention | undefined {
    return this.#at(this.#search(({ lsn }) => lsn >= end) - 1);
  }

  /** Keeps the last mention before `end`, because it has the highest number of them all. */
  discardBefore(end: number): void {
    const last = this.#search(({ lsn }) => lsn >= end) - 1;
    if (last > 0) this.#fields = this.#fields.slice(last * FIELDS);
  }

  #at(index: number): Mention | undefined {
    if (index < 0 || index >= this.length) return undefined;
    const [lsn = 0, createdAt = 0, number = 0] = this.#fields.slice(index * FIELDS, (index + 1) * FIELDS);
    return { lsn, createdAt, number };
  }

  /** Returns the index of the first mention that matches, or the length. */
  #search(matches: (mention: Mention) => boolean): number {
    let [low, high] = [0, this.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (matches(this.#at(middle) as Mention)) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

const PAGE_BITS = 32_768;

/** A set of sequence numbers that takes one bit for each. */
export class NumberSet {
  readonly #pages = new Map<number, Uint8Array>();

  add(number: number): void {
    const [index, bit] = [Math.floor(number / PAGE_BITS), number % PAGE_BITS];
    const page = this.#pages.get(index) ?? new Uint8Array(PAGE_BITS / 8);
    this.#pages.set(index, page);
    page[bit >> 3] = (page[bit >> 3] ?? 0) | (1 << (bit & 7));
  }

  /** Returns the lowest number at or above `from` that is not in the set. */
  findGap(from: number): number {
    for (let number = from; ; number += 1) {
      const bit = number % PAGE_BITS;
      const byte = this.#pages.get(Math.floor(number / PAGE_BITS))?.[bit >> 3] ?? 0;
      if ((byte & (1 << (bit & 7))) === 0) return number;
    }
  }
}
