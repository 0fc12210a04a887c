import { expect, test } from 'vitest';
import { TrimGuard } from '../../../../../src/engines/restate/archive/trimGuard.ts';
import { SampleArchive } from '../../../../support/restate/sampleArchive.ts';

test.for([
  { when: 'the records are archived', lsn: 1n, startsAt: 0, seconds: 0, warnings: 0 },
  { when: 'the follower is stuck', lsn: 10_000n, startsAt: 0, seconds: 60, warnings: 1 },
  { when: 'the archive ended long ago', lsn: 10_000n, startsAt: 3_600_000, seconds: 0, warnings: 1 },
])('the trims of all logs wait $seconds s if $when', async ({ lsn, startsAt, seconds, warnings }) => {
  let now = startsAt;
  // Only the pauses between the polls end, so that no read times out.
  const sleep = async (ms) => {
    if (ms > 1_000) await new Promise(() => {});
    now += ms;
  };
  const warned = [];
  const guard = new TrimGuard({
    backups: (await SampleArchive.filled()).sets(),
    clock: { now: () => now, sleep },
    reporter: { warn: (message) => warned.push(message) },
  });
  for (const logId of [0, 1]) await guard.awaitArchived(7n, logId, lsn);
  expect({ seconds: Math.floor((now - startsAt) / 1_000), warnings: warned.length }).toEqual({
    seconds,
    warnings,
  });
});
