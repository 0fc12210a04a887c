import {
  type ConsentFlag,
  decodeConsent,
  encodeConsent,
  listGiven,
  missingFlags,
  type Risk,
  toArguments,
} from '../core/consent.ts';
import { DrError } from '../core/errors.ts';
import { readConsent } from '../core/reconstruct/rebuild.ts';
import { listOf } from '../core/text.ts';
import type { AnyPlan } from '../verbs/savedPlans.ts';
import { findPlanUnderApproval, requireApproval } from './approval.ts';
import { ask } from './ask.ts';
import type { Confirm, Context, Outcome, Planned, Work } from './context.ts';
import type { RunStep } from './format.ts';
import { commandText, consentExplained, describePlan, stepExplained } from './text.ts';

/** Whether anything may have been changed by this step. */
export async function hasBegun({ runner, progress }: Context, step: RunStep): Promise<boolean> {
  for (const event of progress.events) {
    if (event.type === 'ran' && event.step === step.id) return true;
    if (event.type !== 'planned' || event.step !== step.id) continue;
    if ((await runner.findRun(event.planId)) !== undefined) return true;
  }
  return false;
}

/** Resumes the run of an earlier plan of this step, if there is one. */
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
  return await unlessOutOfDate(context, step, planned, resume);
}

/**
 * Runs a command that makes a plan, with the same plan, review and apply flow as on the command line.
 *
 *   1. Make the plan, save it in a file, and record its id in the journal.
 *   2. If it needs consents that the playbook may offer, ask for each one and plan again with those flags.
 *   3. Apply the file, which shows the plan and asks for the usual confirmation.
 *   4. Repeat from step 1 for logs that the plan left out, so that the other logs need not wait for a
 *      decision about them.
 *
 * If the process is killed before step 3, nothing has changed and the command is planned again. If it is
 * killed during step 3, the run of that plan is found and resumed.
 */
export async function applyPlanned(context: Context, step: RunStep, { item, command }: Work): Promise<void> {
  const { runner, progress, options } = context;
  for (let isFirst = true; ; isFirst = false) {
    const withConsents = [...command, ...progress.consents(step.id, item).flatMap(toArguments)];
    runner.say(commandText(runner.commandLine(withConsents)));
    const work = { item, command: withConsents };
    const pending = isFirst ? await findPlanUnderApproval(context, step, work) : undefined;
    const made = pending && isApplicable(pending.plan) ? pending : await plan(context, step, work);
    const missing = missingConsents(made.plan).filter((flag) => findOffer(step, flag) !== undefined);
    if (options.dryRun) return runner.say(describePlan(made.text, missing, isApplicable(made.plan)));
    if (missing.length > 0) {
      runner.say(made.text);
      // Ask for all consents before planning again, because each plan is slow while servers are unreachable.
      for (const flag of missing) await askConsent(context, step, item, flag);
      continue;
    }
    const confirm = confirmFor(context, step, item, made);
    runner.say(commandText(runner.commandLine(['apply', made.file])));
    const isApplied = await unlessOutOfDate(context, step, work, () => runner.apply(made.file, confirm));
    if (isApplied && !leavesOut(made.plan)) return;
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

/**
 * The flags, with their values, that a plan requires but was not given. Empty if no flag can make the plan
 * acceptable.
 */
function missingConsents(plan: AnyPlan): ConsentFlag[] {
  switch (plan.kind) {
    case 'rebuild-metastore': {
      const refused = plan.logs.filter((log) => log.decision === 'refuse' && log.verdict !== 'contradiction');
      const needs = refused.flatMap((log) => log.needs);
      // The plan can be applied without this flag, but a log whose repository is missing needs it. Only a
      // playbook about lost repositories offers the flag.
      const isStranded = plan.logs.some((log) => log.repositoryMissing !== undefined);
      if (isStranded) needs.push(encodeConsent({ kind: 'repository-destroyed' }));
      return missingFlags({ needs: [...new Set(needs)], given: listGiven(readConsent(plan)) });
    }
    case 'force-new-cluster':
      return missingConsents(plan.rebuild);
    default:
      return plan.decision === 'refuse' ? missingFlags(plan) : [];
  }
}

function leavesOut(plan: AnyPlan): boolean {
  if (plan.kind === 'force-new-cluster') return leavesOut(plan.rebuild);
  return plan.kind === 'rebuild-metastore' && plan.logs.some(({ decision }) => decision === 'left out');
}

/** Whether the plan can be applied as it is, and there is something in it to apply. */
function isApplicable(plan: AnyPlan): boolean {
  switch (plan.kind) {
    case 'rebuild-metastore':
      return plan.logs.every((log) => log.decision !== 'refuse') && plan.actions.length > 0;
    case 'force-new-cluster':
      return plan.decision === 'apply' && plan.rebuild.logs.every((log) => log.decision !== 'refuse');
    default:
      return plan.decision === 'apply';
  }
}

/** The operator accepts a risk by typing the name of its flag, never by answering yes. */
async function askConsent(context: Context, step: RunStep, item: string, flag: ConsentFlag): Promise<void> {
  const { kind, subject } = decodeConsent(flag);
  const word = listOf<string>(kind, subject).join(' ');
  const message = `The plan needs ${flag}. Type ${word} to accept that risk:`;
  const explanation = consentExplained(flag, findOffer(step, flag) ?? '');
  await ask(context, { step: step.id, item, question: flag, kind: 'typed', message, word, explanation });
}

/** Returns the playbook's explanation of a consent, if the step offers that consent. */
function findOffer({ consents }: RunStep, flag: ConsentFlag): string | undefined {
  const offers: Partial<Record<Risk['kind'], string>> = consents ?? {};
  return offers[decodeConsent(flag).kind];
}

/** The usual confirmation prompt, together with the playbook's explanation of the step. */
function confirmFor(context: Context, step: RunStep, item: string, made: Planned): Confirm {
  return async ({ message, word }) => {
    await requireApproval(context, step, item, made);
    if (context.options.yes) return true;
    const explanation = stepExplained(step);
    await ask(context, { step: step.id, item, question: 'apply', kind: 'typed', message, word, explanation });
    return true;
  };
}
