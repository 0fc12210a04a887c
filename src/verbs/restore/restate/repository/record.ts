import { attempt, isPortError, reasonOf } from '../../../../core/errors.ts';
import { saveSet, takeSet } from '../../../../engines/restate/backup/registerSets.ts';
import { readClusterTime } from '../../../../engines/restate/client/clusterClock.ts';
import type { RestateContext } from '../../../../engines/restate/context.ts';
import { writeUnlisted } from '../../../../engines/restate/moments/unlisted.ts';
import { writeOrigin } from '../../../../repository/restate/bases/origins.ts';
import type { SetBackups } from '../../../../repository/restate/registerSets.ts';
import type { Reporter } from '../../../../system/ports.ts';
import type { RestoreClusterPlan } from './plan.ts';

/**
 * The steps of a restore that write to the repository. A recovery account often may only read it, so a
 * failure here does not stop the restore. The functions return whether the repository was written.
 */

interface Recording extends RestateContext {
  readonly plan: RestoreClusterPlan;
  readonly backups: SetBackups;
  readonly reporter: Reporter;
}

export async function recordOrigin(input: Recording, fingerprint: string): Promise<boolean> {
  const { plan, backups, cluster, partitionSnapshots, clock, reporter } = input;
  const source = { fingerprint: plan.source.fingerprint, at: plan.at };
  const restoredAt = await readClusterTime({ cluster, clock });
  const origin = { fingerprint, replaces: plan.cluster.id, source, restoredAt };
  const failure = await attempt(() => writeOrigin(backups.repository, origin));
  if (!isPortError(failure)) return true;
  reporter.warn(`Cannot write to ${backups.repository.url}: ${reasonOf(failure)} The restore continues.`);
  if (partitionSnapshots !== undefined) await writeOrigin(partitionSnapshots, origin);
  await recordUnlisted(input, fingerprint);
  return false;
}

export async function recordUnlisted(
  { partitionSnapshots, plan }: Recording,
  fingerprint: string,
): Promise<void> {
  const addresses = plan.nodes.map(({ address }) => address);
  if (partitionSnapshots !== undefined)
    await writeUnlisted(partitionSnapshots, BigInt(fingerprint), addresses);
}

export async function backUp(
  { cluster, name, backups, reporter }: Omit<Recording, 'plan'>,
  fingerprint: string,
): Promise<boolean> {
  const expected = { name, fingerprint: BigInt(fingerprint) };
  const taken = await takeSet(cluster, expected);
  const failure = await attempt(() => saveSet({ cluster, backups, expected }, taken));
  if (isPortError(failure)) reporter.warn(`The registers were not backed up: ${reasonOf(failure)}`);
  return !isPortError(failure);
}
