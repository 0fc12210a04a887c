import { afterAll, describe, expect, test } from 'vitest';
import { describeWith } from '../programs.ts';
import { choose } from '../rotation.ts';
import { StepNotReached } from './interrupt.ts';
import type { Mishap, Scenario } from './scenario.ts';
import { type Engine, listKinds, SCENARIOS } from './scenarios.ts';

/*
 * These variables narrow or widen the sweep:
 *
 *   OBEY_KINDS      the kinds of plan, such as `seal,retire` (default: all)
 *   OBEY_SCENARIOS  a regular expression for the names of the scenarios
 *   OBEY_STEPS      a regular expression for the names of the steps
 *   OBEY_SAMPLE     the number of steps to interrupt in each scenario; the seed chooses them (default: all)
 *   OBEY_MISHAPS    such as `kill,Ctrl-C` (default: all that a scenario lists); with `alternate`, each step
 *                   gets only one, which depends on the seed
 *   OBEY_SEEDS      such as `1,2,3`; each seed repeats the sweep with other timings (default: 1)
 *   OBEY_VERBOSE    prints the screens of every trial
 */
const KINDS = process.env.OBEY_KINDS?.split(',');
const NAMES = new RegExp(process.env.OBEY_SCENARIOS ?? '');
const STEPS = new RegExp(process.env.OBEY_STEPS ?? '');
const SAMPLE = Number(process.env.OBEY_SAMPLE ?? Infinity);
const MISHAPS = process.env.OBEY_MISHAPS?.split(',');
const SEEDS = (process.env.OBEY_SEEDS ?? '1').split(',').map(Number);

/**
 * Tests are defined before any cluster runs, but only a running cluster yields a plan. So there is a test for
 * each of this many positions, and those beyond the plan's last step are skipped.
 */
const MOST_STEPS = 40;

/** Defines a test for each step, mishap and seed of each scenario of an engine. */
export function defineSweep(engine: Engine): void {
  for (const kind of listKinds(engine)) {
    const scenarios = (SCENARIOS[engine][kind] ?? []).filter(({ name }) => NAMES.test(name));
    if (scenarios.length === 0 || KINDS?.includes(kind) === false) test.skip(kind);
    else
      for (const scenario of scenarios)
        describeWith(scenario.programs, `${kind}: ${scenario.name}`, () => defineTrials(scenario));
  }
}

function defineTrials(scenario: Scenario): void {
  afterAll(() => scenario.close?.());
  const learned: Learned = {};
  const alternates = MISHAPS?.includes('alternate') === true;
  for (const mishaps of alternates ? [scenario.mishaps] : scenario.mishaps.map((mishap) => [mishap])) {
    const group = describe.skipIf(!alternates && MISHAPS?.includes(mishaps[0]) === false);
    for (const seed of SEEDS)
      group(`${mishaps.join(' or ')}, seed ${seed}`, () => defineSteps(scenario, { mishaps, seed, learned }));
  }
}

/** The findings of a scenario's earlier trials. */
interface Learned {
  /** The steps of a run that was not interrupted. A plan also lists others, "if needed". */
  needed?: readonly string[];
}

function defineSteps(
  scenario: Scenario,
  { mishaps, seed, learned }: { mishaps: readonly Mishap[]; seed: number; learned: Learned },
): void {
  let stepCount = MOST_STEPS;
  let selected: readonly string[] = [];
  for (let position = 0; position < Math.min(SAMPLE, MOST_STEPS); position += 1)
    test(`step ${position + 1}`, async ({ skip, task }) => {
      skip(position >= stepCount);
      const mishap = mishaps[(seed + position) % mishaps.length];
      const expected = selected[position];
      skip(
        expected !== undefined && learned.needed?.includes(expected) === false,
        `"${expected}" is not needed`,
      );
      // If the scenario fails before it has a plan, every further position would fail in the same way.
      if (position === 0) stepCount = 0;
      const chooseStep = (steps: readonly string[]): string => {
        expect(steps.length, 'raise MOST_STEPS').toBeLessThanOrEqual(MOST_STEPS);
        const matching = steps.filter((step) => STEPS.test(step));
        selected = choose(String(seed), scenario.name, matching, SAMPLE);
        stepCount = selected.length;
        const step = selected[position] ?? skip();
        task.name = `${mishap} in "${step}"`;
        return step;
      };
      try {
        await scenario.run({ mishap, seed: seed * MOST_STEPS + position, chooseStep });
      } catch (error) {
        if (!(error instanceof StepNotReached)) throw error;
        learned.needed = [...(learned.needed ?? []), ...error.needed];
        skip(error.message);
      }
    });
}
