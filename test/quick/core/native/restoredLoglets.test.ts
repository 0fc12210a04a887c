import { expect, test } from 'vitest';
import { toJson } from '../../../../src/core/codec/common.ts';
import { listSourceLoglets, selectSourceLoglets } from '../../../../src/core/native/restoredLoglets.ts';
import { restoredLoglet } from '../../../../src/core/native/restorePoint.ts';

const loglets = Array.from({ length: 100 }, (_, at) => ({
  logletId: String(at).padStart(26, '0'),
  end: BigInt(at),
}));
const logs = (length) => Array.from({ length }, (_, at) => ({ logId: `log-${at}`, loglets }));

test.each([
  [1, 64],
  [100, 4],
  [5000, 1],
])('for %i logs, keeps the newest %i loglets within the size limit', (count, kept) => {
  const selected = selectSourceLoglets(logs(count));
  expect(selected[0].loglets).toEqual(loglets.slice(-kept));
  expect(toJson(selected).length).toBeLessThanOrEqual(32 * 1024);
});

test('links only the restored copy to its source, and only up to its own end', () => {
  const state = { point: { id: '1'.repeat(26) }, sourceLoglets: selectSourceLoglets(logs(1)) };
  const listEnds = (point) =>
    listSourceLoglets(state, 'log-0', { logletId: restoredLoglet(point, 'log-0', 0), end: 98n }).map(
      ({ end }) => end,
    );
  expect(listEnds(state.point.id).slice(0, 3)).toEqual([98n, 98n, 97n]);
  expect(listEnds('2'.repeat(26))).toEqual([]);
});
