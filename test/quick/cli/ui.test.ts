import { expect, test } from 'vitest';
import { failureDocument, failureText } from '../../../src/cli/terminal/failure.ts';
import { lineReporter, spinnerReporter } from '../../../src/cli/terminal/output.ts';
import { createPrompter } from '../../../src/cli/terminal/prompter.ts';
import { textTable, wantsColour, wantsMotion } from '../../../src/cli/terminal/terminal.ts';
import { typedIn } from '../../../src/cli/typed.ts';
import { DrError } from '../../../src/core/errors.ts';

const COLOUR: [isTerminal: boolean, env: Record<string, string>, colour: boolean][] = [
  [true, {}, true],
  [false, {}, false],
  [true, { NO_COLOR: '1' }, false],
  [true, { NO_COLOR: '' }, true],
  [false, { FORCE_COLOR: '1' }, true],
  [true, { FORCE_COLOR: '0' }, false],
  [true, { NO_COLOR: '1', FORCE_COLOR: '1' }, false],
  [true, { TERM: 'dumb' }, false],
];

test.each(COLOUR)('with isTerminal=%s and environment %j, colour is %s', (isTerminal, env, colour) => {
  expect(wantsColour(isTerminal, env)).toBe(colour);
});

test('disables animation in a pipe, on a dumb terminal and in CI', () => {
  const cases: [boolean, Record<string, string>][] = [
    [true, {}],
    [false, {}],
    [true, { TERM: 'dumb' }],
    [true, { CI: 'true' }],
  ];
  expect(cases.map(([isTerminal, env]) => wantsMotion(isTerminal, env))).toEqual([true, false, false, false]);
});

test('a prompt fails in a non-interactive session and names the flag to pass', async () => {
  const prompter = createPrompter({
    interactive: false,
    asker: () => Promise.reject(new Error('the prompt was loaded')),
  });
  const questions = [
    prompter.typed({ message: 'Apply?', word: 'prod', flag: '--yes' }),
    prompter.confirm({ message: 'Apply?', flag: '--yes' }),
    prompter.text({ message: 'Address?', flag: '--address' }),
  ];
  const answers = await Promise.allSettled(questions);
  expect(
    answers.map((one) => (one.status === 'rejected' ? [one.reason.code, one.reason.hint] : one.value)),
  ).toEqual([
    ['E_NO_INPUT', 'Pass --yes.'],
    ['E_NO_INPUT', 'Pass --yes.'],
    ['E_NO_INPUT', 'Pass --address.'],
  ]);
});

const notGuided = () => Promise.resolve({ kind: 'stop' } as const);

test('a typed confirmation accepts only the exact word, ignoring surrounding spaces', async () => {
  const typing = (text: string) =>
    createPrompter({
      interactive: true,
      asker: async () => ({ text: async () => text, yesNo: async () => true, guided: notGuided }),
    }).typed({ message: 'Name?', word: 'prod', flag: '--yes' });
  expect([
    await typing('prod'),
    await typing(' prod '),
    await typing('Prod'),
    await typing(''),
    await typing('yes'),
  ]).toEqual([true, true, false, false, false]);
});

test('treats a closed prompt as an interruption', async () => {
  const closed = Object.assign(new Error('closed'), { name: 'ExitPromptError' });
  const prompter = createPrompter({
    interactive: true,
    asker: async () => ({
      text: () => Promise.reject(closed),
      yesNo: () => Promise.reject(closed),
      guided: notGuided,
    }),
  });
  await expect(prompter.confirm({ message: 'Apply?', flag: '--yes' })).rejects.toMatchObject({
    code: 'E_INTERRUPTED',
  });
});

test('an error shows its code, what happened, the resulting state and the next step', () => {
  const error = new DrError('E_UNSEALABLE', {
    message: 'Three are silent.\nNothing was changed.',
    hint: 'Start s1.',
  });
  const terminal = { isTerminal: false, hasColour: false, hasUnicode: true, columns: 80, write: () => {} };
  expect(failureText(error, terminal, { isVerbose: false, typed: typedIn([]) })).toBe(
    'E_UNSEALABLE: The loglet cannot be sealed\n  Three are silent.\n  Nothing was ' +
      'changed.\nnext: Start s1.\n',
  );
  expect(failureText(error, terminal, { isVerbose: true, typed: typedIn([]) })).toContain('ui.test.ts');
  expect(failureDocument(error)).toMatchObject({ error: { code: 'E_UNSEALABLE', hint: 'Start s1.' } });
});

test('the next command after an error repeats the --config of the failed command', () => {
  const error = new DrError('E_STALE_REGISTER', { message: 'It is old.' });
  const terminal = { isTerminal: false, hasColour: false, hasUnicode: true, columns: 200, write: () => {} };
  const told = { isVerbose: false, typed: typedIn(['assess', '--config', 'prod.yaml']) };
  expect(failureText(error, terminal, told)).toContain(
    '`vlog-dr rebuild-metastore --from-loglets --config prod.yaml`',
  );
});

test('without a terminal, prints one line when a stage starts and one when it ends', () => {
  const lines: string[] = [];
  const reporter = lineReporter({
    isTerminal: false,
    hasColour: false,
    hasUnicode: true,
    columns: 80,
    write: (text) => lines.push(text),
  });
  const stage = reporter.stage('sealing');
  stage.update('s1');
  stage.done('3 of 3');
  reporter.warn('s4 is silent');
  expect(lines).toEqual(['… sealing\n', '✓ sealing: 3 of 3\n', '! s4 is silent\n']);
});

test('shows one spinner at a time if stages overlap', () => {
  const spinning = new Set<string>();
  const ora = (text: string) => {
    const stop = () => spinning.delete(text);
    const spinner = { stop, succeed: stop, start: () => spinning.add(text) && spinner };
    return spinner;
  };
  const reporter = spinnerReporter({ columns: 80 }, ora);
  const [outer, inner] = [reporter.stage('pausing'), reporter.stage('copying')];
  expect([...spinning]).toEqual(['copying']);
  inner.done();
  expect([...spinning]).toEqual(['pausing']);
  outer.done();
  expect([...spinning]).toEqual([]);
});

test('on a terminal, wraps a note but not the commands in it', () => {
  const lines: string[] = [];
  const write = (text: string) => lines.push(text);
  const reporter = lineReporter({ isTerminal: true, hasColour: false, hasUnicode: true, columns: 24, write });
  reporter.note('On the host of the first member:\n    systemctl stop etcd && systemctl start etcd');
  expect(lines).toEqual([
    '· On the host of the\nfirst member:\n    systemctl stop etcd && systemctl start etcd\n',
  ]);
});

test('prints a table as plain columns without trailing spaces', () => {
  const terminal = { hasColour: false, isTerminal: false, columns: 80 };
  expect(
    textTable(
      terminal,
      ['id', 'state'],
      [
        ['s1', 'ok'],
        ['s10', ''],
      ],
    ),
  ).toBe('id   state\ns1   ok\ns10');
});

test('on a terminal, wraps the widest column of a table between words', () => {
  const terminal = { hasColour: false, isTerminal: true, columns: 40 };
  const table = textTable(
    terminal,
    ['', 'what'],
    [
      ['ok', 'all that was asked answers'],
      ['WARN', 'none is configured: `vlog-dr init` makes one, with all that it needs'],
    ],
  );
  expect(table).toBe(`      what
ok    all that was asked answers
WARN  none is configured: \`vlog-dr init\`
      makes one, with all that it needs`);
});
