import type { Repository } from '../../../src/repository/repository.ts';
import { checkCaughtUp, checkMoments, checkRetention } from './checks.ts';
import { damageObject, loseZone, restoreCluster } from './disasters.ts';
import { rewriteInFirstFormat } from './firstFormat.ts';
import { backUpOnce, createPoint, type Follower, startFollower } from './processes.ts';
import { checkStaleRestore, pruneWithStaleKey, rotateKey } from './staleKeys.ts';
import { copyLine, type Line, last } from './truth.ts';
import { HOUR_MS, KEEP_MS, type Process, Violation, World } from './world.ts';

export interface Outcome {
  readonly violation?: { readonly rule: string; readonly message: string };
  readonly story: readonly string[];
  /** How often each event and each check took place. */
  readonly counts: ReadonlyMap<string, number>;
}

/** Draws one history from a seed, and checks the shipped code against it. */
export async function runSeed(seed: number): Promise<Outcome> {
  const run = new Run(new World(seed));
  const outcome = { story: run.world.story, counts: run.world.counts };
  try {
    await run.play();
    return outcome;
  } catch (error) {
    const rule = error instanceof Violation ? error.rule : 'crash';
    const message = error instanceof Violation ? error.message : String((error as Error).stack);
    return { ...outcome, violation: { rule, message } };
  }
}

type Event = readonly [weight: number, name: string, run: () => unknown];

const STEPS = 12;

class Run {
  readonly world: World;
  #followers: Follower[] = [];
  /** A copy of the nodes' volumes. */
  #image: Line | undefined;
  /** The repository as a machine sees it that has missed a rotation. */
  #staleView: Repository | undefined;
  /** The clock error of every process that writes the first format. */
  readonly #firstAheadMs: number;

  constructor(world: World) {
    this.world = world;
    // Without snapshots, the first format has no evidence against a wrong clock.
    this.#firstAheadMs = world.hasSnapshots ? world.drawClockError() : 0;
  }

  async play(): Promise<void> {
    const { world } = this;
    const { rng, truth } = world;
    // Each run has only some kinds of fault, so that they occur several times and meet each other.
    const sometimes = (weight: number): number => (rng.chance(0.5) ? weight : 0);
    const always: Event[] = [
      [6, 'work', () => this.#work()],
      [4, 'reconfigure', () => truth.reconfigure()],
      [2, 'wait', () => this.#wait()],
      [sometimes(2), 'start a follower', () => this.#follow()],
      [sometimes(3), 'kill a follower', () => this.#kill()],
      [sometimes(1), 'extend', () => truth.extend(this.#drawLog())],
      [sometimes(2), 'stall', () => this.#stall()],
      [world.hasSnapshots ? sometimes(3) : 0, 'trim', () => this.#trim()],
      [sometimes(4), 'image or roll back', () => this.#rollBack()],
    ];
    const inCurrentFormat: Event[] = [
      [sometimes(3), 'set a clock', () => this.#setClock()],
      [sometimes(1), 'back up once', () => backUpOnce(world, this.#spawnCommand())],
      [sometimes(2), 'create a point', () => createPoint(world, this.#spawnCommand())],
      [rng.chance(0.35) ? 3 : 0, 'damage', () => damageObject(world)],
      [sometimes(1), 'outage', () => this.#outlastRetention()],
      [sometimes(2), 'restore', () => this.#restore()],
      [sometimes(3), 'lose a zone', () => this.#loseZone()],
      [sometimes(2), 'rotate a key, or use the old one', () => this.#useStaleKey()],
    ];
    world.writesFirstFormat = rng.chance(0.25);
    const firstSteps = world.writesFirstFormat ? rng.between(3, 9) : 0;
    world.tell(`start a follower: ${this.#follow()}`);
    for (const ms of [0, 800]) await world.pass(ms);
    if (world.writesFirstFormat) {
      await this.#draw(always, firstSteps);
      await this.#upgrade();
    }
    await this.#draw([...always, ...inCurrentFormat], STEPS - firstSteps);
    await checkMoments(world);
    if (this.#staleView !== undefined) await checkStaleRestore(world, this.#staleView);
    if (world.damage === undefined && rng.chance(0.4)) await this.#catchUp();
  }

  async #draw(events: readonly Event[], steps: number): Promise<void> {
    const { world } = this;
    const deck = events.flatMap((event) => Array.from({ length: event[0] }, () => event));
    for (let step = 0; step < steps; step += 1) {
      const [, name, run] = world.rng.pick(deck);
      world.count(name);
      world.isBusy = world.rng.chance(0.5);
      world.tell(`${name}: ${(await run()) ?? ''}`);
      await world.pass(world.rng.pick([0, 0, 0, 800, 2_000]));
      world.isBusy = false;
    }
  }

  async #upgrade(): Promise<void> {
    const { world } = this;
    this.#killAll();
    await rewriteInFirstFormat(world.repository);
    world.writesFirstFormat = false;
    world.count('upgrade');
    await checkMoments(world);
    world.tell(`upgrade, then a follower: ${this.#follow()}`);
  }

  #drawLog(): number {
    return this.world.rng.below(this.world.truth.line.logs.length);
  }

  #spawn(): Process {
    const { world } = this;
    return world.writesFirstFormat
      ? world.spawn(this.#firstAheadMs, true)
      : world.spawn(world.drawClockError());
  }

  #spawnCommand(): Process {
    const process = this.#spawn();
    if (this.world.rng.chance(0.3)) process.callsLeft = this.world.rng.below(80);
    return process;
  }

  #work(): void {
    const { rng, truth } = this.world;
    for (let left = rng.between(1, 6); left > 0; left -= 1) truth.work();
    if (rng.chance(0.5)) truth.deliverAll();
  }

  async #wait(): Promise<string> {
    const { world } = this;
    const ms = world.rng.pick([6_000, 400_000, HOUR_MS, 4 * HOUR_MS]);
    const wait = async (): Promise<void> => {
      for (const step of [ms, 800]) await world.pass(step);
    };
    await (ms < HOUR_MS ? wait() : checkRetention(world, wait));
    return `${ms} ms`;
  }

  /** No follower runs for longer than the retention, and Restate may trim unarchived records meanwhile. */
  async #outlastRetention(): Promise<string> {
    const { world } = this;
    this.#killAll();
    this.#work();
    const trimmed = world.hasSnapshots && world.rng.chance(0.7) ? await this.#trim() : 'nothing';
    await world.pass(KEEP_MS + HOUR_MS);
    await checkRetention(world, async () => {
      this.#follow();
      for (const ms of [0, 800, 800, 800]) await world.pass(ms);
    });
    return `trimmed ${trimmed}`;
  }

  async #setClock(): Promise<string> {
    const { world } = this;
    const aheadMs = world.drawClockError();
    await checkRetention(world, async () => {
      for (const { clock } of this.#followers) clock.aheadMs = aheadMs;
      for (const step of [800, 800]) await world.pass(step);
    });
    return `${aheadMs} ms ahead`;
  }

  #follow(): string {
    this.#followers = this.#followers.filter(({ callsLeft }) => callsLeft >= 0);
    if (this.#followers.length > 1) return 'two are running';
    const follower = startFollower(this.world, this.#spawn());
    this.#followers.push(follower);
    return `${follower.clock.aheadMs} ms ahead`;
  }

  /** The follower dies in the middle of whatever it does next. */
  #kill(): void {
    const follower = this.#followers.find(({ callsLeft }) => callsLeft === Infinity);
    if (follower !== undefined) follower.callsLeft = this.world.rng.below(80);
  }

  #killAll(): void {
    for (const follower of this.#followers) follower.callsLeft = -1;
  }

  #stall(): string {
    const { cluster } = this.world;
    cluster.stalled = cluster.stalled === undefined ? this.#drawLog() : undefined;
    return `log ${cluster.stalled}`;
  }

  async #trim(): Promise<string> {
    const { cluster, truth, rng } = this.world;
    const logId = this.#drawLog();
    const first = (await cluster.snapshot(logId)) + 1 - rng.pick([0, 0, 3]);
    truth.trim(logId, first);
    return `log ${logId} below ${first}`;
  }

  #rollBack(): string {
    const { truth, time, rng } = this.world;
    if (this.#image === undefined) {
      this.#image = copyLine(truth.line);
      this.#work();
      return 'image';
    }
    time.now += 20_000;
    truth.begin(this.#image);
    if (rng.chance(0.5)) this.#image = undefined;
    if (rng.chance(0.5)) this.#work();
    return 'rolled back';
  }

  /** The followers die a little before the nodes. Then the cluster is restored, or the nodes return after all. */
  async #loseZone(): Promise<string> {
    const { world } = this;
    this.#killAll();
    this.#work();
    const saved = await loseZone(world, this.#spawnCommand());
    return `${saved}; ${world.rng.chance(0.5) ? await this.#restore() : `the nodes return, ${this.#follow()}`}`;
  }

  async #restore(): Promise<string> {
    const restored = await restoreCluster(this.world);
    if (restored === undefined) return 'refused';
    this.#killAll();
    this.#image = undefined;
    return `${restored}, then a follower ${this.#follow()}`;
  }

  async #useStaleKey(): Promise<string> {
    const { world } = this;
    const view = this.#staleView;
    if (view === undefined) {
      const kind = world.rng.pick(['signing key', 'identity'] as const);
      this.#staleView = await rotateKey(world, kind);
      return `rotated the ${kind}`;
    }
    await checkStaleRestore(world, view);
    await checkRetention(world, async () => world.tell(`  prune: ${await pruneWithStaleKey(world, view)}`));
    return 'restored and pruned';
  }

  /** Whatever has happened, a running follower makes all acknowledged work restorable again. */
  async #catchUp(): Promise<void> {
    const { world } = this;
    const { truth, cluster } = world;
    cluster.stalled = undefined;
    for (const follower of this.#followers) if (follower.callsLeft !== Infinity) follower.callsLeft = -1;
    if (this.#followers.every(({ callsLeft }) => callsLeft < 0))
      world.tell(`a last follower: ${this.#follow()}`);
    // After a rollback, Restate keeps no new snapshot until a log has passed the snapshot of the lost line.
    const own = truth.lines.filter(({ fingerprint }) => fingerprint === truth.line.fingerprint).slice(0, -1);
    for (const { logs } of own)
      for (const [logId, { records }] of logs.entries())
        while (truth.log(logId).records.length <= records.length) truth.work();
    // A base that fails is tried again after at most five minutes.
    const follower = last(this.#followers.filter(({ callsLeft }) => callsLeft > 0));
    for (let tries = 0; tries < 3; tries += 1) {
      for (const ms of [400_000, 800, 800]) await world.pass(ms);
      if (follower.follower.status().isBackedUp) break;
    }
    this.#work();
    truth.deliverAll();
    for (const ms of [800, 6_000]) await world.pass(ms);
    await checkCaughtUp(world, follower);
  }
}
