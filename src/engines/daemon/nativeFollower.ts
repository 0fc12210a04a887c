import { causeOf } from '../../core/errors.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { findSplit } from '../../core/findings/metaStore.ts';
import type { LogId } from '../../core/ids.ts';
import type { Room } from '../../core/native/logletState.ts';
import { inflect } from '../../core/text.ts';
import { describeNonVoters } from '../../core/voters.ts';
import type { MetaStoreHealth } from '../../log/metaStore.ts';
import type { RepositoryGuarantees } from '../../repository/repository.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { withMethods } from '../../system/ports.ts';
import { assessNative } from '../assess/native.ts';
import { Alarms } from '../common/follow/alarms.ts';
import type { BackupFollower, FollowStatus } from '../common/follow/follower.ts';
import { retryPauseMs, runTask } from '../common/follow/loop.ts';
import {
  type AlarmKind,
  type LogStatus,
  mayHeal,
  NOT_ABOUT_BACKUPS,
  newLogStatus,
} from '../common/follow/status.ts';
import { LogFollower } from '../native/follow/logFollower.ts';
import type { FollowerSetup } from '../native/follow/setup.ts';
import { SharedReads } from '../native/follow/sharedReads.ts';

/**
 * The interval between polls for changed registers. It is at least `ms`, and at least the duration of a
 * poll multiplied by `times`. The shorter of the last two polls counts, so that one stall does not add to the lag.
 */
const POLL = { ms: 50, times: 4 } as const;
/** How long a log may stay behind before it counts as not backed up. */
const GRACE_MS = 60_000;
const LOGS_AT_A_TIME = 32;
/** Everything is backed up despite these alarms. */
const HARMLESS: readonly AlarmKind[] = [
  'repositoryUnsafe',
  'metaStoreDegraded',
  'clockSkew',
  ...NOT_ABOUT_BACKUPS,
];

/**
 * Follows every log of a cluster until it is told to stop. It checks every register periodically, several at
 * a time, and backs up new versions. A register is also checked as soon as its mark shows that it has
 * changed.
 */
export class Follower implements BackupFollower {
  readonly alarms: Alarms;
  readonly #deps: FollowerSetup;
  readonly #guarantees: RepositoryGuarantees;
  readonly #reads: SharedReads;
  readonly #followers = new Map<LogId, LogFollower>();
  /** The marks that were read just before the last check of the registers. */
  #marks: ReadonlyMap<LogId, string> = new Map();
  #pollMs: number = POLL.ms;
  #lastPollTookMs = Number.POSITIVE_INFINITY;
  #metaStore: MetaStoreHealth['health'] | undefined;
  #room: Room | 'enough' | undefined;
  #knowsRepository = false;

  constructor(deps: FollowerSetup, guarantees: RepositoryGuarantees, alarms: Alarms = new Alarms(deps.emit)) {
    this.#deps = deps;
    this.alarms = alarms;
    this.#reads = new SharedReads(deps.cluster.clusterId);
    this.#guarantees = guarantees;
  }

  status(): FollowStatus {
    const now = this.#deps.cluster.clock.now();
    const logs = [...this.#followers.values()].map(({ status }) => status);
    const isDue = ({ behindSince }: LogStatus) => behindSince !== undefined && now - behindSince > GRACE_MS;
    const alarms = this.alarms.all();
    return {
      logs,
      alarms,
      metaStore: this.#metaStore,
      ...(this.#room && { metaStoreRoom: this.#room }),
      isBackedUp:
        this.#metaStore !== undefined &&
        !logs.some(isDue) &&
        alarms.every(({ kind }) => HARMLESS.includes(kind)),
    };
  }

  async run(signal: AbortSignal, checked: () => Promise<void> = async () => {}): Promise<void> {
    const { problems } = this.#guarantees;
    if (problems.length > 0) this.alarms.raise('repositoryUnsafe', null, problems.join(' '));
    await this.#keepChecking(signal, checked);
  }

  #keepChecking(signal: AbortSignal, checked: () => Promise<void>): Promise<void> {
    const { cluster, options } = this.#deps;
    const { clock, random } = cluster;
    let allDueAt = 0;
    let failures = 0;
    return runTask(clock, signal, {
      round: async () => {
        // After a failure, check every register, whether or not it has changed.
        const which = failures > 0 || clock.now() >= allDueAt ? 'all' : 'moved';
        const startedAt = clock.now();
        failures = (await this.#check(which, signal)) ? 0 : failures + 1;
        if (which === 'all') {
          await checked();
          allDueAt = clock.now() + options.checkMs;
        }
        if (failures > 0) return retryPauseMs(random, failures, options.checkMs);
        const intervalMs = Math.min(this.#pollMs, options.checkMs);
        return Math.min(intervalMs, startedAt + intervalMs - clock.now());
      },
    });
  }

  /** Returns whether every check succeeded. */
  async #check(which: 'all' | 'moved', signal: AbortSignal): Promise<boolean> {
    const { snapshots } = this.#deps;
    try {
      await this.#followKnown();
      const before = this.#marks;
      this.#marks = await this.#readMarks();
      const pool = new TaskPool(LOGS_AT_A_TIME);
      let isWhole = true;
      for (const [logId, follower] of this.#followers) {
        const hasMoved = this.#marks.get(logId) !== before.get(logId);
        if (which === 'all' || hasMoved || follower.isDue)
          await pool.begin(async () => {
            if (!signal.aborted) isWhole = (await follower.check(signal, { hasMoved })) && isWhole;
          });
      }
      await pool.end();
      if (which === 'all') await this.#checkHealth();
      return isWhole;
    } catch (error) {
      if (!mayHeal(error)) throw error;
      this.#metaStore = undefined;
      this.alarms.raise(
        'metaStoreFailing',
        null,
        `Cannot compare the registers with ${snapshots.repository.url}: ${causeOf(error)} Retrying.`,
      );
      return false;
    }
  }

  async #readMarks(): Promise<ReadonlyMap<LogId, string>> {
    const { clock, metaStore } = this.#deps.cluster;
    const began = clock.now();
    const marks = await metaStore.marks();
    const tookMs = clock.now() - began;
    this.#pollMs = Math.max(POLL.ms, POLL.times * Math.min(tookMs, this.#lastPollTookMs));
    this.#lastPollTookMs = tookMs;
    for (const logId of marks.keys()) this.#follow(logId);
    return marks;
  }

  async #checkHealth(): Promise<void> {
    const { metaStore } = this.#deps.cluster;
    const first = await metaStore.health();
    // A pause of this process expires its requests to healthy members too, so a new problem is confirmed.
    const isNew = first.health !== 'ok' && first.health !== this.#metaStore;
    const { health, members } = isNew ? await metaStore.health() : first;
    this.#metaStore = health;
    const rooms = members.map(({ room }) => room);
    this.#room = (['none', 'little'] as const).find((room) => rooms.includes(room)) ?? 'enough';
    // Each side of a split is healthy by itself, but the follower may be reading the outdated one.
    const [split] = findSplit({ kind: metaStore.description.kind, members });
    if (split !== undefined) {
      this.#metaStore = 'lost';
      return this.alarms.update('metaStoreFailing', null, split.message);
    }
    this.alarms.clear(null, 'metaStoreFailing');
    if (health === 'ok') return this.alarms.clear(null, 'metaStoreDegraded');
    const silent = members.filter(({ state }) => state !== 'ok').map(({ id }) => id);
    const nonVoters = describeNonVoters({ kind: metaStore.description.kind, members });
    const unanswered = `${silent.join(', ')} ${inflect(silent.length, 'does', 'do')} not answer.`;
    const reason = silent.length === 0 && nonVoters !== undefined ? nonVoters : unanswered;
    this.alarms.raise('metaStoreDegraded', null, `The MetaStore is ${health}: ${reason}`);
  }

  /**
   * A log that only the repository knows has lost its register. It is followed too, so that it raises an
   * alarm.
   */
  async #followKnown(): Promise<void> {
    if (this.#knowsRepository) return;
    try {
      for await (const logId of this.#deps.snapshots.listLogs()) this.#follow(logId);
      this.#knowsRepository = true;
      this.alarms.clear(null, 'repositoryFailing');
    } catch (error) {
      if (!mayHeal(error)) throw error;
      const message = `Cannot list the repository: ${causeOf(error)} Retrying.`;
      this.alarms.raise('repositoryFailing', null, message);
    }
  }

  #follow(logId: LogId): void {
    if (this.#followers.has(logId)) return;
    const parts = { alarms: this.alarms, isUnsafe: !this.#guarantees.createIfAbsent };
    this.#followers.set(logId, new LogFollower(this.#deps, { ...parts, status: newLogStatus(logId) }));
  }

  /**
   * Assesses the cluster, and records each log's safety margin: the losses that its last loglet can tolerate,
   * and the verdict of a rebuild now.
   */
  async assess(): Promise<Assessment> {
    const { cluster, snapshots } = this.#deps;
    // Reuse the probe from the follower's start. Each probe writes an object, which stays forever if objects
    // are locked.
    const probe = async () => this.#guarantees;
    const view = withMethods(this.#reads.openView(snapshots.repository), { probe });
    const archive = cluster.archive?.withRepository(view);
    const assessment = await assessNative(
      { ...cluster, snapshots: snapshots.through(() => view), ...(archive && { archive }) },
      { isRoutine: true },
    );
    if (assessment.findings.some(({ code }) => code === 'SNAPSHOT_BROKEN')) this.#reads.forget();
    for (const { logId, segments, ifMetaStoreLost } of assessment.logs) {
      const status = this.#followers.get(logId)?.status;
      if (status === undefined) continue;
      status.margin = segments.at(-1)?.lossesUntilUnsealable ?? null;
      status.verdict = ifMetaStoreLost.verdict;
    }
    return assessment;
  }
}
