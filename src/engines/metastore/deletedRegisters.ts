import type { MemberStatus, MetaStoreAdmin, SurvivorCopy } from './admin.ts';
import { hasOwnWrites } from './compareSurvivors.ts';
import { isReplica, type ServingCluster } from './newCluster/clusters.ts';
import { isOwnedBy, readSurvivor } from './survivors.ts';

interface Context {
  readonly admin: Pick<MetaStoreAdmin<unknown, SurvivorCopy>, 'kind' | 'read' | 'findUnnamed'>;
  readonly members: readonly MemberStatus[];
}

/**
 * Whether an etcd without registers is still the old cluster, and not one that has started empty beside its stopped members.
 * etcd lists a member as started only once it has joined this very cluster. Its disk must also hold an earlier state of
 * that cluster, because it may have joined while its volume was not mounted.
 */
export async function hasLostOnlyRegisters(
  { admin, members }: Context,
  cluster: ServingCluster,
): Promise<boolean> {
  const [first] = cluster;
  if (admin.kind !== 'etcd' || first === undefined) return false;
  if (!members.every((member) => isReplica(cluster, member))) return false;
  const stopped = members.filter(({ state }) => state === 'silent');
  const disks = (await admin.findUnnamed(stopped)).filter((one) =>
    stopped.some((member) => isOwnedBy(one, member)),
  );
  if (disks.length === 0) return true;
  const { contents: served } = await readSurvivor(admin, { origin: 'member', name: first.name });
  for (const disk of disks) {
    const { contents } = await readSurvivor(admin, disk, true);
    if (contents?.revision === undefined || served?.revision === undefined) return false;
    if (BigInt(contents.revision) > BigInt(served.revision) || hasOwnWrites(contents, served)) return false;
  }
  return true;
}
