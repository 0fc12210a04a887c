import { DrError } from '../core/errors.ts';
import { encodeLogStep } from '../core/logSteps.ts';
import { listOf } from '../core/text.ts';
import type { Journal } from '../runs/journal.ts';
import type { Step, Steps } from '../runs/step.ts';
import { type Draft, hasWork, type Plan, type PlanAction, withPlanId } from './plan.ts';

/** The steps of one run, and a function that computes the result once they are done. */
export interface Procedure<Context, Result> {
  readonly steps: Steps<Context>;
  readonly result: (context: Context) => Result | Promise<Result>;
}

interface JournalContext {
  readonly journal: Journal;
}

/** The named steps, including nested ones, in the order in which they begin. */
export function flattenSteps(steps: Steps<never>): Step<never>[] {
  return steps.flatMap((step) =>
    step ? listOf('name' in step && step).concat(flattenSteps(step.inner ?? [])) : [],
  );
}

export function listActions(steps: Steps<never>): PlanAction[] {
  return flattenSteps(steps).map(({ name: step, describe: says, isNeeded }) =>
    isNeeded ? { step, says, when: 'if needed' } : { step, says },
  );
}

export type StepLister<P> = (plan: Draft<P>) => { readonly steps: Steps<never> };

/** Completes a draft with the actions of its steps, and with its id. */
export function completePlan<P extends Plan>(draft: Draft<P>, listSteps: StepLister<P>): P {
  const actions = hasWork(draft) ? listActions(listSteps(draft).steps) : [];
  return withPlanId({ ...draft, actions }) as Plan as P;
}

/** Builds a command's planning function, which makes a pure draft and completes it with its steps. */
export function planner<Args extends unknown[], P extends Plan>(
  draft: (...args: Args) => Draft<P>,
  listSteps: StepLister<P>,
): (...args: Args) => P {
  return (...args) => completePlan(draft(...args), listSteps);
}

/**
 * Runs a procedure. A step that is not in its list is refused before it begins, even if a group tries to run
 * it.
 */
export async function runProcedure<Context extends JournalContext, Result>(
  { steps, result }: Procedure<Context, Result>,
  context: Context,
): Promise<Result> {
  const shown = new Set(listActions(steps).map(({ step }) => step));
  const { journal } = context;
  const step: Journal['step'] = async (name, run, decode) => {
    if (shown.has(name)) return await journal.step(name, run, decode);
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message:
        `The step "${name}" has become necessary, but the reviewed plan does not list it. ` +
        'It was not run; the steps before it were.',
      hint: 'Plan again.',
    });
  };
  const guarded: Journal = { runId: journal.runId, step, report: () => journal.report() };
  await runSteps(steps, { ...context, journal: guarded });
  return await result(context);
}

/** Builds the function that runs the steps of the plan in its context. */
export function applier<P, Context extends JournalContext & { readonly plan: P }, Result>(
  listSteps: (plan: P) => Procedure<Context, Result>,
): (context: Context) => Promise<Result> {
  return (context) => runProcedure(listSteps(context.plan), context);
}

export async function runSteps<Context extends JournalContext>(
  steps: Steps<Context>,
  context: Context,
): Promise<void> {
  for (const step of steps) {
    if (!step) continue;
    if (!('name' in step)) await step.run(context);
    else if (step.isNeeded?.(context) !== false) await runStep(step, context);
  }
}

async function runStep<Context extends JournalContext>(step: Step<Context>, context: Context): Promise<void> {
  const { name, run, result, onError } = step;
  try {
    const value = await context.journal.step(
      name,
      () => run(context),
      (stored) => result?.schema.parse(stored),
    );
    if (result !== undefined) result.optional = value;
  } catch (error) {
    if (onError === undefined) throw error;
    onError(error, context);
  }
}

/** The same steps, named `log LOG: …` in the plan and in the journal. */
export function forLog<Context>(logId: string, steps: Steps<Context>): Steps<Context> {
  return steps.map((step) =>
    step && 'name' in step ? { ...step, name: encodeLogStep({ logId, action: step.name }) } : step,
  );
}

/** The same steps, shown as one line unless `--verbose` is given. */
export function summarized<Context>(
  summary: string | false,
  steps: readonly Step<Context>[],
): Step<Context>[] {
  return steps.map((step) => ({ ...step, summary }));
}

/** The same steps, run only if the condition holds when their turn comes. */
export function ifNeeded<Context>(
  isNeeded: (context: Context) => boolean,
  steps: readonly Step<Context>[],
): Step<Context>[] {
  return steps.map((step) => ({
    ...step,
    isNeeded: (context) => isNeeded(context) && step.isNeeded?.(context) !== false,
  }));
}

/**
 * The first step of a plan that may be applied long after it was made. `run` throws if the plan no longer
 * holds.
 */
export function checkStep<Context>(
  run: Step<Context>['run'],
  describe = 'Check that nothing has changed since the plan was made.',
): Step<Context> {
  return { name: 'check the plan', isReadOnly: true, describe, run };
}
