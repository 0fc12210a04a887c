import { toDrError } from '../cli/terminal/failure.ts';
import { DrError } from '../core/errors.ts';
import type { Journal, RunOutcome, StepReport } from '../runs/journal.ts';
import type { Steps } from '../runs/step.ts';
import { flattenSteps } from './steps.ts';

/**
 * The code that throws an error knows only its own call, and is often shared between planning and applying.
 * Only the journal knows what the run did before, so it has the last word on whether anything was changed.
 */

const NEEDS_NEW_PLAN: readonly string[] = ['E_PLAN_OUT_OF_DATE', 'E_REGISTER_TAKEN'];

interface FailedRun {
  readonly journal: Journal;
  readonly steps: Steps<never>;
  /** The steps that were begun before the run was resumed. */
  readonly earlier: readonly StepReport[];
}

/**
 * Returns the outcome of a run that threw, and the error to report. A run is `refused` if its plan was out of
 * date before any step completed, and `out of date` if that happened later. A resumed run would fail in the
 * same way, so neither is offered for resuming.
 */
export function explainFailure(
  error: unknown,
  { journal, steps, earlier }: FailedRun,
): { readonly outcome: RunOutcome; readonly error: unknown } {
  const journaled = [...new Map([...earlier, ...journal.report()].map((one) => [one.step, one])).values()];
  const isOutOfDate = error instanceof DrError && NEEDS_NEW_PLAN.includes(error.code);
  const isRefused =
    isOutOfDate &&
    listChanges(steps, earlier).length === 0 &&
    journaled.every(({ outcome }) => outcome !== 'done');
  if (isRefused) return { outcome: 'refused', error };
  const changes = listChanges(steps, journaled);
  return {
    outcome: isOutOfDate ? 'out of date' : 'failed',
    error: changes.length === 0 ? error : withChanges(toDrError(error), journal.runId, changes),
  };
}

/**
 * The journal's steps that have changed something, or may have. A step that the list does not know counts as
 * one.
 */
export function listChanges(steps: Steps<never>, journaled: readonly StepReport[]): StepReport[] {
  const readOnly = new Set(flattenSteps(steps).flatMap(({ name, isReadOnly }) => (isReadOnly ? name : [])));
  return journaled.filter(({ step }) => !readOnly.has(step));
}

/** Returns the error with what the journal says about these changes, of which there must be at least one. */
function withChanges(error: DrError, runId: string, changes: readonly StepReport[]): DrError {
  const done = changes.filter(({ outcome }) => outcome === 'done');
  const [last, open] = [done.at(-1), changes.findLast(({ outcome }) => outcome !== 'done')];
  const sentences = [
    error.problem,
    last && `Run ${runId} completed its steps up to "${last.step}", and their changes remain in effect.`,
    open && `The step "${open.step}" did not finish, and may have taken effect in part.`,
  ];
  return new DrError(error.code, {
    message: sentences.filter(Boolean).join(' '),
    hint: error.hint,
    context: { ...error.context },
    cause: error,
  });
}
