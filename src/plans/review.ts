import type { Output } from '../cli/app.ts';
import { fitted } from '../cli/terminal/terminal.ts';
import { grouped } from '../core/compare.ts';
import { decodeLogStep } from '../core/logSteps.ts';
import { listOf } from '../core/text.ts';
import type { Steps } from '../runs/step.ts';
import { hasWork, type Plan, type PlanAction } from './plan.ts';
import { flattenSteps, listActions, type StepLister } from './steps.ts';
import { withTarget } from './text.ts';

/** How a kind of plan is shown to the operator. */
export interface Reviewable<P> {
  readonly steps: StepLister<P>;
  text(plan: P, out: Output): string;
  /** Whether `text` shows the evidence only with `--verbose`. */
  readonly hidesEvidence?: true;
}

interface ReviewTarget {
  readonly metaStore: string;
  readonly hasRepository: boolean;
}

/** The height of the confirmation of a plan for one log, including its effects and the prompt. */
export const CONFIRMATION_LINES = 35;
/** The lines that surround a kind's own text: the target, the hint, the effects and the prompt. */
const FRAME_LINES = 5;
/** A summary of this many steps would save nothing. */
const MOST_STEPS_IN_FULL = 5;

/** The text that the operator reviews. Without `--verbose`, it summarizes a long list of steps. */
export function reviewText<P extends Plan>(
  kind: Reviewable<P>,
  plan: P,
  { metaStore, hasRepository }: ReviewTarget,
  out: Output,
): string {
  // A plan that another release saved lists the steps of that release. The operator must see those that
  // will be run now.
  const steps = hasWork(plan) ? kind.steps(plan).steps : [];
  const all = hasWork(plan) ? listActions(steps) : plan.actions;
  const isLong = !out.isVerbose && hasWork(plan) && all.length > MOST_STEPS_IN_FULL;
  const actions = isLong ? summarizeSteps(steps, hasRepository) : all;
  const hasMore = actions.length < all.length || (kind.hidesEvidence === true && !out.isVerbose);
  return listOf(
    withTarget(kind.text({ ...plan, actions }, out), metaStore),
    hasMore && 'Add --verbose to see the full plan.',
  ).join('\n');
}

/** Lists the changes that the steps make. A shared line is marked "if needed" only if all its steps are. */
export function summarizeSteps(steps: Steps<never>, hasRepository: boolean): PlanAction[] {
  const shown = flattenSteps(steps).flatMap((step) => {
    const { name, describe, summary = describe, isReadOnly, needsRepository, isNeeded } = step;
    if (summary === false || isReadOnly || (needsRepository && !hasRepository)) return [];
    return { step: name, says: summary, isOptional: isNeeded !== undefined };
  });
  const lines = grouped(shown, ({ step, says }) => `${decodeLogStep(step)?.logId} ${says}`);
  return [...lines.values()].flatMap((sharing) => {
    const when = sharing.every(({ isOptional }) => isOptional) && { when: 'if needed' as const };
    return sharing.slice(0, 1).map(({ step, says }) => ({ step, says, ...when }));
  });
}

/** Whether a kind's text keeps the confirmation within its limit on a terminal of 80 columns. */
export function fitsConfirmation(text: string): boolean {
  const rows = fitted(text, { isTerminal: true, columns: 80 }).split('\n').length;
  return rows + FRAME_LINES <= CONFIRMATION_LINES;
}
