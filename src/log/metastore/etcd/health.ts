import { messageOf } from '../../../core/errors.ts';
import type { Room } from '../../../core/logletState.ts';
import { lacksVoters } from '../../../core/voters.ts';
import { roomIn } from '../../../system/files.ts';
import type { MetaStoreHealth } from '../../metaStore.ts';
import { isFromLearner } from './failures.ts';
import { type EtcdGateway, type ListedMember, MEMBERS, type Status } from './gateway.ts';

type Member = MetaStoreHealth['members'][number];

interface Answer extends Omit<Member, 'id'> {
  /** etcd's own id of the member; absent when it did not answer. */
  readonly memberId?: string;
  readonly detail: string;
}

/**
 * Asks every member that etcd or the configuration names, and checks whether a linearizable read succeeds.
 */
export async function checkHealth(
  gateway: EtcdGateway,
  endpoints: readonly string[],
  read: () => Promise<unknown>,
): Promise<MetaStoreHealth> {
  const [configured, problem] = await Promise.all([
    Promise.all(endpoints.map((endpoint) => ask(gateway, endpoint))),
    read().then(() => undefined, messageOf),
  ]);
  const listed = await listMembers(gateway, configured);
  const others = await Promise.all(
    listed
      .filter((member) => !configured.some((answer) => isAnswerOf(member, answer)))
      .map(async ({ ID, clientURLs: [url] }): Promise<Answer> => {
        if (url !== undefined) return { memberId: ID, ...(await ask(gateway, url)) };
        return { endpoint: '', memberId: ID, state: 'unreachable', detail: 'it never started' };
      }),
  );
  const members = [...configured, ...others].map((answer): Member => {
    const { memberId: _, detail, ...rest } = answer;
    const member = listed.find((one) => isAnswerOf(one, answer));
    const isStray = listed.length > 0 && member === undefined;
    const learnerId = member?.isLearner ? BigInt(member.ID).toString(16) : undefined;
    return {
      id: member?.name || answer.endpoint || (learnerId ?? ''),
      ...rest,
      ...(isStray && { isMember: false }),
      ...(learnerId !== undefined && { isVoter: false, learnerId }),
      detail: [
        detail,
        ...(learnerId !== undefined || answer.isVoter === false ? ['it is a learner, and has no vote'] : []),
        ...(isStray ? ["it is not in etcd's member list"] : []),
        ...(problem !== undefined && answer.state === 'ok' ? [problem] : []),
      ].join('; '),
    };
  });
  // A spare learner does no harm, unless clients are sent to it.
  const isWhole =
    !lacksVoters(members) &&
    members.every(({ state, isVoter, endpoint }) =>
      isVoter === false ? !endpoints.includes(endpoint) : state === 'ok',
    );
  return { health: problem !== undefined ? 'lost' : isWhole ? 'ok' : 'degraded', members };
}

function isAnswerOf({ ID, clientURLs }: ListedMember, { memberId, endpoint }: Answer): boolean {
  return ID === memberId || clientURLs.includes(endpoint);
}

/** The member list of each etcd cluster that answered. Normally there is one. */
async function listMembers(gateway: EtcdGateway, answers: readonly Answer[]): Promise<ListedMember[]> {
  const clusterIds = new Set(answers.flatMap(({ clusterId }) => clusterId ?? []));
  const lists = [...clusterIds].map((id) => {
    const members = answers.filter(({ clusterId }) => clusterId === id);
    return Promise.any(members.map(({ endpoint }) => gateway.ask(endpoint, MEMBERS, {}))).then(
      (reply) => reply.members,
      () => [],
    );
  });
  return (await Promise.all(lists)).flat();
}

async function ask(gateway: EtcdGateway, endpoint: string): Promise<Answer> {
  try {
    const status = await gateway.status(endpoint);
    const { member_id: memberId, cluster_id: clusterId, revision } = status.header;
    const member = { endpoint, memberId, clusterId, revision: String(revision), state: 'ok' } as const;
    if (!('version' in status))
      return {
        ...member,
        detail: 'its version and database size are unknown, because only root may read them',
      };
    const room = roomOf(status, status.dbSizeQuota || (await gateway.readQuota(endpoint)));
    return {
      ...member,
      detail: `etcd ${status.version}${status.leader === '0' ? ', without a leader' : ''}`,
      ...(room && { room }),
      ...(status.isLearner && { isVoter: false }),
    };
  } catch (error) {
    // If etcd requires a login, a learner refuses even that.
    if (isFromLearner(error)) return { endpoint, state: 'ok', isVoter: false, detail: 'it answers' };
    return { endpoint, state: 'unreachable', detail: messageOf(error) };
  }
}

/**
 * etcd refuses writes once its database reaches the quota, however much room its disk has. A quota of 0 is
 * unknown.
 */
function roomOf({ errors, dbSize }: Status, quota: bigint): Room | undefined {
  if (errors.some((alarm) => alarm.includes('NOSPACE'))) return 'none';
  if (quota === 0n) return undefined;
  return roomIn({ free: Number(quota - dbSize), all: Number(quota) });
}
