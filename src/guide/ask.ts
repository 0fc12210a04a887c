import { decodeConsent, isConsentFlag } from '../core/consent.ts';
import { DrError } from '../core/errors.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { listDownVoters } from '../core/voters.ts';
import type { GuidedQuestion } from '../system/ports.ts';
import { unfit } from './choose.ts';
import { holds } from './conditions.ts';
import { type Context, gatherInput, Navigation } from './context.ts';
import type { AskStep, DecideStep, Playbook } from './format.ts';
import type { AnswerValue, EventOf, PlaybookEvent } from './progress.ts';
import { statesText } from './states.ts';
import { decisionExplained, wouldBeAskedText } from './text.ts';

type Answer = EventOf<'answer'>;

interface Question extends Omit<GuidedQuestion, 'flag' | 'canGoBack'> {
  readonly step: string;
  /** Empty for the step's own question. */
  readonly question: string;
  /** The log or server that the step is running for, if it runs for several. */
  readonly item?: string;
  /** The current value of each choice that had another one earlier. */
  readonly renamed?: ReadonlyMap<string, string>;
  /** For `typed`: a second word that is accepted, and that means no. */
  readonly declineWord?: string;
  /**
   * Set if the answer may be a relative time. It is recorded as an absolute one, so that a resumed run keeps
   * it.
   */
  readonly isMoment?: boolean;
}

/** Asks a question and records the answer. Throws `Navigation` if the operator goes back or stops. */
export async function ask(context: Context, question: Question): Promise<AnswerValue> {
  const { step, item, question: asked } = question;
  const { value } = await context.record<Answer>(`answer ${answerKey(question)}`, async () => {
    const { value: given, by } = await answerTo(context, question);
    const isMoment = question.isMoment === true && typeof given === 'string';
    const value = isMoment ? await context.runner.toAbsoluteTime(given) : given;
    return { type: 'answer', step, ...(item && { item }), question: asked, value, by };
  });
  return value;
}

/** Like `ask`, but does not record the answer. Used for questions such as whether to check again. */
export async function answerTo(context: Context, question: Question): Promise<Pick<Answer, 'value' | 'by'>> {
  const { runner, options } = context;
  const key = answerKey(question);
  const prepared = options.answers?.answers[key];
  if (prepared !== undefined)
    return { value: accepted(question, question.renamed?.get(String(prepared)) ?? prepared), by: 'answers' };
  if (runner.prompter.interactive) return { value: await askPerson(context, question), by: 'person' };
  if (!options.dryRun || question.initial === undefined)
    throw new DrError('E_NO_INPUT', {
      message:
        `"${question.message}" cannot be asked, because there is no terminal, ` +
        'or `--no-input` or CI is set. Nothing was changed by this step.',
      hint:
        `Give \`--answers FILE\`, and set \`${key}\` in it to ${takes(question)}` +
        `${question.question === 'apply' ? ', or give --yes' : ''}.${describeChoices(question)}`,
      context: { flag: '--answers', key },
    });
  runner.say(wouldBeAskedText(question.message, question.choices, question.initial));
  return { value: question.initial, by: 'flag' };
}

async function askPerson({ runner, progress }: Context, question: Question): Promise<AnswerValue> {
  const canGoBack = progress.backFrom(question.step) !== undefined;
  for (;;) {
    const reply = await runner.prompter.guided({ ...question, canGoBack, flag: '--answers FILE' });
    if (reply.kind !== 'answer') throw new Navigation(reply.kind);
    if (reply.value === '' && question.kind === 'text' && question.initial === undefined) continue;
    if (question.kind !== 'typed' || listWords(question).some((word) => word === reply.value))
      return reply.value;
    runner.say(`That is not ${takes(question)}. Nothing was changed.`);
  }
}

/**
 * An answers file may have been written for another situation, so an answer is accepted only if it would be
 * offered now.
 */
function accepted(question: Question, value: AnswerValue): AnswerValue {
  const { kind, choices } = question;
  const key = answerKey(question);
  const given = [value].flat();
  const offered = kind === 'typed' ? listWords(question) : choices?.map((choice) => choice.value);
  if (given.length > 0 && given.every((one) => offered?.includes(one) !== false))
    // A list must not disguise a word that declines.
    return kind === 'typed' ? (given.find((one) => one !== question.word) ?? value) : value;
  throw new DrError(kind === 'typed' ? 'E_CONSENT_MISSING' : 'E_USAGE', {
    message:
      `The answers give ${JSON.stringify(value)} for \`${key}\`, which takes ${takes(question)}. ` +
      'Nothing was changed by this step.',
    hint: 'Correct the answers, or run the playbook in a terminal.',
    context: { key },
  });
}

function listWords({ word = '', declineWord }: Question): string[] {
  return declineWord === undefined ? [word] : [word, declineWord];
}

/** An answers file names a choice by its value, which may not explain it. */
function describeChoices({ choices = [] }: Question): string {
  return choices
    .map(({ value, title }) => (title === value ? '' : ` \`${value}\` means "${title}".`))
    .join('');
}

function takes({ kind, choices, word }: Question): string {
  if (kind === 'typed') return `"${word}"`;
  if (choices === undefined) return 'a text';
  return choices.length === 0 ? 'nothing now' : choices.map((choice) => choice.value).join(' or ');
}

/**
 * The key of an answer in an answers file: `rebuild`, `rebuild.apply`, `rebuild.accept-loss.1`,
 * `retire.s1.destroyed`.
 */
export function answerKey({ step, item, question }: Pick<Question, 'step' | 'item' | 'question'>): string {
  const { kind, subject } = isConsentFlag(question)
    ? decodeConsent(question)
    : { kind: question, subject: '' };
  return [step, item, kind, subject].filter(Boolean).join('.');
}

/** Returns the answers that were given in a run. */
export function answersOf({ id }: Playbook, events: readonly PlaybookEvent[]) {
  const answers = events.filter((event) => event.type === 'answer');
  return { playbook: id, answers: Object.fromEntries(answers.map((one) => [answerKey(one), one.value])) };
}

/**
 * Asks a decision step's question, unless it was answered before a crash. If the chosen option ends the
 * playbook, returns the option's `stop` text.
 */
export async function decide(context: Context, step: DecideStep): Promise<string | undefined> {
  const value = context.progress.answers.get(step.id) ?? (await chosen(context, step));
  return step.options.find((option) => option.id === value)?.stop;
}

async function chosen(context: Context, step: DecideStep): Promise<AnswerValue> {
  const input = await gatherInput(context, ...step.options.map((option) => option.recommendedWhen));
  const fits = step.options.find(
    ({ recommendedWhen }) => recommendedWhen !== undefined && holds(recommendedWhen, input),
  );
  if (step.show !== undefined) context.runner.say(statesText(step.show, input.assessment, input.downMembers));
  const recommended = fits?.id ?? step.recommended;
  return await ask(context, {
    step: step.id,
    question: '',
    kind: 'choose',
    message: step.question,
    choices: step.options.map(({ id, title, consequence }) => ({
      value: id,
      title: id === recommended ? `${title} (recommended)` : title,
      consequence,
    })),
    renamed: new Map(step.options.map(({ id, formerly = id }) => [formerly, id])),
    initial: recommended,
    explanation: decisionExplained(step, recommended),
  });
}

/**
 * Asks for a value from this cluster, such as a log or a server. The question is skipped if there is only one
 * choice.
 */
export async function askFor(context: Context, step: AskStep): Promise<void> {
  if (context.progress.answers.has(step.id)) return;
  const assessment = await context.runner.observe();
  const choices = offered(step, assessment);
  if (choices?.length === 0 && !context.options.dryRun)
    throw unfit(`There is nothing to choose for "${step.question}".`, assessment, context.playbooks);
  const [only] = choices ?? [];
  const isPrepared = context.options.answers?.answers[step.id] !== undefined;
  if (step.optional && !isPrepared && !context.runner.prompter.interactive) return;
  // Naming servers is a statement about each of them, so the operator is asked even if there is only one.
  if (choices?.length === 1 && only !== undefined && !takesSeveral(step) && !isPrepared) {
    const answer: Answer = { type: 'answer', step: step.id, question: '', value: only, by: 'only choice' };
    await context.record(`answer ${step.id}`, async () => answer);
    return context.runner.say(`  ${step.question} ${only} (the only choice).`);
  }
  const named = choices?.map((value) => ({ value, title: value }));
  // A dry run never chooses for the operator. Steps that depend on the answer are reported as not planned.
  if (context.options.dryRun && !isPrepared && !context.runner.prompter.interactive)
    return context.runner.say(wouldBeAskedText(step.question, named));
  await ask(context, {
    step: step.id,
    question: '',
    kind: choices === undefined ? 'text' : takesSeveral(step) ? 'many' : 'choose',
    message: step.question,
    ...(named !== undefined && { choices: named }),
    explanation: step.why,
    ...(step.optional && { initial: '' }),
    ...(step.of === 'moment' && { isMoment: true }),
  });
}

function takesSeveral({ of }: AskStep): boolean {
  return of === 'servers' || of === 'members' || of === 'sides';
}

/** Returns the choices for a question, or `undefined` if it takes free text. */
function offered(
  { of, from }: AskStep,
  { findings, logs, logServers, metaStore }: Assessment,
): string[] | undefined {
  if (of === 'path' || of === 'text' || of === 'moment') return undefined;
  if (of === 'members') return listDownVoters(metaStore.members).map(({ id }) => id);
  if (of === 'sides') return findings.flatMap((finding) => finding.sides ?? []);
  const about = findings.filter((finding) => from?.finding?.includes(finding.code) === true);
  if (of === 'log') {
    const named = new Set(about.map((finding) => String(finding.logId)));
    return logs.map((log) => String(log.logId)).filter((id) => from?.finding === undefined || named.has(id));
  }
  const named = new Set(about.flatMap((finding) => finding.servers ?? []).map(String));
  return logServers
    .filter(({ state }) => from?.state === undefined || from.state.includes(state))
    .map((server) => String(server.id))
    .filter((id) => from?.finding === undefined || named.has(id));
}
