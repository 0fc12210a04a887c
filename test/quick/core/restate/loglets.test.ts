import { expect, test } from 'vitest';
import type { ScatteredCopy } from '../../../../src/core/restate/evidence.ts';
import {
  logletName,
  logletNamed,
  nextToAsk,
  splitLogletId,
} from '../../../../src/core/restate/logs/loglets.ts';
import { copy } from '../../../support/restate/evidence.ts';

/**
 * Runs the search until it finds nothing new, and returns every loglet that it queried, sorted by log and
 * segment.
 */
function walk({ existing = [], known = [] }: { existing?: string[]; known?: string[] }): string[] {
  const asked = new Set<bigint>();
  const answers: ScatteredCopy[] = [];
  for (;;) {
    const wanted = nextToAsk(asked, answers, known.map(logletNamed));
    if (wanted.length === 0) return [...asked].sort((a, b) => Number(a - b)).map(logletName);
    for (const id of wanted) {
      const { logId, index } = splitLogletId(id);
      asked.add(id);
      answers.push(copy(logId, index, existing.includes(logletName(id)) ? 'open 2/2' : 'open 1/1'));
    }
  }
}

const segments = (logId: number, first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, index) => `${logId}_${first + index}`);
const blankLogs = (...logIds: number[]) => logIds.flatMap((logId) => segments(logId, 0, 3));

test('queries four segments of four logs if nothing is known or found', () => {
  expect(walk({})).toEqual(blankLogs(0, 1, 2, 3));
});

test('follows a log across three blank segments, and stops after four', () => {
  const existing = ['0_0', '0_3', '0_7', '0_12'];
  expect(walk({ existing })).toEqual([...segments(0, 0, 11), ...blankLogs(1, 2, 3, 4)]);
});

test('finds logs across three blank logs, and stops after four', () => {
  expect(walk({ existing: ['3_0', '7_0', '12_0'] })).toEqual([
    ...[...blankLogs(0, 1, 2), ...segments(3, 0, 4)],
    ...[...blankLogs(4, 5, 6), ...segments(7, 0, 4)],
    ...blankLogs(8, 9, 10, 11),
  ]);
});

test('queries a log listed in a register from its first known loglet to beyond its last, even if all are blank', () => {
  expect(walk({ known: ['9_22', '9_30', '9_20'] })).toEqual([
    ...blankLogs(0, 1, 2, 3),
    ...segments(9, 20, 34),
    ...blankLogs(10, 11, 12, 13),
  ]);
});
