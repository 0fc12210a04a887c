import type { LogId, Position } from '../../src/core/ids.ts';
import { pauseLogs } from '../../src/engines/native/backup/moment.ts';
import type { World } from './sim/world.ts';
import { type Actor, act, expected, type Plane, pause, recordAppend } from './workload.ts';

const GOSSIPS = 3;

/**
 * Clients read one log and append to another while an operator creates restore points (protocol §10). For
 * every entry, the oracle records what its writer had seen. `pointsAreConsistent` checks that each restore
 * point with the entry also contains those positions.
 */
export async function pointsAmidGossip(world: World, plane: Plane, rounds: number): Promise<void> {
  const talk: Plane = { metaStore: plane.metaStore, stopped: false };
  const [anyLog] = world.logIds;
  if (anyLog === undefined) return;
  const gossips = Array.from({ length: GOSSIPS }, (_, n) =>
    act(world, `gossip${n}`, anyLog, (actor) => gossip(actor, talk)),
  );
  const rng = world.rng('points');
  let refused: Awaited<ReturnType<typeof pauseLogs>>['refused'] = new Set();
  for (let round = 0; round < rounds; round += 1) {
    await pause(world, rng.next() * 200);
    const process = world.process('points');
    // Some logs are paused long after the others.
    for (const { serverId } of rng.some(world.serverList(), rng.between(0, world.servers.size - 1)))
      world.network.stretch(process.name, serverId, rng.next() * 300);
    const beganAt = world.scheduler.elapsed;
    await expected(world, async () => {
      const barrier = await pauseLogs(world.cluster(process, plane.metaStore), refused);
      const { cut } = barrier;
      ({ refused } = barrier);
      world.story.tell(() => (cut.shown ? 'a restore point is shown' : `no restore point: ${cut.because}`));
      if (cut.shown) world.oracle.points.push({ ends: cut.ends, beganAt });
    });
  }
  talk.stopped = true;
  await Promise.all(gossips);
}

async function gossip({ world, process, rng }: Actor, plane: Plane): Promise<void> {
  const seen = new Map<LogId, Position>();
  const see = (log: LogId, position: Position): void => {
    if (position >= (seen.get(log) ?? 0n)) seen.set(log, position);
  };
  const clients = world.logIds.map((log) => ({
    log,
    client: world.client(log, { metaStore: plane.metaStore, process }),
  }));
  for (let n = 0; !plane.stopped; n += 1) {
    const { log: from, client: source } = rng.pick(clients);
    const { log: to, client: target } = rng.pick(clients);
    await expected(world, async () => {
      const { tail } = await source.checkTail();
      if (tail === 0n) return;
      for await (const entry of source.read({ from: tail - 1n })) {
        world.oracle.serve(from, entry, process.name);
        see(from, entry.position);
      }
    });
    const text = `${process.name}/${n}`;
    world.oracle.seenBefore.set(text, new Map(seen));
    await expected(world, async () => {
      const result = await target.append([new TextEncoder().encode(text)]);
      recordAppend(world, to, [text], result);
      if (result.outcome === 'acknowledged') for (const position of result.positions) see(to, position);
    });
    await pause(world, rng.next() * 40);
  }
}
