import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../hosts/host.ts';
import type { TmuxTerminal } from '../tmux.ts';

/** What a person at the site knows about an incident, and can do about it. */
export interface Knowledge {
  /** True answers: a choice of a list, or a text to type. */
  readonly answers?: readonly (readonly [question: RegExp, answer: RegExp | string])[];
  /** Work outside the terminal. Each is done once, and only after the screen has asked for it. */
  readonly chores?: readonly (readonly [request: RegExp, work: (request: string) => Promise<unknown>])[];
  /** The consents that are justified. A request for any other fails the test. */
  readonly consents?: RegExp;
}

export interface Desk {
  /** Runs a command line in a terminal on the admin machine. */
  open(line: string): Promise<TmuxTerminal>;
  /** Pastes a block of commands into a root shell on a host. */
  paste(host: string, block: string): Promise<void>;
  untilFollowerIsHealthy(): Promise<void>;
}

const USUAL_ANSWERS: NonNullable<Knowledge['answers']> = [
  [/^If you have a snapshot/, ''],
  [/^Create keys that sign/, 'n'],
  [/^Begin\?/, /^Begin/],
  [/^\d+ playbooks fit/, /\(recommended\)/],
  [/^Is it done\?|effect is not visible/, /^Wait for it/],
  [/^What now\?/, /^Nothing/],
];
const MOST_ROUNDS = 6;
/** Guards against a hang, and is not an expected duration. */
const PATIENCE_MS = Number(process.env.SITE_PATIENCE ?? 300) * 1_000;
const POLL_MS = 200;

/** A person who sees only the terminal, answers truthfully, and does what the screen says. */
export class Operator {
  /** Everything that the terminals have shown. */
  transcript = '';
  readonly #desk: Desk;
  readonly #doneChores = new Set<unknown>();

  constructor(desk: Desk) {
    this.#desk = desk;
  }

  /** The playbooks that were begun, in order. */
  get playbooks(): string[] {
    return [...this.transcript.matchAll(/`vlog-dr playbook show ([a-z-]+)/g)].map(([, id]) => id);
  }

  guide(knowledge: Knowledge = {}): Promise<string> {
    return this.type('vlog-dr guide', knowledge);
  }

  /** Runs `guide` until it finds nothing wrong. If it has no playbook, the operator follows its advice. */
  async recover(knowledge: Knowledge = {}): Promise<void> {
    for (let round = 0; round < MOST_ROUNDS; round += 1) {
      const screen = await this.guide(knowledge);
      if (/^✓ What now\? Nothing/m.test(screen)) return;
      const advised = /(?:No playbook fits\.\s+Next:[^`]*|^Next:\s+(?=`vlog-dr playbook run))`([^`]+)`/m.exec(
        screen,
      )?.[1];
      // The site's follower is a service, which needs a moment to catch up after a long outage.
      if (/- ARCHIVE_(BEHIND|DAMAGED):/.test(screen) && screen.includes('No playbook fits')) {
        await this.#desk.untilFollowerIsHealthy();
        continue;
      }
      if (advised === undefined) continue;
      const applying = /^Next:\s+`([^`]+ --apply[^`]*)`/m.exec(await this.type(advised, knowledge))?.[1];
      if (applying !== undefined) await this.type(applying, knowledge);
    }
    throw new Error(`The site is not healthy after ${MOST_ROUNDS} rounds of the guide.`);
  }

  /** Attends to a command until it ends, and returns its screens. It must end with one of `exits`. */
  async type(line: string, knowledge: Knowledge = {}, exits = [0, 3]): Promise<string> {
    const terminal = await this.#desk.open(line);
    try {
      const screen = await this.#attend(terminal, knowledge);
      const exit = Number(/exit (\d+)$/.exec(screen)?.[1]);
      if (!exits.includes(exit)) throw new Error(`\`${line.split('\n')[0]}\` exited with ${exit}.`);
      return screen;
    } finally {
      this.transcript += `# ${line}\n${await read(terminal)}\n\n`;
      await terminal.close();
    }
  }

  async #attend(terminal: TmuxTerminal, knowledge: Knowledge): Promise<string> {
    let [previous, pasted] = ['', 0];
    for (const deadline = Date.now() + PATIENCE_MS; Date.now() < deadline; await sleep(POLL_MS)) {
      const screen = await read(terminal);
      // Text is complete once it has been seen twice.
      const blocks = listBlocks(screen).filter(({ block }) =>
        listBlocks(previous).some((one) => one.block === block),
      );
      for (; pasted < blocks.length; pasted += 1)
        await this.#desk.paste(blocks[pasted].host, blocks[pasted].block);
      await this.#doChores(screen, knowledge);
      if (/(^|\n)exit \d+$/.test(screen)) return screen;
      const start = `\n${screen}`.lastIndexOf('\n? ');
      if (start >= 0 && screen === previous) {
        await answer(terminal, oneLine(screen.slice(start + 2)), knowledge);
        const open = screen.slice(0, start + 2);
        await until(
          'the answer to be taken',
          async () => !(await read(terminal)).startsWith(open),
          PATIENCE_MS,
        );
      }
      previous = screen;
    }
    throw new Error('The command did not end.');
  }

  async #doChores(screen: string, { chores = [] }: Knowledge): Promise<void> {
    for (const [request, work] of chores) {
      const [text] = request.exec(oneLine(screen)) ?? [];
      if (text === undefined || this.#doneChores.has(work)) continue;
      this.#doneChores.add(work);
      await work(text);
    }
  }
}

export function oneLine(text: string): string {
  return text.replace(/\s+/g, ' ');
}

async function read(terminal: TmuxTerminal): Promise<string> {
  return (await terminal.text()).replace(/ +$/gm, '').trimEnd();
}

/** Finds the commands that the screen gives for a host. They are indented below a sentence that names it. */
function listBlocks(screen: string): { host: string; block: string }[] {
  const found = `${screen}\n`.matchAll(/On the host of (\w+)\b.*\n(?: {0,3}\S.*\n)*?((?: {4}.*\n)+)/g);
  return [...found].map(([, host, block]) => ({ host, block }));
}

async function answer(terminal: TmuxTerminal, question: string, knowledge: Knowledge): Promise<void> {
  const name = /Type the cluster's name, (\S+), to/.exec(question)?.[1];
  if (name !== undefined) return await terminal.type(name);
  const consent = /Type (.+?) to accept/.exec(question)?.[1];
  if (consent !== undefined && knowledge.consents?.test(consent)) return await terminal.type(consent);
  const known = [...(knowledge.answers ?? []), ...USUAL_ANSWERS].find(([asked]) => asked.test(question))?.[1];
  if (known === undefined) throw new Error(`The operator has no true answer to: ${question}`);
  await (typeof known === 'string' ? terminal.type(known) : choose(terminal, known));
}

async function choose(terminal: TmuxTerminal, wanted: RegExp): Promise<void> {
  const readCursor = async () => /^❯(.*)$/m.exec(await terminal.screen())?.[1].trim() ?? '';
  for (let key = 'Down'; ; ) {
    const current = await until('a list', readCursor);
    const isCheckbox = current.startsWith('◯');
    if (wanted.test(current.replace(/^◯ /, '')))
      return await terminal.press(...(isCheckbox ? ['Space'] : []), 'Enter');
    if (current.startsWith('x Stop')) key = 'Up';
    await terminal.press(key);
    await until(`a choice that matches ${wanted}`, async () => ![current, ''].includes(await readCursor()));
  }
}
