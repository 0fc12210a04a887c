import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { Reader } from '../../../support/browser.ts';
import { describeWith, requireProgram } from '../../../support/programs.ts';
import { ShellSession } from '../../../support/shellSession.ts';
import { drawTerminal } from '../../../support/terminalPicture.ts';

/**
 * Makes the README's pictures from a real recovery. The test fails if their wording has changed, and
 * `npm run pictures` then saves the new pictures together with their wording.
 */

const PICTURES = new URL('../../../../docs/pictures', import.meta.url).pathname;
const COLUMNS = 100;

const DISASTER = `
vlog-dr sandbox up --dir lab
cd lab
vlog-dr sandbox load --dir . --entries 400 --reconfigure-every 100
vlog-dr sandbox kill s1 s2 --dir .
vlog-dr sandbox lose-metastore --dir .
vlog-dr assess --html assess.html || [ $? = 3 ]
`;

const RECOVERY = `
cd lab
enter() { printf '\\033[1m$ %s\\033[0m\\n' "$*"; "$@"; }
enter vlog-dr rebuild-metastore --from-loglets --apply
echo
enter vlog-dr verify --acked acked.jsonl
`;

/** Masks the ids, times, ports and paths, which differ between runs. All of them contain a digit or a slash. */
function toWording(text: string): string {
  const words = stripVTControlCharacters(text).trim().split(/\s+/);
  const masked = words.map((word) => (/[\d/]|^m?s\W*$|^[a-f]{8}\W*$/.test(word) ? '#' : word)).join(' ');
  return `${masked.replaceAll('. ', '.\n')}\n`;
}

describeWith(['tmux', 'chromium'], 'the pictures in the README', () => {
  test('show what a recovery prints today', async () => {
    const session = await ShellSession.open();
    onTestFinished(() => session.close());
    await session.run(DISASTER);
    const terminal = (await session.run(RECOVERY, COLUMNS)).replace(/\nexit 0\s*$/, '');

    const reader = await Reader.open(requireProgram('chromium') ?? '');
    onTestFinished(() => reader.close());
    const html = await readFile(join(session.dir, 'lab/assess.html'), 'utf8');
    const page = await reader.photograph(html, { width: 1_000, last: 'h2:text("What to do next") + p' });

    await expect(toWording(terminal)).toMatchFileSnapshot('wording/recovery.txt');
    await expect(toWording(page.text)).toMatchFileSnapshot('wording/assess.txt');
    if (process.env.SAVE_PICTURES !== '1') return;
    await mkdir(PICTURES, { recursive: true });
    await writeFile(join(PICTURES, 'recovery.svg'), drawTerminal(terminal, COLUMNS));
    await writeFile(join(PICTURES, 'assess.png'), page.png);
  });
});
