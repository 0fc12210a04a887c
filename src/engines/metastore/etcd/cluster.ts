import { z } from 'zod';
import type { MemberConfig } from '../../../config/members.ts';
import { type DrError, messageOf, PortError, refusal } from '../../../core/errors.ts';
import { type Comparison, compareMembers } from '../../../log/metastore/etcd/divergence.ts';
import {
  isFromLearner,
  isLoginDisabled,
  isUnexpected,
  isUnusable,
} from '../../../log/metastore/etcd/failures.ts';
import {
  type Call,
  encodeText,
  type ListedMember,
  MEMBERS,
  STATUS,
} from '../../../log/metastore/etcd/gateway.ts';
import { throwIfUnparsed } from '../../../log/metastore/etcd/unparsedReply.ts';
import type { Listing, MemberStatus } from '../admin.ts';
import { listMembership } from '../newCluster/clusters.ts';
import type { Gateway } from './options.ts';

/** Calls to etcd's management API, each sent to a single member. */
const ADD = {
  path: '/v3/cluster/member/add',
  request: z.strictObject({ peerURLs: z.array(z.string()).length(1), isLearner: z.literal(true) }),
  reply: z.object({}),
};
const PROMOTE = {
  path: '/v3/cluster/member/promote',
  request: z.strictObject({ ID: z.string() }),
  reply: z.object({}),
};
const REMOVE = { ...PROMOTE, path: '/v3/cluster/member/remove' };
const COUNT = {
  path: '/v3/kv/range',
  request: z.strictObject({ key: z.string(), range_end: z.string(), count_only: z.literal(true) }),
  reply: z.object({ count: z.string().default('0') }),
};

export class EtcdCalls {
  readonly #open: (endpoint: string) => Gateway;
  readonly #gateways = new Map<string, Gateway>();
  /** The endpoints whose last answer was that they have authentication disabled. */
  readonly #unprotected = new Set<string>();

  constructor(open: (endpoint: string) => Gateway) {
    this.#open = open;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#gateways.values()].map((gateway) => gateway.close()));
  }

  /**
   * Reports an unreachable member as `silent` instead of throwing. It throws if a member denies access,
   * because that member is alive and must not be treated as dead.
   */
  async observe(member: MemberConfig): Promise<MemberStatus> {
    try {
      const { header, version, leader, isLearner } = await this.#ask(member, STATUS, {});
      const { cluster_id: clusterId, member_id: memberId } = header;
      const revision = String(header.revision);
      // A learner refuses to list the members, and refuses linearizable reads.
      if (isLearner) return { ...asLearner(member), clusterId, memberId, revision, version };
      const { keyCount, problem } = await this.#probe(member, leader);
      // A member reads its list locally. After a linearizable read, the list is current.
      const listed = (await this.list(member)).map(toListing);
      return {
        ...member,
        state: problem === undefined ? 'serves' : 'alone',
        clusterId,
        memberId,
        revision,
        version,
        listed,
        peers: listed.flatMap(({ isLearner, peerUrls }) => (isLearner ? [] : peerUrls)),
        detail: `etcd ${version}${problem === undefined ? '' : `, ${problem}`}`,
        ...(keyCount !== undefined && { keyCount }),
        ...(this.#unprotected.has(member.clientUrl) && { lacksLogin: true }),
      };
    } catch (error) {
      throwIfUnparsed(error);
      if (isUnexpected(error)) throw unusableMember(member, error);
      throwIfDenied(error, member.clientUrl);
      if (isFromLearner(error)) return asLearner(member);
      return { ...member, state: 'silent', peers: [], detail: messageOf(error) };
    }
  }

  /**
   * The leader that a member reports may be gone. Only a linearizable read proves that there is a majority.
   */
  async #probe(member: MemberConfig, leader: string): Promise<{ keyCount?: number; problem?: string }> {
    if (leader === '0') return { problem: 'without a leader' };
    try {
      return { keyCount: await this.countAll(member) };
    } catch (error) {
      throwIfUnparsed(error);
      // A user who may not read all keys must not take a healthy cluster for a lost one.
      if (isDenied(error)) throw error;
      return { problem: `linearizable reads fail: ${messageOf(error)}` };
    }
  }

  /**
   * A learner refuses snapshots before etcd 3.5, and always refuses logins.
   */
  async assertServesSnapshots(member: Pick<MemberConfig, 'clientUrl'>): Promise<void> {
    const refuses = await this.#ask(member, STATUS, {}).then(
      ({ isLearner, version }) => isLearner && version.startsWith('3.4.'),
      isFromLearner,
    );
    if (!refuses) return;
    throw new PortError('unavailable', {
      subject: `etcd at ${member.clientUrl}`,
      message:
        'it is a learner, and serves no snapshot. To use its data, ' +
        'stop it and give `--snapshot DIR/member/snap/db`, where DIR is its data directory',
      isTransient: false,
    });
  }

  /** Compares the keys of the members that serve one cluster. */
  compare(cluster: readonly MemberStatus[], prefix: string | undefined): Promise<Comparison> {
    return compareMembers({
      members: cluster.map(({ clientUrl, memberId = '' }) => ({ endpoint: clientUrl, memberId })),
      voters: listMembership(cluster).filter(({ isLearner }) => !isLearner).length,
      prefix,
      ask: (clientUrl, call, request) => this.#ask({ clientUrl }, call, request),
    });
  }

  async list(member: MemberConfig): Promise<readonly ListedMember[]> {
    return (await this.#ask(member, MEMBERS, {})).members;
  }

  async isLeader(member: MemberConfig): Promise<boolean> {
    const { leader, header } = await this.#ask(member, STATUS, {});
    return leader === header.member_id;
  }

  async addLearner(through: MemberConfig, peerUrl: string): Promise<void> {
    await this.#ask(through, ADD, { peerURLs: [peerUrl], isLearner: true }).catch((error: unknown) => {
      if (!messageOf(error).includes('too many learner')) throw error;
      const message =
        'it has as many learners as it allows (one, or `--max-learners` since etcd 3.6). ' +
        'Promote or remove a learner, and resume the run';
      throw new PortError('conflict', { subject: 'etcd', message, cause: error });
    });
  }

  async promote(through: MemberConfig, memberId: string): Promise<void> {
    await this.#ask(through, PROMOTE, { ID: memberId });
  }

  async remove(through: MemberConfig, memberId: string): Promise<void> {
    await this.#ask(through, REMOVE, { ID: memberId });
  }

  /** Counts all keys of this etcd with a linearizable read. */
  async countAll(member: Pick<MemberConfig, 'clientUrl'>): Promise<number> {
    const [key, range_end] = [encodeText('\0'), encodeText('\0')];
    return Number((await this.#ask(member, COUNT, { key, range_end, count_only: true })).count);
  }

  async status(member: Pick<MemberConfig, 'clientUrl'>) {
    const { header } = await this.#ask(member, STATUS, {});
    return { clusterId: header.cluster_id, memberId: header.member_id, revision: String(header.revision) };
  }

  /** A replacement that has started empty has no users, and refuses the login instead of ignoring it. */
  async #ask<Request, Reply>(
    { clientUrl }: Pick<MemberConfig, 'clientUrl'>,
    call: Call<Request, Reply>,
    request: NoInfer<Request>,
  ): Promise<Reply> {
    const gateway = this.#gateways.get(clientUrl) ?? this.#open(clientUrl);
    this.#gateways.set(clientUrl, gateway);
    try {
      const reply = await gateway.ask(clientUrl, call, request);
      this.#unprotected.delete(clientUrl);
      return reply;
    } catch (error) {
      if (!isLoginDisabled(error)) throw error;
      this.#unprotected.add(clientUrl);
      return await gateway.ask(clientUrl, call, request, { isAnonymous: true });
    }
  }
}

function toListing({ ID, name, peerURLs, clientURLs, isLearner }: ListedMember): Listing {
  return { id: ID, name, peerUrls: peerURLs, isLearner, hasStarted: clientURLs.length > 0 };
}

function unusableMember({ name }: MemberConfig, error: unknown): DrError {
  return refusal('E_SERVER_ALIVE', {
    message: `${name} answers, and may be serving other clients. However, this machine cannot use it (${messageOf(error)}).`,
    hint: 'Remove that cause, and run `vlog-dr assess`. If the member cannot be repaired, stop it first.',
    cause: error,
  });
}

function asLearner(member: MemberConfig): MemberStatus {
  return { ...member, state: 'alone', isVoter: false, peers: [], detail: 'it is a learner, and has no vote' };
}

/** Whether the members that answer form a majority that has no leader yet. */
export function isElecting(observed: readonly MemberStatus[]): boolean {
  if (observed.some(({ state, keyCount }) => state === 'serves' && keyCount !== 0)) return false;
  const alone = observed.filter(({ state, isVoter }) => state === 'alone' && isVoter !== false);
  return alone.some(({ clusterId, peers }) => {
    const together = alone.filter((one) => one.clusterId === clusterId);
    return together.length * 2 > peers.length;
  });
}

/** Rethrows the refusal of a member that runs as a `PortError` of kind `denied`, so that it is not taken for lost. */
export function throwIfDenied(error: unknown, endpoint: string): void {
  if (!isDenied(error)) return;
  throw new PortError('denied', { subject: `etcd at ${endpoint}`, message: error.message, cause: error });
}

function isDenied(error: unknown): error is Error {
  return isUnusable(error) || (error instanceof Error && 'reason' in error && error.reason === 'denied');
}
