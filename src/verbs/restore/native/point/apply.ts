import { refusal } from '../../../../core/errors.ts';
import { clusterId } from '../../../../core/ids.ts';
import { findExactCut, type OpenCut, openCut } from '../../../../engines/native/load/cuts.ts';
import { applier } from '../../../../plans/steps.ts';
import type { Repository } from '../../../../repository/repository.ts';
import { RestorePoints } from '../../../../repository/restorePoints.ts';
import type { PlannedPoint } from './draft.ts';
import { restoreSteps } from './steps.ts';
import { cutTitle } from './text.ts';

export const applyRestorePoint = applier(restoreSteps);

export async function openPlannedCut(repository: Repository, point: PlannedPoint): Promise<OpenCut> {
  const cut = await findExactCut(new RestorePoints(repository), clusterId(point.cluster.id), point);
  if (cut !== undefined) return await openCut(repository, cut);
  throw refusal('E_UNKNOWN_POINT', {
    message: `${repository.url} no longer has an intact record of ${cutTitle(point)}.`,
    hint: 'Run `vlog-dr restore-point list` to see what can be restored.',
  });
}
