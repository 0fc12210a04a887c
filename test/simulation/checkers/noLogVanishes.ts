import { isWarnedOf, MISSING_LOG } from '../oracle/missingLog.ts';
import type { Checker, Violation } from './checkers.ts';

/** Invariant 10: every plan lists each log that has acknowledged an entry, or warns that it may be missing. */
export const noLogVanishes: Checker = function* ({ world }): Iterable<Violation> {
  const { acked, loglets } = world.oracle;
  for (const { from, plan } of world.observations)
    for (const log of world.logIds) {
      const entry = acked.findLast(({ logId, logletId, at }) => logId === log && logletId && at < from);
      const home = entry?.logletId && loglets.get(entry.logletId)?.descriptor;
      if (home === undefined || isWarnedOf(plan, home)) continue;
      yield { invariant: MISSING_LOG, message: `the plan does not mention ${log}` };
    }
};
