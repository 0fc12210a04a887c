import type { AnyConfig } from '../../config/config.ts';
import { inflect, listed } from '../../core/text.ts';
import type { StoreRecord } from '../../repository/checks/storeRecord.ts';
import type { UnreadData } from './admin.ts';
import { listUnconfigured } from './memberList/configured.ts';
import { describeVoter, formatYaml, type Voter } from './memberList/memberList.ts';
import { listMembership, type ServingCluster } from './newCluster/clusters.ts';

/** The voters of a lost MetaStore that the configuration lacks. Any of them may have survived with the latest data. */

/** A recovery compares the surviving member lists with these. */
export interface KnownMembers {
  readonly metaStore: AnyConfig['metaStore'];
  /** The store at the last backup. */
  readonly record: StoreRecord | undefined;
}

type Lists = readonly (readonly Voter[])[];

/**
 * Lists the voters that a host's settings may name besides the members. A recorded name of a configured ZooKeeper
 * server is not among them, because it may lead to another host by now.
 */
export function listExpectedVoters(known: KnownMembers, lists: Lists): Voter[] {
  const { metaStore } = known;
  const ids =
    metaStore.kind === 'zookeeper' ? (metaStore.members ?? []).map(({ myid }) => `server.${myid}`) : [];
  return listOtherVoters(known, lists).filter(
    (voter) => !(ids.includes(voter.name) && wasConfigured(known, voter)),
  );
}

/** Lists the voters that are neither configured, nor were seen at a configured address. */
export function listUnknownVoters(known: KnownMembers, lists: Lists): Voter[] {
  return listOtherVoters(known, lists).filter((voter) => !wasConfigured(known, voter));
}

function wasConfigured({ record }: KnownMembers, { name, address }: Voter): boolean {
  return (
    record?.voters.some((one) => one.wasConfigured && one.name === name && one.address === address) === true
  );
}

/** `lists` are the member lists in the surviving data. */
function listOtherVoters({ metaStore, record }: KnownMembers, lists: Lists): Voter[] {
  const recorded = record?.kind === metaStore.kind ? record.voters : [];
  // The only voter of a surviving list is the survivor itself.
  const voters = [...lists.filter(({ length }) => length > 1), recorded].flatMap((list) =>
    listUnconfigured<Voter>(metaStore, list, { isRecorded: recorded.length > 0 }),
  );
  return [...new Map(voters.map((one) => [`${one.name} ${one.address}`, one])).values()];
}

/** The recorded voters that a serving etcd no longer lists. `etcd --force-new-cluster` drops them without their latest data. */
export function listDroppedVoters(known: KnownMembers | undefined, serving: ServingCluster): UnreadData[] {
  if (known?.record?.kind !== 'etcd') return [];
  const listings = listMembership(serving);
  const { record } = known;
  const isListed = ({ address }: Voter) => listings.some(({ peerUrls }) => peerUrls.includes(address));
  // The comparison with the configuration reports a store that has moved to other hosts.
  if (!record.voters.some(isListed)) return [];
  const voters = record.voters.filter((one) => !isListed(one) && listings.every(({ id }) => id !== one.id));
  return listUnlistedVoters({ ...known, record: { ...record, voters } }, []);
}

/** `etcd --force-new-cluster` keeps the cluster id, whereas a recovery by vlog-dr changes it. */
export function hasShrunk(known: KnownMembers | undefined, serving: ServingCluster): boolean {
  const record = known?.record;
  if (record === undefined || record.identity !== serving[0]?.clusterId) return false;
  return record.voters.length > 1 && listMembership(serving).length === 1;
}

/**
 * A voter that the configuration has listed before needs no consent, because the operator has removed it knowingly, as
 * when its replacement has another address.
 */
export function listUnlistedVoters(known: KnownMembers, lists: Lists): UnreadData[] {
  const { metaStore } = known;
  const unlisted = listUnknownVoters(known, lists);
  const configured = metaStore.kind === 'etcd' ? (metaStore.members ?? []) : [];
  const unread = unlisted.map((voter): UnreadData => {
    const hasMoved = configured.some(({ name }) => `member.${name}` === voter.name);
    const advice = hasMoved
      ? 'correct the addresses of that member in `metaStore.members`'
      : describeEntry(metaStore, voter);
    return {
      name: hasMoved ? `${voter.name}@${voter.address.replace(/^\w+:\/\//, '')}` : voter.name,
      isVoter: true,
      problem:
        `The old MetaStore also had the member ${describeVoter(voter)}, which the configuration lacks. ` +
        `It may have the latest data. If its host still exists, ${advice}.`,
    };
  });
  return [...new Map(unread.map((one) => [one.name, one])).values()];
}

function describeEntry(
  metaStore: KnownMembers['metaStore'],
  { name, address, clientUrl = 'CLIENT_URL' }: Voter,
): string {
  if (metaStore.kind === 'zookeeper') {
    const same = metaStore.members?.find(({ myid }) => `server.${myid}` === name);
    const action = same ? `correct the address of ${same.name} in` : 'add it to';
    return (
      `${action} \`metaStore.url\` and \`metaStore.members\`. ` +
      `Only if ${address} is the very machine of a configured member, set that name as the member's \`host\``
    );
  }
  const entry = { name: name.replace(/^member\./, ''), clientUrl, peerUrl: address };
  return `add ${formatYaml(entry)} to \`metaStore.members\``;
}

/** For the result of a recovery that has gone without these members. */
export function describeUnlistedLeft(unread: readonly UnreadData[] = []): string | undefined {
  const names = unread.filter(({ isVoter }) => isVoter).map(({ name }) => name.replace(/^member\./, ''));
  if (names.length === 0) return undefined;
  const stop =
    `Stop and disable ${listed(names)}, and remove ${inflect(names.length, 'its address', 'their addresses')} ` +
    'from every client. A client could otherwise read the old data there.';
  if (!names.some((name) => name.startsWith('server.'))) return stop;
  return (
    `${stop} Also correct the \`server.N\` lines of every server, and restart the servers one at a time. ` +
    'Until then, the ensemble counts a missing voter, and tolerates fewer failures.'
  );
}
