import { z } from 'zod';
import type { Frozen } from '../../codec/common.ts';
import { clusterIdSchema, positionSchema } from '../../codec/common.ts';
import { listReachable } from '../../compare.ts';
import type { ClusterId } from '../../ids.ts';
import { listOf } from '../../text.ts';

/** Which native clusters have replaced which, as their restores have recorded it (protocol §10). */

/** How far a cluster was backed up at some time. */
export const progressSchema = z.strictObject({
  clusterId: clusterIdSchema,
  /** The time of its newest moment or restore point, or 0 if it had none. */
  lastAt: z.number(),
  /** The sum of the ends of its logs. Releases up to 0.6.0 did not always record it. */
  entries: positionSchema.exactOptional(),
});
export type ClusterProgress = Frozen<z.infer<typeof progressSchema>>;

/** The restore that has created a cluster, or has begun to. */
export interface Restore {
  readonly clusterId: ClusterId;
  /** The cluster that recorded the restored moment. */
  readonly source: ClusterId;
  /** The id that the configuration had before the restore. */
  readonly formerId?: ClusterId;
  readonly point: { readonly id: string; readonly at: number };
  readonly restoredAt: number;
  /** An unfinished restore has replaced nothing yet. */
  readonly isFinished: boolean;
  /** Empty for a copy. The first one is the cluster whose history the restore continues. */
  readonly replaces: readonly ClusterProgress[];
  /** The cluster was a replacement, until the operator declared that the replaced one is production. */
  readonly isDemoted?: true;
  /** Present if the cluster counts as a copy, but the release that restored it did not record whether it is one. */
  readonly undeclared?: { readonly hasOwnEntries: boolean; readonly hasSourceContinued: boolean };
}

export class ClusterLineage<R extends Restore = Restore> {
  readonly #restores: ReadonlyMap<ClusterId, R>;

  constructor(restores: readonly R[]) {
    this.#restores = new Map(restores.map((restore) => [restore.clusterId, restore]));
  }

  /** Returns `undefined` for a cluster that was not restored. */
  findRestore(clusterId: ClusterId): R | undefined {
    return this.#restores.get(clusterId);
  }

  listRestores(): R[] {
    return [...this.#restores.values()];
  }

  /**
   * Lists the clusters in which the past of a restored cluster is searched: the one whose history it continues, and
   * its source if that is not among the earlier clusters of the first, as after a failback from another site.
   */
  listPastClusters(clusterId: ClusterId): ClusterId[] {
    const listEarlier = (id: ClusterId): ClusterId[] => {
      const restore = this.findRestore(id);
      return listOf(restore?.replaces[0]?.clusterId, restore?.source);
    };
    const [first, source] = listEarlier(clusterId);
    if (first === undefined || source === undefined) return listOf(first);
    return listReachable(first, listEarlier).includes(source) ? [first] : [first, source];
  }

  /**
   * Lists the clusters outside of `listPastClusters` that may have been in use before a restore: the others that it replaces,
   * and those that had replaced its source by then. The record of a copy does not say which of them it was made from.
   */
  listPassedOver(clusterId: ClusterId): ClusterId[] {
    const restore = this.findRestore(clusterId);
    if (restore === undefined) return [];
    const replaced = this.listAllReplaced(clusterId);
    const earlier = this.listAllReplacements(restore.source).filter((id) => {
      const other = this.findRestore(id);
      return other?.isFinished && other.restoredAt < restore.restoredAt && !replaced.includes(id);
    });
    return [...restore.replaces.slice(1).map((one) => one.clusterId), ...earlier];
  }

  /** Lists the finished restores that have replaced this cluster directly. */
  listDirectReplacements(clusterId: ClusterId): R[] {
    return this.#listIntended(clusterId).filter(({ isFinished }) => isFinished);
  }

  /** Lists the clusters that replace this one, directly or in turn, including unfinished ones. */
  listAllReplacements(clusterId: ClusterId): ClusterId[] {
    return listReachable(clusterId, (id) => this.#listChildren(id)).slice(1);
  }

  withReplacements(clusters: readonly ClusterId[]): ClusterId[] {
    return [...new Set(clusters.flatMap((id) => [id, ...this.listAllReplacements(id)]))];
  }

  listUndeclared(source: ClusterId): R[] {
    return this.listRestores().filter((restore) => restore.source === source && restore.undeclared);
  }

  /** Lists the clusters that this one replaces, directly or in turn. */
  listAllReplaced(clusterId: ClusterId): ClusterId[] {
    return listReachable(clusterId, (id) => this.#listParents(id)).slice(1);
  }

  /** Lists the lineage of a cluster: itself, and the clusters that replacements connect with it. */
  listConnected(clusterId: ClusterId): ClusterId[] {
    return listReachable(clusterId, (id) => [...this.#listParents(id), ...this.#listChildren(id)]);
  }

  /** A cluster that replaces a copy is a copy too. */
  isCopy(clusterId: ClusterId): boolean {
    return this.listConnected(clusterId).every((id) => this.#restores.has(id));
  }

  /** Finds the cluster from which a copy was made, going back through copies of copies. */
  findOriginal(clusterId: ClusterId): ClusterId | undefined {
    const listEarlier = (id: ClusterId) => [
      ...listOf(this.findRestore(id)?.source),
      ...this.#listParents(id),
    ];
    return listReachable(clusterId, listEarlier).find((id) => !this.isCopy(id));
  }

  /** Lists the lineage of the cluster from which a copy was made. Empty unless the cluster is a copy. */
  listOriginals(clusterId: ClusterId): ClusterId[] {
    const original = this.isCopy(clusterId) ? this.findOriginal(clusterId) : undefined;
    return original === undefined ? [] : this.listConnected(original);
  }

  filterCandidates(
    clusters: readonly ClusterId[],
    progress: ReadonlyMap<ClusterId, ClusterProgress>,
  ): ClusterId[] {
    return [...new Set(clusters)].filter((id) => this.#isCandidate(id, progress));
  }

  /**
   * Whether a cluster's backups may be the current history. That is so until a restore replaces it, and again if
   * the cluster continues afterwards: either it is the old cluster of a move, or the restore was a rehearsal.
   * `progress` must cover the cluster and its replacements.
   */
  #isCandidate(clusterId: ClusterId, progress: ReadonlyMap<ClusterId, ClusterProgress>): boolean {
    const { lastAt = 0, entries = 0n } = progress.get(clusterId) ?? {};
    // Only a follower of 0.6.0 records moments of a cluster whose restore is unfinished.
    if (this.findRestore(clusterId)?.isFinished === false && lastAt === 0) return false;
    const replacementsLastActive = Math.max(
      ...this.listAllReplacements(clusterId).map((id) =>
        Math.max(progress.get(id)?.lastAt ?? 0, this.findRestore(id)?.restoredAt ?? 0),
      ),
    );
    const hasContinued = (then: ClusterProgress): boolean => {
      if (then.entries === undefined) return lastAt > then.lastAt;
      const hasOutlived = lastAt > then.lastAt && lastAt > replacementsLastActive;
      return entries > then.entries || hasOutlived;
    };
    return this.listDirectReplacements(clusterId)
      .flatMap(({ replaces }) => replaces.filter((one) => one.clusterId === clusterId))
      .every(hasContinued);
  }

  #listIntended(clusterId: ClusterId): R[] {
    return this.listRestores().filter((restore) => isReplacing(restore, clusterId));
  }

  #listChildren(clusterId: ClusterId): ClusterId[] {
    return this.#listIntended(clusterId).map((restore) => restore.clusterId);
  }

  #listParents(clusterId: ClusterId): ClusterId[] {
    return this.findRestore(clusterId)?.replaces.map((one) => one.clusterId) ?? [];
  }
}

export function isReplacing({ replaces }: Pick<Restore, 'replaces'>, clusterId: ClusterId): boolean {
  return replaces.some((one) => one.clusterId === clusterId);
}
