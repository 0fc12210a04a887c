import type { MetaStoreHealth } from '../codec/chain.ts';
import { nextCommand, shellText } from '../commandLine.ts';
import { grouped, largest } from '../compare.ts';
import { metaStoreTraits } from '../metaStoreKinds.ts';
import { inflect, listed } from '../text.ts';
import { listDownVoters } from '../voters.ts';
import type { Finding } from './finding.ts';

type Members = Pick<MetaStoreHealth, 'members'>;

/** Whether the endpoints belong to more than one etcd cluster. */
export function isSplit({ members }: Members): boolean {
  return new Set(members.flatMap(({ clusterId }) => clusterId ?? [])).size > 1;
}

/** Reports a split etcd cluster. Every engine that keeps its registers in etcd uses this check. */
export function findSplit({ kind, members }: Members & { readonly kind?: string }): Finding[] {
  if (!isSplit({ members })) return [];
  const answering = members.filter(({ clusterId }) => clusterId !== undefined);
  const clusters = [...grouped(answering, ({ clusterId = '' }) => clusterId)].map(([id, group]) => {
    const names = listed(group.map((member) => `${member.id} (${member.endpoint})`));
    return `cluster ${id} has ${names}, at revision ${latestRevision(group)}`;
  });
  const message =
    `The MetaStore's endpoints belong to ${clusters.length} different ${metaStoreTraits(kind).product} ` +
    `clusters: ${clusters.join('; ')}. Clients see different data depending on the endpoint that they ask, ` +
    'and vlog-dr writes to none of them. Decide which cluster is current. ' +
    'Then stop the members of the others, or remove their endpoints from every configuration.';
  return [{ code: 'METASTORE_SPLIT', message }];
}

/** Describes the members that answer, but that this machine cannot use. */
export function describeUnusable({ members }: Members): string | undefined {
  const sentences = [...grouped(members, ({ obstacle }) => obstacle)].map(
    ([obstacle, group]) =>
      `${listed(group.map(({ id }) => id))} ${inflect(group.length, 'answers', 'answer')}, but cannot be used (${obstacle}).`,
  );
  return sentences.length === 0 ? undefined : sentences.join(' ');
}

const MEMBER_PLAYBOOK = 'metastore-member-lost';

/** The remedy for a degraded etcd or ZooKeeper. Only the operator can give a ZooKeeper observer a vote. */
export function adviseOnMembers({
  kind,
  members,
}: Members & { readonly kind: string }): Pick<Finding, 'playbook' | 'next'> {
  const hasDownVoter = listDownVoters(members).length > 0;
  if (!hasDownVoter && describeUnusable({ members }) !== undefined)
    return { playbook: null, next: nextCommand('doctor') };
  const helps = kind === 'etcd' || (kind === 'zookeeper' && hasDownVoter);
  return helps
    ? { playbook: MEMBER_PLAYBOOK, next: nextCommand('playbook run', MEMBER_PLAYBOOK) }
    : { playbook: null, next: null };
}

/** The commands that free space in etcd, ready to be typed. */
function describeCompaction({ members }: Members): string {
  const answering = members.filter(({ state }) => state === 'ok');
  const endpoints = answering.map(({ endpoint }) => endpoint).join(',');
  const revision = latestRevision(answering);
  const compact = revision === 0n ? '' : `\`etcdctl compact --physical ${shellText([String(revision)])}\`, `;
  return (
    `To free space, run \`export ETCDCTL_ENDPOINTS=${shellText([endpoints])}\`, ` +
    `then ${compact}\`etcdctl defrag --cluster --command-timeout 60s\` and \`etcdctl alarm disarm\`. ` +
    "If it stays full, raise etcd's --quota-backend-bytes."
  );
}

function latestRevision(members: Members['members']): bigint {
  return members.map(({ revision = '0' }) => BigInt(revision)).reduce(largest, 0n);
}

/** While the MetaStore is full, no remedy that changes a chain can work. */
export function isFull({ members }: Members): boolean {
  return members.some(({ room }) => room === 'none');
}

/**
 * Reports a MetaStore that is full or nearly full. All engines use this check, because the storage is always
 * an etcd or a disk.
 */
export function findFilling({ kind, members }: Members & { readonly kind: string }): Finding[] {
  const filling = members.filter(({ room }) => room !== undefined);
  if (filling.length === 0) return [];
  const who = listed(filling.map(({ id }) => id));
  const message = isFull({ members })
    ? `The MetaStore (${who}) is full. That stops no append, but no log can be reconfigured.`
    : `The MetaStore (${who}) has little room left. Once it is full, no log can be reconfigured.`;
  const help = kind === 'etcd' ? describeCompaction({ members }) : 'Free or add disk space.';
  return [{ code: 'METASTORE_FILLING', message: `${message} ${help}` }];
}
