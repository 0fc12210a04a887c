import { normalAddress } from '../../../config/restateAddresses.ts';
import { attempt, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import {
  type ClusterNode,
  NODES,
  type NodesConfiguration,
  toServerId,
} from '../../../core/restate/values.ts';
import type { MetaStoreHealth } from '../../../log/metaStore.ts';
import { systemClock } from '../../../system/machine.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateClient } from '../client/client.ts';
import { addressesIn, answering, observeNode } from '../client/nodes.ts';
import { decodedOrUndefined, decodeNodes } from '../format/decode.ts';
import { NodeRegisters, SERVER } from './nodeRegisters.ts';

interface StatusReply {
  readonly status: string;
  readonly leader: number;
  readonly configuration: {
    readonly version?: { readonly value: number } | null;
    readonly members: readonly { readonly key: number }[];
  } | null;
}

interface MemberStatus {
  readonly address: string;
  readonly reply?: StatusReply;
  /** Why there is no reply. */
  readonly failure?: string;
}

const MEMBER = 'MEMBER';

/** Nodes that were just started take three to eight seconds to elect a leader; on a busy machine, longer. */
const ELECTION = { forMs: 20_000, everyMs: 250 };

/** Restate's built-in metadata store, which runs inside the nodes. */
export class BuiltinStore extends NodeRegisters {
  constructor(client: RestateClient, addresses: () => readonly string[]) {
    super(client, addresses, 'restate');
  }

  override readAll(): Promise<RegisterSet> {
    return this.#pastElections(() => super.readAll());
  }

  /**
   * Provisions an empty store on one waiting node with the original nodes configuration, so the fingerprint
   * and ids stay the same. After a crash at any point, the store holds only values that we wrote. A second
   * run recognizes and skips them.
   */
  override async fill(set: RegisterSet): Promise<void> {
    await this.#provision(set);
    await super.fill(new Map([...set].filter(([key]) => key !== NODES)));
  }

  override async health(): Promise<MetaStoreHealth> {
    const register = await this.#pastElections(() => this.get(NODES)).catch(() => undefined);
    const isReadable = register !== undefined;
    const voting = listMembers(await this.#statuses(), decodedOrUndefined(register, decodeNodes)?.nodes);
    const isWhole = voting.every(({ state, isServing }) => state === 'ok' && isServing !== false);
    return { health: !isReadable ? 'lost' : isWhole ? 'ok' : 'degraded', members: voting };
  }

  /**
   * Only the leader can remove a member. The other nodes refuse, so this tries each node until one accepts.
   */
  async removeMember(nodeId: number): Promise<void> {
    let failure: unknown;
    for await (const address of answering(this.client, this.addresses())) {
      try {
        const { configuration } = await this.#askStatus(address);
        const members = configuration?.members ?? [];
        if (members.length === 0) continue;
        if (!members.some(({ key }) => key === nodeId)) return;
        const request = { plain_node_id: nodeId };
        await this.client.ask(address, { method: `${SERVER}/RemoveNode`, request, changes: true });
        return;
      } catch (error) {
        if (!isPortError(error)) throw error;
        failure = error;
      }
    }
    if (failure !== undefined) throw failure;
  }

  /**
   * Retries a read during an election. After a restart or the loss of the leader, the store is unreadable but
   * has lost nothing.
   */
  async #pastElections<T>(read: () => Promise<T>): Promise<T> {
    const isRetryable = async (error: unknown) => {
      if (!isPortError(error, 'unavailable', 'notFound')) return false;
      const statuses = await this.#statuses();
      return isElecting(statuses) && !(await this.#haveAllMoved(statuses));
    };
    return await retry(systemClock, ELECTION, read, isRetryable);
  }

  /**
   * Members that all advertise addresses which their nodes configuration lacks can never reach each other.
   */
  async #haveAllMoved(statuses: readonly MemberStatus[]): Promise<boolean> {
    for (const { address } of statuses.filter(({ reply }) => reply !== undefined)) {
      const { answer } = await observeNode(this.client, address);
      if (answer.kind !== 'answered' || answer.ident.node !== undefined) return false;
      const [advertised, listed] = [answer.ident.advertised?.fabric, addressesIn(answer.caches)];
      if (advertised === undefined || listed.length === 0 || listed.includes(advertised)) return false;
    }
    return true;
  }

  #statuses(addresses = this.addresses()): Promise<MemberStatus[]> {
    return Promise.all(addresses.map((address) => this.#statusAt(address)));
  }

  async #statusAt(address: string): Promise<MemberStatus> {
    const reply = await attempt(() => this.#askStatus(address));
    if (isPortError(reply)) return { address, failure: reply.message };
    return { address, reply: { ...reply, status: reply.status.replace(/^MetadataServerStatus_/, '') } };
  }

  #askStatus(address: string): Promise<StatusReply> {
    return this.client.ask(address, { method: `${SERVER}/Status` });
  }

  async #provision(set: RegisterSet): Promise<void> {
    const nodes = set.get(NODES);
    const ours = decodedOrUndefined(nodes, decodeNodes);
    if (nodes === undefined || ours === undefined)
      throw cannotFill('corrupt', `there is no valid ${NODES} register to provision the store with`);
    const there = await ignorePortError(() => this.get(NODES), 'unavailable');
    if (decodedOrUndefined(there, decodeNodes)?.fingerprint === ours.fingerprint) return;
    if (there !== undefined) throw cannotFill('conflict', 'the store already belongs to another cluster');
    await this.#provisionOneOf(nodes, ours);
  }

  /**
   * Prefers the oldest node of the cluster. Nodes are started with the addresses of older nodes, and a node
   * that finds no other node at its addresses never joins.
   */
  async #provisionOneOf(nodes: RegisterValue, { nodes: listed }: NodesConfiguration): Promise<void> {
    const oldestFirst = [...listed].sort((a, b) => a.id - b.id).map(({ address }) => normalAddress(address));
    const asked = await this.#statuses([...new Set([...oldestFirst, ...this.addresses()])]);
    const first = asked.find(({ reply }) => reply?.status === 'AWAITING_PROVISIONING');
    if (first === undefined)
      throw cannotFill('unavailable', 'no node is waiting for a metadata store to be provisioned');
    const request = { nodes_configuration: Buffer.from(nodes.bytes) };
    await this.client.ask(first.address, { method: `${SERVER}/Provision`, request, changes: true });
  }
}

function cannotFill(failure: PortError['failure'], message: string): PortError {
  return new PortError(failure, { subject: 'restate fill', message });
}

/** Whether a majority of the members is running, or is still opening its part of the store. */
function isElecting(asked: readonly MemberStatus[]): boolean {
  const members = asked.flatMap(({ reply }) =>
    reply !== undefined && [MEMBER, 'STARTING_UP'].includes(reply.status) ? [reply] : [],
  );
  const size = Math.max(1, ...members.map(({ configuration }) => configuration?.members.length ?? 0));
  return members.length > size / 2;
}

/**
 * Returns the members as the store itself lists them. An unreachable address counts only if it belongs to a
 * member, because the configuration may still name a node that was removed or has moved. If the store gives
 * no list, every address counts unless it replies that it is not a member.
 */
function listMembers(
  asked: readonly MemberStatus[],
  nodes: readonly ClusterNode[] | undefined,
): MetaStoreHealth['members'] {
  const isVoting = ({ reply }: MemberStatus): boolean =>
    !/^(STANDBY|DISABLED|UNKNOWN)/.test(reply?.status ?? '');
  const [newest] = asked
    .flatMap(({ reply }) => (reply?.status === MEMBER && reply.configuration ? reply.configuration : []))
    .sort((a, b) => (b.version?.value ?? 0) - (a.version?.value ?? 0));
  if (hasSeveralStores(asked))
    return asked.map((one) => ({
      ...toMember(one),
      ...(one.reply?.leader && { clusterId: `N${one.reply.leader}` }),
    }));
  if (newest === undefined || nodes === undefined) return asked.filter(isVoting).map(toMember);
  const members = newest.members.map(({ key }) => ({ key, node: nodes.find(({ id }) => id === key) }));
  const addresses = members.flatMap(({ node }) => (node === undefined ? [] : normalAddress(node.address)));
  const counted = asked.filter(
    (one) => addresses.includes(one.address) || (one.reply !== undefined && isVoting(one)),
  );
  const removed = members
    .filter(({ node }) => node === undefined)
    .map(({ key }) => ({
      address: toServerId(key),
      failure: 'it was removed from the cluster, but not from the store',
    }));
  return [...counted, ...removed].map(toMember);
}

/**
 * A recovery gives the nodes a new store with the cluster's own fingerprint. If a majority of the old store returns,
 * only their leaders distinguish the two: one of them is no member of the other's store.
 */
export function hasSeveralStores(asked: readonly Pick<MemberStatus, 'reply'>[]): boolean {
  const led = asked.flatMap(({ reply }) => (reply?.status === MEMBER && reply.leader > 0 ? reply : []));
  const includes = ({ configuration }: StatusReply, id: number): boolean =>
    configuration?.members.some(({ key }) => key === id) !== false;
  return led.some((one) => includes(one, one.leader) && led.some((other) => !includes(one, other.leader)));
}

function toMember({ address, reply, failure }: MemberStatus): MetaStoreHealth['members'][number] {
  const its = { id: address, endpoint: address };
  if (reply === undefined)
    return { ...its, state: 'unreachable', ...(failure !== undefined && { detail: failure }) };
  if (reply.status !== MEMBER) return { ...its, state: 'ok', detail: reply.status, isServing: false };
  const leader = reply.leader > 0 ? `the leader is N${reply.leader}` : 'without a leader';
  return { ...its, state: 'ok', detail: `${MEMBER}, ${leader}` };
}
