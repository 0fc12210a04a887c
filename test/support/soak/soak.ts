import { expect, test } from 'vitest';
import { messageOf } from '../../../src/core/errors.ts';
import { pollUntil, rest } from '../../../src/system/retry.ts';
import { realClock } from '../realClock.ts';
import { SeededRandom } from '../seededRandom.ts';
import { findTrends, type Reading } from './growth.ts';
import { buildShortened } from './shortenedBuild.ts';
import type { Watched } from './watched.ts';

/** Something that happens to a system in the course of a year. Alarms are named as in `RaisedAlarm`. */
export interface Disturbance {
  readonly name: string;
  /** A restart frees leaked memory, so such a disturbance happens only before the measurements begin. */
  readonly restartsOwnProcess?: boolean;
  readonly mustRaise?: readonly string[];
  /** Any alarm that neither list names is false. */
  readonly mayRaise?: readonly string[];
  /** `untilRaised` waits for the alarms of `mustRaise`. */
  act(untilRaised: () => Promise<void>): Promise<void>;
}

/** A cluster under load, with every long-running process that vlog-dr has for it. */
export interface SoakSite {
  readonly processes: readonly Watched[];
  readonly disturbances: readonly Disturbance[];
  readonly storePorts: readonly number[];
  /** Says what has not yet made progress since that time, or returns `undefined`. */
  findLaggard(since: number): Promise<string | undefined>;
  measure(): Promise<Reading[]>;
  /** Destroys the cluster, restores it, and checks all acknowledged work. */
  restore(): Promise<void>;
}

export interface SoakSetup {
  /** The launcher of vlog-dr. */
  readonly bin: string;
  readonly random: SeededRandom;
  log(line: string): void;
}

const SEEDS = (process.env.SOAK_SEEDS ?? '1,2,3').split(',').map(Number);
const HALF_MS = Number(process.env.SOAK_MINUTES ?? 20) * 30_000;
const SAMPLE_EVERY_MS = 10_000;
const PATIENCE = { forMs: 150_000, everyMs: 1_000 };

export function defineSoak(start: (setup: SoakSetup) => Promise<SoakSite>): void {
  test.for(SEEDS)('survives a year (seed %i)', { timeout: 2 * HALF_MS + 1_800_000 }, async (seed) => {
    const began = Date.now();
    const log = (line: string) => console.info(`${Math.round((Date.now() - began) / 1_000)} s  ${line}`);
    const random = new SeededRandom(seed);
    await new Soak(await start({ bin: await buildShortened(), random, log }), random, log).run();
  });
}

class Soak {
  readonly #site: SoakSite;
  readonly #random: SeededRandom;
  readonly #log: SoakSetup['log'];
  readonly #wrongAlarms: string[] = [];

  constructor(site: SoakSite, random: SeededRandom, log: SoakSetup['log']) {
    this.#site = site;
    this.#random = random;
    this.#log = log;
  }

  async run(): Promise<void> {
    const { disturbances } = this.#site;
    const middle = Date.now() + HALF_MS;
    await this.#disturb({ name: 'start', act: async () => {} });
    // Every disturbance happens at least once, even if the first half then takes longer.
    for (const disturbance of this.#shuffle(disturbances)) await this.#disturb(disturbance);
    const repeated = disturbances.filter(({ restartsOwnProcess }) => !restartsOwnProcess);
    await this.#disturbUntil(middle, repeated);

    const end = Date.now() + HALF_MS;
    const ended = new AbortController();
    const sampling = this.#sample(ended.signal);
    await this.#disturbUntil(end, repeated).finally(() => ended.abort());
    const trends = findTrends(await sampling);
    this.#log(trends.map(({ name, before, after }) => `\n  ${name}: ${before} -> ${after}`).join(''));
    expect.soft(trends.filter(({ isGrowing }) => isGrowing)).toEqual([]);
    expect.soft(this.#wrongAlarms).toEqual([]);
    await this.#site.restore();
  }

  async #disturbUntil(end: number, disturbances: readonly Disturbance[]): Promise<void> {
    while (Date.now() < end)
      for (const disturbance of this.#shuffle(disturbances))
        if (Date.now() < end) await this.#disturb(disturbance);
  }

  async #disturb({ name, mustRaise = [], mayRaise = [], act }: Disturbance): Promise<void> {
    this.#log(`== ${name}`);
    const { processes } = this.#site;
    const listMissing = () =>
      mustRaise.filter(
        (wanted) => !processes.some(({ raised }) => raised.some((one) => one.name === wanted)),
      );
    await act(
      async () => void (await pollUntil(realClock, PATIENCE, async () => listMissing().length === 0)),
    );

    const since = Date.now();
    const findDisorder = async () =>
      processes.flatMap(({ active }) => [...active.values()]).at(0) ?? (await this.#site.findLaggard(since));
    const disorder = await pollUntil(realClock, PATIENCE, findDisorder, (found) => found === undefined);
    expect(disorder, `after "${name}"`).toBeUndefined();

    for (const missing of listMissing()) this.#wrongAlarms.push(`${name}: ${missing} is missing`);
    for (const alarm of processes.flatMap(({ raised }) => raised.splice(0)))
      if (![...mustRaise, ...mayRaise].includes(alarm.name))
        this.#wrongAlarms.push(`${name}: ${alarm.name} is false: ${alarm.message}`);
  }

  async #sample(signal: AbortSignal): Promise<Reading[][]> {
    const samples: Reading[][] = [];
    while (!signal.aborted) {
      const { processes, storePorts } = this.#site;
      const parts = [this.#site.measure(), ...processes.map((one) => one.measure(storePorts))];
      // A node or member that is being restarted cannot be measured.
      await Promise.all(parts).then(
        (readings) => samples.push(readings.flat()),
        (error) => this.#log(`no sample: ${messageOf(error)}`),
      );
      await rest(realClock, SAMPLE_EVERY_MS, signal);
    }
    expect.soft(samples.length).toBeGreaterThan(HALF_MS / SAMPLE_EVERY_MS / 2);
    return samples;
  }

  #shuffle<T>(items: readonly T[]): T[] {
    const left = [...items];
    return items.flatMap(() => left.splice(this.#random.below(left.length), 1));
  }
}
