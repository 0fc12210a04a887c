import type { LogPlan } from '../../../src/verbs/rebuild-metastore/native/schema.ts';
import { appliedTo, isGivenUp, recordedLosses, saidLost } from './applied.ts';
import type { Checker, Violation } from './checkers.ts';

/**
 * Loss intervals: what no disk held any more when the plan was made lies within what the plan calls lost, or an earlier
 * one that was applied: its operator accepted it, and other entries may have the positions since.
 */
export const lossIsWithinThePlan: Checker = function* (run): Iterable<Violation> {
  const { oracle } = run.world;
  for (const logId of run.world.logIds) {
    const told: LogPlan[] = [];
    const losses = recordedLosses(run, logId);
    for (const { log, at } of appliedTo(run, logId)) {
      told.push(log);
      for (const entry of oracle.acked) {
        if (entry.logId !== logId || entry.logletId === undefined || entry.at > at) continue;
        if (entry.position < log.trimPoint || told.some((one) => saidLost(one, entry.position))) continue;
        if (isGivenUp(losses, entry)) continue;
        // A copy whose descriptor was damaged counts as none, until it is healed: then nothing was lost.
        if (run.content.get(logId)?.get(entry.position) === entry.payload) continue;
        const destroyedAt = run.world.destroyedAt(entry.logletId, entry.position);
        if (destroyedAt === undefined || destroyedAt > at) continue;
        // Some disk had kept it: the plan tells of the trim, and calls nothing lost by it.
        if (oracle.wasTrimmed(entry.logletId, entry.position, at)) continue;
        yield {
          invariant:
            log.verdict === 'proven'
              ? 'loss lies within the plan (wrong proven)'
              : 'loss lies within the plan',
          message: `position ${entry.position} of ${logId} was on no disk since ${destroyedAt.toFixed(1)}; the plan (${log.verdict}) calls it neither lost nor possibly lost`,
        };
      }
    }
  }
};
