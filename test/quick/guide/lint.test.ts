import { expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import { playbookCommands } from '../../../src/guide/library.ts';
import { parsePlaybook } from '../../../src/guide/parse.ts';
import { shippedText } from '../../support/playbooks.ts';

type Draft = Record<string, unknown> & { steps: Record<string, unknown>[] };

/** Applies one change to a valid playbook and returns the resulting problems. */
function problemsAfter(change: (playbook: Draft) => void) {
  const playbook = parse(shippedText('server-returned.yaml')) as Draft;
  change(playbook);
  return parsePlaybook(stringify(playbook), playbookCommands(COMMAND_TABLE)).problems.map(
    ({ path, expected, received }) => [path, expected, received],
  );
}

const step = (playbook: Draft, index: number) => playbook.steps[index] ?? {};

it.each<[string, (playbook: Draft) => void, string, RegExp, RegExp]>([
  ['a misspelt key', (p) => (step(p, 0).need = {}), 'steps[0].need', /no such key/, /misspelt/],
  [
    'an unknown finding',
    (p) => (p.appliesWhen = { finding: 'NO_SUCH' }),
    'appliesWhen',
    /finding/,
    /NO_SUCH/,
  ],
  ['an empty condition', (p) => (p.appliesWhen = {}), 'appliesWhen', /at least one/, /mapping/],
  [
    'a command that vlog-dr does not have',
    (p) => (step(p, 0).command = 'rm -rf'),
    'steps[0].command',
    /command of vlog-dr/,
    /rm/,
  ],
  [
    'a flag that the command does not have',
    (p) => (step(p, 0).command = 'fence --hard'),
    'steps[0].command',
    /--hard/,
    /fence/,
  ],
  [
    'a command that playbooks may not run',
    (p) => (step(p, 0).command = 'sandbox down'),
    'steps[0].command',
    /may run/,
    /sandbox/,
  ],
  [
    'a command that includes --apply',
    (p) => (step(p, 0).command = 'fence --apply'),
    'steps[0].command',
    /without --apply/,
    /--apply/,
  ],
  [
    'a command that includes --yes',
    (p) => (step(p, 0).command = 'fence --yes'),
    'steps[0].command',
    /without --yes/,
    /--yes/,
  ],
  [
    'a command that selects another MetaStore',
    (p) => (step(p, 0).command = 'fence --metastore=http://elsewhere'),
    'steps[0].command',
    /without --metastore/,
    /elsewhere/,
  ],
  [
    'a command that includes --token-file',
    (p) => (step(p, 0).command = 'fence --token-file /etc/passwd'),
    'steps[0].command',
    /without --token-file/,
    /passwd/,
  ],
  [
    'a command that includes a consent flag',
    (p) => (step(p, 2).command = `retire \${server} --destroyed`),
    'steps[2].command',
    /no consent flag/,
    /--destroyed/,
  ],
  [
    'a consent that the command does not accept',
    (p) => (step(p, 0).consents = { 'accept-loss': 'It is lost.' }),
    'steps[0].consents.accept-loss',
    /a flag of fence/,
    /accept-loss/,
  ],
  [
    'an apply without a precondition',
    (p) => delete step(p, 0).needs,
    'steps[0].needs',
    /must hold/,
    /nothing/,
  ],
  ['a duplicate step id', (p) => (step(p, 1).id = 'fence'), 'steps[1].id', /no other step/, /fence/],
  [
    'a condition on a question that is not asked yet',
    (p) => (step(p, 0).when = { answer: { disk: 'gone' } }),
    'steps[0].when',
    /earlier question/,
    /disk/,
  ],
  [
    'a condition on an unknown answer',
    (p) => (step(p, 2).when = { answer: { disk: 'maybe' } }),
    'steps[2].when',
    /gone/,
    /maybe/,
  ],
  [
    'an undefined placeholder',
    (p) => (step(p, 0).command = `admit \${nobody}`),
    'steps[0].command',
    /earlier question/,
    /nobody/,
  ],
  [
    'a recommendation of an unknown answer',
    (p) => (step(p, 1).recommended = 'none'),
    'steps[1].recommended',
    /gone/,
    /none/,
  ],
  [
    'phases that are out of order',
    (p) => (step(p, 3).phase = 'activation'),
    'steps[3].phase',
    /recovery or later/,
    /activation/,
  ],
  ['an unknown kind of step', (p) => (step(p, 0).do = 'jump'), 'steps[0].do', /./, /jump/],
  [
    'a minimum duration above the maximum',
    (p) => (p.minutes = { least: 9, most: 2 }),
    'minutes.least',
    /at most 2/,
    /9/,
  ],
])(
  'reports %s with its path, the expected value and the actual one',
  (_, change, path, expected, received) => {
    const found = problemsAfter(change);
    expect(found).toContainEqual([path, expect.stringMatching(expected), expect.stringMatching(received)]);
  },
);

it('reports all problems at once', () => {
  const found = problemsAfter((playbook) => {
    playbook.minutes = { least: 9, most: 2 };
    step(playbook, 0).command = 'fence --hard';
    step(playbook, 1).recommended = 'none';
  });
  expect(found.map(([path]) => path)).toEqual(['minutes.least', 'steps[0].command', 'steps[1].recommended']);
});

it('reports text that is not valid YAML', () => {
  expect(parsePlaybook('a: [', playbookCommands(COMMAND_TABLE)).problems[0]?.expected).toBe('YAML');
});

it('rejects text that contains control characters or is longer than 256 KB', () => {
  const problem = (text: string) =>
    parsePlaybook(text, playbookCommands(COMMAND_TABLE)).problems[0]?.received;
  for (const steering of ['\\e[2J', '\\x9b2J', 'harmless\\rlooks', '\\u202egnidnes'])
    expect(problem(`title: "${steering}"`), steering).toBe('The file contains control characters.');
  expect(problem('a: 1\n'.repeat(100_000))).toBe('It is longer than 256 KB.');
});
