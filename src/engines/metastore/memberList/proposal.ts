import type { AnyConfig } from '../../../config/config.ts';
import { listed } from '../../../core/text.ts';
import { formatSettings, type MemberList } from './memberList.ts';

type Entry = Readonly<Record<string, unknown>>;

/** The settings that identify a member, in the order of their reliability. A name may pass to another host. */
const ADDRESSES = ['peerUrl', 'clientUrl', 'address', 'myid'];

/**
 * Returns the settings that list the store's members, and a sentence about those that only the operator knows. The
 * members that the file has already keep their settings, which hold paths but no secret.
 */
export function proposeSettings(metaStore: AnyConfig['metaStore'], { settings }: MemberList): string {
  const configured: readonly Entry[] = 'members' in metaStore ? (metaStore.members ?? []) : [];
  const findKnown = (found: Entry): Entry | undefined =>
    ADDRESSES.flatMap((key) => configured.filter((one) => key in one && one[key] === found[key]))[0];
  const found = settings.members as readonly Entry[];
  const known = found.map(findKnown);
  // ZooKeeper cannot identify a server that is down, but its address stays in the URL.
  const unidentified = configured.filter((one) => 'address' in one && !known.includes(one));
  const isTaken = (name: unknown): boolean => [...known, ...unidentified].some((one) => one?.name === name);
  const members = found.map((one, at): Entry => {
    const name = known[at]?.name ?? (isTaken(one.name) ? `${one.name}-new` : one.name);
    return { ...known[at], ...one, name };
  });
  const added = members.filter((_, at) => known[at] === undefined);
  const lacking = [...new Set(configured.flatMap(Object.keys))].filter((key) =>
    added.some((one) => !(key in one)),
  );
  const yaml = formatSettings({ ...settings, members: [...members, ...unidentified] });
  if (lacking.length === 0) return yaml;
  const keys = listed(lacking.map((key) => `\`${key}\``));
  return `${yaml}. Also set ${keys} for ${listed(added.map(({ name }) => String(name)))}, as for the other members.`;
}
