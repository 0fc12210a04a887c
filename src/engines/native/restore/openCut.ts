import type { LogId } from '../../../core/ids.ts';
import type { NativeCut } from '../../../repository/native/resolve/needs.ts';
import { openResolver, toNativeCut } from '../../../repository/native/resolve/open.ts';
import type { Resolver } from '../../../repository/native/resolve/resolver.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { StoredCut } from './cuts.ts';
export interface OpenCut {
  readonly point: NativeCut;
  /** A read-only view in which the point's objects, and all later archived entries, can be read. */
  readonly repository: Repository;
  readonly resolver: Resolver;
  readonly isArchived: boolean;
  /** The logs that may lack entries on which the others depend. */
  readonly incomplete?: readonly LogId[] | undefined;
  readonly doubts: readonly string[];
}

export async function openCut(repository: Repository, cut: StoredCut): Promise<OpenCut> {
  const { moment, doubts = [] } = cut;
  const point = moment === undefined ? cut : toNativeCut(cut.cluster.id, moment);
  const resolver = await openResolver(repository, point);
  return {
    point,
    repository: resolver.archive.repository,
    resolver,
    isArchived: moment !== undefined,
    incomplete: moment?.incomplete,
    doubts,
  };
}
