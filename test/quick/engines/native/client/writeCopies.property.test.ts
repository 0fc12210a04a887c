import fc from 'fast-check';
import { expect, test } from 'vitest';
import { PortError } from '../../../../../src/core/errors.ts';
import { writeCopies } from '../../../../../src/engines/native/client/writeCopies.ts';
import { SendWindow } from '../../../../../src/system/sendWindow.ts';
import { entries, GENERATION } from '../../../../support/contract/logServerWorld.ts';

/** A server that does not wait, and so refuses a request that has overtaken its predecessor. */
function createServer(serverId, scheduler, failsAt) {
  const server = {
    serverId,
    tail: 0n,
    underWay: 0,
    async repair(_generation, _logletId, chunk) {
      server.underWay += 1;
      await scheduler.schedule(Promise.resolve());
      server.underWay -= 1;
      const [from, to] = [chunk[0].position, chunk.at(-1).position + 1n];
      if (from <= failsAt && failsAt < to)
        throw new PortError('unavailable', { subject: 'repair', message: 'down' });
      if (from > server.tail) return { ok: false, refusal: { code: 'gap', localTail: server.tail } };
      if (to > server.tail) server.tail = to;
      return { ok: true, value: { localTail: server.tail } };
    },
  };
  return server;
}

test('fills every copy in whatever order the requests arrive, or reports the server that has failed', async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.scheduler(),
      fc.bigInt(1n, 60n),
      fc.bigInt(0n, 120n),
      async (scheduler, end, failsAt) => {
        const [sound, failing] = [createServer('s1', scheduler, -1n), createServer('s2', scheduler, failsAt)];
        const reported = [];
        const targets = {
          servers: new Map([sound, failing].map((server) => [server.serverId, server])),
          serverIds: ['s1', 's2'],
          generation: GENERATION,
          logletId: 'loglet',
          window: new SendWindow({ now: () => 0 }, 200),
          onWritten: (chunk, ids) =>
            ids.includes('s2') && reported.push(...chunk.map(({ position }) => position)),
        };
        const [first, second] = await scheduler.waitFor(writeCopies(targets, [entries(0n, end)]));
        expect([sound.underWay, failing.underWay]).toEqual([0, 0]);
        expect(first.kind).toBe('yes');
        expect(reported).toEqual(entries(0n, failing.tail).map(({ position }) => position));
        if (failsAt < end) expect(second.kind).toBe('nothing');
        else expect([sound.tail, failing.tail, second.value.localTail]).toEqual([end, end, end]);
      },
    ),
  );
});
