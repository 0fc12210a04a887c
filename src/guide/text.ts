import { shellText } from '../core/commandLine.ts';
import { groupByCause } from '../core/findings/causes.ts';
import { folded, listOf, plural } from '../core/text.ts';
import { type Effects, effectsText } from '../plans/effects.ts';
import type { Choice } from '../system/ports.ts';
import type { DecideStep, ManualStep, Playbook, RunStep, Step } from './format.ts';
import type { PlaybookRunResult } from './results.ts';
import { withPlainCauses } from './states.ts';

/** Wraps prose from YAML into lines of at most 80 columns. An empty line begins a new paragraph. */
export function paragraph(text: string, label: string): string[] {
  const [first = '', ...rest] = text
    .trim()
    .split(/\n\s*\n/)
    .map((part) => part.replace(/\s+/g, ' '));
  const indent = ' '.repeat(label.length);
  return [...folded(first, label), ...rest.flatMap((part) => ['', ...folded(part, indent)])];
}

/**
 * The heading of a step. If a plan or the state of the servers follows, the reason is left to `?` at the prompt.
 */
export function stepHead(step: Step, number: number, isInFull: boolean): string {
  const hasEvidence = step.do === 'run' || (step.do === 'decide' && step.show !== undefined);
  const why = isInFull || !hasEvidence ? paragraph(step.why, '  ') : [];
  return ['', `[${number}] ${step.title}`, ...why].join('\n');
}

export function leftOutText({ title }: Step): string {
  return `\n  Skipped, because it is not needed: ${title}`;
}

export const INCOMPLETE = '  This step is incomplete. The playbook continues, and says why at its end.';

export function describeRemaining({
  code,
  message,
}: {
  readonly code: string;
  readonly message: string;
}): string {
  return `${code} remains: ${message}`;
}

/** Every command is shown, so that it can be run by hand. */
export function commandText(line: string): string {
  return `  $ ${line}`;
}

export function filledLines(head: string, text: string): string {
  return [`  ${head}:`, ...instructionLines(text, '    ')].join('\n');
}

/** An indented line is a command to type, so it is never wrapped. */
function instructionLines(text: string, indent: string): string[] {
  return text
    .trim()
    .split('\n')
    .flatMap((line) => (/^\s/.test(line) ? [`${indent}${line}`] : folded(line, indent)));
}

export function stepExplained({ why, ifItFails, undo }: RunStep | ManualStep): string {
  return `${why}\n\nIf it fails: ${ifItFails}\nUndo: ${undo}`;
}

export function decisionExplained({ why, options }: DecideStep, recommended: string): string {
  return [
    why,
    ...options.flatMap(({ id, title, consequence, stop }) =>
      listOf(
        '',
        `${title}${id === recommended ? ' (recommended)' : ''}`,
        ...folded(consequence, '  '),
        stop !== undefined && '  The playbook ends with this answer.',
      ),
    ),
  ].join('\n');
}

export function consentExplained(flag: string): string {
  return [
    `${flag} accepts a risk that the plan describes. No other answer accepts it, not even --yes.`,
    'If you are unsure, stop here. This step has changed nothing, and you can resume the playbook later.',
  ].join('\n\n');
}

/** The note that a dry run prints in place of asking, waiting or changing something. */
function dryRunText(text: string): string {
  return folded(`Dry run: ${text}`, '  ').join('\n');
}

/**
 * Describes a question that a dry run cannot ask. The run continues with the recommended answer, if there is
 * one.
 */
export function wouldBeAskedText(message: string, choices: readonly Choice[] = [], goesOn?: string): string {
  return listOf(
    dryRunText(`it would ask: ${message}`),
    ...choices.flatMap(({ value, title }) =>
      folded(`- ${title === value ? '' : `${value}: `}${title}`, '    '),
    ),
    goesOn !== undefined && `  The dry run continues as if the answer were ${goesOn}.`,
  ).join('\n');
}

/** Describes a manual step in a dry run, and the check that would show that it is done. */
export function wouldBeDoneText(instruction: string, notYet: readonly string[]): string {
  return [
    filledLines('You would be asked to do this', instruction),
    dryRunText(`it would continue once this no longer applies: ${notYet.join(' ')}`),
  ].join('\n');
}

export function notPlannedText(reasons: readonly string[]): string {
  return dryRunText(`not planned yet, because it depends on the earlier steps: ${reasons.join(' ')}`);
}

export function wouldStopText(because: string): string {
  return dryRunText(`the playbook would end here. ${because.replace(/\s+/g, ' ').trim()}`);
}

/** Describes a plan in a dry run, with the consents that it would ask for. */
export function describePlan(text: string, needs: readonly string[], hasWork: boolean): string {
  const asked =
    needs.length > 0
      ? `It would ask for ${needs.join(' and ')}.`
      : hasWork
        ? 'It would be applied after you typed the name of the cluster.'
        : 'The plan has nothing to apply.';
  return [text, '', `Dry run: nothing was applied. ${asked}`].join('\n');
}

/**
 * The introduction before the first step: the current state, and what not to do.
 */
export function introText(playbook: Playbook): string {
  const { title, now, doNot, steps } = playbook;
  return [
    '',
    title,
    ...paragraph(now, '  '),
    '',
    '  What not to do',
    ...doNot.flatMap(({ command, because }) => paragraph(`${command}: ${because}`, '  - ')),
    '',
    ...paragraph(
      `${plural(steps.length, 'step')}. ` +
        'Every answer and step is journaled, so you can press Ctrl-C and resume at the same step.',
      '  ',
    ),
  ].join('\n');
}

/** The introduction without the reasons, which would push the first plan off the screen. */
export function shortIntroText({ id, title, doNot }: Playbook, isProposed: boolean): string {
  const avoided = doNot.map(({ command }) => command).join('; ');
  return [
    ...(isProposed ? [] : ['', title]),
    ...(doNot.length === 0 ? [] : paragraph(`What not to do: ${avoided}.`, '  ')),
    `  For the reasons and all steps: \`vlog-dr playbook show ${shellText([id])}\``,
  ].join('\n');
}

/** The full text of a playbook, for reading before it is needed. */
export function playbookText(playbook: Playbook): string {
  const { id, symptom, steps, afterwards = [] } = playbook;
  return [
    `${id}: ${introText(playbook).trim()}`,
    '',
    ...paragraph(`You see: ${symptom}`, ''),
    ...steps.flatMap(stepText),
    ...(afterwards.length === 0 ? [] : ['', 'Afterwards']),
    ...afterwards.flatMap((one) => paragraph(typeof one === 'string' ? one : one.text, '  - ')),
  ].join('\n');
}

function stepText(step: Step, index: number): string[] {
  const heading = `${index + 1}. ${step.title}`;
  return ['', heading, ...paragraph(step.why, '   '), ...describeStep(step)];
}

function quoteUnlessAnswer(word: string): string {
  return /^\$\{[a-z0-9-]+\}$/.test(word) ? word : shellText([word]);
}

function describeStep(step: Step): string[] {
  switch (step.do) {
    case 'run':
      return [
        ['   $ vlog-dr', ...step.command.split(/\s+/).map(quoteUnlessAnswer)].join(' '),
        ...ending(step),
      ];
    case 'manual':
      return [...instructionLines(step.instruction, '   '), ...ending(step)];
    case 'ask':
      return [`   ${step.question}`];
    case 'decide':
      return [
        `   ${step.question}`,
        ...step.options.flatMap(({ title, consequence, id }) =>
          paragraph(`${title}${id === step.recommended ? ' (recommended)' : ''}: ${consequence}`, '   - '),
        ),
      ];
  }
}

function ending({ ifItFails, undo }: RunStep | ManualStep): string[] {
  return [...paragraph(`If it fails: ${ifItFails}`, '   '), ...paragraph(`Undo: ${undo}`, '   ')];
}

const MARK = {
  done: 'done',
  planned: 'planned',
  'left out': 'left out',
  'already so': 'not needed',
  incomplete: 'INCOMPLETE',
  'not reached': '-',
} as const;

interface Conclusion {
  readonly afterwards: readonly string[];
  /** Present if clients can work again. */
  readonly service: string | undefined;
  readonly effects: Effects | undefined;
  /** The advice for the findings that remain. */
  readonly next: string;
  readonly isInFull: boolean;
}

function groupRemaining(findings: PlaybookRunResult['findings']) {
  return groupByCause(findings.filter((finding) => finding.severity !== 'info'));
}

export function listRemaining(findings: PlaybookRunResult['findings']): string[] {
  return groupRemaining(findings).map(({ code, message }) => `${code}: ${withPlainCauses(message)}`);
}

/** How a run of a playbook ended, step by step, and what is still to be done. */
export function concludedText(
  playbook: Playbook,
  result: PlaybookRunResult,
  { afterwards, service, effects, next, isInFull }: Conclusion,
): string {
  const { steps, because, findings, runId } = result;
  const wrong = groupRemaining(findings);
  const isListed = (reason: string): boolean => wrong.some((one) => reason === describeRemaining(one));
  const told = steps
    .filter(({ outcome }) => isInFull || outcome === 'incomplete' || outcome === 'not reached')
    .flatMap(({ outcome, title, because = '' }) => [
      `${MARK[outcome].padEnd(10)} ${title}`,
      ...(outcome === 'incomplete' && !isListed(because) ? paragraph(because, ' '.repeat(11)) : []),
    ]);
  if (runId === null)
    return [
      ...told,
      '',
      `Dry run: nothing was changed. \`vlog-dr playbook run ${shellText([playbook.id])}\` runs it for real.`,
    ].join('\n');
  // The general advice comes first, so that the outcome stays on the screen. Its lines are wrapped only when they
  // are shown, because flags may be added to their commands before then.
  const advice = because === undefined ? afterwards.map((one) => `- ${one.trim().replace(/\s+/g, ' ')}`) : [];
  return [
    ...(advice.length > 0 ? ['', 'Afterwards:', ...advice] : []),
    '',
    ...(because === undefined ? [] : paragraph(`Stopped by decision: ${because}`, '')),
    ...(service === undefined ? [] : paragraph(service, '')),
    ...(effects === undefined ? [] : effectsText(effects)),
    ...told,
    wrong.length > 0
      ? 'These findings still need attention:'
      : steps.some(({ outcome }) => outcome === 'incomplete')
        ? 'The assessment finds nothing wrong, but read the output of the incomplete steps.'
        : 'The cluster is healthy again.',
    ...listRemaining(findings).flatMap((one) => paragraph(one, '  ')),
    `For a report of this run: \`vlog-dr playbook report ${runId}\``,
    ...listOf(wrong.length > 0 && because === undefined && `Next: ${next}`),
  ].join('\n');
}
