import type { Alarms } from '../../follow/alarms.ts';
import type { BackupFollower, FollowStatus } from '../../follow/follow.ts';
import type { BaseKeeper } from './baseKeeper.ts';
import type { RecordFollower } from './recordFollower.ts';

/** `backup --follow --data` on Restate: follows the registers and the records, and takes bases. */
export class DataFollower implements BackupFollower {
  readonly alarms: Alarms;
  readonly #registers: BackupFollower;
  readonly #records: RecordFollower;
  readonly #bases: BaseKeeper;

  constructor(parts: {
    readonly registers: BackupFollower;
    readonly records: RecordFollower;
    readonly bases: BaseKeeper;
  }) {
    this.alarms = parts.registers.alarms;
    this.#registers = parts.registers;
    this.#records = parts.records;
    this.#bases = parts.bases;
  }

  status(): FollowStatus {
    this.#records.checkLag();
    this.#bases.forecast.checkObjective();
    const restore = this.#bases.forecast.status;
    const status = this.#registers.status();
    const baseAt = this.#bases.newest?.at;
    return {
      ...status,
      isBackedUp: status.isBackedUp && baseAt !== undefined,
      records: { ...this.#records.status, ...(baseAt !== undefined && { baseAt }) },
      ...(restore && { restore }),
    };
  }

  async run(signal: AbortSignal, checked: () => Promise<void> = async () => {}): Promise<void> {
    // If one task fails, the others must end too, so that the process exits instead of backing up only in
    // part.
    const failed = new AbortController();
    const stop = (): void => failed.abort(signal.reason);
    signal.addEventListener('abort', stop);
    if (signal.aborted) stop();
    const check = async (): Promise<void> => {
      this.#records.checkLag();
      this.#bases.forecast.checkObjective();
      await checked();
    };
    const tasks = [
      this.#registers.run(failed.signal, check),
      this.#records.run(failed.signal),
      this.#bases.run(failed.signal),
    ];
    try {
      await Promise.all(tasks);
    } finally {
      stop();
      signal.removeEventListener('abort', stop);
      await Promise.allSettled(tasks);
    }
  }
}
