import { shellText } from '../../../core/commandLine.ts';
import { refusal } from '../../../core/errors.ts';
import { WITHOUT_MAJORITY } from '../../../core/findings/divergence.ts';
import { listed } from '../../../core/text.ts';
import type { Comparison, Difference } from '../../../log/metastore/etcd/divergence.ts';
import type { MemberStatus } from '../admin.ts';
import { listClusters, type ServingCluster } from '../newCluster/clusters.ts';

/**
 * Takes the members whose data differs out of their serving cluster. A recovery then neither reads nor writes
 * through them, and `--replace` may name them.
 */
export async function markDiverged(
  members: readonly MemberStatus[],
  compare: (cluster: ServingCluster) => Promise<Comparison>,
): Promise<MemberStatus[]> {
  const found = new Map<MemberStatus, Difference | undefined>();
  for (const cluster of listClusters(members)) {
    const { differences } = await compare(cluster);
    for (const member of cluster) found.set(member, differences.get(member.memberId ?? ''));
  }
  return members.map((member) => {
    const differsFrom = found.get(member);
    if (differsFrom === undefined) return member;
    const detail = `its data differs from that of ${differsFrom === 'majority' ? 'the majority' : 'other members'}`;
    return { ...member, state: 'alone', differsFrom, detail };
  });
}

/** A new member receives the data of the leader, which could give the wrong data a majority. */
export function assertMajorityAgrees(members: readonly MemberStatus[]): void {
  const names = members.filter(({ differsFrom }) => differsFrom === 'others').map(({ name }) => name);
  if (names.length === 0) return;
  throw refusal('E_CONTRADICTION', {
    message: `The etcd members ${listed(names)} hold different data, and no majority of the members is known to agree.`,
    hint: WITHOUT_MAJORITY,
    context: { members: names },
  });
}

/** Names the members whose data differs, and says what replacing them does or why it is needed. */
export function describeDiverged(members: readonly MemberStatus[], replace: readonly string[]): string[] {
  return members
    .filter(({ differsFrom }) => differsFrom !== undefined)
    .map(({ name }) =>
      replace.includes(name)
        ? `${name} holds different data than the majority. If other applications have written keys that only ` +
          `${name} has, these remain only in its old data directory, which is kept.`
        : `${name} holds different data than the majority, and a restart does not repair it. ` +
          `Add \`${shellText(['--replace', name])}\`.`,
    );
}
