import type { RestateConnection } from '../../../../engines/connection.ts';
import { withUnlistedOrigins } from '../../../../engines/restate/moments/unlisted.ts';
import { withMethods } from '../../../../system/ports.ts';

/** Lets a restore find the earlier backups of a cluster that was itself restored with read-only keys. */
export function seeingUnlisted(connection: RestateConnection): RestateConnection {
  const { backups, partitionSnapshots } = connection;
  if (backups === undefined || partitionSnapshots === undefined) return connection;
  const repository = withUnlistedOrigins(backups.repository, partitionSnapshots);
  return { ...connection, backups: withMethods(backups, { repository }) };
}
