/**
 * The test's own record of acknowledged entries, kept outside the system under test. A failed append is not
 * recorded: the log may or may not contain it, but the outcome must not change later.
 */
export class Ledger {
  readonly #acknowledged = new Map<bigint, string>();
  #numbered = 0;

  /** Returns `count` unique entry texts. */
  next(count: number): string[] {
    return Array.from({ length: count }, () => {
      this.#numbered += 1;
      return `entry ${this.#numbered} ${'·'.repeat(this.#numbered % 40)}`;
    });
  }

  acknowledge(position: bigint, text: string): void {
    const before = this.#acknowledged.get(position);
    if (before !== undefined)
      throw new Error(`position ${position} was acknowledged twice: "${before}", "${text}"`);
    this.#acknowledged.set(position, text);
  }

  get entries(): ReadonlyMap<bigint, string> {
    return this.#acknowledged;
  }
}
