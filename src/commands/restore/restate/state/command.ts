import type { Options } from '../../../../cli/options.ts';
import { replaceValue } from '../../../../cli/typed.ts';
import { encodeDifference } from '../../../../cli/valueText.ts';
import { omitUndefined } from '../../../../core/compare.ts';
import type { ExitCode } from '../../../../core/errorCatalogue.ts';
import { labelObject } from '../../../../core/restate/objects/objectState.ts';
import type { RestateConnection } from '../../../../engines/restate/connection.ts';
import { AdminClient } from '../../../../engines/restate/history/adminClient.ts';
import { viewCluster } from '../../../../engines/restate/history/laterRecords.ts';
import { listKeyedServices } from '../../../../engines/restate/history/serviceState.ts';
import { finishPlan } from '../../../../plans/flow.ts';
import type { App } from '../../../shared/app.ts';
import type { StateJob } from '../../job.ts';
import { type Observed, observeMoment, observeRun } from './observe.ts';
import { createRestoreStateKind, planRestoreState } from './plan.ts';
import type { RestoreStatePlan } from './schema.ts';
import { planValuesText, restoreStateText } from './text.ts';

/**
 * `restore --to MOMENT --service NAME` and `restore --undo RUN_ID`: put state back into the running cluster.
 */
export async function restoreObjects(
  app: App,
  job: StateJob,
  options: Options<'restore'>,
): Promise<ExitCode> {
  const { connection, waitMs } = job;
  const view = await viewCluster(connection);
  const live = { connection, view, admin: await AdminClient.open(connection.cluster) };
  const observed =
    job.kind === 'undo' ? await observeRun(app, live, job.runId) : await observeMoment(app, live, options);
  const {
    service,
    origin,
    unresolved,
    positions,
    periods,
    namesDeployment,
    differences,
    resolved = {},
  } = observed;
  const plan = planRestoreState(observed, {
    cluster: { id: String(view.nodes.fingerprint), name: connection.config.cluster.name },
    service,
    origin,
    unresolved,
    ...omitUndefined({ positions, periods, namesDeployment }),
    waitMs,
    acceptOverwrite: options.texts('acceptOverwrite'),
    skipChanged: options.flag('skipChanged'),
    isRegistered: (await listKeyedServices(live.admin)).includes(service),
    isSigned: connection.backups?.repository.signed !== undefined,
  });
  // The suggested `--apply` command must restore the moment that this plan shows.
  const typed =
    app.typed &&
    Object.entries(resolved).reduce((all, [flag, value]) => replaceValue(all, flag, value), app.typed);
  return await reviewAndApply(
    { ...app, ...omitUndefined({ typed }) },
    connection,
    { plan, differences },
    options,
  );
}

/**
 * Values are shown to an operator who asked for the plan or is about to confirm it. The output of an
 * unattended apply is a log, and a playbook records the text of its steps, so neither contains them by
 * default.
 */
async function reviewAndApply(
  app: App,
  connection: RestateConnection,
  { plan, differences }: Pick<Observed, 'differences'> & { readonly plan: RestoreStatePlan },
  options: Options<'restore'>,
): Promise<ExitCode> {
  const isAsked = options.flag('showValues');
  const isWatched = app.prompter.interactive && !app.flags.yes;
  const showsValues = isAsked || (app.isLed !== true && (isWatched || !options.flag('apply')));
  if (app.isLed === true && isWatched && !isAsked && plan.objects.length > 0)
    app.reporter.text(planValuesText(plan, differences, app.out));
  const planned = new Set(plan.objects.map(labelObject));
  const listed = differences.filter(({ id }) => planned.has(labelObject(id)));
  const past = new Map(listed.map(({ id, from }) => [labelObject(id), { id, state: from }]));
  const kind: ReturnType<typeof createRestoreStateKind> = {
    ...createRestoreStateKind(past),
    text: (shown, out) => restoreStateText(shown, out, showsValues ? listed : undefined),
  };
  const out: App['out'] = {
    ...app.out,
    result: (document, text, next) =>
      app.out.result(
        isAsked ? { ...document, differences: listed.map(encodeDifference) } : document,
        text,
        next,
      ),
  };
  return await finishPlan({ ...app, out }, connection, { plan, kind }, options);
}
