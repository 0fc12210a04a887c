import { DAY_MS, HOUR_MS } from '../../../../../src/core/quantities.ts';
import { append, appendToAll } from '../../routine.ts';
import { type Backup, check, checkStep, type Estate, type Generation, type Step } from './estate.ts';
import { deriveSigningKey } from './keys.ts';
import { follow, type Outcome, revoke, run } from './product.ts';
import { findLoss } from './rules.ts';

/** The work of applications, followers and scheduled commands. */

const NEW_BACKUP = 'a backup that reports success restores';
const CAN_BACK_UP = 'a cluster that has its entries can be backed up';

/** A follower merges the objects of a loglet once it has 32 small ones. */
const SMALL_OBJECTS = 33;

export function describeFailure(verb: string, { exit, error }: Outcome): string | undefined {
  return exit === 0 ? undefined : `${verb} ${error ? `fails: ${error.message}` : `exits with ${exit}`}`;
}

export async function appendEntries({ world }: Estate, { site, record }: Generation): Promise<void> {
  await appendToAll({ world, site, record });
  await world.sleep(10);
}

interface Following {
  /** With this, the follower checks the repository every second, and runs for at least this long. */
  readonly checksForMs?: number;
  /** Happens once the follower has reported its health. */
  readonly meanwhile?: () => Promise<unknown>;
  /** The bucket gets nothing of what the follower writes when it is stopped, so its period stays open. */
  readonly isKilled?: boolean;
}

/** Runs the follower until it reports health. No follower runs in between, so that days can pass at no cost. */
export async function archive(
  estate: Estate,
  cluster: Generation,
  { checksForMs, meanwhile, isKilled }: Following = {},
) {
  const { world } = estate;
  const follower = follow(cluster.site, checksForMs ? { verifyEvery: '1s' } : {});
  const awaitHealth = async () => {
    const until = world.scheduler.now + 20_000;
    while (!follower.isHealthy() && world.scheduler.now < until) await world.sleep(50);
  };
  await awaitHealth();
  await meanwhile?.();
  await world.sleep(checksForMs ?? 0);
  await awaitHealth();
  const isHealthy = follower.isHealthy();
  const at = world.scheduler.now;
  const before = isKilled && estate.access.store.copy();
  const { error } = await follower.stop();
  if (before) estate.access.store.revertTo(before);
  if (!isHealthy && (await replaceLostPoint(estate, cluster))) return await archive(estate, cluster);
  const problem = isHealthy
    ? undefined
    : `the follower of ${cluster.label} is unhealthy. ${error?.message ?? ''}`;
  if (checkStep(estate, CAN_BACK_UP, problem)) await addBackup(estate, { cluster, at, state: 'retained' });
}

/** A follower rightly raises an alarm while the newest restore point is lost, so the operator creates another. */
async function replaceLostPoint(estate: Estate, cluster: Generation): Promise<boolean> {
  const point = estate.backups.findLast((backup) => backup.cluster === cluster && backup.name !== undefined);
  if (!estate.access.store.wasHarmed || point === undefined) return false;
  if ((await findLoss(estate, point)) === undefined) return false;
  await namePoint(estate, cluster);
  return !estate.isOver && estate.backups.at(-1).state === 'retained';
}

async function addBackup(estate: Estate, backup: Backup): Promise<void> {
  // A moment may include the entries of the following 1.1 seconds.
  await estate.world.sleep(1_200);
  estate.backups.push(backup);
  backup.cluster.backedUpAt = backup.at;
  // In an unharmed bucket, the samples of the second rule are enough.
  if (!estate.access.store.wasHarmed) return;
  const problem = await findLoss(estate, backup);
  if (!estate.access.store.hasUnseenRot) check(estate, NEW_BACKUP, problem);
}

export async function work(estate: Estate, cluster = estate.production): Promise<void> {
  await appendEntries(estate, cluster);
  await archive(estate, cluster);
}

export const appendOnly: Step = (estate) => appendEntries(estate, estate.production);

/** A single backup must be as restorable as a follower's. */
export async function backUpData(estate: Estate, cluster: Generation): Promise<boolean> {
  const problem = describeFailure('backup', await run(cluster.site, 'backup', { data: true }));
  if (!checkStep(estate, CAN_BACK_UP, problem)) return false;
  await addBackup(estate, { cluster, at: estate.world.scheduler.now, state: 'retained' });
  return true;
}

export async function namePoint(estate: Estate, cluster = estate.production): Promise<void> {
  const name = `point-${estate.backups.length}`;
  await appendEntries(estate, cluster);
  const problem = describeFailure(
    'restore-point create',
    await run(cluster.site, 'restore-point create', { name }),
  );
  if (checkStep(estate, CAN_BACK_UP, problem))
    await addBackup(estate, { cluster, name, at: estate.world.scheduler.now, state: 'retained' });
}

/** The application appends a checkpoint to each log, and trims some or all of the entries before it. */
export async function trim(estate: Estate, cluster = estate.production): Promise<void> {
  const { rng, logIds, scheduler } = estate.world;
  await appendEntries(estate, cluster);
  for (const logId of logIds) {
    const { position } = cluster.record.entries.findLast((entry) => entry.logId === logId);
    const to = rng.chance(0.5) ? position : BigInt(rng.between(0, Number(position)));
    cluster.trims.push({ logId, to, at: scheduler.now });
    await cluster.site.client(logId).trim(to);
  }
  await archive(estate, cluster);
}

/** After three days, the locks of all objects have ended. */
export const waitDays: Step = ({ world }) => world.sleep(3 * DAY_MS);

/** A prune counts ages from the newest chain snapshot, so the logs are reconfigured first. */
export async function prune(estate: Estate, cluster = estate.production, days = 1): Promise<void> {
  const { world, backups } = estate;
  for (const logId of world.logIds) await cluster.site.client(logId).reconfigure();
  await work(estate, cluster);
  if (estate.isOver) return;
  const expiry = world.scheduler.now - days * DAY_MS;
  for (const backup of backups) {
    const mayExpire = [cluster, ...cluster.replaced].includes(backup.cluster) && backup.name === undefined;
    if (mayExpire && backup.at < expiry && backup.state === 'retained') backup.state = 'expired';
  }
  const values = { data: true, keep: '1', olderThan: `${days}d`, apply: true };
  const { result, error } = await run(cluster.site, 'backups prune', values);
  check(estate, 'a prune ends without an error', error?.message);
  if (result?.sources?.some(({ deleted }) => deleted.length > 0)) world.note('replaced cluster pruned');
  if (result?.logs.some(({ data }) => data?.length > 0)) world.note('own entries pruned');
}

/** A quiet log gets one small object from each scheduled `backup`. */
async function trickle(estate: Estate, objects: number): Promise<void> {
  const { world, production } = estate;
  const { site, record } = production;
  const [logId] = world.logIds;
  const client = site.client(logId);
  for (let n = 0; n < objects && !estate.isOver; n += 1) {
    await append({ world, site, record }, { client, logId }, [`small/${world.process('append').name}`]);
    await world.sleep(10);
    await backUpData(estate, production);
  }
}

/** Leaves a few objects fewer than a merge needs, in a loglet of their own. */
export const storeSmallObjects: Step = async (estate) => {
  await estate.production.site.client(estate.world.logIds[0]).reconfigure();
  await trickle(estate, SMALL_OBJECTS - 3);
};

export const storeMoreSmallObjects: Step = (estate) => trickle(estate, 3);

/** The follower merges small objects, and deletes them once the merged one is an hour old. */
export const merge: Step = async (estate) => {
  const { world, access, production } = estate;
  await archive(estate, production, { checksForMs: 2_500 });
  await world.sleep(2 * HOUR_MS);
  const before = listDataObjects(estate).length;
  await archive(estate, production, { checksForMs: 2_500 });
  if (!access.store.hasLocks && listDataObjects(estate).length < before) world.note('merged objects deleted');
};

export function listDataObjects({ access }: Estate): string[] {
  return access.store.list('clusters/').filter((name) => /\.entries(\.|$)/.test(name));
}

/** The steps that `keys rotate` prints. If the revocation does not succeed, the old key stays trusted. */
export const rotateKey: Step = async (estate) => {
  const { world, access, production, staleKeys } = estate;
  const { keys } = access;
  if (keys === undefined) return;
  const next = deriveSigningKey(`${world.seed}/${staleKeys.length + 1}`);
  staleKeys.push(keys);
  access.keys = { ...keys, trusted: [...keys.trusted, next] };
  const outcomes: Outcome[] = [];
  for (const old of keys.trusted) outcomes.push(await revoke(production.site, old));
  const isRevoked = outcomes.every(({ exit }) => exit === 0);
  if (isRevoked) access.keys = { ...keys, trusted: [next] };
  world.note(isRevoked ? 'key revoked' : 'revocation refused');
  await run(production.site, 'backup', { data: false });
};

/** The steps that `keys rotate --encryption` prints. */
export const rotateIdentity: Step = async ({ world, access, production, staleKeys }) => {
  const { keys } = access;
  if (keys === undefined) return;
  staleKeys.push(keys);
  access.keys = { ...keys, identity: keys.identity + 1 };
  world.note('identity rotated');
  await run(production.site, 'backup', { data: false });
};
