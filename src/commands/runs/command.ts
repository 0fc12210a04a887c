import { z } from 'zod';
import type { Command, Output } from '../../cli/app.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError, refusal } from '../../core/errors.ts';
import { durationText, momentText } from '../../core/text.ts';
import type { SavedPlan } from '../../plans/file.ts';
import { applyPlan, resumeRun } from '../../plans/flow.ts';
import { withTarget } from '../../plans/text.ts';
import { runSummarySchema, type StepReport, stepReportSchema } from '../../runs/journal.ts';
import { listSteps } from '../../runs/store.ts';
import type { App } from '../shared/app.ts';
import { type AnyPlan, decodePlanFile, findRun, loadKind } from '../shared/savedPlans.ts';

/** `runs list`: lists the runs that were applied to this cluster from this machine, oldest first. */
export const runsListCommand: Command<App> = async (app) => {
  const config = await app.anyConfig();
  const runs = await (await app.runs(config).withPast()).list();
  app.out.result({ runs }, () => {
    if (runs.length === 0) return `No plan has been applied to ${config.cluster.name} from this machine.`;
    return app.out.table(
      ['run', 'command', 'started', 'state', 'steps'],
      runs.map((one) => [
        one.runId,
        one.command,
        one.startedAt === 0 ? '' : momentText(one.startedAt),
        one.state,
        `${one.stepsDone}/${one.stepsBegun}`,
      ]),
    );
  });
  return EXIT.done;
};

/** `runs resume ID`: resumes a run that was killed or stopped. Completed steps are not repeated. */
export const runsResumeCommand: Command<App> = async (app, [runId = '']) => {
  const connection = await app.connectAny();
  const { planJson } = await app.runs(connection.config).show(runId);
  const saved = decodePlanFile(`The plan of run ${runId}`, planJson);
  return resumeRun(app, connection, { ...saved, begun: runId }, await loadKind(saved.plan));
};

/** `runs show ID`: shows who applied the plan, the outcome of each step, and the plan as it was reviewed. */
export const runsShowCommand: Command<App> = async (app, [runId = '']) => {
  const runs = await app.runs(await app.anyConfig()).withPast();
  const { head, records, summary, planJson } = await runs.show(runId);
  const steps = listSteps(records);
  const reviewed = await describeRunPlan(app, runId, planJson);
  app.out.result({ run: summary, cluster: head.cluster, steps }, () =>
    [
      `${summary.command} of ${head.cluster.name}, ${summary.state}, started ${momentText(head.at)}` +
        `${head.by === undefined ? '' : ` by ${head.by}`}`,
      ...(head.consent === undefined ? [] : [CONSENTED[head.consent]]),
      app.out.table(['step', 'outcome', 'took', 'message'], steps.map(toStepRow)),
      '',
      reviewed,
    ].join('\n'),
  );
  return EXIT.done;
};

/** A plan that this version cannot decode is shown as it was stored. */
async function describeRunPlan({ out }: App, runId: string, planJson: string): Promise<string> {
  try {
    return await describeSavedPlan(decodePlanFile(`The plan of run ${runId}`, planJson), out);
  } catch (error) {
    if (!(error instanceof DrError)) throw error;
    return `${error.message}\n${planJson.trimEnd()}`;
  }
}

export async function describeSavedPlan(
  { plan, targetMetaStore }: SavedPlan<AnyPlan>,
  out: Output,
): Promise<string> {
  return withTarget((await loadKind(plan)).text(plan, out), targetMetaStore);
}

const CONSENTED = {
  typed: "The plan was shown, and the cluster's name was typed.",
  yes: 'The confirmation prompt was skipped with --yes.',
} as const;

/** `apply FILE`: applies a plan that was saved with `--plan-out`, on this or another machine. */
export const applyCommand: Command<App> = async (app, [file = '']) => {
  const saved = decodePlanFile(file, await app.readJsonText(file));
  const earlier = await findRun(app, saved.plan.planId);
  const kind = await loadKind(saved.plan);
  if (earlier?.isDone && kind.isSingleUse)
    throw refusal('E_PLAN_OUT_OF_DATE', {
      message: `Run ${earlier.runId} has already applied this plan, and a second run could undo later work.`,
      hint: `\`vlog-dr runs show ${earlier.runId}\` shows that run. If work remains, make a new plan.`,
      context: { planId: saved.plan.planId, runId: earlier.runId },
    });
  const begun = earlier?.isDone === false ? { begun: earlier.runId } : {};
  return applyPlan(app, await app.connectAny(), { ...saved, ...begun }, kind);
};

export const runsResultSchema = z.object({ runs: z.array(runSummarySchema) });

export const runResultSchema = z.object({
  run: runSummarySchema,
  cluster: z.object({ id: z.string(), name: z.string() }),
  steps: z.array(stepReportSchema),
});

function toStepRow(report: StepReport): string[] {
  const { step, outcome, startedAt, finishedAt = startedAt, message = '' } = report;
  return [step, outcome, durationText(finishedAt - startedAt), message];
}
