import { expect, test } from 'vitest';
import type { Durability } from '../../../../src/core/durability.ts';
import { DrError, PortError } from '../../../../src/core/errors.ts';
import { type LogId, type LogletId, logId, type Position } from '../../../../src/core/ids.ts';
import { pauseLogs } from '../../../../src/engines/native/backup/moment.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import type { VirtualLog } from '../../../../src/log/client/virtualLog.ts';
import { Budget } from '../../../../src/system/budget.ts';
import { uncaused } from '../../../support/causes.ts';
import { CLUSTER_ID, LOG, payloads, seenThrough, TestCluster, texts } from '../../../support/cluster.ts';
import { around } from '../../../support/faults.ts';

const LOGS = ['1', '2', '3', '4'].map(logId);
const POLICIES: readonly Durability[] = [{ kind: 'all' }, { kind: 'majority' }, { kind: 'count', copies: 2 }];

function operatorOf(world: TestCluster, logServers: Cluster['logServers'] = world.servers): Cluster {
  const { clock, random, reporter, policy, metaStore } = world;
  return {
    clusterId: CLUSTER_ID,
    name: 'test',
    budget: new Budget(),
    clock,
    random,
    reporter,
    policy,
    metaStore,
    logServers,
    locations: new Map(),
  };
}

/** Delays every request and every reply by a random time, so that events interleave in many orders. */
class Scene {
  readonly world: TestCluster;
  isOver = false;

  constructor(world: TestCluster) {
    this.world = world;
  }

  #slow<T extends object>(port: T, most: number): T {
    const delayed = async (name: string, call: () => unknown): Promise<unknown> => {
      await this.#wait(most);
      // Drop half of these calls. A sequencer that missed the seal of its loglet keeps replying as if the
      // loglet were open.
      if ((name === 'seal' || name === 'close') && this.world.random.below(2) === 0)
        throw new PortError('unavailable', { subject: name, message: 'lost on the way' });
      const result = await call();
      await this.#wait(most);
      return result;
    };
    return around(port, (name, call) =>
      name === 'inventory' || name === 'history' || this.isOver ? call() : delayed(name, call),
    );
  }

  client(log: LogId): VirtualLog {
    return this.world.client({
      logId: log,
      patience: { retryMs: 2 },
      metaStore: this.#slow(this.world.metaStore, 3),
      logServers: seenThrough(this.world.servers, (server) => this.#slow(server, 3)),
    });
  }

  operator(): Cluster {
    const { random, metaStore, servers } = this.world;
    const most = 2 + random.below(150);
    const slow = seenThrough(servers, (server) => this.#slow(server, 1 + random.below(most)));
    return { ...operatorOf(this.world, slow), metaStore: this.#slow(metaStore, 3) };
  }

  /**
   * Appends to random logs in a loop. Each entry (the effect) names its cause, which is this client's last
   * acknowledged append, as `log@position`.
   */
  async gossip(): Promise<void> {
    const logs = LOGS.map((id) => this.client(id));
    let seen = '';
    while (!this.isOver) {
      const place = this.world.random.below(logs.length);
      const result = await logs[place]?.append(payloads(seen)).catch(onlySaid);
      await this.world.clock.sleep(this.world.random.below(6));
      if (result?.outcome === 'acknowledged') seen = `${LOGS[place]}@${result.positions[0]}`;
    }
  }

  /** Reconfigures random logs at random times, like a client that suspects a server failure. */
  async meddle(): Promise<void> {
    while (!this.isOver) {
      await this.world.clock.sleep(this.world.random.below(200));
      const log = LOGS[this.world.random.below(LOGS.length)] ?? logId('1');
      await this.client(log).reconfigure().catch(onlySaid);
    }
  }

  #wait(most: number): Promise<void> {
    const { clock, random } = this.world;
    return clock.sleep(random.below(most));
  }
}

function onlySaid(error: unknown): undefined {
  if (!(error instanceof DrError)) throw error;
}

type Ends = ReadonlyMap<LogId, Position>;

/** Returns the effects that a restore point includes without their cause. */
async function wrongIn(scene: Scene, points: readonly Ends[]): Promise<string[]> {
  const logs = new Map<LogId, string[]>();
  for (const log of LOGS) logs.set(log, await texts(scene.world.client({ logId: log })));
  return points.flatMap((ends) => {
    const held = [...logs].map(([log, all]) => [log, all.slice(0, Number(ends.get(log)))] as const);
    for (const [log, { length }] of held) expect(BigInt(length), `log ${log}`).toBe(ends.get(log));
    return uncaused(new Map(held));
  });
}

/** Creates restore points under load, and returns their number and their causality violations. */
async function play(seed: number): Promise<{ readonly shown: number; readonly wrong: readonly string[] }> {
  const durability = POLICIES[seed % POLICIES.length] ?? { kind: 'all' };
  const world = await TestCluster.empty({ seed, durability });
  for (const log of LOGS) await world.client({ logId: log }).create({ clusterId: CLUSTER_ID });
  const scene = new Scene(world);
  const running = [scene.meddle(), ...LOGS.map(() => scene.gossip())];
  const points: Ends[] = [];
  let refused: ReadonlySet<LogletId> | undefined;
  for (let tries = 0; tries < 8; tries += 1) {
    await world.clock.sleep(world.random.below(300));
    const barrier = await pauseLogs(scene.operator(), refused).catch(onlySaid);
    refused = barrier?.refused;
    if (barrier?.cut.shown) points.push(barrier.cut.ends);
  }
  await world.clock.sleep(500);
  scene.isOver = true;
  await Promise.all(running);
  return { shown: points.length, wrong: await wrongIn(scene, points) };
}

test('a restore point never includes an effect without its cause, despite concurrent appends and reconfigurations', async () => {
  let shown = 0;
  for (let seed = 1; seed <= 3; seed += 1) {
    const played = await play(seed);
    expect(played.wrong, `seed ${seed}`).toEqual([]);
    shown += played.shown;
  }
  // Clients make some of the barriers fail. If all of them failed, the test would check nothing.
  expect(shown).toBeGreaterThan(2);
});

test('finds no consistent cut when a log is reconfigured before the others pause, even if its sequencer missed the seal', async () => {
  const world = await TestCluster.empty({ durability: { kind: 'majority' } });
  const [cause, effect] = await Promise.all(
    LOGS.slice(0, 2).map(async (log, index) => {
      const client = world.client({ logId: log });
      await client.create({ clusterId: CLUSTER_ID });
      // The reconfiguration moves the sequencer of the second log to the next server.
      if (index === 1) await client.reconfigure();
      const chain = await world.metaStore.get(log);
      return { log, client, sequencer: chain?.segments.at(-1)?.sequencer?.serverId };
    }),
  );
  if (cause === undefined || effect === undefined) throw new Error('two logs');
  expect(cause.sequencer).not.toBe(effect.sequencer);
  const deaf = seenThrough(world.servers, (server) =>
    around(server, (name, call) => {
      if (server.serverId === cause.sequencer && ['seal', 'close'].includes(name))
        throw new PortError('unavailable', { subject: name, message: 'lost on the way' });
      return call();
    }),
  );
  const other = world.client({ logId: cause.log, logServers: deaf });
  const logServers = seenThrough(world.servers, (server) =>
    around(server, async (name, call) => {
      if (name !== 'pause' || server.serverId !== effect.sequencer) return call();
      await world.clock.sleep(50);
      await other.reconfigure();
      expect(await other.append(payloads('cause'))).toMatchObject({ outcome: 'acknowledged' });
      expect(await effect.client.append(payloads('effect'))).toMatchObject({ outcome: 'acknowledged' });
      return call();
    }),
  );
  const { cut } = await pauseLogs(operatorOf(world, logServers));
  expect(cut).toEqual({ shown: false, because: `log ${cause.log} was reconfigured at the same time` });
});

test('reconfigures only a log that has no sequencer', async () => {
  const world = await TestCluster.empty();
  for (const log of LOGS) await world.client({ logId: log }).create({ clusterId: CLUSTER_ID });
  const versions = () => Promise.all(LOGS.map(async (log) => (await world.metaStore.get(log))?.version));
  const operator = operatorOf(world);
  // Two concurrent barriers interfere with each other, but must not cause a reconfiguration.
  const both = await Promise.all([pauseLogs(operator), pauseLogs(operator)]);
  for (const { refused } of both) await pauseLogs(operator, refused);
  expect(await versions()).toEqual([1, 1, 1, 1]);
  // Each log has its sequencer on a different server.
  const first = (await world.metaStore.get(LOGS[0] as LogId))?.segments[0]?.sequencer?.serverId ?? '';
  world.server(first).restart();
  expect((await pauseLogs(operator)).cut).toMatchObject({ shown: true });
  expect(await versions()).toEqual([2, 1, 1, 1]);
});

test('ends a log at its accepted loss, even if the sequencer is back and knows a later tail', async () => {
  const world = await TestCluster.start();
  await world.client().append(payloads('a', 'b'));
  await world.acceptLoss(1n);
  expect((await pauseLogs(operatorOf(world))).cut).toEqual({ shown: true, ends: new Map([[LOG, 1n]]) });
});
