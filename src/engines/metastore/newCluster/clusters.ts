import { grouped } from '../../../core/compare.ts';
import type { Listing, MemberStatus } from '../admin.ts';

/** The members that serve one cluster. */
export type ServingCluster = readonly MemberStatus[];

/**
 * Groups the serving members into clusters, largest first. The cluster id alone does not identify a cluster.
 * etcd derives it from the initial settings, so all members that start with a package's defaults share one id,
 * and `etcd --force-new-cluster` keeps the id of the cluster that the member leaves.
 */
export function listClusters(members: readonly MemberStatus[]): ServingCluster[] {
  const clusters = grouped(
    members.filter(({ state }) => state === 'serves'),
    (member) => {
      const voters = listMembership([member]).filter(({ isLearner }) => !isLearner);
      const ids = voters.length === 1 ? [member.name] : voters.map(({ id }) => id).sort();
      return JSON.stringify([member.clusterId, ids]);
    },
  );
  return [...clusters.values()].sort((a, b) => b.length - a.length);
}

/** The cluster's own member list. An ensemble's members are fixed, and are identified by their addresses. */
export function listMembership([member]: ServingCluster): readonly Listing[] {
  if (member === undefined) return [];
  return (
    member.listed ??
    member.peers.map((id) => ({ id, name: id, peerUrls: [id], isLearner: false, hasStarted: true }))
  );
}

/** A serving member is found by its id, because the configuration may spell its peer URL differently. */
export function findListing(cluster: ServingCluster, member: MemberStatus): Listing | undefined {
  const listed = listMembership(cluster);
  const byId = cluster.includes(member) ? listed.find(({ id }) => id === member.memberId) : undefined;
  return byId ?? listed.find(({ peerUrls }) => peerUrls.includes(member.peerUrl));
}

/** Whether the cluster has sent its data to this member, and nothing shows that the member has left it since. */
export function isReplica(cluster: ServingCluster, member: MemberStatus): boolean {
  if (member.state === 'serves') return cluster.includes(member);
  const listing = findListing(cluster, member);
  if (listing === undefined || !listing.hasStarted) return false;
  if (member.clusterId === undefined) return true;
  return member.clusterId === cluster[0]?.clusterId && member.memberId === listing.id;
}

/** Says why a serving cluster cannot be the configured MetaStore, whatever data it holds. */
export function findDefect(cluster: ServingCluster, configuredCount: number): string | undefined {
  const [member] = cluster;
  if (member === undefined) return undefined;
  if (member.lacksLogin) return 'it requires no login, although the configuration has a user';
  if (member.isStandalone) return 'it is a standalone server';
  const isSingle = listMembership(cluster).length === 1 && configuredCount > 1;
  if (!isSingle || member.peers.includes(member.peerUrl)) return undefined;
  return `its peer URL is ${member.peers.join(', ')} instead of ${member.peerUrl}`;
}
