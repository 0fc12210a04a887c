import { asFailure } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Moment } from '../../../repository/native/moments/moment.ts';
import type { Clock } from '../../../system/ports.ts';
import { backOffMs } from '../../../system/retry.ts';
import type { ArchivedLog, Collected } from './archivedLog.ts';
import type { LogWatch } from './logWatch.ts';

/** The trim point of a paused log soon stops rising, because it cannot pass the log's end. */
const MOST_READS = 3;
/** Each attempt delays appends, so further ones become rarer. */
const QUICK_ATTEMPTS = 3;
const LONGEST_WAIT_MS = 60_000;

/**
 * Tracks the logs that trim their entries before the follower can read them. Such a log would spoil every moment,
 * so the follower reads it during a pause (protocol §10).
 */
export class EagerLogs {
  readonly #clock: Clock;
  readonly #everyMs: number;
  /** The logs that have trimmed unread entries since their last moment. */
  readonly #logs = new Map<LogId, { since: number; attempts: number }>();

  constructor(clock: Clock, everyMs: number) {
    this.#clock = clock;
    this.#everyMs = everyMs;
  }

  /** Returns the logs that the next pause should read. They share one pause as soon as any of them is due. */
  listDue(): Set<LogId> {
    const wait = { firstMs: this.#everyMs, mostMs: LONGEST_WAIT_MS };
    const isDue = [...this.#logs.values()].some(
      ({ since, attempts }) =>
        this.#clock.now() - since >= backOffMs(wait, Math.max(0, attempts - QUICK_ATTEMPTS)),
    );
    return new Set(isDue ? this.#logs.keys() : []);
  }

  noteRound(attempted: ReadonlySet<LogId>, moment: Moment | undefined, trimmed: readonly LogId[]): void {
    const since = this.#clock.now();
    for (const [logId, { attempts }] of this.#logs) {
      if (moment?.logs.has(logId)) this.#logs.delete(logId);
      else if (attempted.has(logId)) this.#logs.set(logId, { since, attempts: attempts + 1 });
    }
    for (const logId of trimmed) if (!this.#logs.has(logId)) this.#logs.set(logId, { since, attempts: 0 });
  }
}

/** Reads a paused log until each of its entries is either collected, or below a trim point that was read. */
export async function readPausedLog(watch: LogWatch, log: ArchivedLog, into: Collected): Promise<void> {
  for (let reads = 0; reads < MOST_READS && !log.isCaughtUp && into.bytesLeft > 0; reads += 1) {
    await watch.readTrimPoint(log).catch(asFailure);
    await log.collect(watch.tails.responsive, into).catch(asFailure);
  }
}
