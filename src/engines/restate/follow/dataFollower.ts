import { ignorePortError } from '../../../core/errors.ts';
import type { Alarms } from '../../common/follow/alarms.ts';
import type { BackupFollower, FollowStatus } from '../../common/follow/follower.ts';
import { runTogether } from '../../common/follow/loop.ts';
import type { BaseKeeper } from './baseKeeper.ts';
import type { RecordFollower } from './recordFollower.ts';

/** The tasks of a Restate follower that `--no-data` leaves out. */
export interface DataTasks {
  readonly records: RecordFollower;
  readonly bases: BaseKeeper;
}

/** `backup --follow` on Restate: follows the registers and the records, and takes bases. */
export class DataFollower implements BackupFollower {
  readonly alarms: Alarms;
  readonly #tasks: DataTasks & { readonly registers: BackupFollower };

  constructor(tasks: DataTasks & { readonly registers: BackupFollower }) {
    this.alarms = tasks.registers.alarms;
    this.#tasks = tasks;
  }

  status(): FollowStatus {
    const { registers, records, bases } = this.#tasks;
    this.#updateAlarms();
    const restore = bases.forecast.status;
    const status = registers.status();
    const baseAt = bases.newest?.at;
    const ending = records.status.hasEndedBehind === false && { hasEndedBehind: !this.#hasBase() };
    return {
      ...status,
      isBackedUp: status.isBackedUp && baseAt !== undefined,
      records: { ...records.status, ...ending, ...(baseAt !== undefined && { baseAt }) },
      ...(restore && { restore }),
    };
  }

  async run(stop: AbortSignal, checked: () => Promise<void> = async () => {}): Promise<void> {
    const { registers, records, bases } = this.#tasks;
    const check = async (): Promise<void> => {
      this.#updateAlarms();
      await checked();
    };
    await runTogether(stop, [
      (signal) => registers.run(signal, check),
      (signal) => records.run(signal),
      (signal) => bases.run(signal),
    ]);
    if (records.status.hasEndedBehind === false && !this.#hasBase())
      await ignorePortError(() => bases.lookForBase());
  }

  /** Without a base of their history, the archived records cannot be restored. */
  #hasBase(): boolean {
    const { bases, records } = this.#tasks;
    return bases.newest?.history === records.status.history?.number;
  }

  #updateAlarms(): void {
    this.#tasks.records.checkLag();
    this.#tasks.bases.forecast.checkObjective();
  }
}
