import type { LogPlan } from '../../../src/core/native/reconstruct/rebuild.ts';
import { appliedTo, isGivenUp, recordedLosses, saidLost } from './applied.ts';
import type { Checker, Violation } from './checkers.ts';

/**
 * If no disk held an acknowledged entry when a plan was made, that plan or an earlier applied plan must
 * report the entry as lost. An earlier plan counts because its operator accepted the loss, and other entries
 * may have taken those positions since.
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
        // A copy with a damaged descriptor does not count as a copy. If it was healed later, nothing was
        // lost.
        if (run.content.get(logId)?.get(entry.position) === entry.payload) continue;
        const destroyedAt = run.world.destroyedAt(entry.logletId, entry.position);
        if (destroyedAt === undefined || destroyedAt > at) continue;
        // The entry had been trimmed, although a disk still held it until it was destroyed. The plan reports
        // the trim, and does not count trimmed entries as lost.
        if (oracle.wasTrimmed(entry.logletId, entry.position, at)) continue;
        yield {
          invariant:
            log.verdict === 'proven'
              ? 'loss lies within the plan (wrong proven)'
              : 'loss lies within the plan',
          message:
            `position ${entry.position} of ${logId} was on no disk since ${destroyedAt.toFixed(1)}; ` +
            `the plan (${log.verdict}) calls it neither lost nor possibly lost`,
        };
      }
    }
  }
};
