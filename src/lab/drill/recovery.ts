import { join } from 'node:path';
import { Options } from '../../cli/options.ts';
import { unattendedPrompter } from '../../cli/terminal/prompter.ts';
import { readFinalVerdict } from '../../commands/rebuild-metastore/restate/calculatedEnds.ts';
import type { App } from '../../commands/shared/app.ts';
import { type AnyPlan, decodePlanFile } from '../../commands/shared/savedPlans.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { NO_ANSWERS } from '../../guide/choose.ts';
import { createRunner } from '../../guide/commandRunner.ts';
import { unmet } from '../../guide/conditions.ts';
import type { Runner } from '../../guide/context.ts';
import { findPlaybook, loadPlaybooks } from '../../guide/library.ts';
import type { AnswersFile } from '../../guide/progress.ts';
import { beginPlaybook } from '../../guide/session.ts';
import { silentReporter } from '../../system/ports.ts';
import { pollUntil } from '../../system/retry.ts';
import { paths } from '../sandbox/layout.ts';
import type { DrillStage, Operator, ScenarioOn } from './scenario.ts';

export async function findOperator(stage: DrillStage, id: string): Promise<Operator> {
  const values = { config: paths.config(stage.request.dir), input: false };
  const difference: Partial<App> = {
    flags: { json: false, yes: true },
    reporter: silentReporter,
    prompter: unattendedPrompter,
  };
  const { app } = await stage.app.within(values, difference, { alone: true });
  const options = new Options<'playbook run'>(values);
  const known = await loadPlaybooks(app, options);
  const { playbook } = findPlaybook(known, id);
  const results: object[] = [];
  const runner = createRunner(app, options, (document) => results.push(document));
  return { app, runner, results, playbook, playbooks: known.map((one) => one.playbook) };
}

/**
 * Plans and applies one command as an operator would. Scenarios use it to set up the history before a
 * disaster.
 */
export async function operate({ runner }: Operator, ...command: string[]): Promise<void> {
  const { file } = await runner.plan(command);
  await runner.apply(file, async () => true);
}

const POLL_MS = 200;
const DETECT_MS = 120_000;

/** Repeats the assessment until it shows the disaster, that is, until the playbook's conditions are met. */
export async function detect({ app }: DrillStage, { runner, playbook }: Operator): Promise<Assessment> {
  const listUnmet = (assessment: Assessment) => unmet(playbook.appliesWhen, { assessment, ...NO_ANSWERS });
  const observe = async (earlier: number): Promise<Assessment> => {
    // The runner would return its cached assessment.
    if (earlier > 0) await runner.anew(async () => {});
    return await runner.observe();
  };
  const schedule = { forMs: DETECT_MS, everyMs: POLL_MS, signal: app.signal };
  const assessment = await pollUntil(app.clock, schedule, observe, (seen) => listUnmet(seen).length === 0);
  const unfit = listUnmet(assessment);
  if (unfit.length === 0) return assessment;
  throw new Error(
    `\`assess\` does not report the situation that playbook ${playbook.id} handles: ${unfit.join(' ')}`,
  );
}

/**
 * Runs the playbook unattended. When the playbook waits for a manual action, the scenario's `byHand` performs
 * it.
 */
export async function recover<S extends DrillStage>(scene: S, scenario: ScenarioOn<S>, operator: Operator) {
  const { app, playbook, playbooks } = operator;
  const runner: Runner = {
    ...operator.runner,
    say: () => {},
    // Look for the playbook's files in the cluster's directory, not in the working directory.
    findFile: (name) => operator.runner.findFile(join(scene.request.dir, name)),
    pause: () =>
      operator.runner.anew(async () => {
        await scenario.byHand?.(scene);
        await scene.app.clock.sleep(POLL_MS, scene.app.signal);
      }),
  };
  const given = typeof scenario.answers === 'function' ? await scenario.answers(scene) : scenario.answers;
  // No drill has a producer, but a recovery that loses records cannot always prove that.
  const noProducers = playbook.steps.map(({ id }) => [`${id}.producers-stopped`, 'producers-stopped']);
  const answers: AnswersFile = {
    schemaVersion: 1,
    playbook: scenario.playbook,
    answers: { ...Object.fromEntries(noProducers), ...given },
  };
  const options = { answers, yes: true, dryRun: false };
  const { runId, outcome } = await beginPlaybook(app, { runner, playbook, playbooks, options });
  if (runId === undefined) throw new Error('a run of a playbook without a journal');
  const config = await app.anyConfig();
  const { head, records } = await app.playbookRuns(config).show(runId);
  return { runId, ended: outcome, records, applied: await appliedSince(app, head.at) };
}

/**
 * Returns the plans that were applied since the playbook began, oldest first. Earlier plans belong to the
 * preparation.
 */
async function appliedSince(app: App, since: number): Promise<AnyPlan[]> {
  const store = app.runs(await app.anyConfig());
  const applied: AnyPlan[] = [];
  for (const { runId, startedAt } of await store.list()) {
    if (startedAt < since) continue;
    const { planJson, records } = await store.show(runId);
    const { plan } = decodePlanFile(`The plan of run ${runId}`, planJson);
    applied.push(
      plan.kind === 'rebuild-registers' ? { ...plan, verdict: readFinalVerdict(plan, records) } : plan,
    );
  }
  return applied;
}
