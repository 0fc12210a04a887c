import type { Room } from '../../../core/native/logletState.ts';
import type { History } from '../../../core/restate/restore/history.ts';
import type { FittedRates } from '../../../core/restate/restore/restoreTime.ts';
import type { MetaStoreHealth } from '../../../log/metaStore.ts';
import type { Alarm, Alarms } from './alarms.ts';
import type { CheckStatus } from './checks/repositoryChecker.ts';
import type { TestRestoreStatus } from './checks/testRestorer.ts';
import type { LogStatus } from './status.ts';

/** The current state of a follower, for the metrics and the final `ended` event. */
export interface FollowStatus {
  readonly logs: readonly LogStatus[];
  readonly alarms: readonly Alarm[];
  readonly metaStore: MetaStoreHealth['health'] | undefined;
  /** The MetaStore's free space for registers. Absent if it was not checked. */
  readonly metaStoreRoom?: Room | 'enough';
  /**
   * Whether the newest version of everything is in the repository, or has been missing for less than the
   * grace period.
   */
  readonly isBackedUp: boolean;
  /** Restate only. Restate keeps the chains of all logs in one register. */
  readonly registers?: RegistersStatus;
  /** Absent with `--no-data`. `baseAt` is the time of Restate's newest base that the records continue. */
  readonly records?: RecordsStatus & { readonly baseAt?: number };
  /** Restate only, once there is a base. */
  readonly restore?: ForecastStatus;
  readonly checks?: CheckStatus;
  /** With `--test-restore` only. */
  readonly testRestore?: TestRestoreStatus;
}

export interface RegistersStatus {
  /** The version of each register in the newest backup. */
  readonly versions: ReadonlyMap<string, number>;
  readonly snapshots: number;
  readonly failures: number;
  /** When the registers were last written to the repository or found there. */
  readonly savedAt?: number;
}

/** What `backup --follow` runs, for every engine. */
export interface BackupFollower {
  /**
   * Concurrent tasks also raise their alarms here, so that the status, the metrics and the final event
   * include them.
   */
  readonly alarms: Alarms;
  status(): FollowStatus;
  /** Resolves when it was told to stop and everything has ended. `checked` is called after every check. */
  run(signal: AbortSignal, checked?: () => Promise<void>): Promise<void>;
}

/** The state of the record archive, for the metrics and the final event. */
export interface RecordsStatus {
  /** Absent until the first round. */
  readonly history?: History;
  /** The time up to which the archive is complete, or at which the follower started if it has never been. */
  readonly completeUntil: number;
  /** Native only: the time of the newest moment, or at which the follower started if it has recorded none. */
  readonly momentAt?: number;
  /** True once the follower has stopped without archiving everything that was committed before the stop. */
  readonly hasEndedBehind?: boolean;
  readonly records: number;
  readonly storedBytes: number;
  readonly gaps: number;
  readonly failures: number;
  /** How far this machine's clock is ahead of the clock of all times here: Restate's or the repository's. */
  readonly skewMs: number;
}

export interface ForecastStatus extends Pick<FittedRates, 'measured'> {
  readonly expectedMs: number;
  readonly objectiveMs: number | undefined;
}
