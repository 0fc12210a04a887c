import type { Options } from '../../../../cli/options.ts';
import { replaceValue } from '../../../../cli/typed.ts';
import { encodeDifference } from '../../../../cli/valueText.ts';
import { omitUndefined } from '../../../../core/compare.ts';
import type { ExitCode } from '../../../../core/errorCatalogue.ts';
import { usageError } from '../../../../core/errors.ts';
import { formatTime } from '../../../../core/moment.ts';
import { diffObjects, labelObject, type ObjectDifference } from '../../../../core/restate/objectState.ts';
import type { RestateConnection } from '../../../../engines/connection.ts';
import type { ClusterView } from '../../../../engines/restate/archive/clusterWatch.ts';
import { AdminClient } from '../../../../engines/restate/history/adminClient.ts';
import { viewCluster } from '../../../../engines/restate/history/laterRecords.ts';
import { findChanges, openMoment } from '../../../../engines/restate/history/pastMoment.ts';
import { listKeyedServices, readServiceState } from '../../../../engines/restate/history/serviceState.ts';
import { resolveMomentFlag, resolveTimeFlag } from '../../../../engines/restate/moments/relativeTime.ts';
import { finishPlan } from '../../../../plans/flow.ts';
import type { App } from '../../../app.ts';
import { assertServiceExists, selectObjects } from '../../../objectOptions.ts';
import type { StateJob } from '../../job.ts';
import { createRestoreStateKind, planRestoreState } from './apply.ts';
import { type Candidates, chooseCandidates, type StateRequest } from './plan.ts';
import type { RestoreStatePlan } from './schema.ts';
import { planValuesText, restoreStateText } from './text.ts';
import { compareWithRun, readEarlierRun } from './undo.ts';

interface Live {
  readonly connection: RestateConnection;
  readonly view: ClusterView;
  readonly admin: AdminClient;
}

interface Observed extends Candidates, Pick<StateRequest, 'service' | 'origin' | 'missing'> {
  readonly differences: readonly ObjectDifference[];
  /** The moments of the command line as absolute times, by flag. */
  readonly resolved?: Readonly<Record<string, string>>;
}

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
  const { service, origin, missing = [], differences, resolved = {} } = observed;
  const plan = planRestoreState(observed, {
    cluster: { id: String(view.nodes.fingerprint), name: connection.config.cluster.name },
    service,
    origin,
    missing,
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

async function observeMoment(
  app: App,
  { connection, view, admin }: Live,
  options: Options<'restore'>,
): Promise<Observed> {
  const selected = await selectObjects(app, options);
  const { service, objects } = selected;
  const wanted = await resolveMomentFlag(connection, '--to', options.required('to'));
  const damagedUntil = options.text('damagedUntil');
  const until =
    damagedUntil === undefined
      ? undefined
      : await resolveTimeFlag(connection, '--damaged-until', damagedUntil);
  if (until === Infinity) throw usageError('--damaged-until takes a time or a restore point.');
  const moment = await openMoment(app, connection, { wanted, nearestProven: options.flag('nearestProven') });
  const { at, proof, point, source, logs } = moment.selection;
  if (until !== undefined && until <= at)
    throw usageError(`--damaged-until must be after ${formatTime(at)}.`);
  await assertServiceExists(service, [admin, moment.admin]);
  const past = await readServiceState(moment.admin, selected);
  // The records are read after the state, so that they include every change that the state contains.
  const current = await readServiceState(admin, selected);
  const differences = diffObjects(past, current);
  const { replayed } = await findChanges(connection, moment, { service, differences, view });
  const existing = new Set([...past.keys(), ...current.keys()]);
  const criteria = { handlers: options.texts('handler'), deployments: options.texts('deployment'), until };
  const edited = moment.queuedEdits.filter((one) => one.service === service);
  const doubtful = new Set(edited.map(({ object }) => labelObject(object)));
  const comparison = { differences, replayed, doubtful, unchanged: existing.size - differences.length };
  return {
    ...chooseCandidates(comparison, { criteria, areNamed: objects !== undefined }),
    service,
    origin: {
      at,
      verdict: proof === undefined ? 'unproven' : 'proven',
      ...omitUndefined({ point }),
      source,
      logs,
    },
    missing: (objects ?? []).filter((id) => !existing.has(labelObject(id))),
    differences,
    resolved: {
      '--to': wanted === 'latest' ? (point?.id ?? formatTime(at)) : wanted,
      ...(until !== undefined && { '--damaged-until': formatTime(until) }),
    },
  };
}

async function observeRun(app: App, { connection, admin }: Live, runId: string): Promise<Observed> {
  const run = await readEarlierRun(app, connection, runId);
  const { service } = run;
  const current = await readServiceState(admin, { service, objects: run.writes.map(({ id }) => id) });
  return { ...compareWithRun(run, current), service, origin: { runId } };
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
