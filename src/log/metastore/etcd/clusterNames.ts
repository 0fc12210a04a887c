import { grouped } from '../../../core/compare.ts';

/** The ids in a member's status. `leader` is absent if the member has none, or does not tell this user. */
export interface Identity {
  readonly clusterId: string;
  readonly memberId: string;
  readonly leader?: string;
}

export function toIdentity(status: {
  readonly header: { readonly cluster_id: string; readonly member_id: string };
  readonly leader?: string;
}): Identity {
  const { header, leader = '0' } = status;
  return { clusterId: header.cluster_id, memberId: header.member_id, ...(leader !== '0' && { leader }) };
}

type ListMembers = (endpoint: string) => Promise<{
  readonly members: readonly { readonly ID: string; readonly clientURLs: readonly string[] }[];
}>;

/**
 * Tells apart the clusters that share an id, and returns a name such as `ID/2` for each of their endpoints.
 * All members that start with a package's defaults get the same ids, and `etcd --force-new-cluster` keeps them.
 *
 * A repeated member id may also be a second address of one member, and two leaders may be an election. The
 * member lists decide, and are read only in these two cases.
 */
export async function nameClusters(
  identities: ReadonlyMap<string, Identity>,
  listMembers: ListMembers,
): Promise<ReadonlyMap<string, string>> {
  const names = new Map<string, string>();
  for (const [clusterId, answers] of grouped([...identities], ([, identity]) => identity.clusterId)) {
    const memberIds = new Set(answers.map(([, { memberId }]) => memberId));
    const leaders = new Set(answers.flatMap(([, { leader }]) => leader ?? []));
    if (memberIds.size === answers.length && leaders.size <= 1) continue;
    const lists = await Promise.all(
      answers.map(([endpoint]) =>
        listMembers(endpoint).then(
          ({ members }) => [{ endpoint, list: members.map(({ ID, clientURLs }) => `${ID} ${clientURLs}`) }],
          () => [],
        ),
      ),
    );
    const clusters = [...grouped(lists.flat(), ({ list }) => list.sort().join('\n')).values()];
    if (clusters.length <= 1) continue;
    for (const [index, cluster] of clusters.entries())
      for (const { endpoint } of cluster) names.set(endpoint, `${clusterId}/${index + 1}`);
  }
  return names;
}
