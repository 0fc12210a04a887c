import { messageOf } from '../../../core/errors.ts';
import { isMajority } from '../../../core/placement/tolerance.ts';
import type { MetaStoreHealth } from '../../metaStore.ts';
import { formatServer, type ZooKeeperServer } from '../../zookeeper/address.ts';
import type { ServerStatus } from '../../zookeeper/serverStatus.ts';
import type { ZooKeeperSession } from '../../zookeeper/session.ts';

type Member = MetaStoreHealth['members'][number];

/** Asks every configured server for its state, and checks whether a linearizable read succeeds. */
export async function checkHealth(
  session: ZooKeeperSession,
  read: () => Promise<unknown>,
): Promise<MetaStoreHealth> {
  const [statuses, problem] = await Promise.all([
    session.readStatuses(),
    read().then(() => undefined, messageOf),
  ]);
  const members = statuses.map(({ server, status }) => describeMember(server, status, problem === undefined));
  if (problem !== undefined)
    return { health: 'lost', members: await withObstacle(session, members, problem) };
  const isWhole = members.every(({ state, isVoter }) => state === 'ok' && isVoter !== false);
  return { health: isWhole ? 'ok' : 'degraded', members };
}

/** The members are asked again, because the ensemble may have lost its quorum while the read was failing. */
async function withObstacle(
  session: ZooKeeperSession,
  members: Member[],
  obstacle: string,
): Promise<Member[]> {
  const hasQuorum = (count: number): boolean => isMajority(count, members.length);
  if (!hasQuorum(members.filter(({ clusterId }) => clusterId !== undefined).length)) return members;
  const serving = (await session.readStatuses()).map(({ status }) => status.state === 'serving');
  if (!hasQuorum(serving.filter(Boolean).length)) return members;
  return members.map((member, index) => (serving[index] ? { ...member, obstacle } : member));
}

/**
 * ZooKeeper has no cluster id. However, a standalone server shares its data with no other server, so it is a
 * cluster of its own. That happens if an operator restarts the survivor of an ensemble without its peers.
 */
export function identifyCluster(server: ZooKeeperServer, status: ServerStatus): string | undefined {
  if (status.state !== 'serving') return undefined;
  return status.mode === 'standalone' ? `standalone-${formatServer(server)}` : 'ensemble';
}

function describeMember(server: ZooKeeperServer, status: ServerStatus, othersServe: boolean): Member {
  const address = formatServer(server);
  const member = { id: address, endpoint: address };
  switch (status.state) {
    case 'unreachable':
      return {
        ...member,
        state: 'unreachable',
        detail: status.reason,
        ...(status.isRefused && { obstacle: status.reason }),
      };
    case 'noQuorum':
      // If the others serve, this member is cut off from them. Otherwise it is a survivor.
      return {
        ...member,
        state: othersServe ? 'unreachable' : 'ok',
        detail: 'it is running, but has no quorum and refuses clients',
      };
    case 'undisclosed':
      return {
        ...member,
        state: 'ok',
        detail: 'its state is unknown, because `srvr` is not in 4lw.commands.whitelist',
      };
    case 'serving':
      return {
        ...member,
        state: 'ok',
        detail: `ZooKeeper ${status.version}, ${status.mode}`,
        clusterId: identifyCluster(server, status) ?? '',
        revision: String(status.zxid),
        ...(status.mode === 'observer' && { isVoter: false }),
      };
  }
}
