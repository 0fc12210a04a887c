import { ignorePortError, refusal } from '../../core/errors.ts';
import type { SavedConfig } from '../../repository/identity.ts';
import { formatSettings } from '../metastore/memberList/memberList.ts';
import { findEtcdMembers } from '../metastore/memberList/recorded.ts';
import { loadRestateConfig } from '../restate/backup/savedConfig.ts';
import type { AnyConnection } from './connection.ts';

/**
 * Throws `E_CONFIG` if the configuration lists no etcd members, and gives the line to add if etcd or the
 * backups know them. They are not used directly, because etcd's list changes during a recovery, and because
 * anyone who can write to an unsigned repository could otherwise choose the hosts that vlog-dr changes.
 */
export async function requireMembers(connection: AnyConnection): Promise<void> {
  const { config } = connection;
  const { file, metaStore } = config;
  if (metaStore.kind !== 'etcd' || metaStore.members?.length) return;
  const members = await findEtcdMembers(config, () => ignorePortError(() => loadSaved(connection)));
  throw refusal('E_CONFIG', {
    message: `${file} lists the client addresses of etcd, but not its members.`,
    hint:
      members.length === 0
        ? 'Add `metaStore.members`, with the name, clientUrl and peerUrl of each member.'
        : `Check this line, and add it under \`metaStore\`: ${formatSettings({ members })}`,
    context: { file, members },
  });
}

async function loadSaved(connection: AnyConnection): Promise<SavedConfig | undefined> {
  if (connection.engine === 'native') return await connection.cluster.snapshots?.loadConfig();
  const { backups, fingerprint } = connection;
  return backups && fingerprint ? await loadRestateConfig(backups.repository, fingerprint) : undefined;
}
