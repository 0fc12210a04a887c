import type { Snapshots } from '../../../repository/native/snapshots/snapshots.ts';
import type { FollowEvent, FollowOptions } from '../../common/follow/status.ts';
import type { Cluster } from '../cluster.ts';

export interface FollowerSetup {
  readonly cluster: Cluster;
  readonly snapshots: Snapshots;
  readonly options: FollowOptions;
  /** Called in the order in which things happen; must not throw. */
  readonly emit: (event: FollowEvent) => void;
}
