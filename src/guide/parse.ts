import type { z } from 'zod';
import type { ConfigProblem } from '../config/config.ts';
import { problemLine } from '../config/problems.ts';
import { findPastedCharacters, parseLeniently } from '../config/spelling.ts';
import { parseYaml } from '../config/yaml.ts';
import { RISK_KINDS } from '../core/consent.ts';
import { DrError, messageOf } from '../core/errors.ts';
import { EXPLAINED } from '../core/findings/finding.ts';
import { ADDRESS_NAMES, answersIn, codesIn } from './conditions.ts';
import { type Condition, type Playbook, playbookSchema, type RunStep, type Step } from './format.ts';
import { type AnswersFile, answersFileSchema } from './progress.ts';

/** A playbook, or everything that is wrong with its file. */
export type Parsed =
  | { readonly playbook: Playbook; readonly problems: readonly [] }
  | { readonly playbook?: undefined; readonly problems: readonly ConfigProblem[] };

/**
 * Checks the schema first, because the rules between the parts can only be checked on a well-formed playbook.
 */
export function parsePlaybook(text: string, commands: Commands): Parsed {
  const shaped = shapedAs(playbookSchema, text);
  if ('problems' in shaped) return shaped;
  const playbook = shaped.value;
  const problems = ruleProblems(playbook, commands);
  return problems.length > 0 ? { problems } : { playbook, problems: [] };
}

/** Throws `E_CONFIG` with a list of all problems. */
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
  const lines = problems.map(problemLine);
  return new DrError(code, {
    message:
      `${file} has ${problems.length === 1 ? 'a problem' : `${problems.length} problems`}. ` +
      `Nothing was changed.\n${lines.join('\n')}`,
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
    // These texts are shown on terminals, so they must not contain escape sequences, overwrite a line or
    // reverse its direction.
    if (textsIn(document).some((one) => /(?![\t\n])[\p{Cc}\p{Bidi_Control}]/u.test(one)))
      throw new Error('The file contains control characters.');
  } catch (error) {
    const received = messageOf(error).split('\n')[0] ?? '';
    return {
      problems: [{ path: '(the whole file)', expected: 'YAML', received }, ...findPastedCharacters(text)],
    };
  }
  const shaped = parseLeniently(schema, document);
  return 'value' in shaped ? shaped : { problems: [...shaped.problems, ...findPastedCharacters(text)] };
}

/** Collects all strings, both keys and values. */
function textsIn(document: unknown): string[] {
  // Iterating a set also visits the values added meanwhile, and each of them only once.
  const seen = new Set([document]);
  for (const value of seen)
    if (typeof value === 'object' && value !== null)
      for (const part of Object.entries(value).flat()) seen.add(part);
  return [...seen].filter((value) => typeof value === 'string');
}

/** What the command-line parser knows about a command. */
export interface Commands {
  /** Returns why the command cannot be a playbook step, or `undefined` if it can. */
  findProblem(command: readonly string[]): string | undefined;
  /** Whether it makes a plan that has to be applied. */
  plans(command: readonly string[]): boolean;
  takes(command: readonly string[], flag: string): boolean;
}

type AddProblem = (path: string, expected: string, received: string) => void;

const PHASES = ['activation', 'recovery', 'reconstitution'];

/**
 * Checks the rules that a schema cannot express: every reference resolves, and no step changes anything
 * without asking.
 */
export function ruleProblems(playbook: Playbook, commands: Commands): ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  const say: AddProblem = (path, expected, received) => problems.push({ path, expected, received });
  const known = new Map<string, Step>();
  const context = { known, commands, say };
  conditionProblems('appliesWhen', playbook.appliesWhen, context);
  if (playbook.minutes.least > playbook.minutes.most)
    say('minutes.least', `at most ${playbook.minutes.most}`, String(playbook.minutes.least));
  playbook.steps.forEach((step, index) => {
    stepProblems(`steps[${index}]`, step, playbook.steps[index - 1], context);
    known.set(step.id, step);
  });
  playbook.afterwards?.forEach((one, index) => {
    if (typeof one !== 'string') conditionProblems(`afterwards[${index}].when`, one.when, context);
  });
  return problems;
}

interface StepScope {
  /** Steps before this one, by their id. */
  readonly known: ReadonlyMap<string, Step>;
  readonly commands: Commands;
  readonly say: AddProblem;
}

function stepProblems(path: string, step: Step, before: Step | undefined, context: StepScope): void {
  const { known, say } = context;
  if (known.has(step.id)) say(`${path}.id`, 'an id that no other step has', `"${step.id}"`);
  if (before !== undefined && PHASES.indexOf(step.phase) < PHASES.indexOf(before.phase))
    say(`${path}.phase`, `${before.phase} or later`, `"${step.phase}"`);
  conditionProblems(`${path}.when`, step.when, context);
  switch (step.do) {
    case 'run':
      runProblems(path, step, context);
      return;
    case 'manual':
      conditionProblems(`${path}.check`, step.check, context);
      placeholderProblems(`${path}.instruction`, step.instruction, [...known.keys(), ...ADDRESS_NAMES], say);
      return;
    case 'decide': {
      const ids = step.options.map((option) => option.id);
      if (!ids.includes(step.recommended))
        say(`${path}.recommended`, ids.join(' or '), `"${step.recommended}"`);
      step.options.forEach((option, index) => {
        conditionProblems(`${path}.options[${index}].recommendedWhen`, option.recommendedWhen, context);
      });
      return;
    }
    case 'ask':
      codeProblems(`${path}.from.finding`, step.from?.finding ?? [], say);
  }
}

const FORBIDDEN_FLAGS = RISK_KINDS.map((kind) => `--${kind}`);

function runProblems(path: string, step: RunStep, context: StepScope): void {
  const { known, commands, say } = context;
  const names = [...known.keys(), ...(step.each === undefined ? [] : [step.each.of])];
  placeholderProblems(`${path}.command`, step.command, names, say);
  conditionProblems(`${path}.needs`, step.needs, context);
  conditionProblems(`${path}.verify`, step.verify, context);
  codeProblems(`${path}.each.finding`, step.each?.finding ?? [], say);
  if (step.each?.partial === true && step.each.of !== 'log')
    say(`${path}.each.of`, 'log, because `partial` is set', `"${step.each.of}"`);
  if (step.confirmedWith !== undefined && (known.get(step.confirmedWith)?.do !== 'run' || step.consents))
    say(`${path}.confirmedWith`, 'an earlier `run` step, and no `consents` here', `"${step.confirmedWith}"`);
  const from = step.each?.answer;
  if (from !== undefined && known.get(from)?.do !== 'ask')
    say(`${path}.each.answer`, 'an earlier `ask` step', `"${from}"`);
  const words = step.command.split(/\s+/).map((word) => word.replace(/\$\{[^}]*\}/g, '1'));
  const problem = commands.findProblem(words);
  if (problem !== undefined) {
    say(`${path}.command`, problem, JSON.stringify(step.command));
    return;
  }
  const risky = FORBIDDEN_FLAGS.filter((flag) => words.some((word) => word.split('=')[0] === flag));
  if (risky.length > 0)
    say(`${path}.command`, 'no consent flag (list those under `consents`)', risky.join(' '));
  for (const flag of Object.keys(step.consents ?? {})) {
    if (!commands.takes(words, `--${flag}`))
      say(`${path}.consents.${flag}`, `a flag of ${words[0]}`, `--${flag}`);
  }
  if (commands.plans(words) && step.review === undefined && step.needs === undefined)
    say(`${path}.needs`, 'the conditions that must hold before this step is applied', 'nothing');
}

function placeholderProblems(path: string, text: string, names: readonly string[], add: AddProblem): void {
  for (const [whole, name = ''] of text.matchAll(/\$\{([^}]*)\}/g))
    if (!names.includes(name)) add(path, 'the id of an earlier question, or the subject of `each`', whole);
}

function conditionProblems(path: string, condition: Condition | undefined, { known, say }: StepScope): void {
  codeProblems(path, codesIn(condition), say);
  placeholderProblems(path, JSON.stringify(condition ?? {}), [...known.keys()], say);
  for (const [id, value] of answersIn(condition)) {
    const step = known.get(id);
    if (step?.do !== 'decide' && step?.do !== 'ask') say(path, 'an earlier question', `"${id}"`);
    else if (step.do === 'decide' && !step.options.some((option) => option.id === value))
      say(path, step.options.map((option) => option.id).join(' or '), `"${value}"`);
  }
}

function codeProblems(path: string, named: readonly string[], add: AddProblem): void {
  for (const code of named) if (!(code in EXPLAINED)) add(path, 'the code of a finding', `"${code}"`);
}
