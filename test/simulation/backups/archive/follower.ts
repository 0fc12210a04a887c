import { Alarms } from '../../../../src/engines/common/follow/alarms.ts';
import { EntryFollower } from '../../../../src/engines/native/archive/entryFollower.ts';
import type { UpkeepOptions } from '../../../../src/engines/native/archive/upkeep.ts';
import type { BackedUpCluster } from '../../../../src/engines/native/cluster.ts';
import type { SimProcess } from '../../sim/simProcess.ts';
import type { History } from '../oracle.ts';
import type { BackupWorld } from '../world.ts';

const FAULTS = ['killed', 'killed', 'stalled', 'stalled', 'stopped', 'given a wrong clock'] as const;
/** The calls before which a fault strikes: any, during a pause, or at one of the writes of a period. */
const TARGETS = [/./, /^(tails|states)/, /^resume/, /^resume/, /\.batch$/, /\.(entries|index)$/];

/** The pauses between rounds. The follower sleeps for these times nowhere else. */
const ROUNDS_MS = [11, 61];
const MAX_IDLE_MS = 3_000;

/** The shipped follower in a process of its own, with shorter intervals. */
export class SimFollower {
  readonly entries: EntryFollower;
  readonly process: SimProcess;
  readonly #world: BackupWorld;
  readonly #stop = new AbortController();

  constructor(history: History, upkeep: UpkeepOptions = {}) {
    const { world, site } = history;
    const { rng, network } = world;
    this.#world = world;
    this.process = world.process('follower');
    const { name } = this.process;
    this.process.skewMs = rng.pick(world.skewsMs);
    // A distant server is seen later than the others, so one poll does not show one instant.
    for (const id of site.servers.keys()) network.stretch(name, id, rng.pick([0, 0, 0, 30]));
    const alarms = new Alarms(({ event, kind, message }) =>
      world.story.tell(() => `== ${name}: ${event} ${kind}: ${message}`),
    );
    const cluster = this.#connect(history);
    this.entries = new EntryFollower(
      { cluster, archive: cluster.archive, writtenBy: name, alarms },
      {
        momentEveryMs: rng.pick([0, 0, 200]),
        upkeep,
        heartbeatMs: 2_000,
        roundBytes: rng.pick([40, 10_000, 10_000]),
        periodMs: world.periodMs,
        periodBytes: rng.pick([1_000, 100_000]),
        keepMs: async () => world.keepMs,
        roundMs: rng.pick(ROUNDS_MS),
      },
    );
    this.entries
      .run(this.#stop.signal)
      .catch((error: Error) =>
        world.require('a follower keeps running', false, error.stack ?? error.message),
      );
  }

  get isRunning(): boolean {
    return !this.process.dead && !this.#stop.signal.aborted;
  }

  /** Whether the follower reports a moment that is certainly later than this true time. */
  hasPassed(time: number): boolean {
    return this.entries.hasMoment && this.entries.status.momentAt > time + this.#world.clockErrorMs;
  }

  /** Lets one fault strike just before one of the follower's next calls. */
  armFault(targets: readonly RegExp[] = TARGETS): void {
    const { rng } = this.#world;
    const target = rng.pick(targets);
    this.process.beforeCall = (what) => {
      if (!target.test(what) || !rng.chance(0.5)) return;
      this.disarm();
      const fault = rng.pick(FAULTS);
      this.#world.note(`follower ${fault}${what === 'resume' ? ' in a pause' : ''}`, this.process.name);
      this.#strike(fault);
    };
  }

  disarm(): void {
    this.process.beforeCall = undefined;
  }

  #strike(fault: (typeof FAULTS)[number]): void {
    const { rng, skewsMs } = this.#world;
    if (fault === 'killed') this.process.killAtCall(1, rng.chance(0.5));
    else if (fault === 'stalled') this.process.stallUntil(this.#world.sleep(rng.pick([400, 3_000])));
    else if (fault === 'stopped') this.#stop.abort();
    else this.process.skewMs = rng.pick(skewsMs);
  }

  #connect({ site, world, record }: History): BackedUpCluster {
    const cluster = site.open(this.process);
    const bootedAt = world.scheduler.now - 60_000;
    // Rounds without new entries cost time and find little, so they become rarer until the next append.
    const sleep = async (ms: number, signal?: AbortSignal) => {
      const { lastAppendAt } = record;
      const until = world.scheduler.now + Math.min(MAX_IDLE_MS, 2 * (world.scheduler.now - lastAppendAt));
      do await cluster.clock.sleep(ms, signal);
      while (ROUNDS_MS.includes(ms) && world.scheduler.now < until && record.lastAppendAt === lastAppendAt);
    };
    return {
      ...cluster,
      clock: { ...cluster.clock, sleep, monotonic: () => world.scheduler.now - bootedAt },
    };
  }
}
