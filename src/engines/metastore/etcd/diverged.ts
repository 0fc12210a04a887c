import { shellText } from '../../../core/commandLine.ts';
import { refusal } from '../../../core/errors.ts';
import { WITHOUT_MAJORITY } from '../../../core/findings/divergence.ts';
import { listed } from '../../../core/text.ts';
import type { Comparison, Difference } from '../../../log/metastore/etcd/divergence.ts';
import type { MemberStatus, SurvivorCopy } from '../admin.ts';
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

/** Names the members whose data differs, and that the operator has not asked to replace. */
export function describeDiverged(members: readonly MemberStatus[], replace: readonly string[]): string[] {
  return members
    .filter(({ name, differsFrom }) => differsFrom !== undefined && !replace.includes(name))
    .map(
      ({ name }) =>
        `${name} holds different data than the majority, and a restart does not repair it. ` +
        `Add \`${shellText(['--replace', name])}\`.`,
    );
}

/** Whether the copies have different writes at one revision, so that neither is an earlier state of the other. */
export function haveDiverged({ writes: a }: SurvivorCopy, { writes: b }: SurvivorCopy): boolean {
  if (a === undefined || b === undefined) return false;
  let inB = 0;
  return a.revisions.some((revision, inA) => {
    while ((b.revisions[inB] ?? Infinity) < revision) inB += 1;
    return b.revisions[inB] === revision && b.checksums[inB] !== a.checksums[inA];
  });
}
