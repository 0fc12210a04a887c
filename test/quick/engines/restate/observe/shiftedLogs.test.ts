import fc from 'fast-check';
import { expect, test } from 'vitest';
import { findFirstShift } from '../../../../../src/engines/restate/observe/shiftedLogs.ts';
import { segment } from '../../../../support/restate/evidence.ts';
import { type ModelLoglet, writeLog } from '../../../../support/restate/sealedLog.ts';

/** Checks a chain in which every segment after the first `intact` ones is moved by `shift`. */
function check(loglets: readonly ModelLoglet[], intact: number, shift: bigint) {
  const bases = loglets.map(({ base }, index) => (index < intact ? base : base + shift));
  const chain = loglets
    .map(({ stored }, index) => ({
      segment: segment(0, index, bases[index]),
      end: bases[index + 1],
      from: 'register' as const,
      observed: { trimPoint: 0n, highestLocal: BigInt(stored.length + 1) },
    }))
    .filter(({ segment: { base }, end }) => base !== end);
  return findFirstShift(
    async ({ index }, from, to) =>
      loglets[index].stored
        .map((record, at) => ({ ...record, offset: BigInt(at + 1) }))
        .filter(({ offset }) => from <= offset && offset <= to),
    chain,
  );
}

test('a true chain is never reported as shifted, whichever calls are stored twice', async () => {
  const dice = fc.array(fc.nat({ max: 119 }), { minLength: 20, maxLength: 400, size: 'max' });
  await fc.assert(
    fc.asyncProperty(dice, fc.constantFrom(0, 3), async (numbers, vqueuesFrom) => {
      expect(await check(writeLog(numbers, { vqueuesFrom, start: 1n }), 0, 0n)).toBeUndefined();
    }),
    { numRuns: 300 },
  );
});

const OTHER = { schedules: [] };
/** The seal has left out the third record, and the calls in the next loglet were committed at LSNs 4, 6 and 8. */
const SEALED_EARLY: ModelLoglet[] = [
  { base: 1n, length: 2, stored: [OTHER, OTHER, OTHER] },
  {
    base: 3n,
    length: 7,
    stored: [
      OTHER,
      ...[4n, 6n, 8n].flatMap((lsn) => [
        { schedules: [], submits: `call ${lsn}` },
        { schedules: [{ call: `call ${lsn}`, lsn }] },
      ]),
    ],
  },
];

test.each([1n, -1n])('a segment that is moved by %s is reported with both LSNs', async (shift) => {
  expect(await check(SEALED_EARLY, 1, shift)).toEqual({ logletId: 1n, stated: 8n, actual: 8n + shift });
});
