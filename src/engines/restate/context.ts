import type { Repository } from '../../repository/repository.ts';
import type { SnapshotCache } from '../../repository/restate/bases/snapshotCache.ts';
import type { SetBackups } from '../../repository/restate/registerSets.ts';
import type { Clock, Random, Reporter } from '../../system/ports.ts';
import type { NodeControl, RestateCluster } from './cluster.ts';

/**
 * A Restate cluster as the operations see it. A `RestateConnection` is one, and a temporary node needs no
 * configuration to become one.
 */
export interface RestateContext {
  readonly name: string;
  /** Absent if the configuration does not name it. */
  readonly fingerprint?: bigint;
  readonly cluster: RestateCluster;
  readonly processControl: NodeControl;
  readonly clock: Clock;
  /** Absent without a repository. */
  readonly backups?: SetBackups;
  /** The repository of Restate's own partition snapshots, if the configuration names one. */
  readonly partitionSnapshots?: Repository;
  readonly snapshotCache?: SnapshotCache;
  readonly recoveryTimeObjectiveMs?: number;
  /** The configuration files of this cluster and of its standby, for the commands that findings propose. */
  readonly configFile?: string;
  readonly standbyConfig?: string;
}

/** A Restate cluster with a repository, as `requireBackups` returns it. */
export interface BackedUpRestate extends RestateContext {
  readonly backups: SetBackups;
  /** The repository that receives bases and records. */
  readonly repository: Repository;
  readonly expected: ExpectedOwner;
  /** The name and version of this program, which every stored document records. */
  readonly writtenBy: string;
  readonly random: Random;
  readonly reporter: Reporter;
  /** Interrupts a long backup. */
  readonly signal?: AbortSignal | undefined;
}

/** The cluster that the registers must belong to, according to the configuration. */
export interface ExpectedOwner {
  readonly name: string;
  readonly fingerprint?: bigint;
}
