import type { MemberConfig } from '../../../config/members.ts';
import { attempt, isPortError, PortError, refusal } from '../../../core/errors.ts';
import { isMajority } from '../../../core/placement/tolerance.ts';
import { listed } from '../../../core/text.ts';
import type { ZooKeeperMetaStoreOptions } from '../../../log/metastore/zookeeper/zooKeeperMetaStore.ts';
import { ZooKeeperSession } from '../../../log/zookeeper/session.ts';
import type { MemberStatus } from '../admin.ts';
import { TOKEN_PATH } from './newEnsemble.ts';

export interface ObservedMember extends MemberStatus {
  /** Why this machine got no session from a member that reports to be serving. */
  readonly obstacle?: string;
}

interface MemberAccess {
  /** The driver's options for this member alone. */
  readonly options: ZooKeeperMetaStoreOptions;
  readonly members: readonly MemberConfig[];
  hasEnded(): Promise<boolean | undefined>;
}

/** Throws `denied` if the member refuses this machine, because that must not lead to a recovery. */
export async function observeMember(
  member: MemberConfig,
  { options, members, hasEnded }: MemberAccess,
): Promise<ObservedMember> {
  const session = new ZooKeeperSession(options);
  try {
    const [status] = await Promise.all(session.address.servers.map((server) => session.readStatus(server)));
    if (status?.state === 'unreachable' && status.isRefused)
      throw new PortError('denied', { subject: `zookeeper at ${member.peerUrl}`, message: status.reason });
    if (status === undefined || status.state === 'unreachable') {
      const ended = await hasEnded();
      return { ...member, state: 'silent', peers: [], detail: status?.reason ?? '', ...(ended && { ended }) };
    }
    const peers = members.map(({ peerUrl }) => peerUrl);
    const alone = { ...member, peers, state: 'alone', detail: 'it has no quorum' } as const;
    if (status.state === 'noQuorum') return alone;
    const token = await attempt(() => session.get(TOKEN_PATH), 'unavailable');
    if (isPortError(token))
      return status.state === 'serving' ? { ...alone, detail: token.detail, obstacle: token.detail } : alone;
    const clusterId = token?.data.toString() ?? 'original';
    const serving = { ...member, peers, state: 'serves', clusterId } as const;
    if (status.state === 'undisclosed') return serving;
    const isDetached = status.mode === 'standalone' && members.length > 1;
    const revision = String(status.zxid);
    return {
      ...serving,
      ...(isDetached && { clusterId: `standalone-${member.peerUrl}`, isStandalone: true }),
      revision,
    };
  } finally {
    await session.close();
  }
}

/** No consent overrides this, because replacing such members would lose the writes of their other clients. */
export function assertNoHiddenQuorum(members: readonly ObservedMember[]): void {
  const usable = members.filter(({ state, isStandalone }) => state === 'serves' && !isStandalone);
  const unusable = members.filter(({ obstacle }) => obstacle !== undefined);
  const [first] = unusable;
  if (first === undefined || isMajority(usable.length, members.length)) return;
  if (!isMajority(usable.length + unusable.length, members.length)) return;
  throw refusal('E_SERVER_ALIVE', {
    message:
      `The ensemble has a quorum, and may be serving other clients. However, this machine cannot use ` +
      `${listed(unusable.map(({ name }) => name))}: ${first.obstacle}.`,
    hint: 'Remove that cause, and run `vlog-dr assess`. The ensemble needs no recovery.',
  });
}
