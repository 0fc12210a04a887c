/** A request and the start of its response. On a connection with several calls under way, it stands for all of them. */
export interface Exchange {
  readonly isToBucket: boolean;
  /** The first line of an HTTP/1 request, without its version. */
  readonly line: string;
  readonly beganAt: number;
  sentBytes: number;
  endedAt?: number;
}

/** A request to a server counts as a copy of entries from this size on. */
const COPY_BYTES = 100_000;

/** The exchanges of one command. */
export class Traffic {
  readonly exchanges: readonly Exchange[];

  constructor(exchanges: readonly Exchange[]) {
    this.exchanges = exchanges;
  }

  without(pattern: RegExp): Traffic {
    return new Traffic(this.exchanges.filter(({ line }) => !pattern.test(line)));
  }

  get inSeries(): number {
    return countInSeries(this.exchanges);
  }

  get bucketInSeries(): number {
    return countInSeries(this.exchanges.filter(({ isToBucket }) => isToBucket));
  }

  get copiesInSeries(): number {
    return countInSeries(this.#copies);
  }

  get bytesToServers(): number {
    return sumBytes(this.exchanges.filter(({ isToBucket }) => !isToBucket));
  }

  /** The size of the copies, and the time from the start of the first to the end of the last. */
  get copy(): { readonly bytes: number; readonly ms: number } {
    const began = Math.min(...this.#copies.map(({ beganAt }) => beganAt));
    const ended = Math.max(...this.#copies.map(({ endedAt = 0 }) => endedAt));
    return { bytes: sumBytes(this.#copies), ms: ended - began };
  }

  get mostRepeatedListing(): number {
    const counts = new Map<string, number>();
    for (const { line } of this.exchanges) if (isListing(line)) counts.set(line, (counts.get(line) ?? 0) + 1);
    return Math.max(0, ...counts.values());
  }

  get #copies(): Exchange[] {
    return this.exchanges.filter(
      ({ isToBucket, line, sentBytes }) =>
        !isToBucket && sentBytes >= COPY_BYTES && !line.includes('/v1/states'),
    );
  }
}

export function isListing(line: string): boolean {
  return line.includes('list-type=');
}

function sumBytes(exchanges: readonly Exchange[]): number {
  return exchanges.reduce((sum, { sentBytes }) => sum + sentBytes, 0);
}

/** The length of the longest series in which each request began after the previous one had been answered. */
function countInSeries(exchanges: readonly Exchange[]): number {
  const answered = exchanges.flatMap(({ beganAt, endedAt }) => (endedAt ? [{ beganAt, endedAt }] : []));
  let [count, freeAt] = [0, 0];
  for (const { beganAt, endedAt } of answered.sort((a, b) => a.endedAt - b.endedAt))
    if (beganAt >= freeAt) [count, freeAt] = [count + 1, endedAt];
  return count;
}
