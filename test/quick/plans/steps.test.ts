import { expect, test } from 'vitest';
import { z } from 'zod';
import { listActions, runProcedure, runSteps } from '../../../src/plans/steps.ts';
import { actionsText } from '../../../src/plans/text.ts';
import type { JournalRecord } from '../../../src/runs/journal.ts';
import { StepResult } from '../../../src/runs/step.ts';
import { memoryJournal } from '../../support/memoryJournal.ts';
import { VirtualClock } from '../../support/virtualClock.ts';

function newJournal(earlier: readonly JournalRecord[] = []) {
  return memoryJournal({ runId: 'run', clock: new VirtualClock(), earlier });
}

function step(name: string, ran: string[], more = {}) {
  return { name, describe: `Do ${name}.`, run: async () => void ran.push(name), ...more };
}

test('runs the listed steps in order, and marks conditional ones in the plan', async () => {
  const ran: string[] = [];
  const steps = [
    step('a', ran),
    false,
    step('b', ran, { isNeeded: () => false }),
    step('c', ran, { isNeeded: () => true }),
  ];
  await runProcedure({ steps, result: () => undefined }, newJournal());
  expect(ran).toEqual(['a', 'c']);
  expect(actionsText({ planId: '', assumptions: [], actions: listActions(steps) }).slice(2)).toEqual([
    '  1. Do a.',
    '  2. (if needed) Do b.',
    '  3. (if needed) Do c.',
  ]);
});

test('refuses a step that the plan does not list, before it begins', async () => {
  const ran: string[] = [];
  const shown = step('shown', ran);
  const group = { inner: [shown], run: (context) => runSteps([shown, step('hidden', ran)], context) };
  const { journal } = newJournal();
  await expect(runProcedure({ steps: [group], result: () => undefined }, { journal })).rejects.toMatchObject({
    code: 'E_PLAN_OUT_OF_DATE',
  });
  expect(ran).toEqual(['shown']);
  expect(journal.report().map((one) => one.step)).toEqual(['shown']);
});

test('a resumed run reads the result of a finished step from the journal', async () => {
  const procedure = (count: () => Promise<number>) => {
    const counted = new StepResult(z.number());
    return {
      steps: [counted.from({ name: 'count', describe: 'Count.', run: count })],
      result: () => counted.value,
    };
  };
  const first = newJournal();
  expect(
    await runProcedure(
      procedure(async () => 7),
      first,
    ),
  ).toBe(7);
  expect(
    await runProcedure(
      procedure(async () => 8),
      newJournal(first.records),
    ),
  ).toBe(7);
});

test('continues after a failure that the step tolerates, and journals it as failed', async () => {
  const ran: string[] = [];
  const failing = step('a', ran, { run: () => Promise.reject(new Error('no')), onError: () => {} });
  const { journal } = newJournal();
  await runProcedure({ steps: [failing, step('b', ran)], result: () => undefined }, { journal });
  expect(journal.report().map(({ outcome }) => outcome)).toEqual(['failed', 'done']);
});
