import { causeOf, type Failure, isFailure } from '../../../../core/errors.ts';
import { HOUR_MS } from '../../../../core/quantities.ts';
import type { CheckedCluster } from '../../../../repository/checks/documents.ts';
import { openContentPasses } from '../../../../repository/checks/documents.ts';
import { KnownDamage } from '../../../../repository/checks/knownDamage.ts';
import { describeProblem, type ObjectProblem } from '../../../../repository/checks/problem.ts';
import type { KeyRange } from '../../../../repository/keyRange.ts';
import type { Repository } from '../../../../repository/repository.ts';
import { Semaphore } from '../../../../system/concurrency.ts';
import { type Random, withMethods } from '../../../../system/ports.ts';
import { backOffMs, rest } from '../../../../system/retry.ts';
import { runTask, type TaskContext } from '../loop.ts';
import { ContentReader } from './contentReader.ts';
import type { Inspection, Inspector } from './inspection.ts';

export interface CheckSchedule {
  /** Without it, the interval is 30 seconds, or longer if a check needs many requests. */
  readonly everyMs: number | undefined;
  readonly bytesPerHour: number;
}

export interface CheckStatus {
  /** When the last complete check began, or when the follower started if there has been none. */
  readonly checkedAt: number;
  readonly checks: number;
  readonly everyMs: number;
  /** See `ContentReader.readSince`. */
  readonly readSince: number | undefined;
  /** The number of objects that are missing or damaged now, and that were ever found to be. */
  readonly problems: number;
  readonly problemsTotal: number;
}

interface RepositoryCheckerOptions extends Omit<TaskContext, 'emit'> {
  /** The inspector must list through `counted.damage.intact`. */
  readonly counted: CountedRepository;
  readonly random: Pick<Random, 'below'>;
}

const EVERY_MS = 30_000;
/** The default interval is stretched to this long for each request of a check. */
const MS_PER_REQUEST = 1_000;
/** The delay before a failed check is repeated, and before the result of a repair is checked. */
const SOON_MS = 5_000;
/** How soon a pause notices the end of an outage. */
const WAKE_MS = 1_000;
const FAILURES_TO_ALARM = 3;
const REPAIR_ADVICE =
  'The follower replaces what it can. If this alarm does not clear, run `vlog-dr assess`. ' +
  "`vlog-dr doctor` checks the bucket's lifecycle rules.";

/**
 * Checks at intervals that the objects of the backups exist and are intact, and has the lost ones replaced.
 */
export class RepositoryChecker {
  readonly #damage: KnownDamage;
  readonly #deps: RepositoryCheckerOptions;
  readonly #schedule: CheckSchedule;
  readonly #reader: ContentReader;
  #everyMs: number;
  #checkedAt: number;
  #checks = 0;
  #recordedPass = Number.NEGATIVE_INFINITY;
  /** The keys of the unusable objects that the last check found. */
  #unusable: ReadonlySet<string> = new Set();
  #problemsTotal = 0;
  /** A repair that did not help is repeated less and less often, because it may copy a whole base. */
  #repair = { repeats: 0, leftMs: 0 };

  constructor(deps: RepositoryCheckerOptions, schedule: CheckSchedule) {
    this.#deps = deps;
    this.#schedule = schedule;
    this.#everyMs = schedule.everyMs ?? EVERY_MS;
    this.#checkedAt = deps.clock.now();
    this.#damage = deps.counted.damage;
    this.#reader = new ContentReader({ ...deps, repository: deps.counted.repository, damage: this.#damage });
  }

  get status(): CheckStatus {
    return {
      checkedAt: this.#checkedAt,
      checks: this.#checks,
      everyMs: this.#everyMs,
      readSince: this.#reader.readSince,
      problems: this.#unusable.size,
      problemsTotal: this.#problemsTotal,
    };
  }

  run(inspector: Inspector, signal: AbortSignal): Promise<void> {
    const { clock, alarms } = this.#deps;
    const soon = (): number => Math.min(SOON_MS, this.#everyMs);
    const countOutages = (): number => alarms.countCleared('archiveFailing', 'repositoryFailing');
    let checkedOutages = 0;
    return runTask(clock, signal, {
      // A repository that has failed may return empty, or as an older copy, so the end of an outage ends the pause.
      pause: async (ms) => {
        for (let leftMs = ms; leftMs > 0 && countOutages() === checkedOutages; leftMs -= WAKE_MS) {
          await rest(clock, Math.min(leftMs, WAKE_MS), signal);
          if (signal.aborted) return;
        }
      },
      round: async () => {
        checkedOutages = countOutages();
        const isSettled = await this.check(inspector, signal);
        alarms.clear(null, 'verifyFailing');
        return isSettled ? this.#everyMs : soon();
      },
      failed: (error, failures) => {
        if (failures < FAILURES_TO_ALARM) return soon();
        alarms.raise('verifyFailing', null, `${describeFailure(error)} Retrying.`);
        return this.#everyMs;
      },
    });
  }

  /** Runs one check. Returns false if the next one should follow soon. */
  async check(inspector: Inspector, signal: AbortSignal): Promise<boolean> {
    const cluster = inspector.cluster();
    if (cluster === undefined) return false;
    const began = this.#deps.clock.now();
    const before = this.#problemsTotal;
    const found = await this.#inspect(inspector, cluster, signal);
    this.#checkedAt = began;
    this.#checks += 1;
    const isSettled = !(await this.#repairIfDue(found, this.#problemsTotal > before, signal));
    await this.#damage.save(cluster, this.#deps.clock.now());
    await this.#recordPass(cluster);
    // The other objects have been checked and repaired, but the check as a whole has not succeeded.
    const { refusal } = this.#reader;
    if (refusal !== undefined) throw refusal;
    return isSettled;
  }

  /**
   * The exit code of a stopped follower must not depend on a listing that is half a minute old. This only lists, so
   * that the stop stays short.
   */
  async checkAtStop(inspector: Inspector): Promise<void> {
    const cluster = inspector.cluster();
    if (cluster === undefined) return;
    try {
      await this.#damage.load(cluster);
      this.#report(await this.#confirm(inspector, await inspector.inspect()), '');
    } catch (error) {
      if (!isFailure(error)) throw error;
      this.#deps.alarms.raise('verifyFailing', null, describeFailure(error));
    }
  }

  /** The plan of a native restore states this time for the objects that it does not read itself. */
  async #recordPass(cluster: CheckedCluster): Promise<void> {
    const beganAt = this.#reader.finishedPass;
    if (typeof cluster !== 'string' || beganAt === undefined || beganAt < this.#recordedPass + HOUR_MS)
      return;
    await openContentPasses(this.#deps.counted.repository, cluster).add({ beganAt }, this.#deps.clock.now());
    this.#recordedPass = beganAt;
  }

  async #inspect(inspector: Inspector, cluster: CheckedCluster, signal: AbortSignal): Promise<Inspection> {
    const { everyMs, bytesPerHour } = this.#schedule;
    const listDamaged = (): string => this.#damage.problems.map(({ key }) => key).join();
    this.#deps.counted.requests = 0;
    await this.#damage.load(cluster);
    const first = await inspector.inspect();
    const budget = (bytesPerHour * this.#everyMs) / HOUR_MS;
    this.#everyMs = everyMs ?? Math.max(EVERY_MS, this.#deps.counted.requests * MS_PER_REQUEST);
    const listed = await this.#confirm(inspector, first);
    this.#report(listed);
    const damaged = listDamaged();
    await this.#reader.read(listed, budget, signal);
    if (listDamaged() === damaged) return listed;
    const read = await this.#confirm(inspector, await inspector.inspect());
    this.#report(read);
    return read;
  }

  /**
   * A concurrent prune or compaction looks like damage for a moment, so two inspections must agree on a new
   * problem.
   */
  async #confirm(inspector: Inspector, first: Inspection): Promise<Inspection> {
    const suspected = new Set([...first.newest, ...first.older].map(({ key }) => key));
    if ([...suspected].every((key) => this.#unusable.has(key))) return first;
    const second = await inspector.inspect();
    const isConfirmed = ({ key }: ObjectProblem): boolean => suspected.has(key) || this.#unusable.has(key);
    return { ...second, newest: second.newest.filter(isConfirmed), older: second.older.filter(isConfirmed) };
  }

  #report(found: Inspection, advice: string = REPAIR_ADVICE): void {
    const { alarms } = this.#deps;
    const { repository } = this.#deps.counted;
    // An inspector sees a damaged object as missing.
    const damaged = new Map(this.#damage.problems.map((problem) => [problem.key, problem]));
    const index = (problems: readonly ObjectProblem[]): Map<string, ObjectProblem> =>
      new Map(problems.map((problem) => [problem.key, damaged.get(problem.key) ?? problem]));
    const newest = index(found.newest);
    const unreplaced = [...damaged.values()].filter(({ key }) => !found.isReplaced?.(key));
    const all = index([...found.newest, ...unreplaced, ...found.older]);
    const added = [...all.values()].filter(({ key }) => !this.#unusable.has(key));
    this.#unusable = new Set(all.keys());
    this.#problemsTotal += added.length;
    if (newest.size === 0) alarms.clear(null, 'backupDamaged');
    else {
      const problem = describeFirst([...newest.values()]);
      const message = `The newest backup in ${repository.url} is incomplete: ${problem} ${advice}`;
      alarms.raise('backupDamaged', null, message.trim());
    }
    const older = added.filter(({ key }) => !newest.has(key));
    if (older.length === 0) return;
    const message =
      `Older backups in ${repository.url} are affected: ` +
      `${describeFirst(older)} Run \`vlog-dr backups verify\` to see what can still be restored.`;
    alarms.once('olderBackupDamaged', null, message);
  }

  /** Returns whether a repair was attempted. */
  async #repairIfDue(found: Inspection, hasNewProblem: boolean, signal: AbortSignal): Promise<boolean> {
    if (this.#unusable.size === 0) return false;
    this.#repair.leftMs -= this.#everyMs;
    if (!hasNewProblem && this.#repair.leftMs >= 0) return false;
    const repeats = hasNewProblem ? 0 : this.#repair.repeats + 1;
    const mostMs = hasNewProblem ? this.#everyMs : HOUR_MS;
    this.#repair = { repeats, leftMs: backOffMs({ firstMs: this.#everyMs, mostMs }, repeats) };
    try {
      await found.repair(signal);
    } catch (error) {
      if (signal.aborted || !isFailure(error)) throw error;
      this.#deps.reporter.warn(`Cannot replace the lost objects of the backup: ${causeOf(error)} Retrying.`);
    }
    return true;
  }
}

function describeFailure(error: Failure): string {
  return `The backups cannot be checked, so it is unknown whether they can be restored: ${causeOf(error)}`;
}

function describeFirst([first, ...others]: readonly ObjectProblem[]): string {
  const more = others.length === 0 ? '' : ` Other unusable objects: ${others.length}.`;
  return `${first === undefined ? '' : describeProblem(first)}${more}`;
}

const KEYS_PER_REQUEST = 1_000;
/** A check shares the process with the backups, which wait while it decodes what it has read. */
const PARALLEL_READS = 2;

/** A repository with its known damage. It counts the read requests that are made through `damage.intact`. */
export class CountedRepository {
  requests = 0;
  readonly repository: Repository;
  readonly damage: KnownDamage;
  readonly #reads = new Semaphore(PARALLEL_READS);

  constructor(repository: Repository) {
    this.repository = repository;
    this.damage = new KnownDamage(
      withMethods(repository, {
        get: (key) => {
          this.requests += 1;
          return this.#reads.take(() => repository.get(key));
        },
        storedAt: async (key) => {
          this.requests += 1;
          return await repository.storedAt?.(key);
        },
        list: (prefix, range) => this.#list(prefix, range),
      }),
    );
  }

  async *#list(prefix: string, range?: KeyRange): AsyncIterable<string> {
    this.requests += 1;
    let keys = 0;
    for await (const key of this.repository.list(prefix, range)) {
      keys += 1;
      if (keys % KEYS_PER_REQUEST === 0) this.requests += 1;
      yield key;
    }
  }
}
