import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { isLinkFast } from '../../../../src/engines/native/restore/transferTime.ts';

const MIB = 1024 * 1024;

/** Each server's uploads take turns on one line of its speed. A speed of 0 is a server that is down. */
function measure(megabytesPerSecond: number[], bytes: number) {
  let now = 0;
  const toServer = (speed: number) => ({
    async sendPadding(size: number) {
      if (speed === 0) throw new PortError('unavailable', { subject: 'a server', message: 'it is down' });
      const doneAt = now + 2 + size / speed / 1000;
      await setImmediate();
      now = Math.max(now, doneAt);
    },
  });
  const logServers = new Map(megabytesPerSecond.map((speed, at) => [`s${at}`, toServer(speed)]));
  return isLinkFast({ logServers, clock: { now: () => now } } as never, [{ bytes }] as never);
}

test.each([
  [[100, 100, 100], 64 * MIB, true],
  [[100, 0, 100], 64 * MIB, true],
  [[100, 2.5, 100], 64 * MIB, false],
  [[0, 0, 0], 64 * MIB, false],
  [[100, 100, 100], MIB, false],
])('links of %j MB/s carry %i bytes without compression: %s', async (speeds, bytes, isFast) => {
  expect(await measure(speeds, bytes)).toBe(isFast);
});
