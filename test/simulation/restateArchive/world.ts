import type { RestateCluster } from '../../../src/engines/restate/cluster.ts';
import type { RestateConnection } from '../../../src/engines/restate/connection.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { SetBackups } from '../../../src/repository/restate/registerSets.ts';
import { silentReporter, withMethods } from '../../../src/system/ports.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { Rng, ulidAt, uuidFrom } from '../sim/rng.ts';
import { ModelCluster } from './cluster.ts';
import { MachineClock, TrueTime } from './time.ts';
import { type Line, Truth } from './truth.ts';

export const HOUR_MS = 3_600_000;
/** The length of the range that every prune must keep restorable. */
export const KEEP_MS = 3 * HOUR_MS;

export class Violation extends Error {
  readonly rule: string;

  constructor(rule: string, message: string) {
    super(message);
    this.rule = rule;
  }
}

/** One process of vlog-dr. */
export interface Process {
  readonly connection: RestateConnection;
  readonly clock: MachineClock;
  /** The number of calls to the cluster and the repository after which the process is killed. */
  callsLeft: number;
}

/** The state of one run. */
export class World {
  readonly time = new TrueTime();
  readonly repository = new MemoryRepository();
  readonly rng: Rng;
  readonly truth: Truth;
  readonly cluster: ModelCluster;
  readonly hasSnapshots: boolean;
  readonly story: string[] = [];
  /** The line in which each base was written, by its key. */
  readonly baseLines = new Map<string, Line>();
  /** Whether the application works while calls are under way. */
  isBusy = false;
  /** The worst damage that an object of the repository has suffered. */
  damage: 'missing' | 'content' | undefined;
  /** Whether the processes behave like the first release that had an archive. */
  writesFirstFormat = false;
  readonly counts = new Map<string, number>();
  #crash: { readonly error: unknown } | undefined;
  readonly #began = this.time.now;

  constructor(seed: number) {
    this.rng = new Rng(seed, 'archive');
    this.truth = new Truth(this.time, new Rng(seed, 'application'));
    this.cluster = new ModelCluster(this.truth, this.time);
    this.hasSnapshots = this.rng.chance(0.85);
  }

  /** Lets time pass. Throws if a process has crashed. */
  async pass(ms: number): Promise<void> {
    await this.time.pass(ms);
    if (this.#crash !== undefined) throw this.#crash.error;
  }

  crash(error: unknown): void {
    this.#crash ??= { error };
  }

  count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
  }

  tell(event: string): void {
    this.story.push(`${this.format(this.time.now)} ${event}`);
  }

  format(at: number): string {
    return at === Infinity ? 'latest' : `${((at - this.#began) / 1_000).toFixed(3)}s`;
  }

  drawClockError(): number {
    return this.rng.pick([0, 0, 0, 1, -1]) * this.rng.pick([8_000, 60_000, 2 * HOUR_MS, 48 * HOUR_MS]);
  }

  /**
   * With `trustsOwnClock`, the process takes its own clock for that of the nodes, as the first format did.
   */
  spawn(aheadMs: number, trustsOwnClock = false, view: Repository = this.repository): Process {
    const { rng, truth } = this;
    const clock = new MachineClock(this.time, aheadMs);
    const travel = async (): Promise<void> => {
      process.callsLeft -= 1;
      if (process.callsLeft < 0) await new Promise(() => {});
      if (this.isBusy && rng.chance(0.02)) truth.work();
      if (this.isBusy && rng.chance(0.001)) this.tell(`during a call: ${truth.reconfigure()}`);
    };
    const write =
      <Args extends [key: string, ...unknown[]], Result>(call: (...args: Args) => Promise<Result>) =>
      async (...args: Args): Promise<Result> => {
        await travel();
        if (args[0].includes('/bases/') && !this.baseLines.has(args[0]))
          this.baseLines.set(args[0], truth.line);
        return await call.apply(this.repository, args);
      };
    const repository = withMethods<Repository>(view, {
      putIfAbsent: write(this.repository.putIfAbsent),
      delete: write(this.repository.delete),
    });
    const cluster: RestateCluster = this.cluster.connect(
      travel,
      trustsOwnClock ? () => clock.now() : undefined,
    );
    const connection = {
      engine: 'restate',
      config: { cluster: { name: 'lab', fingerprint: truth.line.fingerprint } },
      name: 'lab',
      fingerprint: truth.line.fingerprint,
      cluster,
      backups: new SetBackups({ repository, clock, writtenBy: 'model' }),
      ...(this.hasSnapshots && { partitionSnapshots: this.cluster.destination }),
      clock,
      random: {
        ulid: () => ulidAt(clock.now(), rng),
        uuid: () => uuidFrom(rng),
        below: (bound: number) => rng.below(bound),
      },
      reporter: silentReporter,
    } as unknown as RestateConnection;
    const process = { connection, clock, callsLeft: Infinity };
    return process;
  }
}
