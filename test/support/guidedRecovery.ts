import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import type { CliSandbox } from './cli.ts';
import { TmuxTerminal } from './tmux.ts';

const BIN = new URL('../../bin/vlog-dr.js', import.meta.url).pathname;
const MOST_LINES = 80;
const MOST_QUESTIONS = 4;

export interface Guided {
  /** The 24 lines that the operator sees at each question that asks for a typed word. */
  readonly deciding: readonly string[];
  readonly last: string;
  readonly exit: number;
  readonly questions: number;
  readonly transcript: string;
}

const oneLine = (text: string) => text.replace(/\s+/g, ' ');

/**
 * Runs `guide` in a terminal of 80 by 24. The operator types each word that is asked for, and takes
 * the default unless `keys` has others.
 * With `until`, it returns as soon as that is on the screen.
 */
export async function runGuide(
  sandbox: CliSandbox,
  keys: readonly [question: RegExp, ...keys: string[]][] = [],
  until?: RegExp,
): Promise<Guided> {
  const terminal = await TmuxTerminal.start(`sh -c 'cd ${sandbox.dir} && node ${BIN} guide'`);
  onTestFinished(() => terminal.close());
  const deciding: string[] = [];
  let [previous, answered, questions] = ['', -1, 0];
  for (; ; await sleep(200)) {
    const text = (await terminal.text()).trimEnd();
    const exit = /\nexit (\d+)$/.exec(text)?.[1];
    if (exit !== undefined || until?.test(text)) {
      const last = oneLine(await terminal.screen());
      if (process.env.SHOW_SCREENS) console.log(text);
      return { deciding, last, exit: Number(exit), questions, transcript: text };
    }
    const start = `\n${text}`.lastIndexOf('\n? ');
    if (start > answered && text === previous) {
      const question = oneLine(text.slice(start));
      const word = /Type (?:the cluster's name, )?(.+?),? to /.exec(question)?.[1];
      if (word === undefined) {
        const [, ...pressed] = keys.find(([asked]) => asked.test(question)) ?? [];
        await terminal.press(...pressed, 'Enter');
      } else {
        deciding.push(oneLine(await terminal.screen()));
        await terminal.type(word);
      }
      answered = start;
      questions += 1;
      expect(questions, text).toBeLessThan(20);
    }
    previous = text;
  }
}

export function expectShort({ transcript, questions }: Guided): void {
  const rows = transcript.split('\n').map((line) => Math.ceil(line.trimEnd().length / 80));
  expect.soft(questions, transcript).toBeLessThanOrEqual(MOST_QUESTIONS);
  // The last row is the shell's.
  expect
    .soft(
      rows.reduce((sum, count) => sum + count, -1),
      transcript,
    )
    .toBeLessThanOrEqual(MOST_LINES);
}
