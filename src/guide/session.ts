import { readIncident } from '../commands/runs/incident.ts';
import type { App } from '../commands/shared/app.ts';
import { clusterIdIn } from '../config/config.ts';
import { decodeJson } from '../core/codec/chain.ts';
import { toJson } from '../core/codec/common.ts';
import { DrError, ignoreDrError, refusal } from '../core/errors.ts';
import { effectsText } from '../plans/effects.ts';
import { encodeRunResult, type RunResult } from '../plans/runResult.ts';
import type { JournalRecord } from '../runs/journal.ts';
import type { OpenRun } from '../runs/store.ts';
import { hasBegun } from './applyPlanned.ts';
import { askFor, decide } from './ask.ts';
import { unmet } from './conditions.ts';
import { type Context, gatherInput, Navigation } from './context.ts';
import type { Step } from './format.ts';
import { type Commands, ruleProblems } from './parse.ts';
import {
  listEvents,
  type PlaybookEvent,
  type PlaybookRun,
  Progress,
  playbookRunSchema,
  stepEvents,
} from './progress.ts';
import { manual, run, type StepEnd } from './run.ts';
import { describeServiceBack } from './states.ts';
import { INCOMPLETE, leftOutText, listRemaining, paragraph, stepHead, wouldStopText } from './text.ts';

type Session = Pick<Context, 'runner' | 'playbook' | 'playbooks' | 'options'>;

/** Runs a playbook from its beginning, under a journal of its own. */
export async function beginPlaybook(app: App, session: Session): Promise<Ended> {
  const { playbook, options } = session;
  if (options.dryRun) {
    const progress = new Progress(playbook);
    return walk({ ...session, progress, record: async (_, make) => progress.add(await make()) });
  }
  const config = await app.anyConfig();
  const saved: PlaybookRun = { schemaVersion: 1, playbook };
  const cluster = { id: clusterIdIn(config) ?? 'unknown', name: config.cluster.name };
  const run = await app
    .playbookRuns(config)
    .open({ command: runCommand(playbook.id), cluster }, toJson(saved, 2));
  return walkJournaled(app, session, run, []);
}

/** The playbook that a run was begun with, by any release. Throws `E_BAD_JOURNAL` or `E_UNKNOWN_VERSION`. */
export function loadRun(runId: string, planJson: string): PlaybookRun {
  const saved = decodeJson(playbookRunSchema.loose(), planJson);
  if (saved.ok) return saved.value;
  throw new DrError(saved.isUnknownVersion ? 'E_UNKNOWN_VERSION' : 'E_BAD_JOURNAL', {
    message:
      `Cannot read the saved playbook of run ${runId}: ` +
      `${saved.problem} The steps that were applied stay applied; nothing was changed now.`,
    context: { runId },
  });
}

/**
 * Like `loadRun`, but refuses a run that this release would not continue as it was begun. It would ignore a saved
 * option, and would skip a step whose condition names an unknown finding.
 */
export function loadRunToResume(runId: string, planJson: string, commands: Commands): PlaybookRun {
  const saved = loadRun(runId, planJson);
  if (playbookRunSchema.safeParse(saved).success && ruleProblems(saved.playbook, commands).length === 0)
    return saved;
  throw refusal('E_UNKNOWN_VERSION', {
    message:
      `Run ${runId} was begun by another version of vlog-dr, and uses an option, a command or a finding that this ` +
      'version does not have. Its completed steps remain in effect.',
    hint: 'Finish it with that version, or run `vlog-dr guide`, which starts from the present state of the cluster.',
    context: { runId },
  });
}

/** The events of a run, oldest first. Actions that began but did not finish are not included. */
export function eventsIn(records: readonly JournalRecord[]): PlaybookEvent[] {
  return listEvents(records).map(({ event }) => event);
}

/** Continues a run at the point where its journal, `records`, ends. */
export async function walkJournaled(
  app: App,
  session: Session,
  run: OpenRun,
  records: readonly JournalRecord[],
): Promise<Ended> {
  const { runId, journal } = run;
  const progress = new Progress(session.playbook, eventsIn(records));
  // Step names must be unique within a journal, even across resumes.
  let count = new Set(records.flatMap((record) => (record.type === 'begin' ? [record.step] : []))).size;
  const record: Context['record'] = async (label, make) => {
    count += 1;
    return progress.add(await journal.step(`${count} ${label}`, make, neverTwice));
  };
  // The first outcome counts: the end of the walk, its failure, or an interrupt.
  let finished: Promise<void> | undefined;
  const finish: OpenRun['finish'] = (...ending) => (finished ??= run.finish(...ending));
  const tellOpen = () =>
    app.reporter.warn(
      `The playbook is unfinished. \`vlog-dr playbook resume ${runId}\` continues at the same step.`,
    );
  app.defer(async () => {
    if (finished === undefined) tellOpen();
    await finish('interrupted');
  });
  try {
    const ended = await walk({ ...session, progress, record, runId });
    const result = await ignoreDrError(() => summarizeEnd(session, ended));
    await finish('done', result && encodeRunResult(result));
    return { ...ended, runId };
  } catch (error) {
    // However the operator stops, throw the same error, which says how to resume.
    const isStopped =
      error instanceof Navigation || (error instanceof DrError && error.code === 'E_INTERRUPTED');
    if (!isStopped) tellOpen();
    await finish(isStopped ? 'interrupted' : 'failed');
    const hasApplied = progress.events.some((event) => event.type === 'ran' && event.runId !== undefined);
    if (hasApplied) await showEffects(app, session, runId);
    if (!isStopped) throw hasApplied ? withEarlierSteps(error) : error;
    throw new DrError('E_INTERRUPTED', {
      message: 'The playbook is paused. Completed steps remain in effect.',
      hint: `\`vlog-dr playbook resume ${runId}\` continues at the same step.`,
      context: { runId },
    });
  }
}

async function showEffects(app: App, { runner }: Session, runId: string): Promise<void> {
  const incident = await ignoreDrError(() => readIncident(app, runId, 'own runs'));
  const rows = incident === undefined ? [] : effectsText(incident.effects);
  if (rows.length > 0) runner.say(['The completed steps had these effects:', ...rows].join('\n'));
}

/** "Nothing was changed" is true only of the step that has failed. */
function withEarlierSteps(error: unknown): unknown {
  if (!(error instanceof DrError) || error.problem === error.message) return error;
  const { code, problem: message, hint, context } = error;
  return new DrError(code, {
    message,
    effect: 'The completed steps remain in effect.',
    hint,
    context,
    cause: error,
  });
}

/** The state at the end of a playbook, for the report of its incident. */
async function summarizeEnd({ runner, playbook, options }: Session, { events }: Ended): Promise<RunResult> {
  const assessment = await runner.observe();
  const findings = listRemaining(assessment.findings);
  const incomplete = playbook.steps.flatMap(({ id, title }) =>
    stepEvents(events, 'finished', id).flatMap(({ outcome }) =>
      outcome === 'incomplete' ? `This step is incomplete: ${title}.` : [],
    ),
  );
  const isRecovery = playbook.severity === 'critical' && options.wasServing !== true;
  return {
    ...(isRecovery && { isServing: describeServiceBack(assessment) !== undefined }),
    remaining: [...incomplete, ...findings],
  };
}

function neverTwice(): never {
  throw new Error('a step of a playbook has a name that was used before');
}

export interface Ended {
  /** Absent for a dry run, which is not journaled. */
  readonly runId?: string;
  readonly outcome: 'done' | 'stopped by decision';
  /** If a decision ended the playbook, its description of the resulting state. */
  readonly because?: string;
  readonly events: readonly PlaybookEvent[];
}

/**
 * Runs a playbook from its current progress.
 *
 *   1. A finished step is never evaluated again.
 *   2. `when` is checked against a current assessment. If it does not hold, the step is skipped, and that is
 *      journaled. A step that has begun to change things continues regardless, because a half-done change can
 *      clear the very finding that called for it.
 *   3. The step runs. Each question and command is journaled before and after, so a process that dies at any
 *      point resumes at the same step: a plan without a run is made again, and a run is resumed.
 *   4. The step is journaled as finished, with its outcome.
 *
 * Throws `Navigation` with `stop` if the operator wants to continue later. Any other error leaves the step
 * open.
 */
export async function walk(context: Context): Promise<Ended> {
  const { playbook, progress } = context;
  while (progress.stopped === undefined) {
    const step = playbook.steps.find(({ id }) => !progress.isFinished(id));
    if (step === undefined) return { outcome: 'done', events: progress.events };
    try {
      await doStep(context, step);
    } catch (error) {
      if (!(error instanceof Navigation) || error.to === 'stop') throw error;
      await turnBack(context, step);
    }
  }
  return { outcome: 'stopped by decision', because: progress.stopped, events: progress.events };
}

async function doStep(context: Context, step: Step): Promise<void> {
  const { runner, progress, options, record } = context;
  const isInFull = options.dryRun || options.isVerbose === true;
  const reasons = step.when === undefined ? [] : unmet(step.when, await gatherInput(context, step.when));
  if (reasons.length > 0 && !(step.do === 'run' && (await hasBegun(context, step)))) {
    if (isInFull) runner.say(leftOutText(step));
    return await finish(context, step, { outcome: 'left out', because: reasons.join(' ') });
  }
  // Steps that do not apply get no number, so the total is not known in advance.
  const earlier = progress.events.filter(
    (event) => event.type === 'finished' && event.outcome !== 'left out',
  );
  if (followsRecovery(context, step)) await announceService(context);
  runner.say(stepHead(step, earlier.length + 1, isInFull));
  switch (step.do) {
    case 'decide': {
      const because = await decide(context, step);
      if (because === undefined) break;
      if (options.dryRun) {
        runner.say(wouldStopText(because));
        break;
      }
      await record(`stop ${step.id}`, async () => ({ type: 'stopped', step: step.id, because }));
      return;
    }
    case 'ask':
      await askFor(context, step);
      break;
    case 'manual':
      return await finish(context, step, { outcome: await manual(context, step) });
    case 'run':
      return await finish(context, step, await run(context, step));
  }
  await finish(context, step, { outcome: 'done' });
}

/** Whether this is the first step after those that ended an outage. */
function followsRecovery({ playbook, progress, options }: Context, step: Step): boolean {
  if (options.dryRun || playbook.severity !== 'critical' || step.phase !== 'reconstitution') return false;
  if (options.wasServing === true) return false;
  const finished = progress.events.filter((event) => event.type === 'finished');
  const last = finished.findLast(({ outcome }) => outcome !== 'left out');
  return playbook.steps.some(({ id, phase }) => id === last?.step && phase === 'recovery');
}

async function announceService({ runner }: Context): Promise<void> {
  const text = describeServiceBack(await runner.observe());
  if (text !== undefined)
    runner.say(['', ...paragraph(`${text} The remaining steps check and protect the data.`, '')].join('\n'));
}

async function finish({ runner, record }: Context, step: Step, end: StepEnd): Promise<void> {
  const { outcome } = end;
  if (outcome === 'already so') runner.say('  Nothing to do: the cluster is already in this state.');
  if (outcome === 'incomplete') runner.say(INCOMPLETE);
  await record(`finish ${step.id}`, async () => ({ type: 'finished', step: step.id, ...end }));
}

/** Reopens the last question that may still be answered differently, and every step after it. */
async function turnBack({ progress, record }: Context, step: Step): Promise<void> {
  const to = progress.backFrom(step.id);
  if (to === undefined) throw new Error(`nothing before ${step.id} can be asked again`);
  await record(`back to ${to}`, async () => ({ type: 'back', to }));
}

/** The command under which the journal stores a run of this playbook. */
export function runCommand(playbookId: string): string {
  return `playbook run ${playbookId}`;
}
