import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { DrError, NOTHING_CHANGED, NOTHING_WRITTEN, PortError } from '../../../src/core/errors.ts';
import { explainFailure } from '../../../src/plans/effect.ts';
import { runSteps } from '../../../src/plans/steps.ts';
import type { JournalRecord } from '../../../src/runs/journal.ts';
import type { Step } from '../../../src/runs/step.ts';
import { listSteps } from '../../../src/runs/store.ts';
import { memoryJournal } from '../../support/memoryJournal.ts';
import { realClock } from '../../support/realClock.ts';

/**
 * Runs the steps `look`, `first` and `second`, and throws the error in the step `failsIn`, or before all
 * steps.
 */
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

const unchanged = (code: DrError['code'] = 'E_CONFIG', effect = NOTHING_CHANGED) =>
  new DrError(code, { message: 'It broke.', effect });

test('keeps the statement that nothing was changed if only read-only steps were begun', async () => {
  const error = unchanged();
  expect((await fail(error, 'look')).error).toBe(error);
  expect((await fail(error)).error).toBe(error);
});

test.each([NOTHING_CHANGED, NOTHING_WRITTEN])(
  'replaces $text with the steps that took effect',
  async (effect) => {
    expect(unchanged('E_CONFIG', effect).message).toBe(`It broke. ${effect.text}`);
    const { error } = await fail(unchanged('E_CONFIG', effect), 'second');
    expect([error.code, error.message]).toEqual([
      'E_CONFIG',
      'It broke. Run R completed its steps up to "first", and their changes remain in effect. ' +
        'The step "second" did not finish, and may have taken effect in part.',
    ]);
  },
);

test('keeps an effect that describes a change', async () => {
  const { error } = await fail(
    new DrError('E_CONFIG', { message: 'It broke.', effect: 'It is sealed.' }),
    'second',
  );
  expect(error.message).toMatch(/^It broke\. It is sealed\. Run R/);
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
  expect(outcome).toBe('out of date');
  expect(error.message).toMatch(/^It broke\. Run R completed its steps up to "first"/);
});

test('no error that a run can throw spells out that nothing was changed, because the run could not withdraw it', () => {
  const src = new URL('../../../src/', import.meta.url);
  const files = readdirSync(src, { recursive: true, encoding: 'utf8' }).filter((file) =>
    /^(commands|plans|engines|log|repository)\/.*\.ts$/.test(file),
  );
  const spelled = /message:\s*[`'"].*Nothing was (changed|written)\./;
  expect(files.length).toBeGreaterThan(100);
  expect(files.filter((file) => spelled.test(readFileSync(new URL(file, src), 'utf8')))).toEqual([]);
});
