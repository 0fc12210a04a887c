import { type Options, toFlag } from '../cli/options.ts';
import { type Invocation, parseCommandLine, runInvocation } from '../cli/program.ts';
import { assessAny } from '../commands/assess/command.ts';
import { describeSavedPlan } from '../commands/runs/command.ts';
import type { App } from '../commands/shared/app.ts';
import { type AnyPlan, decodePlanFile, findRun, loadKind } from '../commands/shared/savedPlans.ts';
import type { SeveralLogsResult } from '../commands/shared/severalLogsPlan.ts';
import { shellText } from '../core/commandLine.ts';
import type { ExitCode } from '../core/errorCatalogue.ts';
import { ignoreDrError, ignorePortError } from '../core/errors.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { parseMoment } from '../core/moment.ts';
import type { AnyConnection } from '../engines/clusters/connection.ts';
import { inspectDownMembers } from '../engines/metastore/downMembers.ts';
import { resolveRelativeTime } from '../engines/native/restore/cuts.ts';
import { toAbsoluteTime } from '../engines/restate/moments/relativeTime.ts';
import { findRequirements } from '../plans/requirements.ts';
import { type Prompter, type Reporter, withMethods } from '../system/ports.ts';
import type { Outcome, Planned, Runner } from './context.ts';
import { playbookCommands } from './library.ts';

/** The flags that select a cluster. They are passed on to every command that a playbook runs. */
const CHOOSING = [
  'config',
  'cluster',
  'stateDir',
  'chainCache',
  'repository',
  'metastore',
  'requestTimeout',
  'tokenFile',
] as const;

export interface CliRunner extends Runner {
  /** Asks a question before any step has begun, so the cached assessment stays valid. */
  readonly ask: Prompter['guided'];
  /** Runs `work`, and discards the cached assessment because `work` may change the cluster. */
  anew<T>(work: () => Promise<T>): Promise<T>;
  /** Runs another command in place of this one, and returns its exit code. */
  pass(command: readonly string[]): Promise<ExitCode>;
}

/** The fields of a command's JSON that a playbook uses. */
interface Result extends Pick<Outcome, 'restartFaults'> {
  readonly runId?: unknown;
  readonly kind?: unknown;
  readonly results?: readonly SeveralLogsResult[];
}

const PAUSE_MS = 2_000;
const LOOK_HOLDS_MS = 60_000;

/**
 * Lets the playbook engine run the tool's commands, through the same parser, plan flow and consents as the
 * command line.
 */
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
  // Each use gets new connections, because an old connection might not show what a recovery has changed.
  const connected = async <T>(use: (connection: AnyConnection, inner: App) => Promise<T>): Promise<T> => {
    const inner = await app.within(invocationOf(['assess']).values, {});
    return await inner.app
      .connectAny()
      .then((connection) => use(connection, inner.app))
      .finally(inner.cleanUp);
  };
  // The last assessment is cached until an action runs or a minute passes, because assessing a thousand logs
  // takes seconds.
  let seen: { readonly at: number; readonly assessment: Promise<Assessment> } | undefined;
  const anew = <T>(work: () => Promise<T>): Promise<T> => {
    seen = undefined;
    return work().finally(() => {
      seen = undefined;
    });
  };
  const { prompter } = app;
  const hasAnswers = options.forCommand('playbook run').has('answers');
  const reporter = withoutRepetition(app.reporter);
  const runCommand = async (
    command: readonly string[],
    difference: Partial<App> = {},
    onDocument?: (document: object) => void,
  ): Promise<Outcome> => {
    const invocation = invocationOf(command);
    let ran: Omit<Outcome, 'exit'> = { text: '' };
    const out: App['out'] = {
      ...app.out,
      // The command's own advice is dropped, because the playbook says what comes next.
      result: (document, text) => {
        onResult?.(document);
        onDocument?.(document);
        // The first text is the longest.
        const [all = ''] = [text()].flat();
        const { runId, restartFaults, kind, results } = document as Result;
        const failed =
          kind === 'several-logs' ? (results ?? []).filter((one) => one.outcome === 'failed') : [];
        ran = {
          text: all.trimEnd(),
          ...(typeof runId === 'string' && { runId }),
          ...(restartFaults && { restartFaults }),
          ...(failed.length > 0 && { failedLogs: failed.map(({ logId }) => logId) }),
        };
      },
    };
    const flags = { ...app.flags, json: false, yes: false };
    const inner = await app.within(invocation.values, {
      out,
      flags,
      reporter,
      prompter,
      isLed: true,
      isAttended: !hasAnswers && prompter.interactive && !app.flags.yes,
      ...difference,
    });
    const exit = await runInvocation(inner.app, invocation).finally(inner.cleanUp);
    return { exit, ...ran };
  };
  return {
    // The operator may have changed the cluster while a step's question was open.
    prompter: { ...app.prompter, guided: (question) => anew(() => prompter.guided(question)) },
    ask: (question) => prompter.guided(question),
    anew,
    say: (text) => reporter.text(text),
    observe: () => {
      const now = app.clock.now();
      if (seen === undefined || now - seen.at > LOOK_HOLDS_MS)
        seen = { at: now, assessment: connected(assessAny) };
      return seen.assessment;
    },
    toAbsoluteTime: async (text) => {
      if (parseMoment(text) === undefined) return text;
      return await connected(async (connection) =>
        connection.engine === 'restate'
          ? toAbsoluteTime({ ...connection, reporter }, text)
          : resolveRelativeTime(connection.cluster, text),
      );
    },
    findFile: async (name) => ({ path: app.absolute(name), exists: await app.exists(name) }),
    inspectDownMembers: async () => {
      const inspect = () =>
        connected(async (connection, inner) => {
          const admin = await (connection.engine === 'native'
            ? inner.openMetaStoreAdmin(connection.config)
            : inner.openRegisterStoreAdmin(connection.config));
          return admin && inspectDownMembers(admin);
        });
      return (await ignoreDrError(() => ignorePortError(inspect))) ?? [];
    },
    pause: () => anew(() => app.clock.sleep(PAUSE_MS, app.signal)),
    plans: playbookCommands(app.commandTable).plans,
    commandLine: (command) => shellText(['vlog-dr', ...command, ...chosen]),
    run: (command) => anew(() => runCommand(command)),
    plan: async (command) => {
      const { stateDir } = await app.anyConfig();
      await app.proveWritable(`${stateDir}/plans`);
      const file = `${stateDir}/plans/${app.random.ulid()}.json`;
      let shown: Pick<Planned, 'refusal'> = {};
      const { text } = await runCommand([...command, '--plan-out', file], {}, (document) => {
        shown = document;
      });
      const { plan } = decodePlanFile(file, await app.readJsonText(file));
      return { ...(await toPlanned(plan, file, text)), refusal: shown.refusal };
    },
    savedPlan: (file) =>
      ignoreDrError(async () => {
        const saved = decodePlanFile(file, await app.readJsonText(file));
        return await toPlanned(saved.plan, file, await describeSavedPlan(saved, app.out));
      }),
    apply: (file, typed) =>
      anew(() =>
        runCommand(['apply', file], {
          prompter: { ...prompter, interactive: true, typed },
          isPlanShown: true,
        }),
      ),
    findRun: (planId) => findRun(app, planId),
    pass: (command) => runInvocation(app, invocationOf(command, [])),
    resume: (runId) => anew(() => runCommand(['runs', 'resume', runId])),
  };
}

async function toPlanned(plan: AnyPlan, file: string, text: string): Promise<Planned> {
  const kind = await loadKind(plan);
  return { plan, requirements: findRequirements(kind, plan), summary: kind.summarize?.(plan), file, text };
}

/** A step plans several times, and each plan has the same stages and warnings. */
function withoutRepetition(reporter: Reporter): Reporter {
  const shown = new Set<string>();
  const isNew = (text: string): boolean => shown.size < shown.add(text).size;
  return withMethods(reporter, {
    warn: (text) => {
      if (isNew(text)) reporter.warn(text);
    },
    stage: (title) => {
      const stage = reporter.stage(title);
      return isNew(title) ? stage : { ...stage, done: stage.dismiss ?? stage.done };
    },
  });
}
