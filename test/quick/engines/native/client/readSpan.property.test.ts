import fc from 'fast-check';
import { expect, test } from 'vitest';
import { readSpan } from '../../../../../src/engines/native/client/readSpan.ts';
import { CHUNK_BYTES } from '../../../../../src/log/loglets/readCopy.ts';

const ZEROS = new Uint8Array(2 * CHUNK_BYTES);

/** Answers like a LogServer whose entries have these sizes, and which stops before a damaged one. */
function serve(sizes, damaged, { from, to }) {
  const entries = [];
  let room = CHUNK_BYTES;
  for (let position = from; position < to && position !== damaged; position += 1n) {
    const payload = ZEROS.subarray(0, sizes[Number(position)]);
    room -= payload.length;
    if (room < 0 && entries.length > 0) break;
    entries.push({ position, payload });
  }
  return entries.length > 0 ? { read: 'entries', entries } : { read: 'none', replies: [] };
}

async function readAll(read, count, clock) {
  const positions = [];
  const reading = readSpan({ read }, { from: 0n, to: BigInt(count) }, clock);
  for (let step = await reading.next(); ; step = await reading.next()) {
    if (step.done) return { positions, unread: step.value };
    positions.push(...step.value.map(({ position }) => Number(position)));
  }
}

test('yields each entry once and in order, up to the first damaged one, in any order of the responses', async () => {
  const size = fc.constantFrom(0, 1_000, 200_000, 500_000, CHUNK_BYTES, 2 * CHUNK_BYTES);
  const logs = fc.array(size, { maxLength: 60, size: 'max' });
  await fc.assert(
    fc.asyncProperty(fc.scheduler(), logs, fc.nat(100), async (scheduler, sizes, damaged) => {
      const served = [];
      // Some reads seem slow, so that the number of concurrent reads varies.
      const clock = { now: () => served.length * 20 };
      const read = (request) => {
        const result = serve(sizes, BigInt(damaged), request);
        served.push(...(result.entries ?? []).map(({ position }) => position));
        return scheduler.schedule(Promise.resolve()).then(() => result);
      };
      const { positions, unread } = await scheduler.waitFor(readAll(read, sizes.length, clock));
      expect(positions).toEqual([...sizes.keys()].slice(0, damaged));
      const rest = { from: BigInt(damaged), to: BigInt(sizes.length), replies: [] };
      expect(unread).toEqual(damaged < sizes.length ? rest : undefined);
      expect(new Set(served).size).toBe(served.length);
    }),
  );
});

test.for([
  { readMs: 10, ahead: [0, 2, 4, 8, 10, 10] },
  { readMs: 1_500, ahead: [0, 1, 1, 1, 1, 1] },
])('keeps $ahead reads in progress if each takes $readMs ms', async ({ readMs, ahead }) => {
  const sizes = Array(100).fill(300_000);
  let requests = 0;
  const read = async (request) => {
    requests += 1;
    return serve(sizes, undefined, request);
  };
  const reading = readSpan({ read }, { from: 0n, to: 100n }, { now: () => requests * readMs });
  for (const [index, expected] of ahead.entries()) {
    await reading.next();
    expect(requests).toBe(index + 1 + expected);
  }
});
