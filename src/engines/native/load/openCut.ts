import type { LogId } from '../../../core/ids.ts';
import { withReplacements } from '../../../repository/native/data/replacements.ts';
import { SpareEntries } from '../../../repository/native/data/spareEntries.ts';
import { viewForRestore } from '../../../repository/native/moments/batchedEntries.ts';
import { openMoment } from '../../../repository/native/moments/moments.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { NativePoint } from '../../../repository/restorePoint.ts';
import type { StoredCut } from './cuts.ts';
export interface OpenCut {
  readonly point: NativePoint;
  /** A read-only view in which the point's objects, and all later archived entries, can be read. */
  readonly repository: Repository;
  readonly spares: SpareEntries;
  readonly isArchived: boolean;
  /** The logs that may lack entries on which the others depend. */
  readonly incomplete?: readonly LogId[] | undefined;
  readonly doubts: readonly string[];
}

export async function openCut(repository: Repository, { doubts = [], ...cut }: StoredCut): Promise<OpenCut> {
  const location = { repository, clusterId: cut.cluster.id };
  const spares = new SpareEntries(location, cut.id);
  if (cut.moment !== undefined)
    return {
      ...(await openMoment(location, cut.moment, spares)),
      spares,
      isArchived: true,
      incomplete: cut.moment.incomplete,
      doubts,
    };
  const { repository: view } = await viewForRestore(location);
  return {
    point: await withReplacements(view, cut, 'point'),
    repository: view,
    spares,
    isArchived: false,
    doubts,
  };
}
