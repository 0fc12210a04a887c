import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import { createOutput, lineReporter } from '../../../src/cli/terminal/output.ts';
import { openTerminal } from '../../../src/cli/terminal/terminal.ts';
import { sayingPasteable, typedIn } from '../../../src/cli/typed.ts';
import { flagsText, inlineCommand, shellText, shellWords } from '../../../src/core/commandLine.ts';
import { encodeConsent } from '../../../src/core/consent.ts';
import { Rng } from '../../simulation/sim/rng.ts';
import { CONTROL, drawOddName, paste } from '../../support/oddNames.ts';

const rng = new Rng(1, 'names');
const PAIRS = Array.from({ length: 300 }, () => [drawOddName(rng), drawOddName(rng)]);

async function createFolder(): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-names-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  return dir;
}

/** Prints a sentence that names a file and advises a command for it, in every way that a narrow terminal shows text. */
function print(file: string, config: string): string {
  const stream = Object.assign(new PassThrough(), { isTTY: true, columns: 30 });
  const terminal = openTerminal(stream, { NO_COLOR: '1', LANG: 'C.UTF-8' });
  const out = createOutput(stream, terminal, { isJson: false, isVerbose: false });
  const typed = typedIn(['assess', '--config', config]);
  const voices = sayingPasteable({ out, reporter: lineReporter(terminal), prompter: {} }, typed);
  const sentence = `${file} is broken. Run ${inlineCommand('apply', file)}, or remove ${file} now.`;
  voices.reporter.stage(file).done(file);
  voices.reporter.warn(sentence);
  voices.out.result({}, () => `${out.table(['Name'], [[file]])}\n${sentence}`);
  return stream.read().toString();
}

test('a name reaches the terminal as text, and a pasted command gets it back unchanged', async () => {
  const dir = await createFolder();
  const screens = PAIRS.map(([file, config]) => print(file, config));
  expect(screens.filter((screen) => CONTROL.test(screen))).toEqual([]);
  const commands = screens.flatMap((screen) => screen.match(/(?<=`)vlog-dr [^`]*/g));
  const wanted = PAIRS.map(([file, config]) => ['apply', file, '--config', config]);
  expect(paste(commands, dir)).toEqual(wanted.flatMap((words) => [words, words]));
  // dash does not know every form of quoting, but must run nothing either.
  expect(paste(commands, dir, 'sh')).toHaveLength(commands.length);
  expect(await readdir(dir)).toEqual([]);
});

test('the subject of a consent can be pasted', async () => {
  const flags = PAIRS.map(([subject]) => flagsText([encodeConsent({ kind: 'set-aside', subject })]));
  const pasted = paste(
    flags.map((flag) => `vlog-dr ${flag}`),
    await createFolder(),
  );
  expect(pasted).toEqual(PAIRS.map(([subject]) => ['--set-aside', subject]));
});

test('shellWords reads odd names back', () => {
  expect(PAIRS.map((words) => shellWords(shellText(words)))).toEqual(PAIRS);
});
