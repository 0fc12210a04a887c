import { type Options, toFlag } from '../cli/options.ts';
import { type Invocation, parseCommandLine, runInvocation } from '../cli/program.ts';
import { shellText } from '../core/commandLine.ts';
import type { ExitCode } from '../core/errorCatalogue.ts';
import { DrError } from '../core/errors.ts';
import type { Prompter } from '../system/ports.ts';
import type { App } from '../verbs/app.ts';
import { assessAny } from '../verbs/assess/command.ts';
import type { Assessment } from '../verbs/assess/result.ts';
import { describeSavedPlan } from '../verbs/runs/command.ts';
import { decodePlanFile, findRun } from '../verbs/runs/savedPlans.ts';
import type { Outcome, Planned, Runner } from './context.ts';
import { playbookCommands } from './library.ts';
import { Pages } from './pages.ts';

/** Flags by which a cluster is chosen: given on to every command that a playbook runs. */
const CHOOSING = [
  'config',
  'cluster',
  'stateDir',
  'chainCache',
  'repository',
  'metastore',
  'requestTimeout',
  'tokenFile',
];

export interface CliRunner extends Runner {
  /** A question before anything has begun: what was seen still holds. */
  readonly ask: Prompter['guided'];
  /** What was seen before this does not hold after it. */
  anew<T>(work: () => Promise<T>): Promise<T>;
  /** Another command in the place of this one: its result is the result. */
  pass(command: readonly string[]): Promise<ExitCode>;
}

const PAUSE_MS = 2_000;
const LOOK_HOLDS_MS = 60_000;

/** The commands of the tool as the engine of playbooks uses them: through the same parser, plan flow and consents. */
export function createRunner(app: App, options: Options, onResult?: (document: object) => void): CliRunner {
  const chosen = CHOOSING.flatMap((name) => {
    const value = options.text(name);
    return value === undefined ? [] : [toFlag(name), value];
  });
  const invocationOf = (command: readonly string[], flags: readonly string[] = chosen): Invocation<App> => {
    const { invocation } = parseCommandLine(app.commandTable, [...command, ...flags], {
      version: app.version,
      columns: 80,
    });
    if (invocation === undefined) throw new Error(`${command.join(' ')} is not a command to run`);
    return invocation;
  };
  // What was seen last, until something is done or a minute has passed: with a thousand logs a look takes seconds.
  let seen: { readonly at: number; readonly assessment: Promise<Assessment> } | undefined;
  const anew = <T>(work: () => Promise<T>): Promise<T> => {
    seen = undefined;
    return work().finally(() => {
      seen = undefined;
    });
  };
  // Whoever has answered beforehand is not asked whether to go on.
  const { screen, ...prompter } = app.prompter;
  const isRead = screen !== undefined && options.text('answers') === undefined;
  const pages = new Pages(app.reporter, isRead ? app.prompter : prompter);
  app.defer(async () => pages.showRest());
  const runCommand = async (command: readonly string[], difference: Partial<App> = {}): Promise<Outcome> => {
    const invocation = invocationOf(command);
    let ran: Omit<Outcome, 'exit'> = { text: '' };
    const out: App['out'] = {
      ...app.out,
      // The command's own advice is dropped, because the playbook says what comes next.
      result: (document, text) => {
        onResult?.(document);
        // What scrolls here is read a page at a time: all of it is shown.
        const [all = ''] = [text()].flat();
        const { runId } = document as { readonly runId?: unknown };
        ran = { text: all.trimEnd(), ...(typeof runId === 'string' && { runId }) };
      },
    };
    const flags = { ...app.flags, json: false, yes: false };
    await pages.read();
    const inner = await app.within(invocation.values, {
      out,
      flags,
      reporter: pages.reporter,
      prompter: app.prompter,
      isLed: true,
      ...difference,
    });
    try {
      const exit = await runInvocation(inner.app, invocation);
      return { exit, ...ran };
    } finally {
      await inner.cleanUp();
    }
  };
  return {
    // Who was asked in a step may have done what it is about.
    prompter: { ...app.prompter, guided: (question) => anew(() => pages.ask(question)) },
    ask: (question) => pages.ask(question),
    anew,
    say: (text) => pages.say(text),
    read: (next) => pages.read(next),
    observe: () => {
      const now = app.clock.now();
      if (seen === undefined || now - seen.at > LOOK_HOLDS_MS)
        seen = { at: now, assessment: observe(app, invocationOf(['assess'])) };
      return seen.assessment;
    },
    findFile: async (name) => ({ path: app.absolute(name), exists: await app.exists(name) }),
    pause: () => anew(() => app.clock.sleep(PAUSE_MS, app.signal)),
    plans: playbookCommands(app.commandTable).plans,
    commandLine: (command) => shellText(['vlog-dr', ...command, ...chosen]),
    run: (command) => anew(() => runCommand(command)),
    plan: async (command) => {
      const { stateDir } = await app.anyConfig();
      await app.proveWritable(`${stateDir}/plans`);
      const file = `${stateDir}/plans/${app.random.ulid()}.json`;
      // The engine itself says where the plan is, with the line that applies it.
      const reporter = { ...pages.reporter, note: () => {} };
      const { text } = await runCommand([...command, '--plan-out', file], { reporter });
      return { plan: decodePlanFile(file, await app.readText(file)).plan, file, text };
    },
    savedPlan: (file) => readSavedPlan(app, file),
    apply: (file, confirm) => {
      const prompter = { ...app.prompter, interactive: true, typed: confirm };
      return anew(() => runCommand(['apply', file], { prompter }));
    },
    findRun: (planId) => findRun(app, planId),
    pass: (command) => runInvocation(app, invocationOf(command, [])),
    resume: (runId) => anew(() => runCommand(['runs', 'resume', runId])),
  };
}

/** With connections of its own: what a recovery changed must not be seen through an old one. */
async function observe(app: App, { values }: Invocation<App>): Promise<Assessment> {
  const inner = await app.within(values, {});
  try {
    return await assessAny(await inner.app.connectAny());
  } finally {
    await inner.cleanUp();
  }
}

async function readSavedPlan(app: App, file: string): Promise<Planned | undefined> {
  try {
    const saved = decodePlanFile(file, await app.readText(file));
    return { plan: saved.plan, file, text: await describeSavedPlan(saved, app.out) };
  } catch (error) {
    if (error instanceof DrError) return undefined;
    throw error;
  }
}
