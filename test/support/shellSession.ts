import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { runCli } from './cli.ts';
import { TmuxTerminal } from './tmux.ts';

const BIN = new URL('../../bin/vlog-dr.js', import.meta.url).pathname;
/** An open question begins with a question mark, which is replaced when the question has been answered. */
const QUESTION = /^\? Begin\?|to\s+apply:\s*$(?![\s\S]*\S)|^exit \d+$/m;
/** Many commands may run between two questions. */
const PATIENCE_MS = 480_000;

/** Runs shell scripts in a terminal, in an empty directory, as a reader of the tutorial would. */
export class ShellSession {
  readonly dir: string;

  private constructor(dir: string) {
    this.dir = dir;
  }

  static async open(): Promise<ShellSession> {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-'));
    await mkdir(join(dir, 'bin'));
    const launcher = `#!/bin/sh\nexec "${process.execPath}" "${BIN}" "$@"\n`;
    await writeFile(join(dir, 'bin/vlog-dr'), launcher, { mode: 0o755 });
    return new ShellSession(dir);
  }

  /**
   * Begins each playbook, and types the sandbox's name whenever a plan asks for it. Returns all that the
   * terminal has shown, with its colour codes. Throws if a command fails.
   */
  async run(script: string, columns = 100): Promise<string> {
    const file = join(this.dir, 'script');
    const prelude = `set -eo pipefail; cd "${this.dir}"; PATH="$PWD/bin:$PATH"; unset NO_COLOR`;
    await writeFile(file, `${prelude}\n${script}`);
    const env = { XDG_STATE_HOME: join(this.dir, 'state') };
    const terminal = await TmuxTerminal.start(`bash ${file}`, env, { columns, rows: 60 });
    try {
      await answerUntilExit(terminal);
      const text = await terminal.text();
      if (!/^exit 0$/m.test(text)) throw new Error(`The script failed:\n${text}`);
      return await terminal.colouredText();
    } finally {
      await terminal.close();
    }
  }

  /** Also stops the sandbox in `lab`, if a failed script has left it running. */
  async close(): Promise<void> {
    await runCli(['sandbox', 'down', '--dir', join(this.dir, 'lab')]);
    await rm(this.dir, { recursive: true, force: true });
  }
}

async function answerUntilExit(terminal: TmuxTerminal): Promise<void> {
  for (;;) {
    const screen = await terminal.shows(QUESTION, PATIENCE_MS);
    const [question = ''] = QUESTION.exec(screen) ?? [];
    if (question.startsWith('exit')) return;
    if (question.includes('apply')) await terminal.type('sandbox');
    else await terminal.press('Enter');
    // Otherwise the same question would be answered twice.
    while ((await terminal.screen()) === screen) await setTimeout(50);
  }
}
