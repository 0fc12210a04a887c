import { z } from 'zod';
import type { EtcdConfig } from '../../../config/config.ts';
import type { MemberConfig } from '../../../config/members.ts';
import { name as nameSchema } from '../../../config/schema/values.ts';
import { tryDecodeJson } from '../../../core/codec/chain.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { attempt, isPortError, PortError } from '../../../core/errors.ts';
import { translated } from '../../../log/metastore/etcd/failures.ts';
import { EtcdGateway, encodeText, type ListedMember, MEMBERS } from '../../../log/metastore/etcd/gateway.ts';
import { isLoopback, isOverheard } from '../../../system/network.ts';
import { etcdOptions } from '../../common/credentials.ts';
import type { AnonymousReply, AnonymousRequest, MemberList } from './memberList.ts';

type Etcd = Omit<EtcdConfig, 'prefix'>;

/** The reply from one configured address. */
export interface EndpointReply {
  readonly endpoint: string;
  readonly clusterId: string;
  readonly memberId: string;
  readonly members: readonly ListedMember[];
  readonly term?: string;
}

interface MemberFacts {
  readonly revision: string;
  readonly isForced: boolean;
}

export async function readEtcdMembers(
  etcd: Etcd,
  requestTimeoutMs: number,
): Promise<MemberList<MemberConfig>> {
  const gateway = new EtcdGateway(etcdOptions({ ...etcd, prefix: '' }, { requestTimeoutMs }));
  const ask = async (endpoint: string): Promise<EndpointReply & MemberFacts> => {
    const status = await gateway.status(endpoint);
    const { header } = status;
    const [{ members }, isForced] = await Promise.all([
      gateway.ask(endpoint, MEMBERS, {}),
      wasStartedByForce(gateway, endpoint),
    ]);
    return {
      endpoint,
      isForced,
      clusterId: header.cluster_id,
      memberId: header.member_id,
      members,
      revision: String(header.revision),
      ...('leader' in status &&
        status.leader !== '0' &&
        status.raftTerm && { term: `${status.leader}/${status.raftTerm}` }),
    };
  };
  const addresses = new Set([...etcd.endpoints, ...(etcd.members ?? []).map(({ clientUrl }) => clientUrl)]);
  const results = await Promise.all(
    [...addresses]
      .filter((address) => etcd.passwordFile === undefined || !isOverheard(address))
      .map((address) => attempt(() => translated('member list', () => ask(address)))),
  ).finally(() => gateway.close());
  const all = results.flatMap((result) => (isPortError(result) ? [] : result));
  const replies = all.filter(({ endpoint }) => etcd.endpoints.includes(endpoint));
  if (replies.length === 0) throw results[0];
  const misdirected = (etcd.members ?? []).filter((member) => isMisdirected(member, all));
  const list = toMemberList(etcd, replies);
  const own = all.filter(({ clusterId }) => clusterId === list.identity);
  const revisions = Object.fromEntries(own.map(({ endpoint, revision }) => [endpoint, revision]));
  const forced = own.filter(({ isForced }) => isForced).map(({ endpoint }) => endpoint);
  return { ...list, misdirected: misdirected.map(({ name }) => name), forced, revisions };
}

const variablesSchema = z.object({ cmdline: z.array(z.string()) });

/** etcd publishes its command line, but neither its environment nor its configuration file. A proxy may hide the page. */
async function wasStartedByForce(gateway: EtcdGateway, endpoint: string): Promise<boolean> {
  const { text } = await gateway.get(endpoint, '/debug/vars').catch(() => ({ text: '' }));
  const flag = tryDecodeJson(variablesSchema, text)?.cmdline.findLast((word) =>
    /^--?force-new-cluster\b/.test(word),
  );
  return flag !== undefined && !/=(false|f|0)$/i.test(flag);
}

/** A member that answers nowhere may just be down. */
function isMisdirected({ clientUrl, peerUrl }: MemberConfig, replies: readonly EndpointReply[]): boolean {
  const id = replies[0]?.members.find(({ peerURLs }) => peerURLs.includes(peerUrl))?.ID;
  const reply = replies.find(({ endpoint }) => endpoint === clientUrl);
  if (reply === undefined) return replies.some(({ memberId }) => memberId === id);
  return id !== undefined && reply.memberId !== id;
}

/** Throws `PortError` if the endpoints disagree, because nothing shows which of them is right. */
export function toMemberList(etcd: Etcd, replies: readonly EndpointReply[]): MemberList<MemberConfig> {
  const lists = replies.map(({ members }) =>
    members
      .map(({ ID }) => ID)
      .sort()
      .join(),
  );
  if (new Set(lists).size > 1)
    throw new PortError('conflict', {
      subject: 'etcd member list',
      message: 'the endpoints list different members',
    });
  const listed = replies[0]?.members ?? [];
  const members: MemberConfig[] = [];
  const unlocated: string[] = [];
  const unconfigured: string[] = [];
  const voters: MemberList['voters'][number][] = [];
  const readdressed: NonNullable<MemberList['readdressed']>[number][] = [];
  const isListed = ({ peerUrl }: MemberConfig) => listed.some(({ peerURLs }) => peerURLs.includes(peerUrl));
  // etcd lists its members in the order of their random ids.
  const named = listed
    .map((member) => ({ member, name: chooseName(member, listed) }))
    .sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  for (const { member, name } of named) {
    const clientUrl = chooseClientUrl(member, etcd.endpoints, replies);
    const peerUrl = member.peerURLs.find(isHttp);
    // A spare learner is left out, because a recovery would make it a voter.
    if (member.isLearner && !etcd.endpoints.includes(clientUrl ?? '')) continue;
    const label = `${name} (${member.peerURLs.join(', ')})`;
    if (clientUrl === undefined || peerUrl === undefined) unlocated.push(label);
    else members.push({ name, clientUrl, peerUrl });
    const isConfigured = etcd.members?.some((one) => member.peerURLs.includes(one.peerUrl)) === true;
    const moved = isConfigured
      ? undefined
      : etcd.members?.find((one) => one.clientUrl === clientUrl && !isListed(one));
    if (moved !== undefined)
      readdressed.push({ ...moved, memberId: member.ID, listedUrl: member.peerURLs.join(', ') });
    else if (!isConfigured) unconfigured.push(label);
    // A member that has never started has no data.
    if (!member.isLearner && member.clientURLs.length > 0)
      voters.push({
        name: `member.${name}`,
        address: peerUrl ?? '',
        ...omitUndefined({ clientUrl }),
        isConfigured,
        id: member.ID,
      });
  }
  const [identity, addresses] = [replies[0]?.clusterId ?? '', members.map(({ clientUrl }) => clientUrl)];
  const lacksMembers = voters.filter(({ isConfigured }) => isConfigured).length < (etcd.members?.length ?? 0);
  return {
    settings: { members },
    unlocated,
    unconfigured,
    readdressed,
    identity,
    addresses,
    voters,
    lacksMembers,
    ...omitUndefined({ term: replies[0]?.term }),
  };
}

const COUNT_LOCALLY = {
  path: '/v3/kv/range',
  request: z.strictObject({
    key: z.string(),
    range_end: z.string(),
    count_only: z.literal(true),
    serializable: z.literal(true),
  }),
  reply: z.object({ header: z.object({ cluster_id: z.string() }), count: z.string().default('0') }),
};

/** A member without a majority answers this too. */
export async function askAnonymously(
  address: string,
  { tls, prefix, timeoutMs }: AnonymousRequest,
): Promise<AnonymousReply> {
  const config = { kind: 'etcd', endpoints: [address], prefix, ...tls } as const;
  const gateway = new EtcdGateway(etcdOptions(config, { requestTimeoutMs: timeoutMs }));
  const range = { key: encodeText(prefix), range_end: encodeText(`${prefix}\u007f`) };
  const { header, count } = await translated('count registers', () =>
    gateway.ask(address, COUNT_LOCALLY, { ...range, count_only: true, serializable: true }),
  ).finally(() => gateway.close());
  return { identity: header.cluster_id, hasRegisters: count !== '0' };
}

/** etcd accepts any name, even a duplicate, and a member that has never started has none. */
function chooseName({ ID, name }: ListedMember, all: readonly ListedMember[]): string {
  const isUsable = nameSchema.safeParse(name).success && all.filter((one) => one.name === name).length === 1;
  return isUsable ? name : `member-${BigInt(ID).toString(16)}`;
}

/**
 * Members often advertise an address that only their own host can use, so the endpoint at which a member has
 * answered is preferred. However, if there are fewer endpoints than members, one may be a load balancer.
 */
function chooseClientUrl(
  { ID, clientURLs }: ListedMember,
  endpoints: readonly string[],
  replies: readonly EndpointReply[],
): string | undefined {
  const others = replies[0]?.members.filter((member) => member.ID !== ID) ?? [];
  const own = clientURLs.filter((url) => isHttp(url) && !others.some((one) => one.clientURLs.includes(url)));
  const configured = own.find((url) => endpoints.includes(url));
  const answered = replies.find(({ memberId }) => memberId === ID)?.endpoint;
  const advertised = own.find((url) => endpoints.some((endpoint) => isReachableLike(url, endpoint)));
  return (
    configured ?? (endpoints.length > others.length ? (answered ?? advertised) : (advertised ?? answered))
  );
}

/** The scheme must match too, so that a password for an https endpoint is never sent without TLS. */
function isReachableLike(url: string, endpoint: string): boolean {
  const { protocol, hostname } = new URL(url);
  const known = new URL(endpoint);
  if (protocol !== known.protocol || hostname === '0.0.0.0' || hostname === '[::]') return false;
  const isLocal = (host: string): boolean => host === '[::1]' || isLoopback(host);
  return !isLocal(hostname) || isLocal(known.hostname);
}

function isHttp(url: string): boolean {
  return /^https?:\/\/[^/]+$/.test(url) && URL.canParse(url);
}
