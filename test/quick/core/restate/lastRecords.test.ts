import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { copy, found, live, segment, waiting } from '../../../support/restate/evidence.ts';
import { CACHED, rebuilt } from './rebuilt.ts';

const BACKUP = found('backup', 'backup B');
const CACHE = found('cache', 'the cache of n1');
const JOINED = [1, 2, 3].map((id) => live(id, {}));

/** The copies of loglet 0_0 on n1, n2 and n3. */
function storedOn(...states: string[]) {
  return new Map(states.map((state, index) => [`http://n${index + 1}/`, [copy(0, 0, state)]]));
}

function listOlder({ logs }: ReturnType<typeof rebuilt>) {
  return logs.map(({ problems }) => problems.flatMap(({ consentFor = [] }) => consentFor));
}

test('after the copy, every seal quorum reaches every record that any disk has', () => {
  const tails = fc.array(fc.integer({ min: 2, max: 9 }), { minLength: 3, maxLength: 3 });
  fc.assert(
    fc.property(tails, (before) => {
      const stored = storedOn(...before.map((tail) => `open ${tail}/1`));
      const [{ toCopy, verdict }] = rebuilt({ sets: [BACKUP], stored }).logs;
      const [, middle, highest] = before.toSorted((a, b) => a - b).map(BigInt);
      expect(toCopy).toEqual(middle === highest ? undefined : { logletId: 0n, from: middle, to: highest });
      expect(verdict).toBe(middle === highest ? 'proven' : 'unproven');
    }),
  );
});

describe('records that only one node has', () => {
  const stored = storedOn('open 90/88', 'open 95/88', 'open 90/88');

  test('leave a log proven once the nodes have joined, and can be copied', () => {
    const { verdict, logs } = rebuilt({ sets: [BACKUP], stored, observed: JOINED });
    expect([verdict, logs[0].toCopy]).toEqual(['proven', { logletId: 0n, from: 90n, to: 95n }]);
  });

  test.each([
    ['the sequencer', [live(1, CACHED), waiting(2), waiting(3)]],
    ['an f-majority', [waiting(1), live(2, CACHED), live(3, CACHED)]],
  ])('are left to Restate if %s has kept running', (_, observed) => {
    const { verdict, logs } = rebuilt({ sets: [CACHE], stored, observed });
    expect([verdict, logs[0].toCopy]).toEqual(['proven', undefined]);
  });
});

test('a rebuild that continues after its only current disk was taken back too remembers the later records', () => {
  const given = { sets: [BACKUP], observed: JOINED, stored: storedOn('open 9/9', 'open 9/9', 'open 9/9') };
  const judge = (tail: bigint) => rebuilt({ ...given, seenTails: [{ logletId: '0_0', tail }] }).verdict;
  expect([judge(9n), judge(10n)]).toEqual(['proven', 'unproven']);
  const stored = storedOn('open 9/9', 'open 9/9');
  expect(rebuilt({ ...given, stored, seenTails: [{ logletId: '0_0', tail: 12n }] }).says).toContain(
    '3 further records',
  );
});

test('a node that lags is not called older if an empty disk may have had the records', () => {
  const stored = storedOn('open 300/298', 'open 1/1', 'open 90/88');
  expect(listOlder(rebuilt({ sets: [BACKUP], stored }))).toEqual([['N2']]);
});

describe('older disks make every log unproven, if', () => {
  const twoLogs = (first) => [
    found('backup', 'backup B', {
      chains: new Map([
        [0, first],
        [1, [segment(1, 0, 1n)]],
      ]),
    }),
  ];
  const judge = (given) =>
    listOlder(rebuilt({ sets: twoLogs([segment(0, 0, 1n)]), observed: JOINED, ...given }));
  const stored = storedOn('open 90/88', 'open 300/88', 'open 90/88');
  const BOTH = [
    ['N1', 'N3'],
    ['N1', 'N3'],
  ];
  const callAt = (offset: bigint) =>
    new Map([
      [
        0n,
        [
          { offset, submits: 'call', schedules: [] },
          { offset: offset + 1n, schedules: [{ call: 'call', lsn: offset }] },
        ],
      ],
    ]);

  test('a node knows that later records are committed', () => {
    expect(judge({ stored: storedOn('open 90/88', 'open 300/298', 'open 90/88') })).toEqual(BOTH);
    expect(judge({ stored: storedOn('open 298/88', 'open 300/298', 'open 90/88') })).toEqual([[], []]);
  });

  test('a register ends the loglet after them', () => {
    expect(judge({ stored, sets: twoLogs([segment(0, 0, 1n), segment(0, 1, 200n)]) })).toEqual(BOTH);
    const { logs } = rebuilt({ stored, sets: twoLogs([segment(0, 0, 1n), segment(0, 1, 200n)]) });
    expect(logs[0].earlierToCopy).toEqual([{ logletId: 0n, from: 90n, to: 200n }]);
  });

  test('the partition has run a call that only one node has', () => {
    expect(judge({ stored, records: callAt(90n) })).toEqual(BOTH);
    expect(judge({ stored, records: callAt(89n) })).toEqual([[], []]);
  });

  test('a node has records after a gap that no node fills', () => {
    const holding = (second) =>
      new Map(
        [...stored].map(([address, [one]]) => [
          address,
          [{ ...one, records: one.localTail === 300n ? second : [{ from: 88n, to: 90n }] }],
        ]),
      );
    expect(judge({ stored: holding([{ from: 91n, to: 300n }]) })).toEqual(BOTH);
    expect(judge({ stored: holding([{ from: 90n, to: 300n }]) })).toEqual([[], []]);
  });
});
