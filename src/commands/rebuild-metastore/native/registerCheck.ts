import type { Observation } from '../../../core/evidence.ts';
import { outdated } from '../../../core/findings/native/outdated.ts';
import { segmentsAfterTrim } from '../../../core/native/chain.ts';
import { registerOf } from '../../../core/native/reconstruct/order.ts';
import type { Reconstruction } from '../../../core/native/reconstruct/reconstruct.ts';

interface RegisterCheck {
  readonly observation: Observation;
  readonly ignoresAppends?: boolean | undefined;
}

/**
 * A register is correct if no available evidence is newer, it holds the rebuilt segments at the highest
 * version seen, its last loglet accepts appends, and the loglets alone would show the same side of any fork.
 */
export function registerIsRight(
  rebuilt: Reconstruction,
  { observation, ignoresAppends }: RegisterCheck,
): boolean {
  const before = registerOf(observation, rebuilt.logId);
  if (before === undefined) return rebuilt.segments.length === 0;
  if (before.frozen === true || rebuilt.verdict === 'contradiction') return false;
  if (rebuilt.isForkedOnServers) return false;
  // An interrupted reconfiguration leaves an unused loglet with a higher version, which outdates no register.
  if (ignoresAppends) return outdated(before, observation, rebuilt) === undefined;
  if (rebuilt.end?.last.state !== 'active' || rebuilt.end.last.activate) return false;
  // A stored register may still list a segment that lies below its trim point.
  const sameSegments =
    segmentsAfterTrim(before.segments, before.trimPoint)
      .map((segment) => segment.logletId)
      .join() === rebuilt.chain?.segments.map((segment) => segment.logletId).join();
  return (
    sameSegments &&
    before.version >= rebuilt.versionSeen &&
    outdated(before, observation, rebuilt) === undefined
  );
}
