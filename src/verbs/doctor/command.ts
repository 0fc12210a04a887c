import type { Cli, Command, Endpoints } from '../../cli/app.ts';
import type { AnyConfig } from '../../config/config.ts';
import { clusterIdIn } from '../../config/config.ts';
import { describeDegraded } from '../../core/ensemble.ts';
import type { ExitCode } from '../../core/errorCatalogue.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { asFailure, attempt, DrError, isFailure, isPortError, reasonOf } from '../../core/errors.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { describeGeneration } from '../../core/generation.ts';
import type { ServerId } from '../../core/ids.ts';
import { logsText } from '../../core/logNames.ts';
import { folded, inflect, momentText, plural } from '../../core/text.ts';
import { assessNative } from '../../engines/assess/native.ts';
import type { AnyConnection, Connection } from '../../engines/connection.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { heldLog, mapLimit } from '../../engines/native/observePoint.ts';
import { verifyRestatePoint } from '../../engines/restate/backup/pointVolumes.ts';
import { openPoints, requireNative, restatePoint } from '../../engines/restorePoints.ts';
import type { LogServer } from '../../log/logServer.ts';
import type { PlanApp } from '../../plans/flow.ts';
import type { RunSummary } from '../../plans/runs/journal.ts';
import { withoutKnownDamage } from '../../repository/checks/knownDamage.ts';
import { LogArchive } from '../../repository/native/data/logArchive.ts';
import type { RestorePoint } from '../../repository/restorePoint.ts';
import { checkLifecycle, checkRestorable, findStoredProblems } from './backups.ts';
import { clockChecks } from './clocks.ts';
import { checkMemberHosts } from './members.ts';
import { examineRestate } from './restate.ts';
import type { DoctorCheck } from './result.ts';
import { failed, passed, warned } from './result.ts';

/** `doctor`: checks whether a recovery could be run from this machine now. */
export const doctorCommand: Command<PlanApp & Endpoints> = async (app) => {
  const config = await app.anyConfig();
  const checks = [
    checkIdentity(config),
    await stateCheck(app, config),
    ...(await checkCluster(app)),
    ...(await checkMemberHosts(app, config)),
  ];
  const ok = checks.every(({ state }) => state === 'ok');
  app.out.result({ ok, checks }, () => {
    const words = { ok: 'ok', warning: 'WARN', failed: 'FAILED' } as const;
    const lines = checks.flatMap(({ check, state, detail }) =>
      folded(`${check}: ${detail}`, `${words[state].padEnd(6)}  `),
    );
    return [...lines, ok ? 'Ready.' : 'Some checks did not pass; see above.'].join('\n');
  });
  return toExitCode(checks);
};

function checkIdentity(config: AnyConfig): DoctorCheck {
  const check = `Configuration ${config.file}`;
  const id = clusterIdIn(config);
  const { name } = config.cluster;
  if (config.driver === 'native') return passed(check, `cluster ${name}, ${id}`);
  if (id !== undefined) return passed(check, `Restate cluster ${name}, fingerprint ${id}`);
  const risk = 'any cluster with this name is accepted';
  return warned(check, `Restate cluster ${name}, with no fingerprint configured: ${risk}`);
}

async function checkCluster(app: PlanApp & Endpoints): Promise<DoctorCheck[]> {
  try {
    const connection = await app.connectAny();
    const checks =
      connection.engine === 'restate'
        ? await examineRestate({ ...connection, expected: connection.config.cluster })
        : await examineCluster(app, connection);
    // Skip the restore point if the repository check failed, so that the problem is reported only once.
    const isRead = checks.every(({ part, state }) => state !== 'failed' || part !== 'repository');
    const { repository } = connection.config;
    if (repository === undefined || !isRead) return checks;
    const now = app.clock.now();
    const restorable = await attempt(() => checkRestorable(connection, now));
    return [
      ...checks,
      ...(await checkLifecycle(repository)),
      ...(isPortError(restorable) ? [failed('Restorable backups', restorable.message)] : restorable),
      await checkRestorePoint(connection, now),
    ];
  } catch (error) {
    return [failed('Connection', asFailure(error).message)];
  }
}

/**
 * Checks the state directory. No plan can be applied without it, because every apply writes a journal there.
 */
async function stateCheck(app: PlanApp & Endpoints, config: AnyConfig): Promise<DoctorCheck> {
  const { stateDir } = config;
  const check = `State directory ${stateDir}`;
  try {
    await app.proveWritable(stateDir);
    const runs = await app.runs(config).list();
    const open = openRuns(runs);
    const newest = open.at(-1);
    if (newest === undefined) return passed(check, plural(runs.length, 'run'));
    const detail =
      `${open.length} ${inflect(open.length, 'run was', 'runs were')} not finished; ` +
      `resume the newest with \`vlog-dr runs resume ${newest.runId}\``;
    return warned(check, detail);
  } catch (error) {
    if (!(error instanceof DrError)) throw error;
    return failed(check, error.message);
  }
}

/** Returns the unfinished runs, except those whose command a later run has completed. */
function openRuns(runs: readonly RunSummary[]): RunSummary[] {
  return runs.filter(
    ({ state, command }, index) =>
      ['interrupted', 'killed', 'failed'].includes(state) &&
      !runs.slice(index).some((later) => later.command === command && later.state === 'done'),
  );
}

function toExitCode(checks: readonly DoctorCheck[]): ExitCode {
  const servers = checks.filter(({ part }) => part === 'server');
  if (servers.length > 0 && servers.every(({ state }) => state === 'failed')) return EXIT.unreachable;
  return checks.every(({ state }) => state === 'ok') ? EXIT.done : EXIT.attention;
}

/**
 * Checks whether a recovery could be run from this machine. It queries every component and makes no lasting
 * change.
 */
async function examineCluster(app: Cli & Endpoints, { cluster, config }: Connection): Promise<DoctorCheck[]> {
  const [servers, observed, repository, clocks] = await Promise.all([
    Promise.all(
      [...cluster.logServers.values()].map(async (server) => ({
        id: server.serverId,
        check: await checkServer(cluster, server, `vlog-dr ${app.version}`),
      })),
    ),
    // Reachability alone is not enough: a server may have missed a recovery, and a reachable MetaStore may
    // have lost chains. Servers that belong to another cluster are reported individually, by `checkServer`.
    assessNative(cluster).catch((error: unknown) => asFailure(error).message),
    checkRepository(cluster),
    app.clocks(config),
  ]);
  return [
    ...servers.map(({ id, check }) => ({ ...withState(id, check, observed), part: 'server' as const })),
    checkMetaStore(cluster, observed),
    { ...repository, part: 'repository' },
    ...clockChecks(clocks),
  ];
}

const DISK = { none: 'its disk is full, so it rejects entries', little: 'its disk has little room left' };

/** `software` is this tool's name and version, in the format that servers report theirs. */
async function checkServer(cluster: Cluster, server: LogServer, software: string): Promise<DoctorCheck> {
  const ensemble = cluster.ensemble?.serverId === server.serverId ? cluster.ensemble : undefined;
  const check = ensemble ? `ZooKeeper ${server.serverId} at ${ensemble.url}` : `LogServer ${server.serverId}`;
  const status = await attempt(() => server.status());
  if (isPortError(status)) return failed(check, status.message);
  const place = cluster.locations.get(server.serverId);
  if (status.clusterId !== cluster.clusterId)
    return failed(check, `it belongs to cluster ${status.clusterId}`);
  if (status.serverId !== server.serverId) return failed(check, `its address belongs to ${status.serverId}`);
  if (status.retired) return warned(check, 'its store is retired: remove it from the configuration');
  if (status.generation === undefined)
    return warned(check, `its store is new and empty: run \`vlog-dr admit ${server.serverId}\``);
  if (place !== undefined && place !== status.location)
    return warned(
      check,
      `it reports the location ${status.location}, but the configuration says ${place}, ` +
        'so copies would be spread incorrectly',
    );
  if (status.room !== undefined)
    return warned(check, `${DISK[status.room]} (to free space, see \`vlog-dr log trim --help\`)`);
  if (status.software !== software)
    return warned(check, `it runs ${status.software}, but this machine runs ${software}`);
  const generation = describeGeneration(status.generation);
  if (ensemble === undefined) return passed(check, `generation ${generation}, ${status.software}`);
  const members = await ensemble.members();
  const degraded = describeDegraded(members);
  if (degraded !== undefined) return warned(check, degraded);
  return passed(check, `generation ${generation}, ${plural(members.length, 'member')}`);
}

function withState(serverId: ServerId, one: DoctorCheck, observed: Assessment | string): DoctorCheck {
  const server =
    typeof observed === 'string' ? undefined : observed.logServers.find(({ id }) => id === serverId);
  return one.state === 'ok' && server?.state === 'stale'
    ? { ...one, state: 'warning', detail: 'it missed a recovery: run `vlog-dr fence`' }
    : one;
}

function checkMetaStore({ metaStore }: Cluster, observed: Assessment | string): DoctorCheck {
  const check = `MetaStore ${metaStore.description.kind} at ${metaStore.description.endpoints.join(', ')}`;
  if (typeof observed === 'string') return failed(check, observed);
  const wrong = observed.causes.find(({ code }) => /^(METASTORE|REGISTER)_/.test(code));
  if (wrong !== undefined)
    return { check, state: wrong.severity === 'critical' ? 'failed' : 'warning', detail: wrong.message };
  const logs = observed.logs.map(({ logId }) => logId);
  return passed(check, logs.length === 0 ? 'no logs' : `holds ${logsText(logs)}`);
}

async function checkRepository({ snapshots }: Cluster): Promise<DoctorCheck> {
  if (snapshots === undefined) {
    const detail = 'none is configured, so a lost MetaStore can be rebuilt only from the loglets';
    return warned('Repository', detail);
  }
  const check = `Repository ${snapshots.repository.url}`;
  const probed = await attempt(() => snapshots.repository.probe());
  if (isPortError(probed)) return failed(check, reasonOf(probed));
  const { problems } = probed;
  if (problems.length > 0) return failed(check, problems.join(' '));
  return passed(check, 'never overwrites an existing key; new objects can be read and listed at once');
}

/**
 * Checks whether the newest restore point could be restored now. It uses only fast checks: object names,
 * manifests, and the data that the nodes hold. `restore-point verify` reads every byte.
 */
async function checkRestorePoint(connection: AnyConnection, now: number): Promise<DoctorCheck> {
  const check = 'Newest restore point';
  try {
    const { point, problems } = await findNewestPoint(connection);
    const made = `${point.name ?? point.id} from ${momentText(point.at)}`;
    const [problem] = problems;
    return problem === undefined
      ? passed(check, `${made} could be restored today, checked at ${momentText(now)}`)
      : failed(check, `${made} cannot be restored: ${problem}`);
  } catch (error) {
    if (!isFailure(error)) throw error;
    const isNone = error instanceof DrError && error.code === 'E_UNKNOWN_POINT';
    // Restore points are optional, so a cluster without one still counts as ready.
    return isNone
      ? passed(check, 'none; `vlog-dr restore-point create` records one consistent moment of all logs')
      : failed(check, error.message);
  }
}

async function findNewestPoint(
  connection: AnyConnection,
): Promise<{ readonly point: RestorePoint; readonly problems: readonly string[] }> {
  if (connection.engine === 'restate') {
    const found = await restatePoint(connection, 'latest');
    const stored = await findStoredProblems(connection, found.point);
    const { problems } = await verifyRestatePoint(connection, found);
    return { point: found.point, problems: [...stored, ...problems] };
  }
  const points = openPoints(connection);
  const point = requireNative(await points.find('latest', connection.cluster.clusterId));
  const archive = new LogArchive({
    repository: await withoutKnownDamage(points.repository, point.cluster.id),
    clusterId: point.cluster.id,
  });
  const logs = await mapLimit(point.logs, (log) => heldLog(archive, log));
  return { point, problems: logs.flatMap(({ problems }) => problems) };
}
