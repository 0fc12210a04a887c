import type { Readable, Writable } from 'node:stream';
import type { Choice, GuidedQuestion, GuidedReply } from '../../system/ports.ts';
import { type Asker, explained } from './prompter.ts';
import { escapeControls, fitted, type Terminal } from './terminal.ts';

/** A list with at least this many choices can be searched by typing. */
const SEARCH_FROM = 12;

/** Navigation keys in a list. A list takes no text answer, so single keys can serve as shortcuts. */
const KEYS: Readonly<Record<string, Navigation>> = { '?': 'explain', left: 'back', escape: 'back' };
type Navigation = 'explain' | 'back' | 'stop';

/**
 * Prompts with inquirer on stderr, so that stdout contains only results. In a list, the arrow keys select,
 * `?` explains and the left arrow goes back. The same actions appear as choices at the end of the list, for
 * users who do not know the keys.
 */
export async function inquirerAsker(io: {
  readonly input: Readable;
  readonly output: Writable;
  readonly terminal: Terminal;
}): Promise<Asker> {
  const { default: inquirer } = await import('inquirer');
  const { input, output, terminal } = io;
  const prompt = inquirer.createPromptModule({ input: input as NodeJS.ReadStream, output });
  const theme = themeFor(terminal);
  // The mark before a question takes two columns of its first line.
  const narrower = { ...terminal, columns: terminal.columns - 2 };

  const text = async (message: string): Promise<string> =>
    (
      await prompt<{ value: string }>([
        { type: 'input', name: 'value', message: escapeControls(message, terminal), theme },
      ])
    ).value;

  /** Shows a list. Returns the selection, or the navigation key that was pressed instead. */
  const list = async (
    question: GuidedQuestion,
    keys: readonly string[],
  ): Promise<string | readonly string[] | Navigation> => {
    const choices = [
      ...(question.choices ?? []).map((choice) => formatChoice(choice, terminal)),
      ...(question.kind === 'many' ? [] : navigationKeys(question)),
    ];
    const base = {
      name: 'value',
      message: escapeControls(fitted(question.message, narrower), terminal),
      theme,
      loop: false,
      pageSize: 10,
    } as const;
    const initial = question.initial === undefined ? {} : { default: `${VALUE}${question.initial}` };
    const running =
      question.kind === 'many'
        ? prompt<{ value: string[] }>([{ ...base, type: 'checkbox', choices, required: true }])
        : choices.length >= SEARCH_FROM
          ? prompt<{ value: string }>([
              { ...base, type: 'search', source: (term?: string) => matching(choices, term) },
            ])
          : prompt<{ value: string }>([{ ...base, ...initial, type: 'select', choices }]);
    let pressed: Navigation | undefined;
    const onKey = (_: string | undefined, key: { name?: string; sequence?: string } | undefined) => {
      const name = keys.find((one) => one === key?.name || one === key?.sequence);
      pressed = name === undefined ? undefined : KEYS[name];
      if (pressed !== undefined) running.ui.close();
    };
    input.on('keypress', onKey);
    try {
      return (await running).value;
    } catch (error) {
      if (pressed !== undefined && error instanceof Error && error.name === 'AbortPromptError')
        return pressed;
      throw error;
    } finally {
      input.off('keypress', onKey);
    }
  };

  const guided = async (question: GuidedQuestion): Promise<GuidedReply> => {
    const keys = question.canGoBack ? ['?', 'left', 'escape'] : ['?'];
    for (;;) {
      const isList = question.kind === 'choose' || question.kind === 'many';
      const reply = await stoppable(() => (isList ? list(question, keys) : line(question)));
      if (reply === 'explain') terminal.write(explained(question, terminal));
      else if (reply === 'back') return { kind: 'back' };
      else if (reply === 'stop') return { kind: 'stop' };
      else return { kind: 'answer', value: unprefixed(reply) };
    }
  };

  const line = async (question: GuidedQuestion): Promise<string | Navigation> => {
    const help = question.kind === 'typed' ? '? shows the whole plan' : '? explains';
    const keys = `  (${help}${question.canGoBack ? ', < goes back' : ''}, Ctrl-C stops: you can resume later)\n`;
    terminal.write(keys);
    const typed = (await text(fitted(question.message, narrower))).trim();
    if (typed === '?') return 'explain';
    if (typed === '<' && question.canGoBack) return 'back';
    return `${VALUE}${typed}`;
  };

  return {
    text,
    yesNo: async (message) =>
      (
        await prompt<{ value: boolean }>([
          {
            type: 'confirm',
            name: 'value',
            message: escapeControls(message, terminal),
            default: false,
            theme,
          },
        ])
      ).value,
    guided,
  };
}

/**
 * A prefix for answers, so that a value from the cluster is never mistaken for a `Navigation` such as `back`.
 */
const VALUE = '=';

function formatChoice({ value, title, consequence }: Choice, terminal: Terminal) {
  const name = escapeControls(title, terminal);
  const description = consequence && escapeControls(fitted(consequence.trim(), terminal), terminal);
  return { value: `${VALUE}${value}`, name, short: name, ...(description !== undefined && { description }) };
}

function navigationKeys({ canGoBack }: GuidedQuestion) {
  return [
    { value: 'explain', name: '? Explain this question', short: 'explain' },
    ...(canGoBack ? [{ value: 'back', name: '< Back to the previous question', short: 'back' }] : []),
    { value: 'stop', name: 'x Stop here, resume later', short: 'stop' },
  ];
}

function matching<C extends { name: string }>(choices: readonly C[], term = ''): C[] {
  return choices.filter(({ name }) => name.toLowerCase().includes(term.toLowerCase()));
}

function unprefixed(reply: string | readonly string[]): string | readonly string[] {
  return typeof reply === 'string' ? reply.slice(VALUE.length) : reply.map((one) => one.slice(VALUE.length));
}

/** Treats Ctrl-C at a prompt as a request to stop, not as a failure. */
async function stoppable<T>(question: () => Promise<T>): Promise<T | 'stop'> {
  try {
    return await question();
  } catch (error) {
    if (error instanceof Error && error.name === 'ExitPromptError') return 'stop';
    throw error;
  }
}

/** Replaces inquirer's default symbols, which not every character set contains. */
function themeFor({ hasUnicode }: Terminal): object {
  if (hasUnicode) return { prefix: { idle: '?', done: '✓' } };
  return {
    prefix: { idle: '?', done: '*' },
    icon: { cursor: '>', checked: '[x]', unchecked: '[ ]' },
    style: {
      keysHelpTip: (keys: readonly (readonly [string, string])[]) =>
        keys.map(([key, action]) => `${ASCII_KEYS[key] ?? key} ${action}`).join(', '),
    },
  };
}

const ASCII_KEYS: Readonly<Record<string, string>> = { '↑↓': 'up/down', '⏎': 'enter' };
