import { lookup } from 'node:dns/promises';
import type { ZooKeeperMetaStoreConfig } from '../../../config/config.ts';
import { listZooKeeperMembers } from '../../../config/zookeeperMetaStore.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import {
  formatServer,
  formatZooKeeperUrl,
  parseZooKeeperUrl,
  type ZooKeeperServer,
} from '../../../log/zookeeper/address.ts';
import { ZooKeeperSession } from '../../../log/zookeeper/session.ts';
import { credentialsNow, loginNow } from '../../common/credentials.ts';
import { splitUrl } from './configured.ts';
import {
  type AnonymousReply,
  type AnonymousRequest,
  describeVoter,
  type MemberList,
  type Voter,
} from './memberList.ts';

/** The reply of one server: its `myid`, and the ensemble's `server.N` lines. */
export interface ServerReply {
  readonly myid: number;
  readonly config: string;
  /** A server keeps publishing the lines of its last snapshot, so those in its settings may be newer. */
  readonly settings?: string;
  readonly zxid?: bigint;
  /** The address to which the server's name leads from this machine. */
  readonly ip?: string | undefined;
}

interface Participant {
  readonly myid: number;
  readonly host: string;
  readonly clientPort: number | undefined;
}

const PARTICIPANT = /^server\.(\d+)=\[?([^|;\]\s]+?)\]?:\d+:\d+(?:\|[^;\s]*)?:participant(?:;\S*:(\d+))?$/gm;

export function readZooKeeperMembers(
  config: ZooKeeperMetaStoreConfig,
  timeoutMs: number,
): Promise<MemberList> {
  const { usesTls } = parseZooKeeperUrl(config.url);
  const options = { timeoutMs, auth: loginNow(config), tls: credentialsNow(config) };
  const ask = async (server: ZooKeeperServer): Promise<ServerReply> => {
    const url = formatZooKeeperUrl({ servers: [server], root: '', usesTls });
    const session = new ZooKeeperSession({ ...options, url });
    try {
      const stored = await session.get('/zookeeper/config');
      const [myid, status, settings] = await Promise.all([
        session.readServerId(),
        session.readStatus(server),
        session.readSettings(server),
      ]);
      return {
        myid,
        settings,
        ip: (await lookup(server.host).catch(() => undefined))?.address,
        config: stored?.data.toString() ?? '',
        ...(status.state === 'serving' && { zxid: status.zxid }),
      };
    } finally {
      await session.close();
    }
  };
  return locateMembers(
    config.url,
    ask,
    listZooKeeperMembers(config).map(({ myid }) => myid),
  );
}

/**
 * Matches the servers of the URL with the `server.N` lines, which may use other host names and usually lack
 * the client ports. A participant that the URL omits is added only if it answers with the expected id.
 * `ids` are the configured ids of the URL's servers.
 */
export async function locateMembers(
  url: string,
  ask: (server: ZooKeeperServer) => Promise<ServerReply>,
  ids: readonly (number | undefined)[] = [],
): Promise<MemberList> {
  const address = parseZooKeeperUrl(url);
  const results = await Promise.all(address.servers.map((server) => attempt(() => ask(server))));
  const replies = results.map((result) => (isPortError(result) ? undefined : result));
  if (replies.every((reply) => reply === undefined)) throw results[0];
  const config = replies.find((reply) => reply?.config)?.config ?? '';
  // During a rolling restart, only some servers list the new voters.
  const participants: Participant[] = [];
  const addNew = (lines = ''): Participant[] => {
    const known = participants.length;
    for (const found of parseParticipants(lines))
      if (participants.every(({ myid }) => myid !== found.myid)) participants.push(found);
    return participants.slice(known);
  };
  for (const reply of replies) addNew(reply?.settings?.match(PARTICIPANT) ? reply.settings : reply?.config);
  const unanswered = participants.filter(
    ({ myid }) => !replies.some((one) => one?.config && one.myid === myid),
  );
  const found = address.servers.map((server, index) => {
    const reply = replies[index];
    // A standalone server has no lines, and its id means nothing.
    return { server, myid: reply?.config ? reply.myid : findByHost(unanswered, server) };
  });
  const configured = found.map(({ myid }) => myid);
  // A server that could not be identified may be any of the remaining participants, unless that one answers elsewhere.
  const isIdentified = !configured.includes(undefined);
  const remaining = participants.filter(({ myid }) => !configured.includes(myid));
  const omitted: Participant[] = [];
  const unlocated: Participant[] = [];
  /** The unconfigured voters that answer. A name may lead to the old host elsewhere, so one that has moved gets its IP address. */
  const running = new Map<number, string>();
  for (const participant of remaining) {
    const { myid, host, clientPort = address.servers[0]?.port ?? 0 } = participant;
    const server = { host, port: clientPort };
    const reply = await attempt(() => ask(server));
    const isLocated = !isPortError(reply) && reply.config !== '' && reply.myid === myid;
    if (isLocated || isIdentified) omitted.push(participant);
    if (isLocated) {
      running.set(myid, (ids.includes(myid) && reply.ip) || host);
      // The participant has moved if an unreachable address has its id.
      const former = found.findIndex((one, at) => one.myid === undefined && ids[at] === myid);
      found[former < 0 ? found.length : former] = { server, myid };
      remaining.push(
        ...addNew(reply.config).filter((added) => !found.some((one) => one.myid === added.myid)),
      );
    } else if (isIdentified) unlocated.push(participant);
  }
  const members = found
    .filter(({ myid }) => myid && found.filter((one) => one.myid === myid).length === 1)
    .map(({ server, myid }) => ({ name: `zk${myid}`, address: formatServer(server), myid }));
  const servers = found.map(({ server }) => server);
  const isChanged = servers.some((server) => !address.servers.includes(server));
  const complete = formatZooKeeperUrl({ ...address, servers });
  return {
    settings: { ...(isChanged && { url: complete }), members },
    unlocated: unlocated.map(toVoter).map(describeVoter),
    nonVoters: address.servers.map(formatServer).filter((_, at) => {
      const myid = configured[at] ?? ids[at];
      if (participants.length === 0 || replies[at]?.config === '') return false;
      return myid === undefined ? remaining.length === 0 : participants.every((one) => one.myid !== myid);
    }),
    unconfigured: omitted.map(toVoter).map(describeVoter),
    identity: identify(config, url),
    addresses: splitUrl(complete),
    revisions: Object.fromEntries(
      address.servers.flatMap((server, index) => {
        const zxid = replies[index]?.zxid;
        return zxid === undefined ? [] : [[formatServer(server), String(zxid)]];
      }),
    ),
    voters: participants.map((one) => ({
      ...toVoter({ ...one, host: running.get(one.myid) ?? one.host }),
      isConfigured: configured.includes(one.myid),
      ...(running.has(one.myid) && { isRunning: true as const }),
    })),
  };
}

export async function askAnonymously(
  url: string,
  { tls, timeoutMs }: AnonymousRequest,
): Promise<AnonymousReply> {
  const { root, ...address } = parseZooKeeperUrl(url);
  const session = new ZooKeeperSession({
    url: formatZooKeeperUrl({ ...address, root: '' }),
    timeoutMs,
    auth: () => undefined,
    tls: credentialsNow(tls),
  });
  try {
    const [config, registers] = [await session.get('/zookeeper/config'), await session.stat(root)];
    return { identity: identify(config?.data.toString() ?? '', url), hasRegisters: registers !== undefined };
  } finally {
    await session.close();
  }
}

/** ZooKeeper has no cluster id. An ensemble is known by its `server.N` lines, and a standalone server by its address. */
function identify(config: string, url: string): string {
  return (config.match(PARTICIPANT) ?? splitUrl(url)).sort().join(' ');
}

/** Lists the voters in the text of `/zookeeper/config`. */
export function parseVoters(config: string): Voter[] {
  return parseParticipants(config).map(toVoter);
}

function parseParticipants(config: string): Participant[] {
  return [...config.matchAll(PARTICIPANT)].map(([, myid, host = '', port]) => ({
    myid: Number(myid),
    host,
    clientPort: port === undefined ? undefined : Number(port),
  }));
}

function findByHost(
  participants: readonly Participant[],
  { host, port }: ZooKeeperServer,
): number | undefined {
  const matches = participants.filter((one) => one.host === host && (one.clientPort ?? port) === port);
  return matches.length === 1 ? matches[0]?.myid : undefined;
}

function toVoter({ myid, host }: Participant): Voter {
  return { name: `server.${myid}`, address: host };
}
