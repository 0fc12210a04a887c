import { expect, test } from 'vitest';
import { DrError } from '../../../src/core/errors.ts';
import { Pages } from '../../../src/guide/pages.ts';
import type { Prompter, Reporter } from '../../../src/system/ports.ts';

const ROWS = 24;

/** A fake terminal that records the lines written between key presses. */
function terminal(isKnown = true) {
  const screens: string[][] = [[]];
  const write = (text: string) => screens.at(-1)?.push(...text.split('\n'));
  const key = () => screens.push([]);
  const reporter: Reporter = {
    text: write,
    note: write,
    warn: write,
    stage: (title) => {
      write(title);
      return { update: () => {}, done: () => {}, failed: () => {} };
    },
  };
  const prompter = {
    ...(isKnown && { screen: () => ({ rows: ROWS, columns: 80 }) }),
    text: async ({ message }: { message: string }) => {
      write(message);
      key();
      return '';
    },
    guided: async ({ message, choices = [] }: { message: string; choices?: readonly object[] }) => {
      write([message, ...choices.map(() => 'a choice')].join('\n'));
      key();
      return { kind: 'stop' };
    },
  } as unknown as Prompter;
  return { pages: new Pages(reporter, prompter), screens, prompter };
}

const lines = (name: string, count: number) =>
  Array.from({ length: count }, (_, line) => `${name} ${line}`).join('\n');

test('shows all text once and in order, and never more than fits on the screen', async () => {
  const { pages, screens } = terminal();
  for (const count of [1, 30, 5, 22, 23, 70]) {
    pages.say(lines(`text of ${count}`, count));
    await pages.read();
    pages.reporter.stage('a stage');
    pages.reporter.warn('a warning');
  }
  await pages.ask({ message: 'Begin?', choices: [{}, {}], flag: '' } as never);
  expect(Math.max(...screens.map((screen) => screen.length))).toBeLessThan(ROWS);
  const told = screens.flat().filter((line) => line.startsWith('text'));
  expect(told).toEqual(
    [1, 30, 5, 22, 23, 70].flatMap((count) => lines(`text of ${count}`, count).split('\n')),
  );
});

test('does not pause for text that fits on the screen', async () => {
  const { pages, screens } = terminal();
  pages.say(lines('text', 10));
  await pages.ask({ message: 'Begin?', flag: '' } as never);
  expect(screens).toHaveLength(2);
});

test('writes everything at once when the screen size is unknown', async () => {
  const { pages, screens } = terminal(false);
  pages.say(lines('text', 500));
  await pages.read();
  expect(screens).toEqual([lines('text', 500).split('\n')]);
});

test('Ctrl-C during paging reports that completed steps stay done', async () => {
  const { pages, prompter } = terminal();
  prompter.text = async () => {
    throw new DrError('E_INTERRUPTED', { message: 'Interrupted.' });
  };
  pages.say(lines('text', 100));
  await expect(pages.read()).rejects.toThrow(/Completed steps remain in effect/);
});

test('prints a command to paste at once and on one line, even if the screen is full', () => {
  const { pages, screens } = terminal();
  const command = `    ${'systemctl stop etcd && '.repeat(10)}true`;
  pages.say(lines('plan', 40));
  pages.reporter.note(`On m1:\n${command}`);
  expect(screens[0]?.slice(-3)).toEqual(['plan 39', 'On m1:', command]);
});
