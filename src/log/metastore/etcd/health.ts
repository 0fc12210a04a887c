import { messageOf } from '../../../core/errors.ts';
import type { Room } from '../../../core/native/logletState.ts';
import { lacksVoters } from '../../../core/voters.ts';
import { roomIn } from '../../../system/files.ts';
import type { MetaStoreHealth } from '../../metaStore.ts';
import { type Identity, nameClusters, toIdentity } from './clusterNames.ts';
import { type Comparison, type ComparisonRequest, compareMembers } from './divergence.ts';
import { isFromLearner, isLoginDisabled, isUnusable } from './failures.ts';
import {
  type EtcdGateway,
  type GatewayOptions,
  type ListedMember,
  MEMBERS,
  STATUS,
  type Status,
} from './gateway.ts';

type Member = MetaStoreHealth['members'][number];

interface Answer extends Omit<Member, 'id'> {
  /** etcd's own id of the member; absent when it did not answer. */
  readonly memberId?: string;
  readonly identity?: Identity;
  readonly detail: string;
}

/**
 * Asks every member that etcd or the configuration names, and checks whether a linearizable read succeeds.
 * With `compared`, it also compares the members' keys.
 */
export async function checkHealth(
  gateway: EtcdGateway,
  endpoints: readonly string[],
  read: () => Promise<unknown>,
  known: GatewayOptions['members'] = [],
  compared?: Pick<ComparisonRequest, 'prefix'>,
): Promise<MetaStoreHealth> {
  const [configured, problem] = await Promise.all([
    askAll(gateway, endpoints),
    read().then(() => undefined, messageOf),
  ]);
  // An interrupted listing says nothing about etcd.
  if (problem !== undefined) gateway.interrupt?.throwIfAborted();
  const silent = known.filter(({ clientUrl }) =>
    configured.some(({ endpoint, memberId }) => endpoint === clientUrl && memberId === undefined),
  );
  const listed = (await listMembers(gateway, configured)).map((member) => withKnownUrls(member, silent));
  const others = await Promise.all(
    listed
      .filter((member) => !configured.some((answer) => isAnswerOf(member, answer)))
      .map(async ({ ID, clientURLs: [url] }): Promise<Answer> => {
        if (url !== undefined) return { memberId: ID, ...(await ask(gateway, url)) };
        return { endpoint: '', memberId: ID, state: 'unreachable', detail: 'it never started' };
      }),
  );
  const answers = [...configured, ...others];
  const comparison =
    compared && problem === undefined ? await compareVoters(gateway, answers, listed, compared) : undefined;
  const members = answers.map((answer): Member => {
    const { memberId = '', identity: _, detail, ...rest } = answer;
    const differsFrom = comparison?.differences.get(memberId);
    const notCompared = comparison?.failures.get(memberId);
    // Separate clusters may use the same member id.
    const matches = listed.filter((one) => isAnswerOf(one, answer));
    const member = matches.find(({ clientURLs }) => clientURLs.includes(answer.endpoint)) ?? matches[0];
    const isStray = listed.length > 0 && member === undefined;
    const hexId = member && BigInt(member.ID).toString(16);
    const learnerId = member?.isLearner ? hexId : undefined;
    return {
      id: member?.name || answer.endpoint || (hexId ?? ''),
      ...rest,
      ...(isStray && { isMember: false }),
      ...(answer.state === 'unreachable' && member?.clientURLs.length && { hasJoined: true }),
      ...(learnerId !== undefined && { isVoter: false, learnerId }),
      ...(differsFrom && { differsFrom }),
      detail: [
        detail,
        ...(learnerId !== undefined || answer.isVoter === false ? ['it is a learner, and has no vote'] : []),
        ...(isStray ? ["it is not in etcd's member list"] : []),
        ...(problem !== undefined && answer.state === 'ok' ? [problem] : []),
        ...(notCompared === undefined ? [] : [`its data could not be compared: ${notCompared}`]),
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

/** The members of separate clusters are not compared, because the split is reported instead. */
async function compareVoters(
  gateway: EtcdGateway,
  answers: readonly Answer[],
  listed: readonly ListedMember[],
  { prefix }: Pick<ComparisonRequest, 'prefix'>,
): Promise<Comparison | undefined> {
  if (new Set(answers.flatMap(({ clusterId }) => clusterId ?? [])).size > 1) return undefined;
  const voters = listed.filter(({ isLearner }) => !isLearner);
  const members = answers.flatMap(({ endpoint, memberId = '', state }) =>
    state === 'ok' && voters.some(({ ID }) => ID === memberId) ? { endpoint, memberId } : [],
  );
  const [ask, { interrupt }] = [gateway.ask.bind(gateway), gateway];
  return await compareMembers({ members, voters: voters.length, prefix, ask, interrupt });
}

/** A member that is down cannot report its id, and may have advertised another address than its endpoint. */
function withKnownUrls(member: ListedMember, known: NonNullable<GatewayOptions['members']>): ListedMember {
  if (member.clientURLs.length === 0) return member;
  const urls = known
    .filter(({ peerUrl }) => member.peerURLs.includes(peerUrl))
    .map(({ clientUrl }) => clientUrl);
  return { ...member, clientURLs: [...member.clientURLs, ...urls] };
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

async function askAll(gateway: EtcdGateway, endpoints: readonly string[]): Promise<Answer[]> {
  const answers = await Promise.all(endpoints.map((endpoint) => ask(gateway, endpoint)));
  const identities = new Map(
    answers.flatMap(({ endpoint, identity }) => (identity ? [[endpoint, identity]] : [])),
  );
  const names = await nameClusters(identities, (endpoint) => gateway.ask(endpoint, MEMBERS, {}));
  return answers.map((answer) => {
    const clusterId = names.get(answer.endpoint);
    return clusterId === undefined ? answer : { ...answer, clusterId };
  });
}

async function ask(gateway: EtcdGateway, endpoint: string): Promise<Answer> {
  try {
    const status = await gateway.status(endpoint);
    const { member_id: memberId, cluster_id: clusterId, revision } = status.header;
    const member = {
      endpoint,
      memberId,
      clusterId,
      identity: toIdentity(status),
      revision: String(revision),
      state: 'ok',
    } as const;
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
    const detail = messageOf(error);
    const failed = {
      endpoint,
      state: 'unreachable',
      detail,
      ...(isUnusable(error) && { obstacle: detail }),
    } as const;
    if (!isLoginDisabled(error)) return failed;
    // The revision shows whether the member has started empty, or whether the configured user is a mistake.
    const status = await gateway.ask(endpoint, STATUS, {}, { isAnonymous: true }).catch(() => undefined);
    return status === undefined ? failed : { ...failed, revision: String(status.header.revision) };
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
