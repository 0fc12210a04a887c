import type { Observation } from '../../../src/core/evidence.ts';
import type { LogletId } from '../../../src/core/ids.ts';
import type { World } from '../sim/world.ts';
import type { Checker, Violation } from './checkers.ts';

/**
 * Invariant 7: after an old register was restored and the log continued from it, a proven plan contains every
 * acknowledged entry that a disk still holds.
 *
 * One case is exempt if the plan prints it as an assumption (protocol §5): the plan contains only the
 * original side, and no responding server has a trace of the loglets built on the restored register.
 */
export const provenHidesNoSide: Checker = function* ({ world }): Iterable<Violation> {
  const afterRestore = logletsBuiltOnRestoredRegister(world);
  for (const { from, observation, plan } of world.observations) {
    for (const log of plan.logs.filter(({ verdict }) => verdict === 'proven')) {
      const planned = new Set(log.segments.map(({ logletId }) => logletId));
      const isPrinted = plan.assumptions.some((text) => text.includes('restored older register'));
      const isAssumedAway = isPrinted && !mentionsAny(observation, afterRestore);
      const hidden = world.oracle.acked.find(
        ({ logId, logletId, position }) =>
          logId === log.logId &&
          logletId !== undefined &&
          !planned.has(logletId) &&
          world.exists(logletId, position) &&
          !(isAssumedAway && afterRestore.has(logletId)),
      );
      if (hidden !== undefined)
        yield {
          invariant: '7 an old register hides nothing (wrong proven)',
          message:
            `the plan at ${from.toFixed(1)} calls ${log.logId} proven, and lacks loglet ` +
            `${hidden.logletId}, which acknowledged ${hidden.payload} at position ${hidden.position}`,
        };
    }
  }
};

function logletsBuiltOnRestoredRegister({ oracle }: World): Set<LogletId> {
  const restored = oracle.installed.filter(({ metaStore }) => metaStore === 'restored');
  return new Set(restored.flatMap(({ chain }) => chain.segments.at(-1)?.logletId ?? []));
}

function mentionsAny({ servers }: Observation, loglets: ReadonlySet<LogletId>): boolean {
  return servers.some(
    ({ answer }) =>
      answer.kind === 'answered' &&
      answer.loglets.some(
        ({ descriptor, close }) =>
          loglets.has(descriptor.logletId) || (close !== undefined && loglets.has(close.successor.logletId)),
      ),
  );
}
