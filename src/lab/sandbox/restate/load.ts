import type { Clock } from '../../../system/ports.ts';
import type { Reply } from './http.ts';

export interface LoadRequest {
  /** Makes one call and records its outcome. */
  readonly call: () => Promise<Reply>;
  /** The load ends after this many calls, unless it is stopped earlier. */
  readonly calls?: number;
  /** Paced callers pause between calls. At full speed they would take the processor from the recovery. */
  readonly isPaced?: boolean;
  readonly clock: Clock;
}

const WORKERS = 4;
const FAILURE_PAUSE_MS = 100;
const PACE_MS = 200;

/** Calls a Restate application continuously, and counts the outcomes. */
export class CallLoad {
  acknowledged = 0;
  /** Calls that Restate may have accepted but did not acknowledge. */
  unknown = 0;
  /** What happened to the last of those calls. */
  whyUnknown = '';
  /** The time of each acknowledgement, in order. */
  readonly acknowledgedAt: number[] = [];
  readonly #request: LoadRequest;
  #begun = 0;
  #wanted = 0;

  constructor(request: LoadRequest) {
    this.#request = request;
  }

  /**
   * Runs until the signal is aborted, and resolves when every call has ended. A later run continues the
   * counts.
   */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all(Array.from({ length: WORKERS }, () => this.#work(signal)));
  }

  /**
   * Suspends the pacing until `more` further calls are acknowledged. Returns the total number of acknowledged
   * calls at that point.
   */
  hurry(more: number): number {
    this.#wanted = this.acknowledged + more;
    return this.#wanted;
  }

  async #work(signal: AbortSignal): Promise<void> {
    const { call, calls = Infinity, isPaced, clock } = this.#request;
    while (!signal.aborted && this.#begun < calls) {
      this.#begun += 1;
      const reply = await call();
      if (reply.outcome === 'acknowledged') {
        this.acknowledged += 1;
        this.acknowledgedAt.push(clock.now());
      } else if (reply.outcome === 'refused') {
        this.#begun -= 1;
      } else {
        this.unknown += 1;
        this.whyUnknown = reply.reason;
      }
      if (reply.outcome !== 'acknowledged') await clock.sleep(FAILURE_PAUSE_MS);
      if (isPaced && this.acknowledged >= this.#wanted) await clock.sleep(PACE_MS);
    }
  }
}
