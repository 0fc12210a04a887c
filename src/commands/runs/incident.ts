import { z } from 'zod';
import type { Frozen } from '../../core/codec/common.ts';
import { consentFlags } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import type { ConsentFlag } from '../../core/consent.ts';
import { ignoreDrError, usageError } from '../../core/errors.ts';
import { testRestoreSchema } from '../../core/testRestore.ts';
import { durationText, momentText } from '../../core/text.ts';
import { combineEffects, effectsSchema } from '../../plans/effects.ts';
import { decodeRunResult, runResultSchema } from '../../plans/runResult.ts';
import { type RunSummary, runSummarySchema } from '../../runs/journal.ts';
import { listUnfinished, type RunStore } from '../../runs/store.ts';
import { TaskPool } from '../../system/concurrency.ts';
import type { App } from '../shared/app.ts';
import { type AnyPlan, decodePlanFile, loadKind } from '../shared/savedPlans.ts';
import { findStart, followService, isWithin, type Span, splitOutages } from './outages.ts';

/** An incident is a series of runs on this machine, with less than this time between any two. */
const PAUSE_MS = 2 * 3_600_000;
const READ_AT_ONCE = 8;

const incidentRunSchema = z.object({
  ...runSummarySchema.shape,
  endedAt: z.number(),
  /** The id that the cluster had when the run began. */
  clusterId: z.string(),
  by: z.string().exactOptional(),
  /** How the plan was confirmed, and the risks that were accepted for it. */
  confirmation: z.enum(['typed', 'yes']).exactOptional(),
  consents: z.array(z.string()),
  /** A run that has not finished has the effects of its plan. */
  ...runResultSchema.shape,
  restoredTo: z.number().exactOptional(),
});
type IncidentRun = Frozen<z.infer<typeof incidentRunSchema>>;

const outageSchema = z.object({
  startedAt: z.number(),
  /** When the recovered logs accepted appends. `null` if no run saw that. */
  backAt: z.number().nullable(),
  /** The time from the first recovery until `backAt`. */
  recoveryMs: z.number().nullable(),
  /** The moment to which a restore took the cluster back. */
  restoredTo: z.number().nullable(),
  /** The effects of all finished runs. */
  effects: effectsSchema,
});
export type Outage = Frozen<z.infer<typeof outageSchema>>;

const incidentSchema = z.object({
  cluster: z.string(),
  /** The runs of playbooks and of commands, oldest first. */
  runs: z.array(incidentRunSchema),
  /** The outage to which the chosen run belongs. */
  ...outageSchema.shape,
  otherOutages: z.array(outageSchema),
  open: z.array(z.string()),
});
export type Incident = Frozen<z.infer<typeof incidentSchema>>;

export const incidentReportSchema = incidentSchema.extend({
  /** `recoveryTimeObjective`, if it is set. */
  objectiveMs: z.number().nullable(),
  /** `unknown` means that the repository could not be read. */
  testRestore: z.union([testRestoreSchema, z.enum(['none', 'unknown'])]),
});
export type IncidentReport = Frozen<z.infer<typeof incidentReportSchema>>;

/** Reads the incident of a run, by default of the newest one. With `own runs`, it has only that run and those it began. */
export async function readIncident(app: App, runId?: string, scope?: 'own runs'): Promise<Incident> {
  const config = await app.anyConfig();
  const stores = await Promise.all([app.playbookRuns(config).withPast(), app.runs(config).withPast()]);
  const all = (await Promise.all(stores.map(listRuns))).flat().sort((a, b) => a.startedAt - b.startedAt);
  const anchor = runId === undefined ? all.at(-1) : all.find((run) => run.runId === runId);
  if (anchor === undefined)
    throw usageError(
      `This machine has no ${runId === undefined ? 'run' : `readable run ${runId}`} of ${config.cluster.name}.`,
    );
  const selected =
    scope === undefined ? selectSeries(all, anchor) : all.filter((run) => isWithin(run, anchor));
  return summarizeIncident(
    config.cluster.name,
    await TaskPool.each(selected, READ_AT_ONCE, ({ read }) => read()),
    anchor.runId,
  );
}

/** `all` is sorted by the start. */
export function selectSeries<T extends Span>(all: readonly T[], anchor: T): T[] {
  let [series, end]: [T[], number] = [[], -Infinity];
  for (const run of all) {
    if (run.startedAt - end >= PAUSE_MS) {
      if (series.includes(anchor)) break;
      series = [];
    }
    series.push(run);
    end = Math.max(end, run.endedAt);
  }
  return series;
}

/** Plans can be large, so only those of one incident are decoded. */
async function listRuns(store: Pick<RunStore, 'list' | 'show'>) {
  const readable = (await store.list()).filter(({ state }) => state !== 'unreadable');
  return await TaskPool.each(readable, READ_AT_ONCE, async (summary) => {
    const endedAt = (await store.show(summary.runId)).records.at(-1)?.at ?? summary.startedAt;
    return { ...summary, endedAt, read: () => readRun(store, summary, endedAt) };
  });
}

async function readRun(
  store: Pick<RunStore, 'show'>,
  summary: RunSummary,
  endedAt: number,
): Promise<IncidentRun> {
  const { head, planJson, resultJson } = await store.show(summary.runId);
  // A playbook has no plan of its own.
  const { plan } = (await ignoreDrError(() => decodePlanFile(summary.runId, planJson))) ?? {};
  const planned = plan && (await loadKind(plan)).summarize?.(plan);
  const { effects = planned?.effects, isServing, logs, tasks, remaining } = decodeRunResult(resultJson) ?? {};
  const { restoredTo } = planned ?? {};
  return {
    ...summary,
    endedAt,
    clusterId: head.cluster.id,
    consents: plan === undefined ? [] : consentFlags(listAccepted(plan)),
    ...omitUndefined({ by: head.by, confirmation: head.consent, restoredTo }),
    ...omitUndefined({ effects, isServing, logs, tasks, remaining }),
  };
}

/** A plan is applied only with all its consents. A native rebuild lists them by log. */
function listAccepted(plan: AnyPlan): ConsentFlag[] {
  if (plan.kind === 'rebuild-metastore')
    return [...new Set(plan.logs.flatMap(({ decision, needs }) => (decision === 'install' ? needs : [])))];
  const own = plan.needs.filter((need) => plan.given.includes(need));
  return plan.kind === 'force-new-cluster' ? [...new Set([...own, ...listAccepted(plan.rebuild)])] : own;
}

export function summarizeIncident(cluster: string, runs: readonly IncidentRun[], runId?: string): Incident {
  const outages = splitOutages(runs);
  const own = outages.find((one) => one.some((run) => run.runId === runId)) ?? outages.at(-1) ?? [];
  const done = runs.filter(({ state }) => state === 'done');
  const { remaining = [], endedAt = 0 } = findLastAssessed(done) ?? {};
  return {
    cluster,
    runs,
    ...summarizeOutage(own),
    otherOutages: outages.filter((one) => one !== own).map(summarizeOutage),
    open: [
      ...listUnfinished(runs).map(
        ({ runId, command }) =>
          `Run ${runId} of \`${command}\` was not finished, and may have taken effect in part.`,
      ),
      ...new Set(done.flatMap(({ tasks = [] }) => tasks)),
      ...remaining.map((one) => `At ${momentText(endedAt)}: ${one}`),
    ],
  };
}

function summarizeOutage(runs: readonly IncidentRun[]): Outage {
  const done = runs.filter(({ state }) => state === 'done');
  const { backAt } = followService(runs);
  const startedAt = findStart(runs);
  // A later assessment knows better which copies are still missing.
  const assessedAt = findLastAssessed(done)?.endedAt ?? -Infinity;
  const effects = done.flatMap(({ effects, endedAt }) =>
    effects && endedAt <= assessedAt ? { ...effects, temporary: [] } : (effects ?? []),
  );
  return {
    startedAt,
    backAt,
    recoveryMs: backAt === null ? null : backAt - startedAt,
    restoredTo: done.findLast(({ restoredTo }) => restoredTo !== undefined)?.restoredTo ?? null,
    effects: combineEffects(effects),
  };
}

function findLastAssessed(runs: readonly IncidentRun[]): IncidentRun | undefined {
  return runs.toSorted((a, b) => a.endedAt - b.endedAt).findLast(({ remaining }) => remaining !== undefined);
}

/** Returns `undefined` if no run has seen the service return. */
export function describeReturn({ cluster, backAt, recoveryMs, restoredTo }: Incident): string | undefined {
  if (backAt === null || recoveryMs === null) return undefined;
  const delay =
    restoredTo === null
      ? `${durationText(recoveryMs)} after the playbook began`
      : `${durationText(backAt - restoredTo)} after the restored moment`;
  return `${cluster} is back since ${momentText(backAt)}, ${delay}.`;
}
