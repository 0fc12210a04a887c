import type { Durability } from '../../../src/core/durability.ts';
import { ERROR_CATALOGUE, EXIT } from '../../../src/core/errorCatalogue.ts';
import { DrError, isFailure, messageOf, NOTHING_CHANGED } from '../../../src/core/errors.ts';
import { type LogId, logId } from '../../../src/core/ids.ts';
import type { Violation } from '../checkers/checkers.ts';
import { Network } from '../sim/network.ts';
import { Rng } from '../sim/rng.ts';
import { Scheduler } from '../sim/scheduler.ts';
import { SimProcess } from '../sim/simProcess.ts';
import { Story } from '../sim/story.ts';

const HOUR_MS = 3_600_000;
const SMALL_SKEW_MS = 700;

/** The parts of a run that outlive its clusters and repositories. */
export class BackupWorld {
  readonly scheduler: Scheduler;
  readonly story: Story;
  readonly network: Network;
  readonly rng: Rng;
  readonly logIds: readonly LogId[];
  readonly servers: number;
  readonly durability: Durability;
  readonly objectBytes: number;
  /** Whether followers archive the entries in most rounds. */
  readonly isFollowed: boolean;
  /** Whether the followers must record moments after a killed reconfiguration, without any further append. */
  readonly abandonsLogs: boolean;
  /** Whether the history consists of a round in which one log is in trouble. */
  readonly hasTroubledLog: boolean;
  /** Whether the history consists of a round in which the archive is catalogued and merged. */
  readonly isAged: boolean;
  /** Whether `append-first` starts from an archive with a damaged merged object. */
  readonly hasRottenMerge: boolean;
  /** Whether two followers run, and several times are restored after each of several damages. */
  readonly hasRivalMoments: boolean;
  /** How long merged objects are kept. */
  readonly graceMs = 1_500;
  readonly periodMs: number;
  keepMs: number;
  /** The offsets that a follower's clock may have. */
  readonly skewsMs: readonly number[];
  /** How much too late a moment may be dated, because the repository's clock does not reveal a small offset. */
  readonly clockErrorMs: number;
  readonly violations: Violation[] = [];
  /** How often each outcome occurred. It shows whether the histories reach what they are meant to test. */
  readonly outcomes: Record<string, number> = {};
  hasLostDisks = false;
  hasHadIncident = false;
  readonly seed: number;
  #processes = 0;

  constructor(seed: number, told: boolean, { hasSeveralSites = false, isAged = false } = {}) {
    this.seed = seed;
    this.scheduler = new Scheduler(new Rng(seed, 'order'));
    this.story = new Story(this.scheduler, told);
    this.network = new Network(this.scheduler, new Rng(seed, 'network'), this.story);
    this.rng = new Rng(seed, 'backups');
    this.isFollowed = seed % 3 === 0;
    this.hasRottenMerge = seed % 7 === 0;
    this.hasRivalMoments = seed % 120 === 21;
    this.abandonsLogs = seed % 24 === 0;
    const logs = this.rng.pick(this.isFollowed ? [1, 2, 2, 2, 3] : [1, 1, 1, 1, 2]);
    this.logIds = ['log1', 'log2', 'log3'].slice(0, logs).map(logId);
    const periodMs = this.rng.pick([300, 1_000, 300_000]);
    this.keepMs = this.rng.pick([300, 600_000, 600_000]);
    this.skewsMs = this.rng.pick([[0], [0], [0, HOUR_MS, -HOUR_MS], [0, SMALL_SKEW_MS, -SMALL_SKEW_MS]]);
    this.clockErrorMs = this.skewsMs.includes(SMALL_SKEW_MS) ? SMALL_SKEW_MS : 0;
    // The archive assumes that a period is longer than the error of a clock.
    this.periodMs = this.clockErrorMs > 0 ? Math.max(1_000, periodMs) : periodMs;
    this.servers = this.rng.between(3, 5);
    this.durability = { kind: this.rng.pick(['all', 'majority'] as const) };
    this.objectBytes = this.rng.pick([30, 80, 1_000]);
    this.hasTroubledLog = !hasSeveralSites && !isAged && [0, 27].includes(seed % 30);
    if (this.hasTroubledLog) {
      // The troubled log needs servers of its own.
      this.logIds = ['log1', 'log2', 'log3'].map(logId);
      this.servers = 4;
      this.durability = { kind: 'all' };
    }
    this.isAged = isAged;
    if (this.isAged) {
      this.periodMs = 300;
      this.keepMs = this.rng.pick([300, 6_000, 600_000]);
      this.skewsMs = [0];
      this.clockErrorMs = 0;
    }
    if (!hasSeveralSites) return;
    // These histories spend their time on more clusters, and leave the faults of one cluster to the others.
    this.logIds = ['log1', 'log2'].map(logId);
    this.servers = 3;
    this.keepMs = HOUR_MS;
    this.periodMs = 4_000;
    this.skewsMs = [0];
    this.clockErrorMs = 0;
  }

  process(name: string): SimProcess {
    this.#processes += 1;
    return new SimProcess(`${name}.${this.#processes}`, this.scheduler, this.seed);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.after(ms, resolve));
  }

  note(outcome: string, detail = ''): void {
    this.outcomes[outcome] = (this.outcomes[outcome] ?? 0) + 1;
    this.story.tell(() => `== ${outcome} ${detail}`);
  }

  require(invariant: string, holds: boolean, message: string): void {
    if (holds) return;
    this.violations.push({ invariant, message });
    this.story.tell(() => `== violated: ${message}`);
  }

  /** Call it with the error of an apply that directly followed its plan, while no other operator was at work. */
  requireNotRefused(error: unknown): void {
    const isRefusal = error instanceof DrError && error.message.endsWith(NOTHING_CHANGED.text);
    const isRefused = isRefusal && ERROR_CATALOGUE[error.code].exit === EXIT.refused;
    this.require('a plan that has its consents applies', !isRefused, messageOf(error));
  }

  /** Returns `undefined` if the work fails with an error that a user would be shown. Any other is a bug. */
  async attempt<T>(work: Promise<T>): Promise<T | undefined> {
    try {
      return await work;
    } catch (error) {
      if (!isFailure(error)) throw error;
      this.story.tell(() => `== failed: ${error.message}`);
      return undefined;
    }
  }
}
