import { execFileSync } from 'node:child_process';
import type { Rng } from '../simulation/sim/rng.ts';

/** A shell that runs one of these pieces creates the file `ran`. */
const PIECES = [
  ...[
    '`touch ran`',
    '$(touch ran)',
    ';touch ran;',
    '\ntouch ran\n',
    "';touch ran;'",
    '";touch ran;"',
    '&touch ran',
  ],
  ...['`', "'", '"', '\\', '$', "$'", ' ', '  ', '\t', '\r', '*', '~', '#', '!', '|', '=', '1', 'é', '日本'],
  ...[
    '\u001b]0;title\u0007',
    '\u001b[2J',
    '\u009b2J',
    '\u202e',
    '\u2028',
    '\u007f',
    '<script>',
    '](x)',
    '\\140',
  ],
];

/** Draws a name that is valid for a file. */
export function drawOddName(rng: Rng): string {
  return `n${Array.from({ length: rng.between(1, 6) }, () => PIECES[rng.below(PIECES.length)]).join('')}`;
}

/** Matches a character that acts on a terminal. */
export const CONTROL = /(?![\t\n]|\r\n)[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/u;

/** Pastes each command into a shell, and returns the arguments that vlog-dr receives from it. */
export function paste(commands: readonly string[], cwd: string, shell = 'bash'): string[][] {
  const script = commands.map((command) => command.replace(/^vlog-dr/, 'show')).join('\n');
  const input = `show() { printf '%s\\0' "$@" END; }\n${script}\n`;
  const printed = execFileSync(shell, [], { cwd, input, encoding: 'utf8' });
  return printed
    .split('END\0')
    .slice(0, -1)
    .map((line) => line.split('\0').slice(0, -1));
}
