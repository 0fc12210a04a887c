import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import type { RestateConnection } from '../connection.ts';

/** The nodes of a standby, and the repository of the production that they follow. */
export interface Standby extends RestateConnection {
  readonly backups: SetBackups;
  /**
   * The fingerprint in the configuration: that of production, or of a cluster that a promotion has replaced.
   */
  readonly configured: bigint;
}
