import { expect, test } from 'vitest';
import {
  combineEffects,
  consentsText,
  describeRebuiltLogs,
  effectsText,
  NOTHING_LOST,
} from '../../../src/plans/effects.ts';
import { mergeAlike } from '../../../src/plans/text.ts';

const whole = { logId: '1', verdict: 'proven', loss: { lost: [] } };
const unproven = { logId: '2', verdict: 'unproven', loss: { lost: [] } };
const damaged = { ...unproven, loss: { lost: [{ from: 5n, to: 9n }], possiblyLost: [{ from: 20n }] } };
const describe = (...logs: object[]) => describeRebuiltLogs(logs as never).join(' ');

test('claims that nothing is lost only if every log is proven', () => {
  expect(describe(whole)).toBe('Nothing is lost. This is proven.');
  expect(describe(whole, unproven)).toBe(
    'No loss is known. This is NOT PROVEN for log 2, so entries may be lost.',
  );
  expect(describe()).toBe('No log is rebuilt.');
});

test('lists the first losses, and counts the others', () => {
  expect(describe(whole, damaged)).toBe(
    'Log 2 loses positions 5 to 9; log 2 may lose positions from 20 on. This is NOT PROVEN for log 2, so more may be lost.',
  );
  const many = Array.from({ length: 100 }, (_, id) => ({ ...damaged, logId: `orders-${id}` }));
  expect(describe(...many)).toMatch(
    /^100 logs \(.*\) lose positions 5 to 9; 100 logs \(.*\) may lose positions from 20 on\./,
  );
  const different = many.map((log, id) => ({ ...log, loss: { lost: [{ from: 0n, to: BigInt(id + 1) }] } }));
  const rows = effectsText({ logs: describeRebuiltLogs(different as never) });
  expect(rows.join(' ').replace(/\s+/g, ' ')).toMatch(/; 97 logs \(.*\) may lose entries too\./);
  expect(rows.length).toBeLessThanOrEqual(8);
  const open = many.map((log) => ({ ...log, loss: { lost: [], possiblyLost: [{ from: 0n }] } }));
  expect(describe(...open, { ...open[0], logId: 'short', restorableTo: 9n })).toMatch(
    /^101 logs .* may lose/,
  );
  expect(
    describe(...open, {
      ...whole,
      logId: 'short',
      restorableTo: 9n,
      loss: { lost: [], possiblyLost: [{ from: 4n }] },
    }),
  ).toMatch(/^Log short may lose/);
});

test('repeats only the consents that the plan uses', () => {
  const given = ['--accept-loss 1', '--accept-loss 2'];
  expect(consentsText({ needs: ['--accept-loss 1'], given })).toEqual([
    '  You accept          --accept-loss 1',
  ]);
  expect(consentsText({})).toEqual([]);
});

test('does not count the loss of a log that is left out', () => {
  expect(describe(whole, { ...damaged, decision: 'left out' })).toBe(
    'Nothing is lost in log 1. This is proven. The plan leaves out log 2.',
  );
});

test('does not say that nothing is lost if another run of the incident has lost something', () => {
  const [whole, lossy] = [{ logs: [NOTHING_LOST] }, { logs: ['Log 1 may lose positions from 5 on.'] }];
  expect(combineEffects([whole, whole]).logs).toEqual(whole.logs);
  expect(combineEffects([lossy, whole]).logs).toEqual(lossy.logs);
});

test('says once what applies to several logs, but keeps apart what applies to different nodes', () => {
  const later = (id: number, node: string) => `Log ${id} may continue after segment ${id + 2} on ${node}.`;
  expect(mergeAlike([later(0, 'n1'), later(1, 'n1'), later(2, 'n2'), 'N2 is down.', 'N3 is down.'])).toEqual([
    `${later(0, 'n1')} The same applies to log 1.`,
    later(2, 'n2'),
    'N2 is down.',
    'N3 is down.',
  ]);
});
