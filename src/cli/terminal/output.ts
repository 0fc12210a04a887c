import { once } from 'node:events';
import type { Ora } from 'ora';
import { toJson, toJsonPieces } from '../../core/codec/common.ts';
import type { Reporter } from '../../system/ports.ts';
import type { Output } from '../app.ts';
import { type Advice, withNext } from '../text.ts';
import { fitted, marked, paint, type Terminal, textTable, widthOf } from './terminal.ts';

/** Every document says which version of its schema it has. */
export function document(value: object, indent?: number): string {
  return `${toJson({ schemaVersion: 1, ...value }, indent)}\n`;
}

function writeDocument(stdout: NodeJS.WritableStream, value: object): void {
  for (const piece of toJsonPieces({ schemaVersion: 1, ...value })) stdout.write(piece);
  stdout.write('\n');
}

/** From the top left, each line to its end, then nothing below: a screen that is cleared first would flicker. */
function redrawn(screen: string): string {
  return `\u001b[H${screen.replaceAll('\n', '\u001b[K\n')}\u001b[K\n\u001b[J`;
}

/**
 * A line that is wrapped or a row too many would scroll the screen. The end says what to do next: it is kept, and whole, so that
 * it can be pasted.
 */
function cutTo(
  { rows, columns }: { readonly rows: number; readonly columns: number },
  screen: string,
  keptLines: number,
): string {
  const lines = screen.split('\n');
  const next = lines.splice(-keptLines);
  const room = rows - 1 - heightOf(next, columns);
  const cut = lines.map((line) => line.slice(0, columns));
  const shown = cut.length <= room ? cut : [...cut.slice(0, Math.max(0, room - 1)), '…'];
  return [...shown, ...next].join('\n');
}

function heightOf(lines: readonly string[], columns: number): number {
  return lines.reduce((sum, line) => sum + Math.max(1, Math.ceil(widthOf(line) / columns)), 0);
}

/** The first that leaves a row for the prompt; the last one, where none does. */
function firstThatFits(
  texts: string | readonly string[],
  next: Advice | undefined,
  terminal: Terminal,
): string {
  const screens = [texts].flat().map((text) => fitted(withNext(text, next).trimEnd(), terminal));
  const { rows = Number.POSITIVE_INFINITY, columns } = terminal;
  return screens.find((screen) => heightOf(screen.split('\n'), columns) < rows) ?? screens.at(-1) ?? '';
}

export function createOutput(
  stdout: NodeJS.WritableStream,
  terminal: Terminal,
  { isJson, isVerbose }: { readonly isJson: boolean; readonly isVerbose: boolean },
): Output {
  let hasScreen = false;
  return {
    isVerbose,
    result: (value, text, next) => {
      if (isJson) writeDocument(stdout, value);
      else stdout.write(`${marked(terminal, firstThatFits(text(), next, terminal))}\n`);
    },
    line: (value, text) => {
      stdout.write(isJson ? document(value) : `${fitted(text, terminal)}\n`);
    },
    update: (value, { line, screen }, next) => {
      if (isJson) stdout.write(document(value));
      else if (terminal.rows === undefined) stdout.write(`${marked(terminal, line)}\n`);
      else {
        // What stood there before is scrolled off, not written over.
        if (!hasScreen) stdout.write('\n'.repeat(terminal.rows));
        hasScreen = true;
        const { rows, columns } = terminal;
        const nextLines = fitted(withNext('', next).trimStart(), terminal).split('\n').length;
        const shown = cutTo({ rows, columns }, firstThatFits(screen, next, terminal), nextLines);
        stdout.write(redrawn(marked(terminal, shown)));
      }
    },
    bytes: async (chunk) => {
      // A slow reader must not fill our memory.
      if (!stdout.write(chunk)) await once(stdout, 'drain');
    },
    table: (head, rows) => textTable(terminal, head, rows),
  };
}

/** One plain line for each stage and each outcome: for logs, pipes and CI. */
export function lineReporter(terminal: Terminal): Reporter {
  // A mark before the text takes two columns of its first line.
  const narrower = { ...terminal, columns: terminal.columns - 2 };
  const say = (mark: string, text: string) => terminal.write(`${mark} ${text}\n`);
  return {
    stage: (title) => {
      say('…', title);
      return {
        update: () => {},
        done: (detail) => say(paint(terminal, 'green', '✓'), withDetail(title, detail)),
        failed: (detail) => say(paint(terminal, 'red', '✗'), withDetail(title, detail)),
      };
    },
    note: (message) => say('·', fitted(message, narrower)),
    warn: (message) => say(paint(terminal, 'yellow', '!'), fitted(message, narrower)),
    text: (lines) => terminal.write(`${fitted(lines, terminal)}\n`),
  };
}

/** A spinner while a stage lasts. `ora` is loaded by whoever knows that there is a terminal. */
export function spinnerReporter(terminal: Terminal, ora: (text: string) => Ora): Reporter {
  const lines = lineReporter(terminal);
  let current: Ora | undefined;
  const between = (print: () => void) => {
    // A line printed into a spinning line would be overwritten by its next frame.
    current?.clear();
    print();
    current?.render();
  };
  return {
    stage: (title) => {
      const spinner = ora(title).start();
      current = spinner;
      const end = (finish: () => void) => {
        finish();
        if (current === spinner) current = undefined;
      };
      return {
        update: (detail) => {
          spinner.text = withDetail(title, detail);
        },
        done: (detail) => end(() => spinner.succeed(withDetail(title, detail))),
        failed: (detail) => end(() => spinner.fail(withDetail(title, detail))),
      };
    },
    note: (message) => between(() => lines.note(message)),
    warn: (message) => between(() => lines.warn(message)),
    text: (text) => between(() => lines.text(text)),
  };
}

function withDetail(title: string, detail: string | undefined): string {
  return detail === undefined ? title : `${title}: ${detail}`;
}
