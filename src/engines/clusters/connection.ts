import { refusal, usageError } from '../../core/errors.ts';
import { RestorePoints } from '../../repository/restorePoints.ts';
import { type Connection, requireRepository } from '../native/connection.ts';
import type { RestateConnection } from '../restate/connection.ts';
import { requireBackups } from '../restate/connection.ts';
import { withUnlistedClusters } from '../restate/moments/unlisted.ts';
import type { Standby } from '../restate/standby/context.ts';

/** A cluster of any engine, discriminated by `engine`. */
export type AnyConnection = Connection | RestateConnection;

/** The restore points in the configured repository, whichever engine the cluster runs. */
export function openPoints(connection: AnyConnection): RestorePoints {
  const { repository } =
    connection.engine === 'restate'
      ? requireBackups(connection).backups
      : requireRepository(connection).archive;
  return new RestorePoints(repository);
}

export function requireRestate(connection: AnyConnection, subject: string): RestateConnection {
  if (connection.engine === 'restate') return withUnlistedClusters(connection);
  throw usageError(`${subject} applies only to Restate.`);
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
