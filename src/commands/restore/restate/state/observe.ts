import type { Options } from '../../../../cli/options.ts';
import { omitUndefined } from '../../../../core/compare.ts';
import { usageError } from '../../../../core/errors.ts';
import { formatTime } from '../../../../core/moment.ts';
import { parseDeploymentTime } from '../../../../core/restate/application/invocationId.ts';
import type { LogPosition } from '../../../../core/restate/objects/objectCalls.ts';
import { labelObject } from '../../../../core/restate/objects/objectState.ts';
import {
  type DamageCriteria,
  mayBeDamage,
  namesWriter,
} from '../../../../core/restate/objects/stateRepair.ts';
import { listOf } from '../../../../core/text.ts';
import type { ClusterView } from '../../../../engines/restate/archive/clusterWatch.ts';
import type { RestateConnection } from '../../../../engines/restate/connection.ts';
import type { AdminClient } from '../../../../engines/restate/history/adminClient.ts';
import { findChanges } from '../../../../engines/restate/history/changes.ts';
import { type RecordsRead, readAppliedPositions } from '../../../../engines/restate/history/laterRecords.ts';
import { openMoment } from '../../../../engines/restate/history/pastMoment.ts';
import { findChangesSince } from '../../../../engines/restate/history/replaceState.ts';
import {
  listOpenCalls,
  matchSelection,
  readServiceState,
} from '../../../../engines/restate/history/serviceState.ts';
import { listCurrentBranches } from '../../../../engines/restate/moments/lineage/currentBranch.ts';
import { findClusterAt } from '../../../../engines/restate/moments/lineage/findBranch.ts';
import { resolveMomentFlag, resolveTimeFlag } from '../../../../engines/restate/moments/relativeTime.ts';
import type { App } from '../../../shared/app.ts';
import { compareObjects } from '../../../shared/objectComparison.ts';
import { listReadings } from '../../../shared/objectNames.ts';
import { selectObjects } from '../../../shared/objectOptions.ts';
import { parseDeployments, type TypedCriteria } from '../../../shared/objectPeriods.ts';
import { chooseCandidates, describeUnfinishedDamage, type ValuedCandidates } from './candidates.ts';
import type { StateRequest } from './draft.ts';
import { compareWithRun, readEarlierRun } from './undo.ts';

interface Live {
  readonly connection: RestateConnection;
  readonly view: ClusterView;
  readonly admin: AdminClient;
}

export interface Observed
  extends ValuedCandidates,
    Pick<StateRequest, 'service' | 'origin' | 'positions' | 'periods' | 'namesDeployment'> {
  /** The moments of the command line as absolute times, by flag. */
  readonly resolved?: Readonly<Record<string, string>>;
}

/** Compares the running cluster with a moment of the repository. */
export async function observeMoment(app: App, live: Live, options: Options<'restore'>): Promise<Observed> {
  const { view, admin } = live;
  const connection = await nameRestoredCluster(live);
  const selected = await selectObjects(app, options);
  const { service } = selected;
  const criteria = await readCriteria(connection, options);
  const { until } = criteria;
  const wanted = await chooseMoment({ ...live, connection }, options.text('to'), criteria);
  const moment = await openMoment(app, connection, { wanted, nearestProven: options.flag('nearestProven') });
  const { at, proof, point, source, logs } = moment.selection;
  if (until !== undefined && until <= at)
    throw usageError(`--damaged-until must be after ${formatTime(at)}.`);
  const readAt = await readAppliedPositions(connection);
  // A call that is not listed here has finished, and so its writes are among the records, or has not started.
  const allCalls = await listOpenCalls(admin, service);
  const comparison = await compareObjects({
    selected,
    criteria,
    earlier: moment.admin,
    later: admin,
    findChanges: (selection, states) =>
      findChanges(connection, moment, {
        service,
        states,
        isTracked: matchSelection(selection),
        retainsStateBefore: (change) => namesWriter(criteria) && mayBeDamage(change, criteria),
        readAt,
        fingerprint: view.nodes.fingerprint,
        view,
      }),
  });
  const isSelected = matchSelection({ ...selected, objects: selected.objects?.flatMap(listReadings) });
  const openCalls = allCalls.filter(({ object }) => isSelected(object));
  const edited = moment.queuedEdits.filter((one) => one.service === service);
  const doubtful = new Set(edited.map(({ object }) => labelObject(object)));
  const evidence = { ...comparison, doubtful, openCalls };
  const chosen = chooseCandidates(evidence, {
    criteria: comparison.criteria,
    areNamed: selected.objects !== undefined,
  });
  return {
    ...chosen,
    service,
    origin: {
      at,
      verdict: proof === undefined ? 'unproven' : 'proven',
      ...omitUndefined({ point }),
      source,
      logs,
    },
    unresolved: listOf(
      ...comparison.problems,
      ...chosen.unresolved,
      describeUnfinishedDamage(evidence, comparison.criteria),
    ),
    periods: comparison.periods,
    namesDeployment: criteria.deployments.length > 0,
    positions: choosePositions(comparison, readAt),
    resolved: {
      '--to': wanted === 'latest' ? (point?.id ?? formatTime(at)) : wanted,
      ...(until !== undefined && { '--damaged-until': formatTime(until) }),
    },
  };
}

/**
 * After a restore, the repository holds several clusters. If the configuration names none of them, the running
 * cluster is the one whose past is meant.
 */
async function nameRestoredCluster({ connection, view }: Live): Promise<RestateConnection> {
  const { config } = connection;
  const { fingerprint } = view.nodes;
  if (config.cluster.fingerprint !== undefined) return connection;
  if ((await listCurrentBranches(connection, fingerprint)).length === 1) return connection;
  return { ...connection, fingerprint, config: { ...config, cluster: { ...config.cluster, fingerprint } } };
}

async function readCriteria(
  connection: RestateConnection,
  options: Options<'restore'>,
): Promise<TypedCriteria> {
  const text = options.text('damagedUntil');
  const until = text === undefined ? undefined : await resolveTimeFlag(connection, '--damaged-until', text);
  if (until === Infinity) throw usageError('--damaged-until takes a time or a restore point.');
  return { handlers: options.texts('handler'), ...parseDeployments(options.texts('deployment')), until };
}

/**
 * If the criteria name the writer, the moment is only where the search for damage begins. A moment that a
 * restore has discarded is then replaced by the restored one, from which the running cluster descends.
 */
async function chooseMoment(
  { connection, view }: Live,
  to: string | undefined,
  criteria: DamageCriteria,
): Promise<string> {
  const wanted = await resolveMomentFlag(
    connection,
    '--to',
    to ?? formatTime(findFirstRegistration(criteria)),
  );
  const branches = await listCurrentBranches(connection, view.nodes.fingerprint);
  if (!namesWriter(criteria) || branches.length === 1 || wanted === 'latest') return wanted;
  const at = await resolveTimeFlag(connection, '--to', wanted);
  const owner = await findClusterAt(connection, at);
  const passed = branches.findLast(({ until }) => until < at);
  const isCurrent = branches.some(({ fingerprint, until }) => fingerprint === owner && at <= until);
  if (isCurrent || passed === undefined) return wanted;
  connection.reporter.note(
    `A restore of the cluster has discarded ${formatTime(at)}, ` +
      `so the search for damage begins at the restored moment, ${formatTime(passed.until)}.`,
  );
  return formatTime(passed.until);
}

function findFirstRegistration({ deployments }: DamageCriteria): number {
  const times = deployments.map((id) => {
    const at = parseDeploymentTime(id);
    if (at !== undefined) return at;
    throw usageError(
      `${JSON.stringify(id)} is not the id of a deployment. \`restate deployments list\` shows the ids.`,
    );
  });
  return Math.min(...times);
}

/** If a log was not read to its end, the plan knows only the state that the partition had applied. */
function choosePositions(
  { ends, incompleteLogs }: RecordsRead,
  applied: readonly LogPosition[],
): LogPosition[] {
  const complete = ends.filter(({ logId }) => !incompleteLogs.includes(logId));
  return [...new Map([...applied, ...complete].map((one) => [one.logId, one])).values()].sort(
    (a, b) => a.logId - b.logId,
  );
}

/** Compares the running cluster with the values that an earlier run replaced. */
export async function observeRun(
  app: App,
  { connection, view, admin }: Live,
  runId: string,
): Promise<Observed> {
  const run = await readEarlierRun(app, connection, runId);
  const { service } = run;
  const applied = await readAppliedPositions(connection);
  const openCalls = await listOpenCalls(admin, service);
  const current = await readServiceState(admin, { service, objects: run.replacements.map(({ id }) => id) });
  // A restored cluster has other records at the same positions.
  const positions = run.clusterId === String(view.nodes.fingerprint) ? run.positions : [];
  const changes = await findChangesSince(connection, { ...run, positions });
  const isComplete = changes.incompleteLogs.length === 0;
  return {
    ...compareWithRun(run, { current, replayed: changes.replayed, openCalls, isComplete }),
    service,
    origin: { runId },
    positions: choosePositions(changes, applied),
  };
}
