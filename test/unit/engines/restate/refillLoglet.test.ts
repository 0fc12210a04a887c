import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { refillLoglet } from '../../../../src/engines/restate/restore/records.ts';
import { realClock } from '../../../support/realClock.ts';

test.each([
  [100, 16],
  [1_048_576, 16],
  [4_200_000, 4],
  [17_000_000, 1],
])(
  'a refill with batches of %i bytes keeps %i in flight, and seals after the last',
  async (size, expected) => {
    const seen = { inFlight: 0, most: 0, stored: 0, sealed: undefined };
    const access = {
      async storeEncoded() {
        seen.most = Math.max(seen.most, ++seen.inFlight);
        await setImmediate();
        seen.inFlight -= 1;
        seen.stored += 1;
      },
      async seal(_address, _loglet, tail) {
        seen.sealed = [seen.stored, Number(tail)];
      },
    };
    const count = expected + 2;
    const records = Array(count).fill([{ createdAt: 1n, keys: Buffer.of(), body: Buffer.alloc(size) }]);
    await refillLoglet(
      { access, clock: realClock },
      { holders: ['n1'], records, extra: { batches: [] }, batchesAtATime: 16, advance() {} },
    );
    expect(seen).toMatchObject({ most: expected, sealed: [count, count + 1] });
  },
);
