import type { LogId, ServerId } from '../../src/core/ids.ts';
import { type Chain, lastSegment } from '../../src/core/native/chain.ts';
import { toArray } from '../../src/system/concurrency.ts';
import { MemoryMetaStore } from '../support/memory/metaStore.ts';
import { admit, start, wipe } from './faults.ts';
import { recover } from './recovery.ts';
import type { RunRecord } from './run.ts';
import type { Rng } from './sim/rng.ts';
import type { World } from './sim/world.ts';
import { expected, type Plane, pause, recordAppend, work } from './workload.ts';

/**
 * The register is copied, the log is reconfigured, the copy is restored, and the log is reconfigured again,
 * each time with different servers down. Then the MetaStore is lost, and a rebuild is planned several times,
 * again with different servers down.
 *
 * A forked log has two entries at one position, whatever a recovery does. These runs therefore end with the
 * plans, and `checkers/provenHidesNoSide.ts` checks them.
 */
export async function liveThroughRollback(world: World, plane: Plane): Promise<RunRecord> {
  const rng = world.rng('rollback');
  const all = world.serverList().map(({ serverId }) => serverId);
  const [log] = world.logIds;
  await work(world, plane, world.scenario, new Map(), 'w');
  const copied = log && world.oracle.registerAt(plane.metaStore, log);
  if (log === undefined || copied === undefined) throw new Error('the log was not created');
  const members = copied.segments.at(-1)?.nodeset.map(({ serverId }) => serverId) ?? [];

  const missedTheMove = rng.some(members, rng.between(0, members.length - 1));
  await setDown(world, missedTheMove);
  for (let n = rng.between(1, 2); n > 0; n -= 1) await moveOn(world, log, plane.metaStore);

  const registers = new MemoryMetaStore();
  await registers.compareAndSet(log, undefined, copied);
  world.addMetaStore('restored', registers);
  world.story.tell(() => `version ${copied.version} of ${log} is restored from a backup`);
  const informed = all.filter((id) => knowsOfMove(world, id, copied.version));
  await replaceSomeDisk(world, informed, rng);
  for (let n = rng.between(1, 3); n > 0; n -= 1) {
    await setDown(world, drawDown(informed, all, rng));
    await moveOn(world, log, 'restored');
  }

  world.addMetaStore('rebuilt');
  for (let n = 0; n < PLANS; n += 1) {
    await setDown(world, drawDown(informed, all, rng));
    await planOnly(world, `op${n}`);
  }
  await readThroughOldRegister(world, copied);
  return { world, recoveries: [], aftermath: undefined, content: new Map(), plane: undefined };
}

const PLANS = 3;

/**
 * Usually picks the servers that know of the reconfiguration, because the log can fork unnoticed only while
 * they are down.
 */
function drawDown(informed: readonly ServerId[], all: readonly ServerId[], rng: Rng): ServerId[] {
  if (rng.chance(0.6)) return [...informed];
  return rng.chance(0.6) ? informed.filter(() => rng.chance(0.7)) : all.filter(() => rng.chance(0.3));
}

function knowsOfMove(world: World, id: ServerId, copiedVersion: number): boolean {
  const { descriptors, loglets } = world.server(id).disk;
  return [
    ...descriptors.values(),
    ...[...loglets.values()].flatMap(({ close }) => close?.successor ?? []),
  ].some(({ chainVersion }) => chainVersion > copiedVersion);
}

async function replaceSomeDisk(world: World, servers: readonly ServerId[], rng: Rng): Promise<void> {
  if (servers.length === 0 || !rng.chance(0.2)) return;
  const id = rng.pick(servers);
  wipe(world, id);
  start(world, id);
  if (rng.chance(0.7)) await admit(world, id);
}

/** Stops exactly these servers, and waits until no message is in flight. */
async function setDown(world: World, down: readonly ServerId[]): Promise<void> {
  world.story.tell(() => `down: ${down.join(', ') || 'none'}`);
  for (const server of world.serverList()) {
    if (down.includes(server.serverId)) server.kill();
    else start(world, server.serverId);
  }
  await pause(world, 3_000);
}

/**
 * A new client, without a cached chain, reconfigures the log and appends to it. Either step may be refused.
 */
async function moveOn(world: World, log: LogId, metaStore: string): Promise<void> {
  const process = world.process('mover');
  const client = world.client(log, { metaStore, process, mayReconfigure: false });
  const { nodesetSize } = world.scenario;
  const rng = world.rng(process.name);
  const running = world.serverList().filter(({ running, disk }) => running && disk.server.generation);
  const servers = rng.some(running, nodesetSize).map(({ serverId }) => serverId);
  await expected(world, async () => {
    await client.reconfigure({ servers });
    const text = `${process.name}/moved`;
    recordAppend(world, log, [text], await client.append([new TextEncoder().encode(text)]));
  });
}

/** A new client may fail, but must not stop early while a server knows that the log has continued. */
async function readThroughOldRegister(world: World, old: Chain): Promise<void> {
  const { logId } = old;
  const { logletId } = lastSegment(old);
  await setDown(world, []);
  const [close] = world.serverList().flatMap(({ disk }) => disk.loglets.get(logletId)?.close ?? []);
  if (close === undefined) return;
  const registers = new MemoryMetaStore();
  await registers.compareAndSet(logId, undefined, old);
  world.addMetaStore('restored again', registers);
  const process = world.process('reader');
  const client = world.client(logId, { metaStore: 'restored again', process, mayReconfigure: false });
  await expected(world, async () => {
    const end = ((await toArray(client.readWhole())).flat().at(-1)?.position ?? -1n) + 1n;
    if (end <= close.end && close.end < world.oracle.ackedTail(logId))
      world.oracle.violate('a read does not end early', `log ${logId} was read up to ${end}`);
  });
}

async function planOnly(world: World, operator: string): Promise<void> {
  await recover(world, {
    operator,
    into: 'rebuilt',
    caches: new Map(),
    consents: false,
    oldMetaStoreDestroyed: true,
    planOnly: true,
    isolate: () => {},
  });
}
