import { clusterId, type LogId } from '../../../src/core/ids.ts';
import { verifyPoint } from '../../../src/engines/native/observe/verifyPoint.ts';
import { findPointToRestore } from '../../../src/engines/native/restore/choosePoint.ts';
import { clusterKey, RestorePoints } from '../../../src/repository/restorePoints.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import type { MomentClaim } from './archive/moments.ts';
import type { Bucket, Damage } from './bucket.ts';
import { admit, rebuildWithLoss, restoreLog, restorePoint } from './commands.ts';
import {
  type ClientRecord,
  includes,
  type KnownEntry,
  outside,
  readAll,
  type Trim,
  withoutTrimmed,
} from './record.ts';
import type { Replicas } from './replicas.ts';
import { Site } from './site.ts';
import type { BackupWorld } from './world.ts';

/** The entries that a command must be able to restore once it has reported success. */
export interface Claim {
  readonly beganAt: number;
  /** The entries that were acknowledged before the command began. */
  readonly entries: readonly KnownEntry[];
}

export interface PointClaim extends Claim {
  readonly id: string;
  readonly clusterId: string;
  /** The trims that were requested before the point's moment. */
  readonly trims: readonly Trim[];
}

/** The state that the steps of a run share. */
export interface History {
  readonly world: BackupWorld;
  readonly record: ClientRecord;
  readonly replicas: Replicas;
  site: Site;
  /** The last successful data backup of this cluster in the current repository. */
  backup: Claim | undefined;
  /** The points in the current repository, oldest first. */
  points: PointClaim[];
  /** The archived moments that have been listed so far, by id. */
  readonly moments: Map<string, MomentClaim>;
  /** The entries that this cluster got from a point of another one. */
  inherited: readonly KnownEntry[];
}

export function beginClaim({ world, record }: History): Claim {
  return { beganAt: world.scheduler.elapsed, entries: [...record.entries] };
}

export function requireEntries(
  world: BackupWorld,
  invariant: string,
  { owed, found }: { readonly owed: readonly KnownEntry[]; readonly found: readonly KnownEntry[] },
): void {
  const missing = owed.filter((entry) => !includes(found, entry));
  const names = missing.map(({ logId, position }) => `${logId}@${position}`);
  world.require(invariant, missing.length === 0, `these entries are missing: ${names.join(' ')}`);
}

/** Damage that was already known when a command began does not excuse that command. */
function listLaterDamage({ damage }: Bucket, { beganAt }: Claim): Damage[] {
  return [...damage.values()].filter(({ knownAt }) => knownAt > beganAt);
}

/** Checks that a site on which the logs were restored has everything that the last data backup owes. */
export async function checkBackup({ world, record, backup }: History, site: Site): Promise<void> {
  if (backup === undefined) return;
  const untrimmed = withoutTrimmed(backup.entries, record.trims);
  const owed = outside(untrimmed, listLaterDamage(site.bucket, backup));
  requireEntries(world, 'a data backup holds what was acknowledged', { owed, found: await readAll(site) });
  world.note('backup restored');
}

/** With the operator's consent to any loss, a restore must succeed, and its report must be true. */
export async function restoreAndRead(site: Site, logId: LogId): Promise<void> {
  const { world } = site;
  const read = async () => {
    for (const span of await restoreLog(site.open(), logId, true))
      await toArray(site.client(logId).read(span));
    return true;
  };
  world.require('restored entries can be read', (await world.attempt(read())) === true, `in ${logId}`);
}

/** `latest` must not select a point of a replaced cluster if the current one has backed up anything newer. */
export async function checkLatest({
  world,
  site,
  points,
  backup,
  inherited,
  record,
}: History): Promise<void> {
  const hasPoint = points.some(({ clusterId }) => clusterId === site.clusterId);
  const saved = outside(withoutTrimmed(backup?.entries ?? [], record.trims), [
    ...site.bucket.damage.values(),
  ]);
  if (!hasPoint && saved.every((entry) => includes(inherited, entry))) return;
  const target = clusterId(world.process('init').random.uuid());
  const find = (from?: string) =>
    findPointToRestore(new RestorePoints(site.bucket.open()), 'latest', target, { from });
  // A new configuration is asked about a recent replacement, which must then be the last of the choices.
  const chosen = await world.attempt(
    find().catch((error) => {
      if (error.histories === undefined) throw error;
      return find(error.histories.at(-1).clusterId);
    }),
  );
  const isRight = chosen === undefined ? !hasPoint : clusterKey(chosen.point.cluster) === site.clusterId;
  world.require('latest is the latest backup', isRight, `it selects ${chosen?.point.id ?? 'no point'}`);
}

/** Runs the playbook `restore-in-place` on empty disks, and checks the result. */
export async function restoreInPlace(history: History, bucket: Bucket): Promise<Site> {
  const { world } = history;
  const site = new Site(world, bucket, history.site);
  const admitAll = async () => {
    for (const id of site.servers.keys()) await admit(site.open(), id);
    return true;
  };
  const isAdmitted = await world.attempt(admitAll());
  await rebuildWithLoss(site.open(), world.logIds);
  if (isAdmitted !== true) {
    // If the chains name only an earlier disk of a retired server, `admit` asks for the rebuild first.
    world.require('new disks are admitted after a total loss', world.hasLostDisks, 'admit refused');
    await admitAll();
    for (const logId of world.logIds) await site.client(logId).reconfigure();
    world.note('disks admitted after the rebuild');
  }
  for (const logId of world.logIds) await restoreAndRead(site, logId);
  await checkBackup(history, site);
  return site;
}

/** Restores a point into a new cluster, and checks the result. Returns `undefined` if the restore fails. */
export async function restoreCluster(
  world: BackupWorld,
  bucket: Bucket,
  claim: PointClaim,
): Promise<Site | undefined> {
  const site = new Site(world, bucket);
  if (world.rng.chance(0.15)) {
    const killed = world.process('restore');
    killed.killAtCall(world.rng.between(20, 80), true);
    await killed.whileAlive(world.attempt(restorePoint(site.open(killed), claim.id)));
    await world.sleep(20);
  }
  if ((await world.attempt(restorePoint(site.open(), claim.id))) !== true) {
    const isExcused = listLaterDamage(bucket, claim).length > 0 && (await isRightlyReported(site, claim));
    world.require('a restore point can be restored', isExcused, `${claim.id} cannot be restored`);
    world.note('damaged point refused');
    return undefined;
  }
  const found = await readAll(site);
  // A trim follows its checkpoint. If the log ends before the checkpoint, the trim came after the moment.
  const trims: Trim[] = [];
  for (const trim of claim.trims) {
    const { logId, position } = trim.checkpoint;
    const isGivenUp = trim.requestedAt < claim.beganAt && !includes(claim.entries, trim.checkpoint);
    if (isGivenUp || position < (await site.client(logId).checkTail()).tail) trims.push(trim);
  }
  const owed = withoutTrimmed(claim.entries, trims);
  requireEntries(world, 'a restore point holds what was acknowledged', { owed, found });
  world.note('point restored');
  return site;
}

/** Whether a verification reports the point, and some damage has not been made good by a later backup. */
async function isRightlyReported(site: Site, { id }: PointClaim): Promise<boolean> {
  const { archive, reporter } = site.open();
  const points = new RestorePoints(archive.repository);
  const ref = (await points.list()).find((one) => one.id === id);
  if (ref === undefined) return false;
  const { point } = await points.read(ref);
  const isReplaced = [...site.bucket.damage].every(([key, { logId }]) =>
    site.bucket.isReplaced(key, point.logs.find((log) => log.logId === logId)?.from ?? 0n),
  );
  return !isReplaced && (await verifyPoint(points, ref, reporter)).problems.length > 0;
}
