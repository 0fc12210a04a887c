import { type Chain, type Entry, endOfSegment, type Segment } from '../../core/chain.ts';
import { least } from '../../core/compare.ts';
import type { Position } from '../../core/ids.ts';
import { openLoglet } from '../loglets/kinds.ts';
import type { LogletRead } from '../loglets/readCopy.ts';
import type { LogContext } from './context.ts';

/** Each prefetched segment holds at most one chunk in memory. */
const SEGMENTS_AHEAD = 8;

/**
 * Prefetches the first chunk of the next few segments, so that a long chain of short segments does not cost
 * one round trip after another. It requests only entries that a store knows to be committed. If that fails,
 * the reader takes its ordinary path, which also reports the reason.
 */
export class SegmentPrefetch {
  readonly #servers: LogContext['logServers'];
  readonly #to: Position | undefined;
  /** Keyed by the segment object, so a refreshed chain never uses a result for a segment that has changed. */
  #reads = new Map<Segment, Promise<LogletRead | undefined>>();

  constructor({ logServers }: LogContext, to: Position | undefined) {
    this.#servers = logServers;
    this.#to = to;
  }

  /** Starts reading the segments that follow `current`. */
  start({ segments }: Chain, current: Segment): void {
    const from = current.index - (segments[0]?.index ?? 0) + 1;
    const reads = new Map<Segment, Promise<LogletRead | undefined>>();
    for (const segment of segments.slice(from, from + SEGMENTS_AHEAD)) {
      const end = endOfSegment(segment);
      const to = end === undefined ? undefined : least(end, this.#to);
      if (to === undefined || to <= segment.start || segment.archive !== undefined) continue;
      const read = () =>
        openLoglet(segment, this.#servers).read({ from: segment.start, to, determined: false });
      reads.set(segment, this.#reads.get(segment) ?? read().catch(() => undefined));
    }
    this.#reads = reads;
  }

  /** Returns the prefetched entries that start at `position`, if there are any. */
  async take(segment: Segment | undefined, position: Position): Promise<readonly Entry[] | undefined> {
    const found = segment?.start === position ? await this.#reads.get(segment) : undefined;
    return found?.read === 'entries' ? found.entries : undefined;
  }
}
