import { z } from 'zod';
import type { App, Command, Output } from '../../cli/app.ts';
import { runSummarySchema, stepReportSchema } from '../../cli/runs/journal.ts';
import { stepsOf } from '../../cli/runs/store.ts';
import { durationText, momentText } from '../../cli/text.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { type AnyPlan, decodePlanFile, type KeptPlan } from '../planFile.ts';
import { applyPlan, type PlanKind, resumeRun, runOf, underReview } from '../planFlow.ts';

/** `runs list`: what was applied to this cluster from this machine, oldest first. */
export const runsListCommand: Command = async (app) => {
  const config = await app.anyConfig();
  const runs = await app.runs(config).list();
  app.out.result({ runs }, () => {
    if (runs.length === 0) return `Nothing was applied to ${config.cluster.name} from this machine.`;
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

/** `runs resume ID`: goes on with a run that was killed or stopped. Steps that were done are not done again. */
export const runsResumeCommand: Command = async (app, [runId = '']) => {
  const connection = await app.connectAny();
  const { planJson } = await app.runs(connection.config).show(runId);
  const kept = decodePlanFile(`The plan of run ${runId}`, planJson);
  return resumeRun(app, connection, { kept, runId }, await kindOf(kept.plan));
};

/** `runs show ID`: who applied what, the steps and what became of each, and the plan as it was reviewed. */
export const runsShowCommand: Command = async (app, [runId = '']) => {
  const { head, records, summary, planJson } = await app.runs(await app.anyConfig()).show(runId);
  const steps = stepsOf(records);
  const reviewed = await describeRunPlan(app, runId, planJson);
  app.out.result({ run: summary, cluster: head.cluster, steps }, () =>
    [
      `${summary.command} of ${head.cluster.name}, ${summary.state}, started ${momentText(head.at)}${head.by === undefined ? '' : ` by ${head.by}`}`,
      ...(head.consent === undefined ? [] : [CONSENTED[head.consent]]),
      app.out.table(
        ['step', 'outcome', 'took', 'message'],
        steps.map(({ step, outcome, startedAt, finishedAt = startedAt, message = '' }) => [
          step,
          outcome,
          durationText(finishedAt - startedAt),
          message,
        ]),
      ),
      '',
      reviewed,
    ].join('\n'),
  );
  return EXIT.done;
};

/** A journal is worth reading even if its plan is of another version of this tool, and is not understood. */
export async function describeRunPlan({ out }: App, runId: string, planJson: string): Promise<string> {
  try {
    return await describeSavedPlan(decodePlanFile(`The plan of run ${runId}`, planJson), out);
  } catch (error) {
    if (!(error instanceof DrError)) throw error;
    return error.message;
  }
}

export async function describeSavedPlan({ plan, earlier }: KeptPlan, out: Output): Promise<string> {
  const text = underReview((await kindOf(plan)).text(plan, out));
  return earlier?.obsolete === undefined
    ? text
    : `${text}\n\nThis plan can no longer be applied. ${earlier.obsolete.reason}`;
}

const CONSENTED = {
  typed: "The plan was shown, and the cluster's name was typed.",
  yes: 'The ordinary question was answered beforehand, with --yes.',
} as const;

/** `apply FILE`: carries out a plan that was kept with `--plan-out`, here or on another machine. */
export const applyCommand: Command = async (app, [file = '']) => {
  const kept = decodePlanFile(file, await app.readText(file));
  const earlier = await runOf(app, kept.plan.planId);
  const begun = earlier?.isDone === false ? { begun: earlier.runId } : {};
  return applyPlan(app, await app.connectAny(), { ...kept, ...begun }, await kindOf(kept.plan));
};

type Kinds = { readonly [K in AnyPlan['kind']]: () => Promise<PlanKind<Extract<AnyPlan, { kind: K }>>> };

/** Every kind of plan, loaded when one is met: `apply FILE` and `runs resume` do not know beforehand. */
const KINDS: Kinds = {
  'rebuild-metastore': async () => (await import('../rebuild-metastore/apply.ts')).rebuildKind,
  seal: async () => (await import('../seal/apply.ts')).sealKind,
  reconfigure: async () => (await import('../reconfigure/apply.ts')).reconfigureKind,
  'several-logs': async () => (await import('../severalLogs/command.ts')).severalLogsKind,
  fence: async () => (await import('../fence/apply.ts')).fenceKind,
  admit: async () => (await import('../members/admit.ts')).admitKind,
  retire: async () => (await import('../members/retire.ts')).retireKind,
  'force-new-cluster': async () => (await import('../force-new-cluster/apply.ts')).forceNewClusterKind,
  'rebuild-registers': async () => (await import('../rebuild-metastore/restate/command.ts')).registersKind,
  'end-log': async () => (await import('../seal/restate.ts')).endLogKind,
  'restore-point': async () => (await import('../restore-point/native/apply.ts')).restorePointKind,
  'restore-registers': async () => (await import('../restore-point/restate/apply.ts')).restoreRegistersKind,
  restore: async () => (await import('../restore/apply.ts')).restoreKind,
  dismiss: async () => (await import('../log/dismissal.ts')).dismissKind,
  repair: async () => (await import('../repair/apply.ts')).repairKind,
  'restate-repair': async () => (await import('../repair/restateApply.ts')).restateRepairKind,
};

/** The kind of this plan. The table above is typed kind by kind; looking one up by a value loses that. */
async function kindOf<P extends AnyPlan>(plan: P): Promise<PlanKind<P>> {
  const load = KINDS[plan.kind] as unknown as () => Promise<PlanKind<P>>;
  return await load();
}

export const runsResultSchema = z.object({ runs: z.array(runSummarySchema) });

export const runResultSchema = z.object({
  run: runSummarySchema,
  cluster: z.object({ id: z.string(), name: z.string() }),
  steps: z.array(stepReportSchema),
});
