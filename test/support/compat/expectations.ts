import { expect } from 'vitest';
import type { Operator } from './build.ts';
import { ENTRIES, TRIMMED } from './history.ts';
import { LAST_RELEASE } from './upgrade.ts';

/** The checks that the fixtures of `history.ts` must pass. */

export async function expectAllEntries(operator: Operator) {
  const verdict = await operator.json('verify --acked DIR/acked.jsonl');
  expect(verdict).toMatchObject({ ok: true, checked: ENTRIES, trimmed: TRIMMED });
}

/** Every run is listed, and is shown with its plan. */
export async function expectRuns(operator: Operator, release = LAST_RELEASE) {
  const { runs } = await operator.json('runs list');
  expect(runs.map(({ state }: { state: string }) => state)).toEqual(
    expect.arrayContaining(['done', 'killed']),
  );
  // A plan in a format from before 0.8.0 is shown as it was stored.
  const shown = release === LAST_RELEASE ? /What will be done/ : /What will be done|"actions": \[/;
  for (const { runId } of runs) expect((await operator.run(`runs show ${runId}`)).stdout).toMatch(shown);
}
