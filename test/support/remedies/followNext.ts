import { writeFile } from 'node:fs/promises';
import { shellWords } from '../../../src/core/commandLine.ts';
import type { FindingCode } from '../../../src/core/findings/finding.ts';
import { isDiagnostic } from '../../../src/core/findings/remedies.ts';
import type { CliResult } from '../cli.ts';
import { commandsIn } from '../printed.ts';

/** The cluster on which a remedy is carried out. */
export interface RemedyLab {
  /** Runs a command. It adds the cluster's configuration unless the command names one. */
  run(args: readonly string[]): Promise<CliResult>;
  file(name: string): string;
  /** Throws if an acknowledged entry is missing, unless one of these commands has exported it or consented to its loss. */
  assertNothingLost(commands: readonly string[]): Promise<void>;
}

/** An ordinary accident, and what a person contributes to its remedy. */
export interface RemedyCase<Lab extends RemedyLab> {
  readonly accident: string;
  /** The findings that the operator must see on the way. */
  readonly codes: readonly FindingCode[];
  cause(lab: Lab): Promise<unknown>;
  /** The work that only a person can do. Each task is done once, when the line after `Next:` asks for it. */
  readonly tasks?: readonly (readonly [
    asked: RegExp,
    task: (lab: Lab, screen: string) => Promise<unknown>,
  ])[];
  /** The answers to a playbook's questions. */
  readonly answers?: Readonly<Record<string, string>>;
  /** The consents that `Next:` may carry, because no way without them exists. */
  readonly consents?: RegExp;
  /** The consents that the operator has typed as part of the accident. */
  readonly consented?: readonly string[];
  /** Throws if anything other than the entries was lost. */
  check?(lab: Lab): Promise<unknown>;
}

const MOST_LINES = 25;
const CONSENT = /--(accept-\S+|choose-side|old-metastore-destroyed|repository-destroyed|destroyed)\b/g;

/**
 * Causes the accident, and then does only what the last line of each screen says, until `assess` reports no
 * problem. Throws if the advice repeats itself, asks for an unexpected task or consent, or loses entries.
 */
export async function followNext<Lab extends RemedyLab>(lab: Lab, remedy: RemedyCase<Lab>): Promise<void> {
  await remedy.cause(lab);
  const screens: string[] = [];
  const commands: string[] = [...(remedy.consented ?? [])];
  const seen = new Set<string>();
  const tasks = new Set(remedy.tasks);
  const fail = (problem: string): never => {
    throw new Error(`${problem}\n\n${screens.join('\n')}`);
  };
  const type = async (args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await lab.run(args);
    screens.push(`> ${args.join(' ')}\n${stderr}${stdout}[exit ${code}]`);
    if (code === 1) fail('A command failed unexpectedly.');
    return /^next: /im.test(stdout) ? stdout : stderr;
  };

  let previous = '';
  let screen = '';
  for (let lines = 0; ; lines += 1) {
    if (lines === MOST_LINES) fail('The advice does not end.');
    if (screen === '') {
      const { findings = [] } = JSON.parse((await lab.run(['assess', '--json'])).stdout);
      const open = findings.filter(({ severity }) => severity !== 'info');
      for (const { code } of open) seen.add(code);
      screen = await type(['assess']);
      if (screens.at(-1).endsWith('[exit 0]') && !findNextLine(screen).includes('log export')) break;
      const state = `${open.map(({ message }) => message)} ${findNextLine(screen)}`;
      if (state === previous) fail('The same advice was given again, although it made no progress.');
      previous = state;
    }

    const line = findNextLine(screen);
    const task = [...tasks].find(([asked]) => asked.test(line));
    if (task !== undefined) {
      tasks.delete(task);
      screens.push(`[the operator does the task ${task[0]}]`);
      await task[1](lab, screen);
      screen = '';
      continue;
    }
    // Only a case that expects a consent may take a plan's last resort.
    const lastResort = remedy.consents && /^Last resort.*/m.exec(screen)?.[0];
    const [command = fail('The line names neither a command nor an expected task.')] = commandsIn(
      lastResort ?? line,
    );
    for (const consent of command.match(CONSENT) ?? [])
      if (!remedy.consents?.test(consent)) fail(`The line carries ${consent}.`);
    if (/--accept-loss/.test(line) && !line.includes('To give them up instead'))
      fail('The line accepts a loss without naming another way.');
    const args = shellWords(command).slice(1);
    commands.push(command);
    const output = await type([...args, '--yes', ...(await listAnswerFlags(lab, args, remedy))]);
    screen = leadsOn(args, findNextLine(output)) ? output : '';
  }

  const unseen = remedy.codes.filter((code) => !seen.has(code));
  if (unseen.length > 0) fail(`The accident did not cause ${unseen}, but ${[...seen]}.`);
  if (tasks.size > 0) fail(`No line asked for ${[...tasks].map(([asked]) => asked)}.`);
  await lab.assertNothingLost(commands).catch((error: Error) => fail(error.message));
  await remedy.check?.(lab).catch((error: Error) => fail(error.message));
  if (process.env.REMEDIES_VERBOSE) console.info(screens.join('\n'));
}

/** Returns the text from the last `Next:` on, which may be folded over several lines. */
function findNextLine(screen: string): string {
  const start = [...screen.matchAll(/^next: /gim)].at(-1)?.index;
  return start === undefined
    ? ''
    : screen
        .slice(start)
        .replaceAll(/\s*\n +/g, ' ')
        .split('\n')[0];
}

/** After a plan or a refusal, the operator follows that screen. After a change or a check, `assess` says what remains. */
function leadsOn(args: readonly string[], line: string): boolean {
  const [command] = commandsIn(line);
  if (command === undefined) return line !== '' && !args.includes('--apply');
  const [, verb = '', ...rest] = shellWords(command);
  return !isDiagnostic({ verb, args: rest });
}

async function listAnswerFlags(
  lab: RemedyLab,
  [group, verb, playbook]: readonly string[],
  { answers }: Pick<RemedyCase<RemedyLab>, 'answers'>,
): Promise<string[]> {
  if (group !== 'playbook' || verb !== 'run' || answers === undefined) return [];
  await writeFile(lab.file('answers.yaml'), JSON.stringify({ schemaVersion: 1, playbook, answers }));
  return ['--answers', lab.file('answers.yaml')];
}
