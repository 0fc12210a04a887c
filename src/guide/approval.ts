import { createHash } from 'node:crypto';
import { shellText } from '../core/commandLine.ts';
import { ask } from './ask.ts';
import type { Context, Planned, Work } from './context.ts';
import type { RunStep } from './format.ts';

/**
 * In a run with `--two-person`, asks for the second person's code. An approval given before an interruption
 * still counts.
 */
export async function requireApproval(
  context: Context,
  step: RunStep,
  item: string,
  { plan, file }: Planned,
): Promise<void> {
  const { runner, progress, options } = context;
  const code = approvalCode(plan.planId);
  if (options.twoPerson !== true || progress.answered(step.id, item, 'approval') === code) return;
  const approve = `\`vlog-dr playbook approve ${shellText([file])}\``;
  runner.say(`A second person reviews the plan on another machine: ${approve}.`);
  await ask(context, {
    step: step.id,
    item,
    question: 'approval',
    kind: 'typed',
    message: 'Their approval code:',
    word: code,
    secret: `the code that ${approve} prints`,
    explanation: 'The reviewer computes the code from the plan, so it approves this plan and no other.',
  });
}

/**
 * A code fits only one plan, so a run that was interrupted while it waited for the code continues with the
 * same plan. Applying that plan still checks whether it holds.
 */
export async function findPlanUnderApproval(
  { runner, progress, options }: Context,
  step: RunStep,
  { item, command }: Work,
): Promise<Planned | undefined> {
  const planned = progress.planned(step.id, item);
  if (options.twoPerson !== true || planned?.command.join('\n') !== command.join('\n')) return undefined;
  // The plan has already been tried, and was found to be out of date.
  if ((await runner.findRun(planned.planId)) !== undefined) return undefined;
  const saved = await runner.savedPlan(planned.file);
  return saved?.plan.planId === planned.planId ? saved : undefined;
}

/** The code may be read out by telephone, so characters that look or sound alike are left out. */
const LETTERS = '23456789ABCDEFGHJKMNPQRSTVWXYZ';

/**
 * The code with which a second person approves a plan (`--two-person`). It is no secret and does not identify
 * that person: it only shows that it was computed from this exact plan.
 */
export function approvalCode(planId: string): string {
  const digest = createHash('sha256').update(`vlog-dr approval ${planId}`).digest();
  const letters = [...digest.subarray(0, 8)].map((byte) => LETTERS[byte % LETTERS.length]).join('');
  return `${letters.slice(0, 4)}-${letters.slice(4)}`;
}
