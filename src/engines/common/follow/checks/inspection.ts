import type { CheckedCluster } from '../../../../repository/checks/documents.ts';
import type { ObjectProblem } from '../../../../repository/checks/problem.ts';
import type { UnlistedKeys } from '../../../../repository/keyRange.ts';

/** The result of listing one cluster's backups. */
export interface Inspection {
  /** The unusable objects that the newest snapshot, restore point or moment needs. */
  readonly newest: readonly ObjectProblem[];
  /** The unusable objects that only older backups need. It may repeat objects of `newest`. */
  readonly older: readonly ObjectProblem[];
  /** The objects whose content is worth reading. */
  readonly keys: Iterable<string>;
  /** More such objects, which are listed only when their turn comes. */
  readonly unlisted?: readonly UnlistedKeys[];
  /** Whether a damaged object that cannot be overwritten has been stored again under another name. */
  isReplaced?(key: string): boolean;
  /**
   * Replaces the objects that the follower or the cluster can still supply, or asks the task that writes
   * them.
   */
  repair(signal: AbortSignal): Promise<void>;
}

/** Knows which objects the backups of one engine need. */
export interface Inspector {
  /** Returns `undefined` while the follower does not know yet which cluster it follows. */
  cluster(): CheckedCluster | undefined;
  inspect(): Promise<Inspection>;
}
