import type { Span } from '../../../src/core/archive.ts';
import { MAX_POSITION, type ServerId } from '../../../src/core/ids.ts';
import type { Segment } from '../../../src/core/native/chain.ts';
import { readRegisters } from '../../../src/engines/native/cluster.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import { findUnreadable } from '../../../src/repository/checks/content.ts';
import { KnownDamage } from '../../../src/repository/checks/knownDamage.ts';
import { admit, backUp, repairIfCritical, retire, sealWithLoss } from './commands.ts';
import {
  beginClaim,
  checkBackup,
  checkLatest,
  type History,
  restoreAndRead,
  restoreCluster,
  restoreInPlace,
} from './oracle.ts';
import { includes, type LogSpan, outside, readAll, withoutTrimmed } from './record.ts';
import { appendToAll } from './routine.ts';
import type { Site } from './site.ts';

export type Incident = (history: History) => Promise<void>;

/** If one stripe is missing, its whole range counts as missing, although single entries can still be read. */
async function listStriped(site: Site, select: (segment: Segment) => readonly Span[]): Promise<LogSpan[]> {
  return (await readRegisters(site.metaStore.registers)).flatMap(({ logId, segments }) =>
    segments
      .filter(({ nodeset }) => nodeset[0]?.stripe !== undefined)
      .flatMap(select)
      .map((span) => ({ logId, ...span })),
  );
}

/** After an operator has consented to a loss, the clients strike what they can no longer read. */
async function strikeLost(history: History): Promise<void> {
  const { world, site, record, backup } = history;
  const given = await listStriped(site, ({ lost = [] }) => lost);
  const found = outside(await readAll(site), given);
  const lost = withoutTrimmed(record.entries, record.trims).filter((entry) => !includes(found, entry));
  for (const { logId, position } of lost) world.note('entry given up', `${logId}@${position}`);
  record.entries = record.entries.filter((entry) => includes(found, entry));
  history.backup = backup && { ...backup, entries: backup.entries.filter((entry) => includes(found, entry)) };
}

/** An earlier disk of a removed server may still hold entries, until the operator declares it destroyed. */
async function retireEarlierDisks({ world, site }: History): Promise<void> {
  const named = (await readRegisters(site.metaStore.registers)).flatMap(({ segments, retired }) =>
    segments
      .flatMap(({ nodeset, copies = [] }) => [...nodeset, ...copies])
      .filter(({ storeId }) => !retired.includes(storeId)),
  );
  for (const id of new Set(named.map(({ serverId }) => serverId)))
    if (!site.servers.has(id))
      await retire(site.open(), id, { acceptLoss: new Set(world.logIds), destroyed: true });
}

export async function acceptLosses(history: History): Promise<void> {
  await retireEarlierDisks(history);
  await verify(history.site.open(), { release: true, acceptLoss: (logs) => new Set(logs) });
  if (await repairIfCritical(history.site.open())) history.world.note('repair advised');
  await strikeLost(history);
}

export async function replaceDisks(site: Site, ids: readonly ServerId[]): Promise<void> {
  for (const id of ids) site.servers.get(id)?.wipe();
  site.world.hasLostDisks = true;
  site.startAll();
  for (const id of ids) await admit(site.open(), id);
}

/** Entries that no backup has, in a segment that has ended, become a gap if their servers are lost. */
export async function failOver(history: History): Promise<void> {
  const { world, site } = history;
  await appendToAll(history);
  for (const logId of world.logIds) await world.attempt(site.client(logId).reconfigure());
  // The positions of lost entries in the last segment are assigned again.
  if (world.rng.chance(0.4)) await appendToAll(history);
  await history.replicas.catchUp(site);
}

export async function pickNodeset({ world: { rng, logIds }, site }: History): Promise<ServerId[]> {
  const { segments } = await site.client(rng.pick(logIds)).refresh();
  return rng
    .pick(segments)
    .nodeset.map(({ serverId }) => serverId)
    .filter((id) => site.servers.has(id));
}

export const loseNodeset: Incident = async (history) => {
  const { world, site } = history;
  await failOver(history);
  await replaceDisks(site, await pickNodeset(history));
  const isRestored = world.rng.chance(0.7);
  for (const logId of world.logIds) {
    await sealWithLoss(site.open(), logId);
    await site.client(logId).reconfigure();
  }
  if (isRestored) {
    await repairIfCritical(site.open());
    for (const logId of world.logIds) await restoreAndRead(site, logId);
    // A repair can finish a partial copy only after the rest of its segment is restored.
    await repairIfCritical(site.open());
    await checkBackup(history, site);
  }
  await acceptLosses(history);
};

async function moveTo(history: History, site: Site): Promise<void> {
  await history.replicas.catchUp(history.site);
  history.site.killAll();
  history.site = site;
  history.world.hasLostDisks = true;
  await strikeLost(history);
  history.record.trims = [];
}

export const loseAllAndRestoreInPlace: Incident = async (history) => {
  const { world, site } = history;
  if (history.backup === undefined) return await loseAllAndRestorePoint(history);
  if (world.rng.chance(0.6)) await failOver(history);
  await moveTo(history, await restoreInPlace(history, site.bucket));
  world.note('total loss');
  if (world.rng.chance(0.8)) await acceptLosses(history);
};

const loseAllAndRestorePoint: Incident = async (history) => {
  const { world, site, points } = history;
  await checkLatest(history);
  const claim = points.at(-1);
  const restored = claim && (await restoreCluster(world, site.bucket, claim));
  if (restored !== undefined) await moveToRestored(history, restored);
};

/** Continues the history on a cluster that was restored from a point or a moment. */
export async function moveToRestored(history: History, restored: Site): Promise<void> {
  const { world, record } = history;
  await restored.createLogs();
  history.backup = undefined;
  await moveTo(history, restored);
  // The point may be older than a trim or an accepted loss, and bring those entries back.
  record.entries = await readAll(restored);
  history.inherited = [...record.entries];
  const losses = (await verify(restored.open())).problems.filter(({ weighs }) => weighs === 'loss');
  world.require('a restored point needs no new consent', losses.length === 0, losses[0]?.message ?? '');
  world.note('total loss');
}

/** Whatever a backup reports during an outage, it must save the entries that readers still get. */
const backUpDuringOutage: Incident = async (history) => {
  const { world, site } = history;
  if (world.rng.chance(0.5)) await failOver(history);
  await appendToAll(history);
  await world.sleep(world.rng.pick([0, 1_000]));
  for (const server of world.rng.some([...site.servers.values()], world.rng.between(1, 2))) server.kill();
  const claim = beginClaim(history);
  const striped = await listStriped(site, ({ start, end = MAX_POSITION }) => [{ from: start, to: end }]);
  const readable = outside(await readAll(site), striped);
  const isDone = await backUp(site.open());
  const entries = claim.entries.filter((entry) => isDone || includes(readable, entry));
  await restoreInPlace({ ...history, backup: { ...claim, entries } }, site.bucket.copy());
  site.startAll();
};

/** Reads the damaged objects and records the result, as a follower's background check does. */
export async function scrub({ world, site: { bucket, clusterId } }: History): Promise<void> {
  const known = await KnownDamage.read(bucket.open(), clusterId);
  for (const [key, damage] of bucket.damage) {
    if (damage.kind === 'deleted' || !key.includes(clusterId)) continue;
    const problem = await findUnreadable(bucket.open(), key);
    if (problem !== undefined) await known.add(key, problem);
    damage.knownAt = Math.min(damage.knownAt, world.scheduler.elapsed);
  }
  await known.save(clusterId, world.scheduler.now);
}

const damageObject: Incident = async (history) => {
  const { world, site } = history;
  site.bucket.damageOne(world.rng.pick(['deleted', 'rotten', 'aborted']));
  if (world.rng.chance(0.6)) await scrub(history);
};

export const INCIDENTS: readonly Incident[] = [
  loseNodeset,
  loseAllAndRestoreInPlace,
  loseAllAndRestorePoint,
  backUpDuringOutage,
  damageObject,
];
