import { z } from 'zod';
import type { Frozen } from '../../../../core/codec/common.ts';
import { logIdSchema, positionSchema } from '../../../../core/codec/common.ts';
import { type AcceptedLoss, planConsents } from '../../../../core/consent.ts';
import type { LogId } from '../../../../core/ids.ts';
import { describeIncomplete } from '../../../../core/native/incompleteMoment.ts';
import { findPointDoubt } from '../../../../core/native/restorePoint.ts';
import { listOf } from '../../../../core/text.ts';
import type { OpenCut } from '../../../../engines/native/restore/openCut.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { planHead, plannedResult } from '../../../../plans/plan.ts';
import { unsignedAssumption } from '../../../../plans/text.ts';
import { describeDamage, NO_REFILLED_POSITIONS } from '../point/draft.ts';
import { plannedLogSchema, plannedPointSchema, toPlannedPoint } from '../point/schema.ts';
import type { Timing } from '../timing.ts';
import { timingShape } from '../timing.ts';

/** `restore LOG --to TIME --as NEW_LOG`: restores the past of one log as a new log of the running cluster. */
export const restoreAsPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('restore-as'),
  command: z.literal('restore'),
  repository: z.string(),
  point: plannedPointSchema,
  /** Why the repository may have, or may have had, a better moment for the request. */
  doubts: z.array(z.string()).exactOptional(),
  ...timingShape,
  /** The log as it was at the point. */
  source: plannedLogSchema,
  /** The name of the new log. */
  logId: logIdSchema,
});
export type RestoreAsPlan = Frozen<z.infer<typeof restoreAsPlanSchema>>;

export const restoreAsResultSchema = plannedResult(restoreAsPlanSchema.shape, {
  restored: z.object({ logId: logIdSchema, from: positionSchema, end: positionSchema }),
});

export interface PastObservation extends Pick<OpenCut, 'point' | 'isArchived' | 'incomplete' | 'doubts'> {
  readonly cluster: RestoreAsPlan['cluster'];
  readonly repository: { readonly url: string; readonly isSigned: boolean };
  readonly timing: Timing;
  readonly source: RestoreAsPlan['source'];
  readonly logId: LogId;
  /** The reasons why the new log cannot be created. */
  readonly obstacles: readonly string[];
}

/** Pure. */
export function draftRestoreAs(observed: PastObservation, acceptLoss: AcceptedLoss): Draft<RestoreAsPlan> {
  const { cluster, repository, point, source, logId, obstacles, incomplete } = observed;
  const { unreadable } = source;
  const { doubts } = observed;
  const mayLackEntries = unreadable !== undefined || incomplete !== undefined || doubts.length > 0;
  const { needs, given } = planConsents(
    mayLackEntries ? [{ kind: 'accept-loss', subject: source.logId } as const] : [],
    ({ subject }) => acceptLoss.has(subject),
  );
  const isRefused = obstacles.length > 0 || given.length < needs.length;
  return {
    schemaVersion: 1,
    kind: 'restore-as',
    command: 'restore',
    cluster,
    decision: isRefused ? 'refuse' : source.state === 'there' ? 'nothing to do' : 'apply',
    problems: listOf(
      ...obstacles,
      incomplete && describeIncomplete({ at: point.at, incomplete }),
      unreadable && describeDamage(source.logId, unreadable),
      ...doubts,
      source.from > 0n &&
        `Log ${source.logId} was already trimmed to ${source.from} at that moment. An earlier moment may have more entries.`,
    ),
    needs,
    given,
    assumptions: listOf(
      ...unsignedAssumption(repository),
      findPointDoubt({ ...point, logs: [source] }),
      observed.isArchived && NO_REFILLED_POSITIONS,
    ),
    repository: repository.url,
    point: toPlannedPoint(point, observed.isArchived),
    ...(doubts.length > 0 && { doubts }),
    ...observed.timing,
    source,
    logId,
  };
}
