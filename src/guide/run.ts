import { shellText } from '../core/commandLine.ts';
import { ERROR_CATALOGUE, type ErrorCode, EXIT } from '../core/errorCatalogue.ts';
import { DrError } from '../core/errors.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { groupByCause } from '../core/findings/causes.ts';
import { applyPlanned, assertSucceeded, nameOf, resumeEarlierRun } from './applyPlanned.ts';
import { answerTo } from './ask.ts';
import { unfit } from './choose.ts';
import {
  addressIn,
  type ConditionInput,
  filled,
  holds,
  placeholdersIn,
  selectFindings,
  unmet,
} from './conditions.ts';
import { type Context, gatherInput, type Work } from './context.ts';
import { forEachItem, withoutLogs } from './eachItem.ts';
import type { Condition, Each, ManualStep, RunStep } from './format.ts';
import { type EventOf, stepEvents } from './progress.ts';
import { describeServiceBack } from './states.ts';
import {
  commandText,
  describeRemaining,
  filledLines,
  notPlannedText,
  stepExplained,
  wouldBeDoneText,
} from './text.ts';
import { runTogether } from './together.ts';

export type StepEnd = Pick<EventOf<'finished'>, 'outcome' | 'because'>;

/**
 * Runs the step's command, once or for each of its items, and then verifies that it had the intended effect.
 */
export async function run(context: Context, step: RunStep): Promise<StepEnd> {
  try {
    return await runAndVerify(context, step);
  } catch (error) {
    if (!(error instanceof DrError && (await mayContinueAfter(context, step, error)))) throw error;
    return { outcome: 'incomplete', because: `${error.problem} ${error.hint}` };
  }
}

/** A step that only protects a recovered cluster must not make the recovery look failed when it is refused. */
async function mayContinueAfter(
  { runner, progress }: Context,
  step: RunStep,
  { code }: DrError,
): Promise<boolean> {
  const hasRecovered = progress.events.some((event) => event.type === 'ran' && event.runId !== undefined);
  return (
    step.phase === 'reconstitution' &&
    !runner.plans(step.command.split(/\s+/)) &&
    hasRecovered &&
    ERROR_CATALOGUE[code].exit === EXIT.refused &&
    !OF_THE_PLAYBOOK.includes(code) &&
    describeServiceBack(await runner.observe()) !== undefined
  );
}

/** These say that a check has failed, or that the playbook cannot continue. */
const OF_THE_PLAYBOOK: readonly ErrorCode[] = ['E_STEP_FAILED', 'E_STEP_UNVERIFIED', 'E_PLAYBOOK_UNFIT'];

async function runAndVerify(context: Context, step: RunStep): Promise<StepEnd> {
  const items = await listItems(context, step);
  const done = step.each?.of === 'log' ? await runForAll(context, step, items) : new Set();
  let wasNeeded = false;
  const skipped = await forEachItem(context, step, items, async (item) => {
    const hasRun = done.has(item) || context.progress.hasRun(step.id, item);
    if (hasRun || (await runFor(context, step, item))) wasNeeded = true;
  });
  // A loop that is not `partial` prepares a later step, such as replacing a disk, and must cover every log.
  const needsEveryLog = step.each !== undefined && step.each.partial !== true;
  if (step.verify !== undefined && !context.options.dryRun)
    await untilSo(context, step.verify, {
      step: step.id,
      message: 'The command finished, but its effect is not visible. What now?',
      explanation: `${step.why}\n\nIf it fails: ${step.ifItFails}`,
      ...(!needsEveryLog && { exceptLogs: context.progress.skippedLogs }),
    });
  if (context.options.dryRun) return { outcome: wasNeeded ? 'done' : 'already so' };
  const because = skipped ?? (await findUnfinished(context, step));
  if (because !== undefined) return { outcome: 'incomplete', because };
  return { outcome: didSomething(context, step) ? 'done' : 'already so' };
}

async function runForAll(
  context: Context,
  step: RunStep,
  items: readonly string[],
): Promise<ReadonlySet<string>> {
  const { options, progress } = context;
  if (options.dryRun) return new Set();
  const { skippedLogs, answers } = progress;
  const logs = items.filter((log) => !skippedLogs.has(log));
  const words = step.command.split(/\s+/);
  const command = words.flatMap((word) =>
    placeholdersIn(word).includes('log') ? logs : filled(word, answers),
  );
  return await runTogether(context, step, { logs, command });
}

/**
 * Explains why a step has not reached its goal; `undefined` if nothing shows that. A plan
 * also has nothing to do if its work is impossible, such as copies that no server can take. A command that
 * only reports has done its work whatever it found.
 */
async function findUnfinished(context: Context, step: RunStep): Promise<string | undefined> {
  const { runner, progress } = context;
  const faults = stepEvents(progress.events, 'ran', step.id).flatMap(
    ({ restartFaults = [] }) => restartFaults,
  );
  if (faults.length > 0) return faults.join(' ');
  if (step.verify !== undefined) {
    // The condition was awaited only for the logs that were not skipped.
    if (progress.skippedLogs.size === 0) return undefined;
    return unmet(step.verify, await gatherInput(context, step.verify))[0];
  }
  const changes = stepEvents(progress.events, 'ran', step.id).filter(
    ({ command }) => step.review === undefined && runner.plans(command),
  );
  if (changes.length === 0) return undefined;
  // A command also exits with 3 after it has done its work with a risk that the operator accepted.
  const failed = changes.find(
    ({ exit, item }) => exit !== 0 && progress.consents(step.id, item).length === 0,
  );
  const hasActed = didSomething(context, step);
  if (failed === undefined && hasActed) return undefined;
  const left = groupByCause(selectFindings(step.when?.finding ?? [], await runner.observe()));
  if (left.length > 0) return left.map(describeRemaining).join(' ');
  if (failed === undefined || hasActed) return undefined;
  return `\`vlog-dr ${shellText(failed.command)}\` changed nothing, and ended with exit code ${failed.exit}.`;
}

/** Whether the step did any work. A plan with nothing to do has no run. */
function didSomething({ runner, progress }: Context, step: RunStep): boolean {
  return stepEvents(progress.events, 'ran', step.id).some(
    ({ runId, command }) => runId !== undefined || step.review !== undefined || !runner.plans(command),
  );
}

/**
 * The logs or servers that the step runs for. The list is journaled, so that a resumed run continues with the
 * same one.
 */
async function listItems(context: Context, step: RunStep): Promise<readonly string[]> {
  const { each } = step;
  if (each === undefined) return [''];
  const known = context.progress.items(step.id);
  if (known !== undefined) return known;
  const assessment = await context.runner.observe();
  const { items } = await context.record(`list ${step.id}`, async () => ({
    type: 'items' as const,
    step: step.id,
    items:
      each.answer === undefined
        ? thingsFor(each, assessment)
        : [context.progress.answers.get(each.answer) ?? []].flat(),
  }));
  return items;
}

function thingsFor({ of, finding }: Each, { findings, logs, logServers }: Assessment): string[] {
  if (finding === undefined)
    return of === 'log' ? logs.map((log) => log.logId) : logServers.map(({ id }) => id);
  const about = findings.filter((one) => finding.includes(one.code));
  const named =
    of === 'log' ? about.flatMap((one) => one.logId ?? []) : about.flatMap((one) => one.servers ?? []);
  return [...new Set(named.map(String))].sort();
}

/** Returns false if there was nothing to do. */
async function runFor(context: Context, step: RunStep, item: string): Promise<boolean> {
  const { runner, progress, playbooks, options } = context;
  const unanswered = placeholdersIn(step.command).filter(
    (id) => id !== step.each?.of && !progress.answers.has(id),
  );
  // This happens only in a dry run that cannot prompt. Otherwise the earlier question is answered, or both
  // steps are skipped.
  if (options.dryRun && unanswered.length > 0) {
    runner.say(notPlannedText(unanswered.map((id) => `The answer to ${id}.`)));
    return true;
  }
  if (await resumeEarlierRun(context, step, item)) return true;
  const input = await gatherInput(context, step.needs, step.verify);
  const notSo = step.needs === undefined ? [] : unmet(step.needs, input);
  if (notSo.length > 0) {
    if (step.verify !== undefined && holds(step.verify, input)) return false;
    if (options.dryRun) {
      runner.say(notPlannedText(notSo));
      return true;
    }
    throw unfit(`Step ${step.id} must not be done now: ${notSo.join(' ')}`, input.assessment, playbooks);
  }
  const command = buildCommand(step, item, progress.answers);
  if (runner.plans(command) && step.review === undefined)
    await applyPlanned(context, step, { item, command });
  else await runPlain(context, step, { item, command });
  return true;
}

async function runPlain(
  { runner, options, record }: Context,
  step: RunStep,
  { item, command }: Work,
): Promise<void> {
  runner.say(commandText(runner.commandLine(command)));
  if (options.dryRun) return;
  await record(`run ${nameOf(step, item)}`, async () => {
    const outcome = await runner.run(command);
    runner.say(outcome.text);
    assertSucceeded(step, outcome);
    return { type: 'ran', step: step.id, item, command, ...outcome };
  });
}

/** Fills in the placeholders word by word, so that an answer that contains a space stays one word. */
function buildCommand(step: RunStep, item: string, answers: ConditionInput['answers']): string[] {
  const withItem = step.each === undefined ? answers : new Map([...answers, [step.each.of, item]]);
  return step.command.split(/\s+/).map((word) => filled(word, withItem));
}

interface Check {
  readonly step: string;
  readonly message: string;
  readonly explanation: string;
  /** The logs for which the condition need not hold. */
  readonly exceptLogs?: ReadonlySet<string>;
}

/**
 * Assesses the cluster until the condition holds. The operator is asked whether to check again. If the tool
 * cannot prompt, the answers file must say `wait` for the step, or this throws. The checks only read, so only
 * the end of the step is journaled.
 */
async function untilSo(
  context: Context,
  condition: Condition,
  { step, message, explanation, exceptLogs = new Set() }: Check,
): Promise<void> {
  let isWaiting = context.options.answers?.answers[step] === 'wait';
  let lastText = '';
  for (;;) {
    const input = await gatherInput(context, condition);
    const reasons = unmet(condition, { ...input, assessment: withoutLogs(input.assessment, exceptLogs) });
    if (reasons.length === 0) return;
    const text = `Not yet: ${reasons.join(' ')}`;
    if (text !== lastText) context.runner.say(text);
    lastText = text;
    if (isWaiting) {
      await context.runner.pause();
      continue;
    }
    if (!context.runner.prompter.interactive) throw unverified(context, step, reasons);
    const { value } = await answerTo(context, {
      step,
      question: 'check',
      kind: 'choose',
      message,
      choices: [
        {
          value: 'look',
          title: 'Check again',
          consequence: 'Assesses the cluster again, and changes nothing.',
        },
        {
          value: 'wait',
          title: 'Wait for it',
          consequence: 'Checks every few seconds until the condition holds. Press Ctrl-C to stop.',
        },
      ],
      initial: 'look',
      explanation,
    });
    isWaiting = value === 'wait';
    lastText = '';
  }
}

function unverified({ runId }: Context, step: string, reasons: readonly string[]): DrError {
  const onward = runId === undefined ? 'start again' : `resume with \`vlog-dr playbook resume ${runId}\``;
  return new DrError('E_STEP_UNVERIFIED', {
    message: `Step ${step} could not be confirmed: ${reasons.join(' ')} The earlier steps remain in effect.`,
    hint: `Complete the step and ${onward}, or answer \`${step}: wait\`.`,
    context: { step, reasons },
  });
}

/** Runs a step that the operator performs outside of this tool. It is done when its check holds. */
export async function manual(context: Context, step: ManualStep): Promise<'done' | 'already so'> {
  const { runner, options, progress } = context;
  const input = await gatherInput(context, step.check);
  const notYet = unmet(step.check, input);
  if (notYet.length === 0) return 'already so';
  // An instruction has commands, and an answer may be a name that a node has chosen.
  const answers = new Map(
    [...addressIn(input.assessment), ...progress.answers].map(([name, value]) => {
      const text = [value].flat().join(',');
      return [name, text && shellText([text])];
    }),
  );
  const instruction = filled(step.instruction, answers).replace(/\S+/g, (word) => {
    const file = input.files.get(word);
    return file === undefined ? word : shellText([file.path]);
  });
  if (options.dryRun) {
    runner.say(wouldBeDoneText(instruction, notYet));
    return 'done';
  }
  runner.say(filledLines('Do this', instruction));
  await untilSo(context, step.check, {
    step: step.id,
    message: 'Is it done?',
    explanation: stepExplained(step),
  });
  return 'done';
}
