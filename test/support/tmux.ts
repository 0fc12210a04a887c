import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { promisify } from 'node:util';

const run = promisify(execFile);

/** Guards against a hang and is not an expected duration. A test that times out should show the screen. */
const PATIENCE_MS = 180_000;

/** Runs a shell command in a terminal on a private tmux server. */
export class TmuxTerminal {
  readonly #socket = `vlog-dr-test-${randomBytes(6).toString('hex')}`;
  /** The position in the text of the question that `asks` has last waited for. */
  #lastQuestion = -1;

  static async start(
    command: string,
    env: Readonly<Record<string, string>> = {},
    { columns = 80, rows = 24 } = {},
  ): Promise<TmuxTerminal> {
    const terminal = new TmuxTerminal();
    const settings = { LANG: 'C.UTF-8', TERM: 'screen', ...env };
    const words = Object.entries(settings).map(([name, value]) => `${name}=${value}`);
    // The terminal stays open after the command exits, so that its final output can be read.
    const line = `env -u CI -u LC_ALL ${words.join(' ')} ${command}; echo "exit $?"; exec sleep 600`;
    await terminal.#tmux('-f', '/dev/null', 'new-session', '-d', '-x', `${columns}`, '-y', `${rows}`, line);
    return terminal;
  }

  /** Returns the screen and the scrollback, with wrapped lines joined. */
  async text(): Promise<string> {
    return await this.#tmux('capture-pane', '-p', '-J', '-S', '-2000');
  }

  /** Returns the screen and the scrollback as they are displayed, with the escape codes for their colours. */
  async colouredText(): Promise<string> {
    return await this.#tmux('capture-pane', '-p', '-e', '-S', '-2000');
  }

  async screen(): Promise<string> {
    return await this.#tmux('capture-pane', '-p');
  }

  /** Resolves with the screen once it matches `expected`. */
  shows(expected: RegExp, patienceMs = PATIENCE_MS): Promise<string> {
    return this.#until(expected, () => this.screen(), patienceMs);
  }

  /**
   * Resolves with the screen once a new question is open that matches `expected`. Use it before pressing keys,
   * because `shows` also matches an earlier question that is still on the screen.
   */
  async asks(expected: RegExp): Promise<string> {
    let start = -1;
    await this.#until(expected, async () => {
      const text = await this.text();
      start = `\n${text}`.lastIndexOf('\n? ');
      return start > this.#lastQuestion ? text.slice(start) : '';
    });
    this.#lastQuestion = start;
    return await this.screen();
  }

  async #until(expected: RegExp, read: () => Promise<string>, patienceMs = PATIENCE_MS): Promise<string> {
    for (const deadline = Date.now() + patienceMs; ; ) {
      const ended = /^exit \d+$/m.exec(await this.screen());
      const text = await read();
      if (expected.test(text)) return text;
      if (ended !== null || Date.now() > deadline)
        throw new Error(`${ended === null ? 'in vain' : 'ended without'} ${expected}:\n${await this.text()}`);
      await run('sleep', ['0.1']);
    }
  }

  /**
   * Presses keys by their tmux names, such as `Enter`, `Down` or `C-c`. Any other string is typed as text.
   */
  async press(...keys: readonly string[]): Promise<void> {
    for (const key of keys) await this.#tmux('send-keys', key);
  }

  /** Types a line and presses Enter. */
  async type(text: string): Promise<void> {
    await this.#tmux('send-keys', '-l', text);
    await this.press('Enter');
  }

  async close(): Promise<void> {
    await this.#tmux('kill-server').catch(() => '');
  }

  async #tmux(...args: readonly string[]): Promise<string> {
    const { stdout } = await run('tmux', ['-L', this.#socket, ...args]);
    return stdout;
  }
}
