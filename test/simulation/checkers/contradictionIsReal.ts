import type { LogPlan } from '../../../src/core/native/reconstruct/rebuild.ts';
import type { RunRecord } from '../run.ts';
import type { Checker, Violation } from './checkers.ts';

/**
 * If no disk was lost or damaged and no snapshot was forged, a plan must not report a contradiction, except
 * for a real fork.
 */
export const contradictionIsReal: Checker = function* (run): Iterable<Violation> {
  const { observations, wiped, scenario } = run.world;
  const { rottenEntries, rottenDescriptors } = scenario.budget;
  if (wiped.size + rottenEntries + rottenDescriptors > 0 || scenario.rottenRepository) return;
  for (const { from, plan } of observations) {
    for (const log of plan.logs) {
      if (log.verdict !== 'contradiction' || wasForked(run, log)) continue;
      yield {
        invariant: 'nobody cries loss where nothing is lost',
        message:
          `the look at ${from.toFixed(1)} calls ${log.logId} a contradiction: ` +
          `${log.problems.map(({ message }) => message).join(' ')}`,
      };
    }
  }
};

/**
 * Whether both sides of a fork were really installed. This happens if an old register was extended while
 * every server with newer state was unreachable.
 */
function wasForked({ world: { oracle } }: RunRecord, { logId, sides }: LogPlan): boolean {
  const installed = new Set(
    oracle.installed.flatMap(({ chain }) =>
      chain.logId === logId ? chain.segments.map(({ logletId }) => logletId) : [],
    ),
  );
  return sides.length > 1 && sides.every(({ logletId }) => installed.has(logletId));
}
