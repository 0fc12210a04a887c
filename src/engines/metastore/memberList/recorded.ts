import { isDeepStrictEqual } from 'node:util';
import { type AnyConfig, clusterIdIn } from '../../../config/config.ts';
import { editConfig, extractCluster } from '../../../config/edits.ts';
import type { MemberConfig } from '../../../config/members.ts';
import { parseConfigText } from '../../../config/parse.ts';
import { ignoreDrError, ignorePortError } from '../../../core/errors.ts';
import type { SavedConfig } from '../../../repository/identity.ts';

/** Loads the newest configuration in the repository. */
export type LoadSaved = () => Promise<SavedConfig | undefined>;

/**
 * Returns the configuration that a backup saves. If the file lists no etcd members, they are added, because
 * their peer URLs are otherwise lost together with etcd. ZooKeeper needs no more than its URL.
 */
export async function recordMembers(config: AnyConfig, text: string, loadSaved: LoadSaved): Promise<string> {
  const { metaStore } = config;
  if (metaStore.kind !== 'etcd' || metaStore.members?.length) return text;
  const own = extractOwn(config, text);
  // A flag may have replaced the MetaStore of the file.
  if (!isDeepStrictEqual((await parseEtcd(own))?.endpoints, metaStore.endpoints)) return text;
  const members = await findEtcdMembers(config, loadSaved);
  if (members.length === 0) return text;
  const recorded = editConfig(own, [[['metaStore', 'members'], members]]);
  return (await parseEtcd(recorded)) === undefined ? text : recorded;
}

/**
 * Returns the members that etcd lists, and the recorded ones that are still configured as endpoints. The
 * record thus survives an outage of etcd, and a recovery that has not yet added all members again.
 */
export async function findEtcdMembers(config: AnyConfig, loadSaved: LoadSaved): Promise<MemberConfig[]> {
  const { metaStore, timeouts } = config;
  if (metaStore.kind !== 'etcd') return [];
  const { readEtcdMembers } = await import('./etcd.ts');
  const [live, saved] = await Promise.all([
    ignorePortError(() => readEtcdMembers(metaStore, timeouts.requestMs)),
    loadSaved(),
  ]);
  const before = saved && (await parseEtcd(extractOwn(config, saved.text)));
  const isUnchanged = live === undefined && isDeepStrictEqual(before?.endpoints, metaStore.endpoints);
  const listed = live?.settings.members ?? [];
  const retained = (before?.members ?? [])
    .filter(({ clientUrl }) => isUnchanged || metaStore.endpoints.includes(clientUrl))
    .filter((member) => !listed.some((one) => overlaps(one, member)))
    .map(({ name, clientUrl, peerUrl }) => ({ name, clientUrl, peerUrl }));
  return [...listed, ...retained];
}

function overlaps(a: MemberConfig, b: MemberConfig): boolean {
  return a.name === b.name || a.clientUrl === b.clientUrl || a.peerUrl === b.peerUrl;
}

function extractOwn(config: AnyConfig, text: string): string {
  return extractCluster(text, { id: clusterIdIn(config) ?? '', name: config.cluster.name });
}

async function parseEtcd(text: string) {
  const config = await ignoreDrError(() => parseConfigText(text, 'the saved configuration'));
  return config?.metaStore.kind === 'etcd' ? config.metaStore : undefined;
}
