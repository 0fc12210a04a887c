import { DrError, ignorePortError, isFailure } from '../../../core/errors.ts';
import { NODES } from '../../../core/restate/values.ts';
import type { MetaStoreHealth } from '../../../log/metaStore.ts';
import type { RepositoryGuarantees } from '../../../repository/repository.ts';
import { Alarms } from '../../common/follow/alarms.ts';
import type { BackupFollower, FollowStatus } from '../../common/follow/follower.ts';
import { runTask, type TaskContext } from '../../common/follow/loop.ts';
import { type AlarmKind, NOT_ABOUT_BACKUPS } from '../../common/follow/status.ts';
import { backUpSettings } from '../backup/nodeSettings.ts';
import { saveSet, type TakenSet, takeSet } from '../backup/registerSets.ts';
import type { BackedUpRestate } from '../context.ts';

interface SetFollowerOptions extends BackedUpRestate, Pick<TaskContext, 'clock' | 'emit'> {
  readonly checkMs: number;
  /**
   * Returns a text that changes with the versions of the registers that the nodes cache, if another task
   * watches them anyway. While it does not change, the metadata store is polled less often.
   */
  readonly cachedVersions?: (() => string | undefined) | undefined;
}

/**
 * The interval for the registers that no node caches, the leader epochs and the rules, while nothing else
 * changes.
 */
const UNCACHED_CHECK_MS = 4_000;

/** A node reloads some settings without a restart, which changes no register. */
const SETTINGS_CHECK_MS = 300_000;
/** The interval while no node reports its settings. */
const SETTINGS_RETRY_MS = 10_000;

/** Everything is backed up despite these alarms. */
const HARMLESS: readonly AlarmKind[] = [
  'repositoryUnsafe',
  'rolledBack',
  'clockSkew',
  'restoreTooSlow',
  ...NOT_ABOUT_BACKUPS,
];

/** The alarms that concurrent tasks raise. They do not trigger another backup of the registers. */
const OF_OTHER_TASKS: readonly AlarmKind[] = [
  'lockFailing',
  'restorePointFailing',
  'archiveGap',
  'archiveBehind',
  'archiveFailing',
  'baseFailing',
  'backupDamaged',
  'verifyFailing',
  'testRestoreFailing',
];

/**
 * Takes a backup whenever any register changes, until it is interrupted. Restate sends no change
 * notifications, so the versions are polled. A value that lasts less than one interval can be missed; any
 * other is backed up.
 */
export class SetFollower implements BackupFollower {
  readonly alarms: Alarms;
  readonly #deps: SetFollowerOptions;
  readonly #problems: readonly string[];
  #versions: ReadonlyMap<string, number> = new Map();
  /** The last poll of the store that found everything backed up. */
  #unchanged: { readonly at: number; readonly cached: string | undefined } | undefined;
  /** The versions that the nodes had cached when the registers were last taken. */
  #cachedWhenTaken: string | undefined;
  #snapshots = 0;
  #failures = 0;
  #savedAt: number | undefined;
  #saved: { readonly fingerprint: bigint; readonly id: string } | undefined;
  #mustSave = false;
  #settingsDueAt = 0;
  #metaStore: MetaStoreHealth['health'] | undefined;

  constructor(
    deps: SetFollowerOptions,
    { problems }: Pick<RepositoryGuarantees, 'problems'>,
    alarms: Alarms = new Alarms(deps.emit),
  ) {
    this.#deps = deps;
    this.alarms = alarms;
    this.#problems = problems;
  }

  status(): FollowStatus {
    return {
      logs: [],
      alarms: this.alarms.all(),
      metaStore: this.#metaStore,
      isBackedUp: this.#standsNothingBut(...HARMLESS),
      registers: {
        versions: this.#versions,
        snapshots: this.#snapshots,
        failures: this.#failures,
        ...(this.#savedAt !== undefined && { savedAt: this.#savedAt }),
      },
    };
  }

  /** The newest backup that this follower wrote or found. */
  get saved(): { readonly fingerprint: bigint; readonly id: string } | undefined {
    return this.#saved;
  }

  /** Makes the next check compare the registers with the repository, even if they have not changed. */
  saveAgain(): void {
    this.#mustSave = true;
    this.#unchanged = undefined;
  }

  #standsNothingBut(...kinds: readonly AlarmKind[]): boolean {
    return this.#versions.size > 0 && this.alarms.all().every(({ kind }) => kinds.includes(kind));
  }

  async run(signal: AbortSignal, checked: () => Promise<void> = async () => {}): Promise<void> {
    if (this.#problems.length > 0) this.alarms.raise('repositoryUnsafe', null, this.#problems.join(' '));
    await runTask(this.#deps.clock, signal, {
      round: async () => {
        await this.#check();
        await this.#checkSettings();
        await checked();
        return this.#deps.checkMs;
      },
    });
  }

  async #check(): Promise<void> {
    const [at, cached] = [this.#deps.clock.now(), this.#deps.cachedVersions?.()];
    const last = this.#unchanged;
    if (cached !== undefined && cached === last?.cached && Math.abs(at - last.at) < UNCACHED_CHECK_MS) return;
    this.#unchanged = undefined;
    const seen = await ignorePortError(() => this.#deps.cluster.registers.versions());
    const isRetained = !this.#mustSave && this.#standsNothingBut(...HARMLESS, ...OF_OTHER_TASKS);
    // If the nodes have moved to another store, their caches change while the configured store does not.
    const areCachesSame = (cached ?? this.#cachedWhenTaken) === this.#cachedWhenTaken;
    if (seen !== undefined && isRetained && areCachesSame && sameVersions(seen, this.#versions)) {
      this.#unchanged = { at, cached };
      return;
    }
    this.#cachedWhenTaken = cached;
    const taken = await this.#orAlarm('metaStoreFailing', () =>
      takeSet(this.#deps.cluster, this.#deps.expected),
    );
    if (taken === undefined) {
      this.#metaStore = undefined;
      return;
    }
    this.#judge(taken);
    const saved = await this.#orAlarm('repositoryFailing', () => saveSet(this.#deps, taken));
    if (saved === undefined) return;
    this.alarms.clear(null, 'repositoryFailing');
    // Only saving the caches shows that they are this cluster's.
    this.alarms.clear(null, 'wrongCluster');
    // A node that restarts, possibly with other settings, changes this register.
    if (saved.versions[NODES] !== this.#versions.get(NODES)) this.#settingsDueAt = 0;
    this.#versions = new Map(Object.entries(saved.versions));
    this.#savedAt = this.#deps.clock.now();
    this.#saved = { fingerprint: taken.owner.fingerprint, id: saved.id };
    this.#mustSave = false;
    if (saved.outcome === 'there') return;
    this.#snapshots += 1;
    this.#deps.emit({ event: 'registers', ...saved });
  }

  /** A standby compares its settings with these, so they are saved sooner than with the next base. */
  async #checkSettings(): Promise<void> {
    const [saved, now] = [this.#saved, this.#deps.clock.now()];
    const isEarly = now < this.#settingsDueAt && this.#settingsDueAt - now <= SETTINGS_CHECK_MS;
    if (saved === undefined || isEarly || !this.#standsNothingBut(...HARMLESS, ...OF_OTHER_TASKS)) return;
    const isSaved = await this.#orAlarm('repositoryFailing', () =>
      backUpSettings(this.#deps, saved.fingerprint),
    );
    this.#settingsDueAt = now + (isSaved ? SETTINGS_CHECK_MS : SETTINGS_RETRY_MS);
  }

  #judge({ source, because }: TakenSet): void {
    this.#metaStore = source === 'store' ? 'ok' : 'lost';
    if (source === 'store') {
      this.alarms.clear(null, 'wrongCluster');
      this.alarms.clear(null, 'metaStoreFailing');
      return;
    }
    const message = `${because}. The nodes' caches are backed up instead, which lack the leader epochs and the rules.`;
    this.alarms.raise('metaStoreFailing', null, message);
  }

  async #orAlarm<T>(kind: AlarmKind, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work();
    } catch (error) {
      if (!isFailure(error)) throw error;
      this.#failures += 1;
      const isOther = error instanceof DrError && error.code === 'E_WRONG_CLUSTER';
      this.alarms.raise(isOther ? 'wrongCluster' : kind, null, error.message);
      return undefined;
    }
  }
}

function sameVersions(one: ReadonlyMap<string, number>, other: ReadonlyMap<string, number>): boolean {
  return one.size === other.size && [...one].every(([key, version]) => other.get(key) === version);
}
