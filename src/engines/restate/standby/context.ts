import { refusal } from '../../../core/errors.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import { requireBackups } from '../../backups.ts';
import type { AnyConnection, RestateConnection } from '../../connection.ts';
import { requireRestate } from '../moments/lineage.ts';

/** The nodes of a standby, and the repository of the production that they follow. */
export interface Standby extends RestateConnection {
  readonly backups: SetBackups;
  /**
   * The fingerprint in the configuration: that of production, or of a cluster that production has replaced.
   */
  readonly configured: bigint;
}

/** The fingerprint is required, because it makes every recovery command refuse the standby's nodes. */
export function openStandby(opened: AnyConnection): Standby {
  const connection = requireRestate(opened, '`standby`');
  const { config } = connection;
  const { backups } = requireBackups(connection);
  const configured = config.cluster.fingerprint;
  if (configured !== undefined) return { ...connection, backups, configured };
  throw refusal('E_CONFIG', {
    message: `${config.file} does not name the cluster that the standby follows.`,
    hint: 'Set `cluster.fingerprint` to the fingerprint of production.',
  });
}
