import type { z } from 'zod';
import { upgradePlaybook } from '../compat/formats/playbooks.ts';
import { DrError } from '../core/errors.ts';
import { EXPLAINED } from '../core/findings/finding.ts';
import type { ConfigProblem } from '../engines/config/config.ts';
import { parseYaml, problemsOf } from '../engines/config/problems.ts';
import { ADDRESS_NAMES, answersIn, codesIn } from './conditions.ts';
import {
  CONSENT_FLAGS,
  type Condition,
  type Playbook,
  playbookSchema,
  type RunStep,
  type Step,
} from './format.ts';
import { type AnswersFile, answersFileSchema } from './progress.ts';

/** A playbook, or everything that is wrong with its file. */
type Parsed =
  | { readonly playbook: Playbook; readonly problems: readonly [] }
  | { readonly playbook?: undefined; readonly problems: readonly ConfigProblem[] };

/** Shape first; the rules between the parts can only be held against what has the shape. */
export function parsePlaybook(text: string, commands: Commands): Parsed {
  const shaped = shapedAs(playbookSchema, text);
  if ('problems' in shaped) return shaped;
  const playbook = upgradePlaybook(shaped.value);
  const problems = ruleProblems(playbook, commands);
  return problems.length > 0 ? { problems } : { playbook, problems: [] };
}

/** Throws `E_CONFIG` with everything that is wrong. */
export function parseAnswers(text: string, file: string): AnswersFile {
  const shaped = shapedAs(answersFileSchema, text);
  if ('value' in shaped) return shaped.value;
  throw badFile('E_CONFIG', file, shaped.problems);
}

export function badFile(
  code: 'E_CONFIG' | 'E_BAD_PLAYBOOK',
  file: string,
  problems: readonly ConfigProblem[],
): DrError {
  const lines = problems.map(
    ({ path, expected, received }) => `  ${path}: expected ${expected}, received ${received}`,
  );
  return new DrError(code, {
    message: `${file} has ${problems.length === 1 ? 'a problem' : `${problems.length} problems`}. Nothing was changed.\n${lines.join('\n')}`,
    hint: `Correct ${file}.`,
    context: { file, problems },
  });
}

function shapedAs<T>(
  schema: z.ZodType<T>,
  text: string,
): { readonly value: T } | { readonly problems: readonly ConfigProblem[] } {
  let document: unknown;
  try {
    document = parseYaml(text);
    // Its texts are shown on terminals: none may hold what steers one, overwrites a line or turns it round.
    if (textsIn(document).some((one) => /(?![\t\n])[\p{Cc}\p{Bidi_Control}]/u.test(one)))
      throw new Error('It holds control characters.');
  } catch (error) {
    const received = error instanceof Error ? (error.message.split('\n')[0] ?? '') : String(error);
    return { problems: [{ path: '(the whole file)', expected: 'YAML', received }] };
  }
  const shaped = schema.safeParse(document);
  return shaped.success ? { value: shaped.data } : { problems: problemsOf(shaped.error, document) };
}

/** Keys and values. An alias can lead back to where it stands. */
function textsIn(document: unknown): string[] {
  const texts: string[] = [];
  const seen = new Set<unknown>();
  const next = [document];
  while (next.length > 0) {
    const value = next.pop();
    if (typeof value === 'string') texts.push(value);
    if (typeof value !== 'object' || value === null || seen.has(value)) continue;
    seen.add(value);
    next.push(...Object.keys(value), ...Object.values(value));
  }
  return texts;
}

/** What the command line knows of a command. */
export interface Commands {
  /** What is wrong with it as a step of a playbook; `undefined` when nothing is. */
  problemOf(command: readonly string[]): string | undefined;
  /** Whether it makes a plan that has to be applied. */
  plans(command: readonly string[]): boolean;
  takes(command: readonly string[], flag: string): boolean;
}

type Say = (path: string, expected: string, received: string) => void;

const PHASES = ['activation', 'recovery', 'reconstitution'];

/** What a schema cannot say: every reference leads somewhere, and no step changes anything unasked. */
function ruleProblems(playbook: Playbook, commands: Commands): ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  const say: Say = (path, expected, received) => problems.push({ path, expected, received });
  conditionProblems('appliesWhen', playbook.appliesWhen, { known: new Map() }, say);
  if (playbook.minutes.least > playbook.minutes.most)
    say('minutes.least', `at most ${playbook.minutes.most}`, String(playbook.minutes.least));
  const known = new Map<string, Step>();
  playbook.steps.forEach((step, place) => {
    stepProblems(`steps[${place}]`, step, { known, commands, before: playbook.steps[place - 1] }, say);
    known.set(step.id, step);
  });
  playbook.afterwards?.forEach((one, place) => {
    if (typeof one !== 'string') conditionProblems(`afterwards[${place}].when`, one.when, { known }, say);
  });
  return problems;
}

/** What a condition may speak of. */
interface Scope {
  /** Steps before this one, by their id. */
  readonly known: ReadonlyMap<string, Step>;
}

interface Surroundings extends Scope {
  readonly commands: Commands;
  readonly before: Step | undefined;
}

function stepProblems(path: string, step: Step, around: Surroundings, say: Say): void {
  const { known, before } = around;
  if (known.has(step.id)) say(`${path}.id`, 'an id that no other step has', `"${step.id}"`);
  if (before !== undefined && PHASES.indexOf(step.phase) < PHASES.indexOf(before.phase))
    say(`${path}.phase`, `${before.phase} or later`, `"${step.phase}"`);
  conditionProblems(`${path}.when`, step.when, around, say);
  switch (step.do) {
    case 'run':
      runProblems(path, step, around, say);
      return;
    case 'manual':
      conditionProblems(`${path}.check`, step.check, around, say);
      placeholderProblems(
        `${path}.instruction`,
        step.instruction,
        new Set([...known.keys(), ...ADDRESS_NAMES]),
        say,
      );
      return;
    case 'decide': {
      const ids = step.options.map((option) => option.id);
      if (!ids.includes(step.recommended))
        say(`${path}.recommended`, ids.join(' or '), `"${step.recommended}"`);
      step.options.forEach((option, place) => {
        conditionProblems(`${path}.options[${place}].recommendedWhen`, option.recommendedWhen, around, say);
      });
      return;
    }
    case 'ask':
      codeProblems(`${path}.from.finding`, step.from?.finding ?? [], say);
  }
}

function runProblems(path: string, step: RunStep, around: Surroundings, say: Say): void {
  const { known, commands } = around;
  const names = new Set([...known.keys(), ...(step.each === undefined ? [] : [step.each.of])]);
  placeholderProblems(`${path}.command`, step.command, names, say);
  conditionProblems(`${path}.needs`, step.needs, around, say);
  conditionProblems(`${path}.verify`, step.verify, around, say);
  codeProblems(`${path}.each.finding`, step.each?.finding ?? [], say);
  const from = step.each?.answer;
  if (from !== undefined && known.get(from)?.do !== 'ask')
    say(`${path}.each.answer`, 'an earlier `ask` step', `"${from}"`);
  const words = step.command.split(/\s+/).map((word) => word.replace(/\$\{[^}]*\}/g, '1'));
  const problem = commands.problemOf(words);
  if (problem !== undefined) {
    say(`${path}.command`, problem, JSON.stringify(step.command));
    return;
  }
  const risky = CONSENT_FLAGS.filter((flag) => words.includes(`--${flag}`));
  if (risky.length > 0)
    say(
      `${path}.command`,
      'no flag that takes a risk (`consents` offers them)',
      risky.map((flag) => `--${flag}`).join(' '),
    );
  for (const flag of Object.keys(step.consents ?? {})) {
    if (!commands.takes(words, `--${flag}`))
      say(`${path}.consents.${flag}`, `a flag of ${words[0]}`, `--${flag}`);
  }
  if (commands.plans(words) && step.review === undefined && step.needs === undefined)
    say(`${path}.needs`, 'what must be so before this is applied', 'nothing');
}

function placeholderProblems(path: string, text: string, names: ReadonlySet<string>, say: Say): void {
  for (const [whole, name = ''] of text.matchAll(/\$\{([^}]*)\}/g))
    if (!names.has(name)) say(path, 'the id of an earlier question, or what `each` is of', whole);
}

function conditionProblems(path: string, condition: Condition | undefined, { known }: Scope, say: Say): void {
  codeProblems(path, codesIn(condition), say);
  placeholderProblems(path, JSON.stringify(condition ?? {}), new Set(known.keys()), say);
  for (const [id, value] of answersIn(condition)) {
    const step = known.get(id);
    if (step?.do !== 'decide' && step?.do !== 'ask') say(path, 'an earlier question', `"${id}"`);
    else if (step.do === 'decide' && !step.options.some((option) => option.id === value))
      say(path, step.options.map((option) => option.id).join(' or '), `"${value}"`);
  }
}

function codeProblems(path: string, named: readonly string[], say: Say): void {
  for (const code of named) if (!(code in EXPLAINED)) say(path, 'the code of a finding', `"${code}"`);
}
