import type { Span } from '../../../core/archive.ts';
import { sumBy } from '../../../core/compare.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import type { Clock } from '../../../system/ports.ts';
import { timeLeftText } from '../../../system/progress.ts';

export interface SizedLog {
  readonly logId: LogId;
  readonly from: Position;
  readonly end: Position;
  readonly bytes: number;
}

/** Estimates how long a restore still has to copy. It assumes that the entries of one log have similar sizes. */
export class CopyProgress {
  readonly #clock: Clock;
  readonly #startedAt: number;
  readonly #logs: Map<LogId, { readonly entryBytes: number; reached: Position }>;
  readonly #total: number;
  #done = 0;
  /** Unlike `#done`, this leaves out the work of an earlier run. */
  #copied = 0;

  constructor(clock: Clock, logs: readonly SizedLog[]) {
    this.#clock = clock;
    this.#startedAt = clock.now();
    this.#total = sumBy(logs, ({ bytes }) => bytes);
    this.#logs = new Map(
      logs.map(({ logId, from, end, bytes }) => [
        logId,
        { entryBytes: bytes / Number(end - from), reached: from },
      ]),
    );
  }

  /** Notes that these positions were copied, and describes the progress. */
  advance(logId: LogId, { from, to }: Span): string {
    const log = this.#logs.get(logId);
    if (log === undefined) return '';
    this.#done += Number(to - log.reached) * log.entryBytes;
    this.#copied += Number(to - from) * log.entryBytes;
    log.reached = to;
    const leftMs = ((this.#clock.now() - this.#startedAt) * (this.#total - this.#done)) / this.#copied;
    return `${Math.floor((100 * this.#done) / this.#total)}%, ${timeLeftText(leftMs)}`;
  }
}
