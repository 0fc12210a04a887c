import fc from 'fast-check';
import { expect, test } from 'vitest';
import { findEarlyEnd, findFirstShift } from '../../../../../src/engines/restate/observe/shiftedLogs.ts';
import { copy, evidence, node, segment } from '../../../../support/restate/evidence.ts';
import { type ModelLoglet, writeLog } from '../../../../support/restate/sealedLog.ts';

function readerOf(loglets: readonly ModelLoglet[]) {
  return async ({ index }, from, to) =>
    loglets[index].stored
      .map((record, at) => ({ ...record, offset: BigInt(at + 1) }))
      .filter(({ offset }) => from <= offset && offset <= to);
}

function chainOf(loglets: readonly ModelLoglet[], bases: readonly bigint[]) {
  return loglets
    .map(({ stored }, index) => ({
      segment: segment(0, index, bases[index]),
      end: bases[index + 1],
      from: 'register' as const,
      observed: { trimPoint: 0n, highestLocal: BigInt(stored.length + 1) },
    }))
    .filter(({ segment: { base }, end }) => base !== end);
}

/** Checks a chain in which every segment after the first `intact` ones is moved by `shift`. */
function check(loglets: readonly ModelLoglet[], intact: number, shift: bigint) {
  const bases = loglets.map(({ base }, index) => (index < intact ? base : base + shift));
  return findFirstShift(readerOf(loglets), chainOf(loglets, bases));
}

/** Checks the ends of a chain, while only `holders` have any records beyond them. */
function checkEnds(loglets: readonly ModelLoglet[], holders = [2]) {
  const copies = loglets.map(({ stored }, index) => copy(0, index, `sealed ${stored.length + 1}/1`));
  const given = evidence({ stored: new Map(holders.map((id) => [`http://n${id}/`, copies])) });
  const bases = loglets.map(({ base }) => base);
  return findEarlyEnd(readerOf(loglets), chainOf(loglets, bases), given, [node(1), node(2), node(3)]);
}

test('a true chain is never reported as shifted, whichever calls are stored twice', async () => {
  const dice = fc.array(fc.nat({ max: 119 }), { minLength: 20, maxLength: 400, size: 'max' });
  await fc.assert(
    fc.asyncProperty(dice, fc.constantFrom(0, 3), async (numbers, vqueuesFrom) => {
      const loglets = writeLog(numbers, { vqueuesFrom, start: 1n });
      expect([await check(loglets, 0, 0n), await checkEnds(loglets)]).toEqual([undefined, undefined]);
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

test('a loglet that ends before a call that has run is reported with the node that still has it', async () => {
  const loglets = [
    { ...SEALED_EARLY[1], length: 1 },
    { base: 4n, length: 0, stored: [] },
  ];
  expect(await checkEnds(loglets)).toEqual({ logletId: 0n, holders: ['n2'] });
  expect(await checkEnds(loglets, [1, 2])).toBeUndefined();
});
