import { createHash } from 'node:crypto';
import { grouped, largest } from '../../../core/compare.ts';
import { messageOf } from '../../../core/errors.ts';
import { isMajority } from '../../../core/placement/tolerance.ts';
import type { MetaStoreHealth } from '../../metaStore.ts';
import { EtcdError } from './failures.ts';
import type { Call } from './gateway.ts';
import { type KeysReply, type KeysRequest, LIST, listKeys, toRange } from './listKeys.ts';

/**
 * Finds the members of one etcd cluster whose data differs, as happens if a member skips writes after a crash.
 * Raft does not notice that, and etcd's own hash of the data is available only to root.
 *
 * Every read is linearizable, so a member that lags answers late or not at all, but never with older data.
 * Two observations therefore prove a difference:
 *
 *   - A member reports a lower revision than another member had reported before it was asked.
 *   - Two members list different keys, or different writes to a key, at the same revision.
 *
 * Values are not downloaded, because a register may hold more than a megabyte.
 */

export type Difference = NonNullable<MetaStoreHealth['members'][number]['differsFrom']>;

export interface ComparedMember {
  readonly endpoint: string;
  readonly memberId: string;
}

export interface ComparisonRequest {
  readonly members: readonly ComparedMember[];
  /** The number of voters in the cluster, including those that cannot be asked. */
  readonly voters: number;
  /** Only the keys below this prefix are read. Without one, all keys are read. */
  readonly prefix: string | undefined;
  readonly interrupt?: AbortSignal | undefined;
  ask<Request, Reply>(endpoint: string, call: Call<Request, Reply>, request: Request): Promise<Reply>;
}

export interface Comparison {
  /** By member id. */
  readonly differences: ReadonlyMap<string, Difference>;
  /** Why a member was left out, by member id. */
  readonly failures: ReadonlyMap<string, string>;
}

export interface Reading {
  readonly memberId: string;
  /** The member's revision in the first round of requests. */
  readonly before: bigint;
  /** Its revision in the second round, which starts after the first has ended. */
  readonly after: bigint;
  /** The revision at which its keys were listed, and their digest. */
  readonly at: bigint;
  readonly digest: string;
}

export async function compareMembers(request: ComparisonRequest): Promise<Comparison> {
  const first = await compareOnce(request);
  // A recovery may replace a member between two requests, so only a difference that persists is reported.
  return first.differences.size === 0 ? first : await compareOnce(request);
}

async function compareOnce(request: ComparisonRequest): Promise<Comparison> {
  const failures = new Map<string, string>();
  const askEach = async <Member extends ComparedMember, Answer>(
    members: readonly Member[],
    ask: (member: Member) => Promise<Answer>,
  ): Promise<(Member & Answer)[]> => {
    const answers: (Member & Answer)[] = [];
    const asking = members.map(async (member) => {
      try {
        answers.push({ ...member, ...(await ask(member)) });
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        failures.set(member.memberId, messageOf(error));
      }
    });
    await Promise.all(asking);
    return answers;
  };

  // A member that has two addresses still has one vote.
  const members = [...new Map(request.members.map((member) => [member.memberId, member])).values()];
  if (members.length < 2) return { differences: new Map(), failures };
  const asked = await askEach(members, async (member) => ({ before: await readRevision(request, member) }));
  const readings = await askEach(asked, async (member) => {
    const after = await readRevision(request, member);
    // In a healthy cluster, every member has reached the highest of these revisions.
    const reached = asked.map(({ before }) => before).filter((revision) => revision <= after);
    const at = reached.reduce(largest, 0n);
    return { after, at, digest: await digestKeys(request, member, at) };
  });
  return { differences: findDifferences(readings, request.voters), failures };
}

/** A member is outvoted only if a majority of all voters agrees, and it differs from each member of it. */
export function findDifferences(readings: readonly Reading[], voters: number): Map<string, Difference> {
  const groups = [...grouped(readings, ({ at, digest }) => `${at} ${digest}`).values()];
  const majority = groups.find((group) => isMajority(group.length, voters));
  const disputed = readings.filter((one) => readings.some((other) => differ(one, other)));
  const outvoted = disputed.filter((one) => majority?.every((other) => differ(one, other)));
  if (outvoted.length > 0) return new Map(outvoted.map(({ memberId }) => [memberId, 'majority']));
  return new Map(disputed.map(({ memberId }) => [memberId, 'others']));
}

function differ(a: Reading, b: Reading): boolean {
  if (a === b) return false;
  return a.after < b.before || b.after < a.before || (a.at === b.at && a.digest !== b.digest);
}

async function readRevision(request: ComparisonRequest, member: ComparedMember): Promise<bigint> {
  const { key } = toRange(request.prefix);
  return (await list(request, member, { key })).header.revision;
}

/** Throws if the member has compacted the revision meanwhile. */
async function digestKeys(request: ComparisonRequest, member: ComparedMember, at: bigint): Promise<string> {
  const hash = createHash('sha256');
  const range = { ...toRange(request.prefix), revision: String(at) };
  for await (const kvs of listKeys((page) => list(request, member, page), range, request.interrupt))
    for (const { key, mod_revision, version } of kvs) hash.update(`${key} ${mod_revision} ${version}\n`);
  return hash.digest('hex');
}

async function list(
  { ask }: ComparisonRequest,
  { endpoint, memberId }: ComparedMember,
  range: KeysRequest,
): Promise<KeysReply> {
  const reply = await ask(endpoint, LIST, { ...range, keys_only: true });
  if (reply.header.member_id === memberId) return reply;
  throw new EtcdError('notDone', 'unreachable', `${endpoint}: several members answer at this address`);
}
