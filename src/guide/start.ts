import type { Declaring } from '../cli/declarations.ts';
import type { Options } from '../cli/options.ts';
import { describeReturn, readIncident } from '../commands/runs/incident.ts';
import type { App } from '../commands/shared/app.ts';
import { EXIT, type ExitCode } from '../core/errorCatalogue.ts';
import { usageError } from '../core/errors.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { INPUT_LIMITS } from '../core/limits.ts';
import { adviseAfterPlaybook } from './advice.ts';
import { answerKey } from './ask.ts';
import { assertFits, NO_ANSWERS } from './choose.ts';
import { holds } from './conditions.ts';
import type { Context } from './context.ts';
import type { Playbook, Step } from './format.ts';
import { playbookCommands } from './library.ts';
import { parseAnswers } from './parse.ts';
import { type PlaybookEvent, stepEvents } from './progress.ts';
import type { PlaybookRunResult } from './results.ts';
import { beginPlaybook, type Ended, loadRunToResume, walkJournaled } from './session.ts';
import { describeServiceBack } from './states.ts';
import { concludedText, introText, shortIntroText } from './text.ts';

type Given = Pick<Context, 'runner' | 'playbooks'>;

/** Runs a playbook from its beginning. Throws `E_PLAYBOOK_UNFIT` if it does not fit the cluster's state. */
export async function startPlaybook(
  app: App,
  options: Options<'playbook run'>,
  {
    runner,
    playbooks,
    playbook,
    isProposed = false,
  }: Given & { readonly playbook: Playbook; readonly isProposed?: boolean },
): Promise<ExitCode> {
  const answers = await answersFor(app, options, playbook);
  const assessment = await runner.observe();
  assertFits(playbook, assessment, playbooks);
  const wasServing = describeServiceBack(assessment) !== undefined;
  const dryRun = options.flag('dryRun');
  const { isVerbose } = app.out;
  runner.say(isVerbose || dryRun ? introText(playbook) : shortIntroText(playbook, isProposed));
  const request = { answers, yes: app.flags.yes, dryRun, isVerbose, wasServing };
  const result = await beginPlaybook(app, { runner, playbook, playbooks, options: request });
  return conclude(app, { runner, playbooks }, playbook, result, wasServing);
}

/** Resumes a run at the step where it stopped. */
export async function continuePlaybook(
  app: App,
  options: Options<Declaring<'answers'>>,
  { runner, playbooks, runId }: Given & { readonly runId: string },
): Promise<ExitCode> {
  const store = app.playbookRuns(await app.anyConfig());
  const { planJson } = await store.show(runId);
  const { playbook } = loadRunToResume(runId, planJson, playbookCommands(app.commandTable));
  const answers = await answersFor(app, options, playbook);
  const request = { answers, yes: app.flags.yes, dryRun: false, isVerbose: app.out.isVerbose };
  const { records } = await store.show(runId);
  const session = { runner, playbook, playbooks, options: request };
  const result = await walkJournaled(app, session, await store.resume(runId), records);
  return conclude(app, { runner, playbooks }, playbook, result);
}

/**
 * Reads the answers file. Answers for another playbook are rejected, because they would be misinterpreted.
 */
async function answersFor(app: App, options: Options<Declaring<'answers'>>, playbook: Playbook) {
  const file = options.text('answers');
  if (file === undefined) return undefined;
  const answers = parseAnswers(await app.readText(file, INPUT_LIMITS.yamlBytes), file);
  if (answers.playbook === playbook.id) return answers;
  throw usageError(`${file} contains answers for playbook ${answers.playbook}, not ${playbook.id}.`);
}

/**
 * Reports how a playbook run ended, and what is still wrong. Exit code 0 means that every step is complete
 * and the cluster is healthy.
 */
async function conclude(
  app: App,
  { runner, playbooks }: Given,
  playbook: Playbook,
  result: Ended,
  wasServing = false,
): Promise<ExitCode> {
  const assessment = await runner.observe();
  const { outcome, because, runId, events } = result;
  const isDry = runId === undefined;
  const document: PlaybookRunResult = {
    playbook: playbook.id,
    runId: runId ?? null,
    outcome,
    ...(because !== undefined && { because }),
    steps: playbook.steps.map((step) => {
      const told = stepResult(step, events);
      return isDry && told.outcome === 'done' ? { ...told, outcome: 'planned' } : told;
    }),
    answers: events
      .filter((event) => event.type === 'answer')
      .map((event) => ({ key: answerKey(event), value: event.value, by: event.by })),
    findings: assessment.findings,
  };
  const hasRecovered = !wasServing && outcome === 'done' && playbook.severity === 'critical';
  const incident = isDry ? undefined : await readIncident(app, runId, 'own runs');
  const service = hasRecovered ? describeServiceBack(assessment) : undefined;
  const text = concludedText(playbook, document, {
    afterwards: afterwardsNow(playbook, assessment),
    service: service && ((incident && describeReturn(incident)) ?? service),
    effects: incident?.effects,
    next: adviseAfterPlaybook(playbook, playbooks, assessment),
    isInFull: isDry || app.out.isVerbose,
  });
  app.out.result(document, () => text);
  // A dry run has succeeded, whatever the state of the cluster.
  if (isDry) return EXIT.done;
  const isComplete = outcome === 'done' && document.steps.every((step) => step.outcome !== 'incomplete');
  return isComplete && assessment.verdict === 'ok' ? EXIT.done : EXIT.attention;
}

function stepResult(
  { id, title }: Step,
  events: readonly PlaybookEvent[],
): PlaybookRunResult['steps'][number] {
  const [finished] = stepEvents(events, 'finished', id);
  const commands = stepEvents(events, 'ran', id).map(({ command, exit, runId }) => ({
    command,
    exit,
    ...(runId !== undefined && { runId }),
  }));
  const { outcome = 'not reached', because } = finished ?? {};
  return { step: id, title, outcome, ...(because !== undefined && { because }), commands };
}

/**
 * The follow-up tasks that apply to the cluster's current state, so that the operator is not told to recover
 * something intact.
 */
export function afterwardsNow({ afterwards = [] }: Playbook, assessment: Assessment): string[] {
  return afterwards.flatMap((one) => {
    if (typeof one === 'string') return [one];
    return holds(one.when, { assessment, ...NO_ANSWERS }) ? [one.text] : [];
  });
}
