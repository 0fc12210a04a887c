import type { MetaStoreAdmin } from './admin.ts';
import { isOwnedBy } from './survivors.ts';

/** A member that does not answer. `hasData` is `undefined` if its host cannot be inspected. */
export interface DownMember {
  readonly name: string;
  readonly hasData: boolean | undefined;
}

/** Looks for the files of the members that do not answer. It neither copies nor opens them. */
export async function inspectDownMembers(
  admin: Pick<MetaStoreAdmin, 'observe' | 'inspectHosts' | 'findUnnamed'>,
): Promise<DownMember[]> {
  const silent = (await admin.observe()).filter(({ state }) => state === 'silent');
  const hosts = await admin.inspectHosts();
  const found = await admin.findUnnamed(silent);
  return silent.map((member) => {
    const { name, ended } = member;
    const host = hosts.find((one) => one.name === name);
    if (host !== undefined) return { name, hasData: host.hasData };
    return { name, hasData: ended && found.some((source) => isOwnedBy(source, member)) };
  });
}
