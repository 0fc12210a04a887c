import { appliedTo, isGivenUp, recordedLosses, saidAside, saidLost } from './applied.ts';
import type { Checker, Violation } from './checkers.ts';

/** Invariant 1: no acknowledged entry is missing after a recovery, unless the recovery reported the loss. */
export const acknowledgedIsThere: Checker = function* (run): Iterable<Violation> {
  const { oracle, files } = run.world;
  const inFiles = new Set([...files.values()].flatMap((payloads) => [...payloads]));
  for (const [logId, content] of run.content) {
    const applied = appliedTo(run, logId);
    const losses = recordedLosses(run, logId);
    const proven = applied.every(({ log }) => log.verdict === 'proven');
    const trimPoint = oracle.trimPoint(logId);
    const known = new Map(
      oracle.acked
        .filter((one) => one.logletId !== undefined && one.logId === logId)
        .map((one) => [one.position, one.logletId]),
    );
    for (const { position, payload, at, logId: log } of oracle.acked) {
      if (log !== logId || position < trimPoint || content.get(position) === payload) continue;
      if (oracle.forgotten.has(payload)) continue;
      const from = known.get(position);
      const entry = { position, ...(from !== undefined && { logletId: from }) };
      if (applied.some((one) => saidAside(one.log, entry))) {
        if (inFiles.has(payload) || from === undefined || !run.world.exists(from, position)) continue;
        yield {
          invariant: 'what is set aside is in a file',
          message:
            `position ${position} of ${logId}, acknowledged as ${payload}, ` +
            'is on the side of a fork that was not kept, and in no file',
        };
      }
      if (applied.some((one) => saidLost(one.log, position)) || isGivenUp(losses, { position, at })) continue;
      const logletId = known.get(position);
      const exists = logletId !== undefined && run.world.exists(logletId, position);
      const found = content.get(position);
      const error = run.world.finalErrors.get(logId);
      // An entry that no disk holds cannot be recovered. Another checker verifies that the plan reports it.
      if (found === undefined && !exists) continue;
      // A reader that stops at earlier damage tells us nothing about later positions.
      if (
        found === undefined &&
        error !== undefined &&
        (content.size === 0 || position > last(content.keys()))
      ) {
        if (error.code === 'E_POSITIONS_LOST' || error.code === 'E_CORRUPT' || error.code === 'E_UNSEALABLE')
          continue;
        if (error.code === 'E_CONTRADICTION' && run.world.wiped.size > 0) continue;
      }
      yield {
        invariant: proven
          ? '1 nothing acknowledged is missing (wrong proven)'
          : '1 nothing acknowledged is missing',
        message:
          `position ${position} of ${logId}, acknowledged at ${at.toFixed(1)} as ${payload}, ` +
          `is ${found ?? `missing (${error?.code ?? 'the log ends before it'})`}`,
      };
    }
  }
};

function last(positions: Iterable<bigint>): bigint {
  let greatest = -1n;
  for (const position of positions) if (position > greatest) greatest = position;
  return greatest;
}
