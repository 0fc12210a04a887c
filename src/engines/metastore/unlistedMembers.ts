import type { AnyConfig } from '../../config/config.ts';
import { inflect, listed } from '../../core/text.ts';
import type { StoreRecord } from '../../repository/checks/storeRecord.ts';
import type { UnreadData } from './admin.ts';
import { listUnconfigured } from './memberList/configured.ts';
import { describeVoter, formatYaml, type Voter } from './memberList/memberList.ts';

/** The voters of a lost MetaStore that the configuration lacks. Any of them may have survived with the latest data. */

/** A recovery compares the surviving member lists with these. */
export interface KnownMembers {
  readonly metaStore: AnyConfig['metaStore'];
  /** The store at the last backup. */
  readonly record: StoreRecord | undefined;
}

/**
 * `lists` are the member lists in the surviving data. A voter that the configuration has listed before is left out,
 * because the operator has removed it knowingly, as when its replacement has another address.
 */
export function listUnlistedVoters(
  { metaStore, record }: KnownMembers,
  lists: readonly (readonly Voter[])[],
): UnreadData[] {
  const recorded = record?.kind === metaStore.kind ? record.voters : [];
  const isKnown = ({ name, address }: Voter): boolean =>
    recorded.some((one) => one.wasConfigured && one.name === name && one.address === address);
  // The only voter of a surviving list is the survivor itself.
  const unlisted = [...lists.filter(({ length }) => length > 1), recorded]
    .flatMap((voters) => listUnconfigured<Voter>(metaStore, voters, { isRecorded: recorded.length > 0 }))
    .filter((voter) => !isKnown(voter));
  const configured = metaStore.kind === 'etcd' ? (metaStore.members ?? []) : [];
  const unread = unlisted.map((voter): UnreadData => {
    const hasMoved = configured.some(({ name }) => `member.${name}` === voter.name);
    const advice = hasMoved
      ? 'correct the addresses of that member in `metaStore.members`'
      : describeEntry(voter);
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

function describeEntry({ name, address, clientUrl = 'CLIENT_URL' }: Voter): string {
  if (name.startsWith('server.')) return 'add it to `metaStore.url` and `metaStore.members`';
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
