import type { DrError } from '../../src/core/errors.ts';
import type { LogId, Position } from '../../src/core/ids.ts';
import { cacheAtHand, mustEndHealthy } from './advice.ts';
import type { Aftermath } from './disaster.ts';
import { admit, start } from './faults.ts';
import { isEarlier } from './oracle/generations.ts';
import { type Recovery, recover } from './recovery.ts';
import type { RunRecord } from './run.ts';
import { CALM } from './sim/network.ts';
import type { World } from './sim/world.ts';
import { type Caches, expected, pause, readAll } from './workload.ts';

/**
 * Heals the world, so that every server with a disk responds and no link is cut. Then reads each log, which
 * must match what was reported about it.
 */
export async function finish(
  world: World,
  run: {
    readonly recoveries: Recovery[];
    readonly aftermath: Aftermath | undefined;
    readonly caches: Caches;
  },
): Promise<RunRecord> {
  await heal(world);
  const { recoveries, aftermath } = run;
  const plane = world.scenario.advised ? await advisedPlane(world, run) : await finalPlane(world, run);
  const content = new Map<LogId, ReadonlyMap<Position, string>>();
  if (plane !== undefined) {
    for (const log of world.logIds) {
      const read = await readFinally(world, log, plane);
      if (read !== undefined) content.set(log, read);
    }
  }
  return { world, recoveries, aftermath, content, plane };
}

async function heal(world: World): Promise<void> {
  world.story.tell(() => 'everything is healed');
  world.scenarioOver = true;
  world.network.healAll();
  world.network.weather = CALM;
  world.repository.down = false;
  world.repository.heal();
  world.kept.clear();
  // Waits for late messages to arrive, and for sequencers to notice that they are alone.
  await pause(world, 12_000);
  for (const { serverId } of world.serverList()) start(world, serverId);
  // In an advised run, `assess` must tell the operator to fence and admit the returning servers.
  if (world.scenario.advised) return;
  // A returning server is fenced before anything else (protocol §5.7).
  const generation = world.greatestGeneration();
  for (const server of world.serverList()) {
    if (!server.running) continue;
    await admit(world, server.serverId);
    await server.adopt(generation).catch(() => undefined);
  }
}

/**
 * With all servers back, the operator follows the advice until nothing is proposed. The old MetaStore is shut
 * down if it survived.
 */
async function advisedPlane(
  world: World,
  { recoveries, aftermath, caches }: Parameters<typeof finish>[1],
): Promise<string> {
  const metaStore = aftermath?.into[0] ?? 'metastore';
  if (metaStore !== 'metastore') world.metaStore('metastore').down = true;
  await mustEndHealthy(world, {
    name: 'advised',
    metaStore,
    chainCache: await cacheAtHand(world, caches),
    recoveries,
    consents: true,
    oldMetaStoreDestroyed: true,
    isolate: () => {},
  });
  return metaStore;
}

/** Returns the MetaStore of the last completed recovery, or the old MetaStore if no recovery completed. */
async function finalPlane(
  world: World,
  {
    recoveries,
    aftermath,
    caches,
  }: { recoveries: Recovery[]; aftermath: Aftermath | undefined; caches: Caches },
): Promise<string | undefined> {
  const winner = lastDone(recoveries);
  if (winner !== undefined && isWhole(world, winner.into)) return winner.into;
  const begun = recoveries.some((one) => one.plan !== undefined);
  if (aftermath === undefined || (aftermath.oldAlive && !begun)) return 'metastore';
  // With all servers back, the operator tries once more. If the old MetaStore survived and no chain was
  // rebuilt elsewhere, the recovery writes into it.
  const into =
    aftermath.oldAlive && !world.oracle.installed.some((one) => one.metaStore === 'rebuilt')
      ? 'metastore'
      : 'rebuilt';
  const { recovery } = await recover(world, {
    operator: 'last',
    into,
    caches,
    consents: false,
    oldMetaStoreDestroyed: !aftermath.oldAlive,
    isolate: () => {},
  });
  recoveries.push(recovery);
  const isRight = recovery.plan?.logs.every((log) => log.decision === 'nothing to do');
  return recovery.results !== undefined || isRight === true ? into : undefined;
}

function lastDone(recoveries: readonly Recovery[]): Recovery | undefined {
  return recoveries
    .filter((one) => one.results !== undefined)
    .sort((a, b) => (a.plan && b.plan && isEarlier(a.plan.generation, b.plan.generation) ? -1 : 1))
    .at(-1);
}

/** A plan that knew only some of the logs leaves the others to the next recovery. */
function isWhole(world: World, metaStore: string): boolean {
  return world.logIds.every((log) => world.oracle.registerAt(metaStore, log) !== undefined);
}

async function readFinally(
  world: World,
  log: LogId,
  plane: string,
): Promise<Map<Position, string> | undefined> {
  const process = world.process('final');
  const client = world.client(log, { metaStore: plane, process });
  const content = new Map<Position, string>();
  let hasBegun = false;
  let error = await expected(world, async () => {
    await client.checkTail({ finish: true });
    hasBegun = true;
    await readAll(world, log, client, process.name, { into: content });
  });
  // Entries after a hole matter as much as those before it, so the read continues past each hole.
  for (let from = behind(error); from !== undefined; from = behind(error)) {
    const next = from;
    world.finalHoles.set(log, [...(world.finalHoles.get(log) ?? []), { from: holeOf(error), to: next }]);
    error = await expected(world, () =>
      readAll(world, log, client, process.name, { from: next, into: content }),
    );
  }
  world.finalErrors.set(log, error);
  world.story.tell(
    () =>
      `${log} at last: ` +
      `${content.size} entries${error === undefined ? '' : `, ${error.code} ${error.message}`}`,
  );
  return hasBegun ? content : undefined;
}

function holeOf(error: DrError | undefined): Position {
  const { first, position } = error?.context ?? {};
  return first === undefined ? BigInt(String(position)) : 0n;
}

/**
 * The position at which a reader resumes after an error about a lost or trimmed position. A trimmed position
 * can be requested because an old register may place the start of the log too early.
 */
function behind(error: DrError | undefined): Position | undefined {
  if (error?.code === 'E_TRIMMED') return BigInt(String(error.context.trimPoint));
  if (error?.code !== 'E_POSITIONS_LOST') return undefined;
  const { first, position } = error.context;
  if (first !== undefined) return BigInt(String(first));
  return position === undefined ? undefined : BigInt(String(position)) + 1n;
}
