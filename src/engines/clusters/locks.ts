import { lockNewestBackup } from '../../repository/native/snapshots/locks.ts';
import { listed } from '../../repository/repository.ts';
import { type LockScope, lockNewestMoment } from '../../repository/restate/records/locks.ts';
import { settingsPrefix } from '../../repository/restate/settings.ts';
import { requireRepository } from '../native/connection.ts';
import { takeSet } from '../restate/backup/registerSets.ts';
import { configPrefix } from '../restate/backup/savedConfig.ts';
import { requireBackups } from '../restate/connection.ts';
import type { AnyConnection } from './connection.ts';

/**
 * Extends the locks of all objects that the cluster's newest backup needs. Without Object Lock, it does
 * nothing.
 */
export async function extendLocks(connection: AnyConnection, scope: LockScope = {}): Promise<void> {
  if (connection.config.repository?.retention === undefined) return;
  if (connection.engine === 'native') return await lockNewestBackup(requireRepository(connection).archive);
  const { cluster, backups, expected } = requireBackups(connection);
  const fingerprint = expected.fingerprint ?? (await takeSet(cluster, expected)).owner.fingerprint;
  await lockNewestMoment(backups, fingerprint, scope);
  const configs = await listed(backups.repository, configPrefix(fingerprint), (key) => key);
  const settings = await listed(backups.repository, settingsPrefix(fingerprint), (key) => key);
  await backups.repository.locks?.extend([...configs.slice(-1), ...settings.slice(-1)]);
}
