import type { AnyConfig } from '../../../config/config.ts';
import { omitUndefined } from '../../../core/compare.ts';
import type { Difference } from '../../../core/findings/differences.ts';
import { metaStoreTraits } from '../../../core/metaStoreKinds.ts';
import { DAY_MS } from '../../../core/quantities.ts';
import { inflect, listed, listOf } from '../../../core/text.ts';
import type { RecordedStore, StoreRecord } from '../../../repository/checks/storeRecord.ts';
import { listUnconfigured } from './configured.ts';
import { adviseNewPeerUrl, describeVoter, type MemberList, type Voter } from './memberList.ts';
import { proposeSettings } from './proposal.ts';

/** The pure part of the comparison of `metaStore` with the running store, and with the record of the last backup. */

/** After this long, the clients of a replaced store have been restarted, and its hosts may serve other purposes. */
const WATCH_FORMER_MS = 7 * DAY_MS;
const KEPT_IDENTITIES = 20;
const OLD_LINES =
  ' If you have removed a server from every `zoo.cfg`, ZooKeeper may still publish the old list. In that case, add `conf` to ' +
  '`4lw.commands.whitelist`, and restart the servers one at a time.';

export function compareMembers(
  metaStore: AnyConfig['metaStore'],
  list: MemberList,
  record?: StoreRecord,
): Difference[] {
  // The warning ends with the recovery that adds the missing members, which asks for a consent.
  const dropped = list.lacksMembers
    ? listUnconfigured(metaStore, listDropped(record, list), { isRecorded: true }).filter(
        ({ wasConfigured }) => !wasConfigured,
      )
    : [];
  const { unconfigured, unlocated, nonVoters = [], misdirected = [], readdressed = [] } = list;
  const messages = listOf(
    unconfigured.length > 0 &&
      `${metaStoreTraits(metaStore.kind).product} lists ${listed(unconfigured)}, but the configuration does not. ` +
        `A recovery could not use ${inflect(unconfigured.length, 'its', 'their')} data. ` +
        (unlocated.length > 0
          ? `Add every member to \`metaStore\`.${metaStore.kind === 'zookeeper' ? OLD_LINES : ''}`
          : `Unless you are moving a member, make \`metaStore\` agree with ${proposeSettings(metaStore, list)}`),
    nonVoters.length > 0 &&
      `The configuration lists ${listed(nonVoters)}, but ZooKeeper has no such voter. A recovery would count the wrong majority. ` +
        `Unless you are adding a member, remove ${inflect(nonVoters.length, 'it', 'them')} from \`metaStore.url\` and \`metaStore.members\`.`,
    dropped.length > 0 &&
      `etcd also had ${listed(dropped.map(describeVoter))}, which the configuration lacks, and which ` +
        '`etcd --force-new-cluster` may have dropped. Such a member may have the latest data, so add it to ' +
        '`metaStore.members` if its host still exists.',
    ...describeForced(list),
    ...readdressed.map(
      (member) =>
        `etcd has the peer URL ${member.listedUrl} for ${member.name}, but the configuration has ${member.peerUrl}. ` +
        `${adviseNewPeerUrl(member)}. Otherwise correct its \`peerUrl\`.`,
    ),
    ...misdirected.map(
      (name) => `The clientUrl of ${name} in \`metaStore.members\` does not lead to that member.`,
    ),
  );
  return messages.map((message) => ({ subject: 'members', message }));
}

/**
 * Lists the recorded voters that etcd may have dropped in a forced restart, until it has its members again. Such a
 * restart keeps the cluster id and a single member id, and begins a new term. Any other removal needed a majority.
 */
function listDropped(record: StoreRecord | undefined, list: MemberList): StoreRecord['voters'] {
  if (record?.kind !== 'etcd' || record.identity !== list.identity) return [];
  if (list.voters.length > 1 && !list.lacksMembers) return [];
  const kept = record.voters.filter(({ id, address }) =>
    list.voters.some((one) => (id === undefined ? one.address === address : one.id === id)),
  );
  const mayBeForced = kept.length <= 1 && (list.term === undefined || list.term !== record.term);
  return record.voters
    .filter((voter) => !kept.includes(voter) && list.voters.every(({ address }) => address !== voter.address))
    .filter(({ isDropped }) => isDropped || mayBeForced)
    .map((voter) => ({ ...voter, isDropped: true }));
}

/** For a store that cannot list its members now. */
export function describeRecordedMembers(kind: string, missing: readonly Voter[]): Difference[] {
  if (missing.length === 0) return [];
  const message =
    `At the last backup, ${metaStoreTraits(kind).product} also had ${listed(missing.map(describeVoter))}, which the ` +
    'configuration lacks. Such a member may have the latest data, so add it to `metaStore` before a recovery.';
  return [{ subject: 'members', message }];
}

/**
 * Returns the addresses at which the registers were kept before, and which no longer belong to the configured store.
 * The `identity` of that store is unknown if it does not answer.
 */
export function findFormerStore(
  record: StoreRecord | undefined,
  current: RecordedStore & { readonly identity: string | undefined },
  now: number,
): StoreRecord['former'] {
  if (record === undefined) return undefined;
  const isCurrent = (address: string): boolean => current.addresses.includes(address);
  const isReplaced =
    current.identity === undefined ? !record.addresses.some(isCurrent) : current.identity !== record.identity;
  const { kind, addresses, prefix, former: earlier } = record;
  const recorded = { kind, addresses, ...omitUndefined({ prefix }) };
  const candidates = listOf(isReplaced && { ...recorded, until: now }, earlier);
  return candidates
    .map((store) => ({ ...store, addresses: store.addresses.filter((address) => !isCurrent(address)) }))
    .find(({ addresses, until }) => addresses.length > 0 && now - until < WATCH_FORMER_MS);
}

export function describeMove({ kind, addresses }: RecordedStore): string {
  return (
    `The ${metaStoreTraits(kind).product} at ${listed(addresses)} is no longer part of the MetaStore. ` +
    'Give the current addresses to every client and follower that has an old one, and restart it.'
  );
}

export function describeStillRunning({ kind, addresses }: RecordedStore): Difference {
  const { product } = metaStoreTraits(kind);
  const message =
    `An earlier ${product} of this cluster still runs at ${listed(addresses)}, but the configuration names another. ` +
    'A client that still uses it stops appending at the next reconfiguration. If the configuration is right, give ' +
    `every client the new address and restart it. Then stop the old ${product} permanently, or delete this cluster's registers from it.`;
  return { subject: 'store', message };
}

/** A voter that the configuration has ever listed stays known, because the operator may have removed it after its loss. One that still runs was not lost. */
export function toStoreRecord(
  store: RecordedStore,
  list: MemberList,
  {
    previous,
    former,
    now,
  }: {
    readonly previous: StoreRecord | undefined;
    readonly former: StoreRecord['former'];
    readonly now: number;
  },
): StoreRecord {
  const { identity, voters, revisions, term } = list;
  const known = previous?.voters.filter(({ wasConfigured }) => wasConfigured) ?? [];
  const earlier = listOf(
    ...(previous?.earlierIdentities ?? []),
    previous?.kind === 'etcd' && previous.identity,
  )
    .filter((one) => one !== identity)
    .slice(-KEPT_IDENTITIES);
  const same = previous?.identity === identity ? previous : undefined;
  return {
    ...store,
    identity,
    identifiedAt: same?.identifiedAt ?? now,
    ...(earlier.length > 0 && { earlierIdentities: earlier }),
    // A member that is down still has the data that it last reported.
    revisions: { ...same?.revisions, ...revisions },
    ...omitUndefined({ term }),
    voters: [
      ...voters.map(({ isConfigured, isRunning, ...voter }) => ({
        ...voter,
        wasConfigured: isConfigured || (!isRunning && known.some(({ address }) => address === voter.address)),
      })),
      ...listDropped(previous, list),
    ],
    ...(former && { former }),
  };
}

export function describeForced({ forced = [] }: MemberList): string[] {
  return forced.map(
    (address) =>
      `The etcd at ${address} was started with \`--force-new-cluster\`, so its next start would drop the other members ` +
      'and split the cluster. Remove that flag from its settings, and restart it.',
  );
}
