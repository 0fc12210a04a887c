import { assess } from '../../../../src/commands/assess/native.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import type { SimProcess } from '../../sim/simProcess.ts';
import { repair } from '../commands.ts';
import type { Site } from '../site.ts';

/**
 * Stops one server at a random call of a restore, with its disk intact. The result starts it if it is still down, lets the
 * operator follow the advice of `assess`, and checks that every segment has its configured copies.
 */
export function restartServer(site: Site, process: SimProcess): () => Promise<void> {
  const { world } = site;
  const { rng } = world;
  const server = rng.pick([...site.servers.values()]);
  const step = rng.pick([/^provision/, /^seal/, /^repair/, /^repair/]);
  const awayMs = rng.pick([300, 3_000, 40_000, Infinity, Infinity]);
  let calls = rng.between(1, 6);
  let restarted: Promise<void> | undefined;
  process.beforeCall = (what) => {
    if (!step.test(what) || --calls > 0) return;
    process.beforeCall = undefined;
    server.kill();
    if (awayMs < Infinity) restarted = world.sleep(awayMs).then(() => server.restart());
    world.note(awayMs < Infinity ? 'server restarted during a restore' : 'server down during a restore');
  };
  return async () => {
    const away = server.running ? undefined : server;
    await requireOneAttempt(site, away);
    await restarted;
    site.startAll();
    const cluster = site.open();
    const { nodesetSize } = cluster.policy;
    const before = await assess(cluster);
    const isWhole = before.logs.every(({ segments }) => segments[0].nodeset.length === nodesetSize);
    world.require(
      'a restore waits for a server that returns',
      isWhole || awayMs === Infinity,
      `${awayMs} ms`,
    );
    if (before.findings.some(({ next }) => next?.verb === 'repair')) await repair(cluster);
    await requireCopies(site);
    // A discarded copy endangers nothing, so `assess` does not ask for this repair.
    await repair(cluster);
    await requireOneAttempt(site);
  };
}

async function listCopies(server) {
  return (await toArray(server.inventory())).flatMap(({ state }) => state ?? []);
}

async function requireOneAttempt(site: Site, away?: unknown): Promise<void> {
  const { metaStore } = site.open();
  for (const server of site.servers.values())
    for (const { descriptor } of server === away ? [] : await listCopies(server)) {
      const { segments } = await metaStore.get(descriptor.logId);
      const isDiscarded = descriptor.restored !== undefined && segments[0].logletId !== descriptor.logletId;
      site.world.require('a restore leaves no discarded copy', !isDiscarded, server.serverId);
    }
}

async function requireCopies(site: Site): Promise<void> {
  const { metaStore, policy } = site.open();
  const copies = (await Promise.all([...site.servers.values()].map(listCopies))).flat();
  for (const logId of await metaStore.list())
    for (const { logletId, start, end } of (await metaStore.get(logId)).segments) {
      if (start === end) continue;
      const { length } = copies.filter(
        ({ descriptor, localTail }) => descriptor.logletId === logletId && localTail >= (end ?? start),
      );
      const detail = `${logletId} of log ${logId} has ${length}`;
      site.world.require('every segment gets its configured copies', length >= policy.nodesetSize, detail);
    }
}
