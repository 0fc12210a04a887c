import { toArguments } from '../core/consent.ts';
import { DrError, refusal } from '../core/errors.ts';
import { listed } from '../core/text.ts';
import { hasWork } from '../plans/plan.ts';
import { ask } from './ask.ts';
import type { Confirm, Context, Outcome, Planned, Work } from './context.ts';
import { isAttended, TOGETHER } from './context.ts';
import { DecidingScreen } from './decision.ts';
import type { RunStep } from './format.ts';
import { Interview } from './interview.ts';
import { stepEvents } from './progress.ts';
import { commandText, describePlan, stepExplained } from './text.ts';

const MOST_WORDS = 12;

/** Whether anything may have been changed by this step. */
export async function hasBegun({ runner, progress }: Context, step: RunStep): Promise<boolean> {
  for (const event of progress.events) {
    if (event.type === 'ran' && event.step === step.id) return true;
    if (event.type !== 'planned' || event.step !== step.id) continue;
    if ((await runner.findRun(event.planId)) !== undefined) return true;
  }
  return false;
}

/** Resumes the run of an earlier plan of this step, if there is one. Returns false if work remains. */
export async function resumeEarlierRun(context: Context, step: RunStep, item: string): Promise<boolean> {
  const { runner, progress } = context;
  const planned = progress.planned(step.id, item);
  const begun = planned && (await runner.findRun(planned.planId));
  if (planned === undefined || begun === undefined) return false;
  const { runId, isDone } = begun;
  if (!isDone) runner.say(commandText(runner.commandLine(['runs', 'resume', runId])));
  const resume = async () =>
    isDone
      ? { exit: 0, text: 'This step was completed before the playbook was interrupted.', runId }
      : runner.resume(runId);
  if (!(await unlessOutOfDate(context, step, planned, resume))) return false;
  return (await runner.savedPlan(planned.file))?.requirements.isPartial !== true;
}

/**
 * Runs a command that makes a plan, with the same plan, review and apply flow as on the command line.
 *
 *   1. Make the plan, save it in a file, and record its id in the journal.
 *   2. Show it. If it lacks inputs or consents, ask for each one and plan again with those flags.
 *   3. Apply the file, which asks for the usual confirmation.
 *   4. Repeat from step 1 for logs that the plan left out, so that the other logs need not wait for a
 *      decision about them.
 *
 * If the process is killed before step 3, nothing has changed and the command is planned again. If it is
 * killed during step 3, the run of that plan is found and resumed.
 */
export async function applyPlanned(context: Context, step: RunStep, { item, command }: Work): Promise<void> {
  const { runner, progress, options } = context;
  const interview = new Interview(context, step, item);
  const screen = new DecidingScreen(context);
  let isRepeated = false;
  for (;;) {
    const accepted = progress.consents(step.id, item).flatMap(toArguments);
    const work = { item, command: [...command, ...interview.inputArguments, ...accepted] };
    // The operator has just typed the consents that a repeated command adds. The plan sums up a long list of logs.
    const hasLongList = item === TOGETHER && command.length > MOST_WORDS;
    if (!isRepeated && !hasLongList) runner.say(commandText(runner.commandLine(work.command)));
    isRepeated = false;
    const made = await tryPlan(context, step, work, interview);
    if (made === undefined) continue;
    const { consents, inputs } = interview.listOpen(made.requirements);
    const missing = [...inputs.map(({ flag }) => flag), ...consents];
    if (options.dryRun) return runner.say(describePlan(made.text, missing, isApplicable(made)));
    // The question for an optional input says what is lost without it, and a plan with it would replace this one.
    const asksFirst =
      !made.refusal && isAttended(context) && inputs.every(({ ifOmitted }) => ifOmitted !== undefined);
    if (asksFirst && (await interview.askInputs(inputs))) continue;
    // A plan that is refused for another reason than these has its cause in its text.
    if (made.refusal || (missing.length === 0 && made.requirements.isRefused)) runner.say(made.text);
    else if (missing.length === 0 && (!hasWork(made.plan) || isConfirmed(context, step, item)))
      screen.showTitle(made);
    else screen.show(made);
    if (made.refusal) throw refusal(made.refusal.code, made.refusal);
    // An input changes the plan, and with it the risks that the operator is asked to accept.
    if (!asksFirst && (await interview.askInputs(inputs))) {
      screen.forget();
      continue;
    }
    // Ask for all consents before planning again, because each plan is slow while servers are unreachable.
    await interview.askConsents(consents, made.text, () => screen.remind(made));
    isRepeated = consents.length > 0;
    if (isRepeated) continue;
    const confirm = confirmFor(context, step, item, made.text);
    const isApplied = await unlessOutOfDate(context, step, work, () => runner.apply(made.file, confirm));
    if (isApplied && !made.requirements.isPartial) return;
    screen.forget();
  }
}

/** Returns `undefined` if the command rejected a value that the operator typed, and can type again. */
async function tryPlan(
  context: Context,
  step: RunStep,
  work: Work,
  interview: Interview,
): Promise<Planned | undefined> {
  try {
    return await plan(context, step, work);
  } catch (error) {
    if (!(error instanceof DrError && error.code === 'E_USAGE' && interview.discardTypedInputs()))
      throw error;
    context.runner.say(error.message);
    return undefined;
  }
}

/** Records the run of a plan. Returns false if the plan is out of date and must be made again. */
async function unlessOutOfDate(
  { runner, record }: Context,
  step: RunStep,
  { item, command }: Work,
  apply: () => Promise<Outcome>,
): Promise<boolean> {
  try {
    await record(`apply ${nameOf(step, item)}`, async () => {
      const outcome = await apply();
      // If nothing had to be done, the plan has already said so.
      if (outcome.runId !== undefined) runner.say(outcome.text);
      assertSucceeded(step, outcome);
      return { type: 'ran', step: step.id, item, command, ...outcome };
    });
    return true;
  } catch (error) {
    if (!(error instanceof DrError && error.code === 'E_PLAN_OUT_OF_DATE')) throw error;
    runner.say(`${error.message}\nThe step is planned again.`);
    return false;
  }
}

async function plan(context: Context, step: RunStep, { item, command }: Work): Promise<Planned> {
  let made: Planned | undefined;
  await context.record(`plan ${nameOf(step, item)}`, async () => {
    made = await context.runner.plan(command);
    return { type: 'planned', step: step.id, item, command, planId: made.plan.planId, file: made.file };
  });
  if (made === undefined) throw new Error(`step ${step.id} was not planned`);
  return made;
}

export function nameOf(step: RunStep, item: string): string {
  return item === '' ? step.id : `${step.id} ${item}`;
}

const GOOD_EXITS: readonly number[] = [0, 3];

export function assertSucceeded(step: RunStep, { exit, text }: Outcome): void {
  if ((step.exits ?? GOOD_EXITS).includes(exit)) return;
  throw new DrError('E_STEP_FAILED', {
    message: `Step ${step.id} ended with exit code ${exit}. ${step.ifItFails}`,
    context: { step: step.id, exit, text },
  });
}

/** Whether the plan can be applied as it is, and there is something in it to apply. */
function isApplicable({ plan, requirements, refusal }: Planned): boolean {
  return refusal === undefined && !requirements.isRefused && hasWork(plan);
}

/** The usual confirmation prompt, which explains the step and shows its whole plan on request. */
function confirmFor(context: Context, step: RunStep, item: string, planText: string): Confirm {
  return async ({ message: usual, word }) => {
    if (context.options.yes || isConfirmed(context, step, item)) return true;
    const covered = context.playbook.steps.filter((one) => one.do === 'run' && one.confirmedWith === step.id);
    const titles = covered.map(({ title }) => `"${title}"`);
    const message = titles.length === 0 ? usual : `This also confirms ${listed(titles)}. ${usual}`;
    const explanation = `${planText}\n\n${stepExplained(step)}`;
    await ask(context, { step: step.id, item, question: 'apply', kind: 'typed', message, word, explanation });
    return true;
  };
}

/** A plan that needs a consent is a decision of its own. */
function isConfirmed({ progress }: Context, { id, confirmedWith }: RunStep, item: string): boolean {
  if (confirmedWith === undefined || progress.consents(id, item).length > 0) return false;
  return stepEvents(progress.events, 'answer', confirmedWith).some(({ question }) => question === 'apply');
}
