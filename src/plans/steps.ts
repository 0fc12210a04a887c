import type { Frozen } from '../core/codec/common.ts';
import { DrError } from '../core/errors.ts';
import { encodeLogStep } from '../core/logSteps.ts';
import { listOf } from '../core/text.ts';
import { type Draft, hasWork, type Plan, type PlanAction, withPlanId } from './plan.ts';
import type { Journal } from './runs/journal.ts';

/**
 * One step of an apply. A plan prints the same list of steps that the apply runs, so the operator consents to
 * everything that can happen. A step must be idempotent: if a run is killed in the middle of it, the resumed
 * run repeats it.
 */
export interface Step<Context> {
  /** Unique within a run, and stored in journals, so it must not change between releases. */
  readonly name: string;
  readonly describe: string;
  /**
   * Replaces `describe` in a long plan, unless `--verbose` is given. Steps with the same summary share one
   * line. `false` leaves out a step that only checks, waits or repeats a listed step.
   */
  readonly summary?: string | false;
  /** The step has no effect in a cluster without a repository. */
  readonly needsRepository?: true;
  /**
   * The step changes neither the cluster nor a repository, so an error after it may still say that nothing
   * was changed.
   */
  readonly isReadOnly?: true;
  /** Decides at run time whether the step is run. The plan marks such a step "if needed". */
  readonly isNeeded?: (context: Context) => boolean;
  readonly run: (context: Context) => Promise<unknown>;
  /** Called if this step fails. The run continues unless this handler throws. */
  readonly onError?: (error: unknown, context: Context) => void;
  /** The nested steps that this step's `run` function executes. */
  readonly inner?: Steps<never>;
  readonly result?: StepResult<unknown>;
}

/** Steps that are not simply run in order, for example because several logs are handled at once. */
export interface StepGroup<Context> {
  readonly inner: Steps<never>;
  readonly run: (context: Context) => Promise<unknown>;
}

/** `false` and `undefined` stand for steps that a plan does not need. */
export type Steps<Context> = readonly (Step<Context> | StepGroup<Context> | false | undefined)[];

/** The steps of one run, and a function that computes the result once they are done. */
export interface Procedure<Context, Result> {
  readonly steps: Steps<Context>;
  readonly result: (context: Context) => Result | Promise<Result>;
}

interface Journaled {
  readonly journal: Journal;
}

/**
 * A value that one step produces for later ones. A resumed run reads it from the journal. If several steps
 * set it, the last one counts.
 */
export class StepResult<T> {
  readonly schema: { parse(stored: unknown): T };
  /** `undefined` until a step has set it. */
  optional: T | undefined;

  constructor(schema: { parse(stored: unknown): T }) {
    this.schema = schema;
  }

  get value(): T {
    if (this.optional === undefined) throw new Error('a result was read before its step was run');
    return this.optional;
  }

  from<Context>(step: Step<Context> & { readonly run: (context: Context) => Promise<T> }): Step<Context> {
    return { ...step, result: this };
  }
}

/** Creates a step result whose value has the read-only form of the schema's type. */
export function stepResult<T>(schema: { parse(stored: unknown): T }): StepResult<Frozen<T>> {
  return new StepResult(schema as { parse(stored: unknown): Frozen<T> });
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
export async function runProcedure<Context extends Journaled, Result>(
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
export function applier<P, Context extends Journaled & { readonly plan: P }, Result>(
  listSteps: (plan: P) => Procedure<Context, Result>,
): (context: Context) => Promise<Result> {
  return (context) => runProcedure(listSteps(context.plan), context);
}

export async function runSteps<Context extends Journaled>(
  steps: Steps<Context>,
  context: Context,
): Promise<void> {
  for (const step of steps) {
    if (!step) continue;
    if (!('name' in step)) await step.run(context);
    else if (step.isNeeded?.(context) !== false) await runStep(step, context);
  }
}

async function runStep<Context extends Journaled>(step: Step<Context>, context: Context): Promise<void> {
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
