import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { refillLoglet } from '../../../../src/engines/restate/restore/records.ts';
import { realClock } from '../../../support/realClock.ts';

const UNLIMITED = { reserve: async () => (send) => send() };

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
      {
        holders: ['n1'],
        records,
        extra: { batches: [] },
        batchesAtATime: 16,
        window: UNLIMITED,
        advance() {},
      },
    );
    expect(seen).toMatchObject({ most: expected, sealed: [count, count + 1] });
  },
);

/** Stores 200 batches on a log-server that refuses gaps, and returns the number of requests. */
async function refillWithFault(fault) {
  let [tail, requests] = [1n, 0];
  const access = {
    async storeEncoded(_address, _loglet, { firstOffset }) {
      const number = ++requests;
      await setImmediate();
      if (number === 20) {
        await sleep(300);
        throw new PortError(fault, { subject: 'Store', message: 'injected' });
      }
      if (firstOffset > tail) throw new PortError('unavailable', { subject: 'Store', message: 'a gap' });
      if (firstOffset === tail) tail += 1n;
    },
    seal: async (_address, _loglet, sealedAt) => expect([tail, sealedAt]).toEqual([201n, 201n]),
  };
  const records = Array(200).fill([{ createdAt: 1n, keys: Buffer.of(), body: Buffer.of(1) }]);
  await refillLoglet(
    { access, clock: realClock },
    { holders: ['n1'], records, extra: { batches: [] }, batchesAtATime: 16, window: UNLIMITED, advance() {} },
  );
  return requests;
}

test('after a lost request, a refill repeats only the batches that were in flight, each once', async () => {
  expect(await refillWithFault('outcomeUnknown')).toBeLessThanOrEqual(200 + 16);
});

test('a refill reports a permanent failure, and not the gaps that follow from it', async () => {
  await expect(refillWithFault('denied')).rejects.toMatchObject({ failure: 'denied' });
});
