import { expect, test } from 'vitest';
import { DrError, PortError } from '../../../src/core/errors.ts';
import { explainFailure } from '../../../src/plans/runs/effect.ts';
import { type JournalRecord, memoryJournal } from '../../../src/plans/runs/journal.ts';
import { listSteps } from '../../../src/plans/runs/store.ts';
import { runSteps, type Step } from '../../../src/plans/steps.ts';
import { realClock } from '../../support/realClock.ts';

/** Runs the steps `look`, `first` and `second`, and throws the error in the step `failsIn`, or before all steps. */
async function fail(error: Error, failsIn?: string, earlier: readonly JournalRecord[] = []) {
  const { journal, records } = memoryJournal({ runId: 'R', clock: realClock, earlier });
  const steps = ['look', 'first', 'second'].map(
    (name): Step<unknown> => ({
      name,
      describe: name,
      ...(name === 'look' && { isReadOnly: true }),
      run: async () => {
        if (name === failsIn) throw error;
      },
    }),
  );
  if (failsIn !== undefined) await expect(runSteps(steps, { journal })).rejects.toBe(error);
  const failure = explainFailure(error, { journal, steps, earlier: listSteps(earlier) });
  return { outcome: failure.outcome, error: failure.error as DrError, records };
}

const unchanged = (code: DrError['code'] = 'E_CONFIG', message = 'It broke. Nothing was changed.') =>
  new DrError(code, { message });

test('keeps the statement that nothing was changed if only read-only steps were begun', async () => {
  const error = unchanged();
  expect((await fail(error, 'look')).error).toBe(error);
  expect((await fail(error)).error).toBe(error);
});

test.each([
  'It broke. Nothing was changed.',
  'It broke. Nothing was written.',
  'It broke; nothing was changed.',
  'It broke, and nothing was changed.',
])('replaces "%s" with the steps that took effect', async (message) => {
  const { error } = await fail(unchanged('E_CONFIG', message), 'second');
  expect([error.code, error.message]).toEqual([
    'E_CONFIG',
    'It broke. Run R completed its steps up to "first", and their changes remain in effect. The step "second" did not finish, and may have taken effect in part.',
  ]);
});

test('reports the completed steps when access is denied halfway', async () => {
  const { error } = await fail(new PortError('denied', { subject: 'put', message: '403' }), 'second');
  expect(error.code).toBe('E_DENIED');
  expect(`${error.message} ${error.hint}`).not.toMatch(/nothing/i);
  expect(error.message).toContain('up to "first"');
});

test('does not call a resumed run refused, even if it fails before it reaches its completed steps', async () => {
  const outOfDate = unchanged('E_PLAN_OUT_OF_DATE');
  expect(await fail(outOfDate, 'look')).toMatchObject({ outcome: 'refused', error: outOfDate });
  const { records } = await fail(new Error('killed'), 'second');
  const { outcome, error } = await fail(outOfDate, undefined, records);
  expect(outcome).toBe('failed');
  expect(error.message).toMatch(/^It broke\. Run R completed its steps up to "first"/);
});
