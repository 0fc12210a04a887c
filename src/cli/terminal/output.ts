import { once } from 'node:events';
import type { Ora } from 'ora';
import { toJson, toJsonPieces } from '../../core/codec/common.ts';
import { sumBy } from '../../core/compare.ts';
import { type Advice, withNext } from '../../core/text.ts';
import type { Reporter } from '../../system/ports.ts';
import type { Output } from '../app.ts';
import { escapeControls, fitted, marked, paint, type Terminal, textTable, widthOf } from './terminal.ts';

/** Serializes a JSON document and adds its schema version. */
export function document(value: object, indent?: number): string {
  return `${toJson({ schemaVersion: 1, ...value }, indent)}\n`;
}

/**
 * Overwrites the screen from the top left, erasing the rest of each line and everything below. Clearing the
 * screen first would flicker.
 */
function redrawn(screen: string): string {
  return `\u001b[H${screen.replaceAll('\n', '\u001b[K\n')}\u001b[K\n\u001b[J`;
}

/**
 * Truncates a screen to the terminal's size, because a wrapped line or an extra row would scroll it. The last
 * lines say what to do next, so they are kept intact and can be pasted.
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
  return sumBy(lines, (line) => Math.max(1, Math.ceil(widthOf(line) / columns)));
}

/** Returns the first text that leaves a row for the prompt, or the last text if none does. */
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
  // An application's users control its data. A pipe or a file still gets the exact bytes.
  const writeData = (data: Uint8Array | string) =>
    stdout.write(
      terminal.isTerminal ? escapeControls(Buffer.from(data).toString(), { hasColour: false }) : data,
    );
  const writeLine = (text: string) => stdout.write(`${escapeControls(text, terminal)}\n`);
  const writeDocument = (value: object) => {
    for (const piece of toJsonPieces({ schemaVersion: 1, ...value })) writeData(piece);
    stdout.write('\n');
  };
  return {
    isVerbose,
    result: (value, text, next) => {
      if (isJson) writeDocument(value);
      else writeLine(marked(terminal, firstThatFits(text(), next, terminal)));
    },
    line: (value, text) => {
      if (isJson) writeData(document(value));
      else writeLine(fitted(text, terminal));
    },
    update: (value, { line, screen }, next) => {
      if (isJson) writeData(document(value));
      else if (terminal.rows === undefined) writeLine(marked(terminal, line));
      else {
        // Scroll the earlier output off the screen instead of overwriting it.
        if (!hasScreen) stdout.write('\n'.repeat(terminal.rows));
        hasScreen = true;
        const { rows, columns } = terminal;
        const nextLines = fitted(withNext('', next).trimStart(), terminal).split('\n').length;
        const shown = cutTo({ rows, columns }, firstThatFits(screen, next, terminal), nextLines);
        stdout.write(redrawn(escapeControls(marked(terminal, shown), terminal)));
      }
    },
    bytes: async (chunk) => {
      // Wait for a slow reader, so that buffered output does not fill memory.
      if (!writeData(chunk)) await once(stdout, 'drain');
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
    note: (message) => {
      // The indented lines of a note are commands to paste, and a line break would split them.
      const [text = '', ...commands] = message.split(/\n(?= {4})/);
      say('·', [fitted(text, narrower), ...commands].join('\n'));
    },
    warn: (message) => say(paint(terminal, 'yellow', '!'), fitted(message, narrower)),
    text: (lines) => terminal.write(`${fitted(lines, terminal)}\n`),
  };
}

/**
 * Shows a spinner during each stage. Stages may overlap, but a terminal has room for one spinner, which shows the
 * newest stage. The caller loads `ora` only if there is a terminal.
 */
export function spinnerReporter(terminal: Terminal, ora: (text: string) => Ora): Reporter {
  const lines = lineReporter(terminal);
  const running: Ora[] = [];
  const between = (print: () => void) => {
    // Clear the spinner first, or its next frame would overwrite the printed line.
    running.at(-1)?.clear();
    print();
    running.at(-1)?.render();
  };
  return {
    stage: (title) => {
      running.at(-1)?.stop();
      const toText = (detail?: string) => escapeControls(withDetail(title, detail), terminal);
      const spinner = ora(toText()).start();
      running.push(spinner);
      const end = (how?: 'succeed' | 'fail') => (detail?: string) => {
        running.at(-1)?.stop();
        if (running.includes(spinner)) running.splice(running.indexOf(spinner), 1);
        if (how !== undefined) spinner[how](toText(detail));
        running.at(-1)?.start();
      };
      return {
        update: (detail) => {
          spinner.text = toText(detail);
        },
        done: end('succeed'),
        dismiss: end(),
        failed: end('fail'),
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
