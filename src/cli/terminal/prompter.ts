import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { type DrError, refusal } from '../../core/errors.ts';
import { listOf } from '../../core/text.ts';
import type { Choice, GuidedQuestion, GuidedReply, Prompter } from '../../system/ports.ts';
import { fitted, type Terminal } from './terminal.ts';

/** Asks at the terminal. */
export interface Asker {
  text(message: string): Promise<string>;
  yesNo(message: string): Promise<boolean>;
  guided(question: GuidedQuestion): Promise<GuidedReply>;
}

/**
 * In non-interactive mode, every question throws an error that names the flag that would answer it. No
 * default is ever used, because a closed stdin must not look like an answer.
 */
export function createPrompter(options: {
  readonly interactive: boolean;
  /** Loaded only when a question is really asked. */
  readonly asker: () => Promise<Asker>;
}): Prompter {
  const ask = async <T>(flag: string, message: string, question: (asker: Asker) => Promise<T>) => {
    if (!options.interactive)
      throw refusal('E_NO_INPUT', {
        message: `Cannot ask "${message}": there is no terminal, or \`--no-input\` or CI is set.`,
        hint: `Pass ${flag}.`,
        context: { flag },
      });
    try {
      return await question(await options.asker());
    } catch (error) {
      if (!(error instanceof Error) || error.name !== 'ExitPromptError') throw error;
      throw closed();
    }
  };
  return {
    interactive: options.interactive,
    typed: ({ message, word, flag }) =>
      ask(flag, message, async (asker) => (await asker.text(message)).trim() === word),
    text: ({ message, flag }) => ask(flag, message, async (asker) => (await asker.text(message)).trim()),
    confirm: ({ message, flag }) => ask(flag, message, (asker) => asker.yesNo(message)),
    guided: (question) => ask(question.flag, question.message, (asker) => asker.guided(question)),
  };
}

/** A prompter for library use and drills, which have no operator to ask. */
export const unattendedPrompter: Prompter = createPrompter({
  interactive: false,
  asker: () => Promise.reject(new Error('cannot prompt in unattended mode')),
});

/**
 * Prints choices as numbered lines, for terminals that cannot redraw, such as `TERM=dumb` or a serial
 * console.
 */
export function plainAsker({ input, terminal }: { input: Readable; terminal: Terminal }): Asker {
  const read = (message: string): Promise<string> => {
    terminal.write(`${message} `);
    const lines = createInterface({ input, terminal: false });
    return new Promise((resolve, reject) => {
      lines.once('line', (line) => {
        resolve(line.trim());
        lines.close();
      });
      lines.once('close', () => reject(closed()));
    });
  };
  const guided = async (question: GuidedQuestion): Promise<GuidedReply> => {
    terminal.write(listText(question));
    const ways = listOf('? explains', question.canGoBack && '< goes back', 'q stops: you can resume later');
    for (;;) {
      const typed = await read(`${question.message}\n  (${ways.join(', ')})\n>`);
      if (typed === '?') terminal.write(explained(question, terminal));
      else if (typed === '<' && question.canGoBack) return { kind: 'back' };
      else if (typed === 'q') return { kind: 'stop' };
      else {
        const value = answerIn(question, typed);
        if (value !== undefined) return { kind: 'answer', value };
        terminal.write(`"${typed}" is not one of the answers.\n`);
      }
    }
  };
  return { text: read, yesNo: async (message) => /^y(es)?$/i.test(await read(`${message} (y/N)`)), guided };
}

function listText({ choices = [], initial }: GuidedQuestion): string {
  const line = ({ value, title, consequence }: Choice, index: number) =>
    `  ${index + 1}. ${title}${value === initial ? ' [Enter]' : ''}` +
    `${consequence === undefined ? '' : `\n     ${consequence}`}\n`;
  return choices.map(line).join('');
}

function answerIn(question: GuidedQuestion, typed: string): string | readonly string[] | undefined {
  const { kind, choices = [], initial } = question;
  if (kind === 'text' || kind === 'typed') return typed === '' ? initial : typed;
  if (typed === '') return initial;
  const chosen = typed.split(/[\s,]+/).map((one) => findChoice(choices, one));
  const values = chosen.flatMap((choice) => choice?.value ?? []);
  if (values.length !== chosen.length) return undefined;
  return kind === 'many' ? values : values.length === 1 ? values[0] : undefined;
}

/** Finds a choice by its value or by its number. */
function findChoice(choices: readonly Choice[], typed: string): Choice | undefined {
  return choices.find(({ value }) => value === typed) ?? choices[Number(typed) - 1];
}

function closed(): DrError {
  return refusal('E_INTERRUPTED', { message: 'The question was not answered.' });
}

/** Formats the explanation of a question between empty lines, so that it stands out from the question. */
export function explained({ explanation }: GuidedQuestion, terminal: Terminal): string {
  const lines = explanation.split('\n').map((line) => (line === '' ? '' : `  ${line}`));
  return `\n${fitted(lines.join('\n'), terminal)}\n\n`;
}
