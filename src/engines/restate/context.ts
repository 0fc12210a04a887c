import type { Repository } from '../../repository/repository.ts';
import type { SnapshotCache } from '../../repository/restate/bases/snapshotCache.ts';
import type { SetBackups } from '../../repository/restate/registerSets.ts';
import type { Clock } from '../../system/ports.ts';
import type { NodeControl, RestateCluster } from './cluster.ts';

/** A Restate cluster, and the means to control its nodes. */
export interface RestateDeps {
  readonly name: string;
  readonly fingerprint?: bigint;
  readonly cluster: RestateCluster;
  readonly processControl: NodeControl;
  readonly backups?: SetBackups;
  /** Restate's own snapshot repository, if the configuration names it. */
  readonly partitionSnapshots?: Repository;
  readonly snapshotCache?: SnapshotCache;
  readonly recoveryTimeObjectiveMs?: number;
}

/** The context of an operation that waits for the cluster. */
export interface RestateContext {
  readonly deps: RestateDeps;
  readonly clock: Clock;
}

/** The cluster that the registers must belong to, according to the configuration. */
export interface ExpectedOwner {
  readonly name: string;
  readonly fingerprint?: bigint;
}
