import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import { ERROR_CATALOGUE } from '../../../src/core/errorCatalogue.ts';
import { commandFor } from '../../../src/core/findings/causes.ts';
import { EXPLAINED, type FindingCode } from '../../../src/core/findings/finding.ts';
import { logId, serverId } from '../../../src/core/ids.ts';
import { commandsIn, mustBePasteable, problemOf } from '../../support/printed.ts';

/**
 * The same checks apply to the commands that the program prints during tests: see `test/support/printed.ts`.
 */

const ROOT = new URL('../../..', import.meta.url).pathname;

function complaints(commands: readonly string[]): string[] {
  return commands.flatMap((command) => {
    const problem = problemOf(command);
    return problem === undefined ? [] : [`${command}: ${problem}`];
  });
}

function inFiles(folder: string, endings: RegExp, commandsOf: (text: string) => readonly string[]): string[] {
  const files = readdirSync(`${ROOT}/${folder}`, { recursive: true, encoding: 'utf8' });
  return files
    .filter((file) => endings.test(file))
    .flatMap((file) => inFile(`${folder}/${file}`, commandsOf));
}

function inFile(file: string, commandsOf: (text: string) => readonly string[]): string[] {
  const text = readFileSync(`${ROOT}/${file}`, 'utf8');
  return complaints(commandsOf(text)).map((complaint) => `${file}: ${complaint}`);
}

test('every command in the finding and error catalogues parses', () => {
  const next = (Object.keys(EXPLAINED) as FindingCode[]).flatMap(
    (code) =>
      commandFor({ code, message: '', logId: logId('1'), serverIds: [serverId('s1')] })?.toString() ?? [],
  );
  const hints = Object.values(ERROR_CATALOGUE).flatMap(({ hint }) => commandsIn(hint));
  expect(next.length + hints.length).toBeGreaterThan(40);
  expect(complaints([...next, ...hints])).toEqual([]);
  // A finding's command is completed with its log and server. A hint is printed unchanged, so it must be
  // ready to paste.
  for (const hint of hints) mustBePasteable([], `\`${hint}\``);
});

test('every command in a string of the source code parses', () => {
  const inTexts = (source: string) =>
    [...source.matchAll(/\\`(vlog-dr [^`]+?)\\`|(?<='[^'\n]*)`(vlog-dr [^`'\n]+)`(?=[^'\n]*')/g)].map(
      ([, inTemplate, inString]) =>
        (inTemplate ?? inString ?? '').replace(/^(vlog-dr) \$\{.*/, '$1').replace(/\$\{.*?\}+/g, '1'),
    );
  expect(inFiles('src', /\.ts$/, inTexts)).toEqual([]);
});

test('every command in the playbooks, docs and deployment files parses', () => {
  const inProse = (text: string) =>
    text
      .replace(/\\\n\s*/g, '')
      // Expand the optional arguments in the systemd units.
      .replace(/\$\$\{\w+:\+(.*?)\}| \$BACKUP_\w+/g, '$1')
      // Remove the brackets around optional arguments, and the ellipses that mark omissions.
      .replace(/[[\]]| …(?= )/g, '')
      .split('\n')
      .flatMap((line) => [...line.matchAll(/(?:^|[\s(`/])(vlog-dr [^`|;&#<>]+)/g)])
      .flatMap(([line, command = '']) => (isTyped(line, command) ? [command.trim()] : []));
  const wrong = [
    ...inFile('README.md', inProse),
    ...inFiles('playbooks', /\.yaml$/, inProse),
    ...inFiles('docs', /\.md$/, inProse),
    ...inFiles('deploy', /\.(md|yaml|service)$/, inProse),
  ];
  expect(wrong).toEqual([]);
});

/**
 * `vlog-dr` also occurs in prose. Outside backticks, it counts as a command only if a command name follows.
 */
function isTyped(line: string, command: string): boolean {
  // `vlog-dr name\n` is part of a data format, not a command.
  if (command.endsWith('\\n')) return false;
  return line.startsWith('`') || VERBS.has(command.split(' ')[1] ?? '');
}

const VERBS = new Set(COMMAND_TABLE.commands.map(({ path }) => path.split(' ')[0]));

test('mustBePasteable rejects commands that would not work when pasted', () => {
  const asked = ['assess', '--config', 'my lab.yaml'];
  const failing = [
    ['`vlog-dr asses`', /unknown command/],
    ['`vlog-dr verify`', /no --config/],
    ['`vlog-dr verify --config my lab.yaml`', /too many arguments/],
    ["`vlog-dr reconfigure LOG --config 'my lab.yaml'`", /fill something in/],
  ] as const;
  for (const [printed, problem] of failing) expect(() => mustBePasteable(asked, printed)).toThrow(problem);
  mustBePasteable(asked, "Next: `vlog-dr verify --config 'my lab.yaml'`");
});
