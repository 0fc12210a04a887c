import { expect, test } from 'vitest';
import { recapConsents, recapLoss, recapRebuild, recapVerdict } from '../../../src/plans/recap.ts';

const whole = { logId: '1', verdict: 'proven', loss: { lost: [] } };
const unproven = { logId: '2', verdict: 'unproven', loss: { lost: [] } };
const damaged = { ...unproven, loss: { lost: [{ from: 5n, to: 9n }], possiblyLost: [{ from: 20n }] } };

test('names the logs of each verdict if the verdicts differ', () => {
  expect(recapVerdict([whole])).toBe('Verdict: PROVEN.');
  expect(recapVerdict([whole, unproven])).toBe('Verdict: PROVEN for log 1; UNPROVEN for log 2.');
});

test('claims that nothing is lost only if every log is proven', () => {
  expect(recapLoss([whole])).toBe('Loss: none.');
  expect(recapLoss([whole, unproven])).toContain('not proven');
  expect(recapLoss([])).toContain('not proven');
});

test('lists the first losses, and counts the others', () => {
  expect(recapLoss([whole, damaged])).toBe(
    'Loss: log 2 loses positions 5 to 9; log 2 may lose positions from 20 on.',
  );
  expect(recapLoss(Array.from({ length: 50 }, () => damaged))).toMatch(/^.{0,130}, and 97 more\.$/);
});

test('repeats only the consents that the plan uses', () => {
  const given = ['--accept-loss 1', '--accept-loss 2'];
  expect(recapConsents({ needs: ['--accept-loss 1'], given })).toEqual(['Accepted risks: --accept-loss 1']);
  expect(recapConsents({})).toEqual([]);
});

test('does not count the loss of a log that is left out', () => {
  expect(recapRebuild([whole, { ...damaged, decision: 'left out' }])).toEqual([
    'Verdict: PROVEN.',
    'Loss: none.',
    'Left out: log 2.',
  ]);
});
