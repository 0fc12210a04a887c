import { fitted } from '../cli/terminal/terminal.ts';
import { DrError } from '../core/errors.ts';
import type { GuidedQuestion, Prompter, Reporter } from '../system/ports.ts';

const SMALLEST_SCREEN = 10;
/** The rows reserved for a command's stages, which are printed while no prompt is possible. */
const ROWS_OF_A_COMMAND = 6;

/**
 * A pager: no output scrolls off the screen before the operator has pressed a key below it. Lines that do not
 * fit wait for the next `read`. If the screen size is unknown, everything is written at once.
 */
export class Pages {
  /** A reporter whose output is counted and paged. */
  readonly reporter: Reporter;
  readonly #inner: Reporter;
  readonly #prompter: Prompter;
  readonly #waiting: string[] = [];
  /** Rows written since the last key. */
  #used = 0;

  constructor(reporter: Reporter, prompter: Prompter) {
    this.#inner = reporter;
    this.#prompter = prompter;
    const say = (text: string) => this.say(text);
    const stage: Reporter['stage'] = (title) => {
      this.#used += 1;
      return reporter.stage(title);
    };
    // A note may hold commands that the running step waits for, so it is neither delayed nor wrapped here.
    const note = (text: string) => {
      this.showRest();
      this.#used += this.#linesOf(text).length;
      reporter.note(text);
    };
    this.reporter = { stage, note, text: say, warn: (text) => say(`! ${text}`) };
  }

  say(text: string): void {
    this.#waiting.push(...this.#linesOf(text));
    this.#show();
  }

  /**
   * Resolves when all waiting lines have been shown, and `next` fits on the screen below the unread lines.
   */
  async read(next: string | number = ROWS_OF_A_COMMAND): Promise<void> {
    const rows = typeof next === 'number' ? next : this.#linesOf(next).length;
    while (this.#waiting.length > 0 || (this.#used > 0 && this.#used + rows > this.#room)) {
      await this.#key();
      this.#used = 0;
      this.#show();
    }
  }

  /** Makes room for a question and asks it. The answer also counts as a key press. */
  async ask(question: GuidedQuestion): ReturnType<Prompter['guided']> {
    await this.read(this.#rowsOf(question));
    const reply = await this.#prompter.guided(question);
    this.#used = 0;
    return reply;
  }

  /** Writes the waiting lines at once, for when no further prompt is possible. */
  showRest(): void {
    if (this.#waiting.length > 0) this.#inner.text(this.#waiting.splice(0).join('\n'));
  }

  #rowsOf({ message, choices = [] }: GuidedQuestion): number {
    const heights = choices.map(({ consequence = '' }) => this.#linesOf(consequence).length);
    // The list also shows three standard choices. Below the list are an empty line, the selected choice's
    // consequence and a key hint.
    const list = choices.length === 0 ? 1 : Math.min(10, choices.length + 3) + Math.max(...heights) + 3;
    return this.#linesOf(message).length + list;
  }

  /** The usable rows. The last row is reserved for the cursor. */
  get #room(): number {
    const rows = this.#prompter.screen?.()?.rows ?? Number.POSITIVE_INFINITY;
    return Math.max(SMALLEST_SCREEN, rows) - 1;
  }

  #linesOf(text: string): string[] {
    const columns = this.#prompter.screen?.()?.columns;
    return (columns === undefined ? text : fitted(text, { isTerminal: true, columns })).split('\n');
  }

  #show(): void {
    // One row is reserved for the prompt to continue.
    const lines = this.#waiting.splice(0, Math.max(0, this.#room - 1 - this.#used));
    if (lines.length === 0) return;
    this.#used += lines.length;
    this.#inner.text(lines.join('\n'));
  }

  async #key(): Promise<void> {
    try {
      await this.#prompter.text({ message: 'Press Enter to continue', flag: '--answers FILE' });
    } catch (error) {
      if (!(error instanceof DrError && error.code === 'E_INTERRUPTED')) throw error;
      throw new DrError('E_INTERRUPTED', {
        message: 'The playbook was stopped while it was showing text. Completed steps remain in effect.',
        hint: 'Run `vlog-dr guide` to resume.',
      });
    }
  }
}
