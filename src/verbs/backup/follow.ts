import type { Cli, Clusters, Endpoints, Files, Servers } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { openWebhook } from '../../cli/webhook.ts';
import { omitUndefined, sumBy } from '../../core/compare.ts';
import type { ExitCode } from '../../core/errorCatalogue.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { isPortError, messageOf, usageError } from '../../core/errors.ts';
import { SECOND_MS } from '../../core/quantities.ts';
import { assessNative } from '../../engines/assess/native.ts';
import { backupDeps, requireBackups } from '../../engines/backups.ts';
import type { AnyConnection, Connection, RestateConnection } from '../../engines/connection.ts';
import type { Alarms } from '../../engines/follow/alarms.ts';
import { CountedRepository } from '../../engines/follow/checks/countedRepository.ts';
import type { Inspector } from '../../engines/follow/checks/inspection.ts';
import type { BackupFollower, FollowStatus } from '../../engines/follow/follow.ts';
import { Follower } from '../../engines/follow/follow.ts';
import { followLocks } from '../../engines/follow/locks.ts';
import { retryPauseMs } from '../../engines/follow/loop.ts';
import { listMetrics } from '../../engines/follow/metrics.ts';
import { PointKeeper } from '../../engines/follow/points.ts';
import type { FollowDeps, FollowEvent } from '../../engines/follow/status.ts';
import { FOLLOW_DEFAULTS } from '../../engines/follow/status.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { NativeInspector } from '../../engines/native/follow/nativeInspector.ts';
import { ownRepository, readRequirements } from '../../engines/native/ownRepository.ts';
import { BackupsWithConfig } from '../../engines/restate/backup/savedConfig.ts';
import { BaseKeeper, Pruner } from '../../engines/restate/follow/baseKeeper.ts';
import { DataFollower } from '../../engines/restate/follow/dataFollower.ts';
import { RecordFollower } from '../../engines/restate/follow/recordFollower.ts';
import { runUntilReplaced } from '../../engines/restate/follow/replacement.ts';
import { RestateInspector } from '../../engines/restate/follow/restateInspector.ts';
import { SetFollower } from '../../engines/restate/follow/setFollower.ts';
import { openPoints, ownClusterKey } from '../../engines/restorePoints.ts';
import { FollowerRetention } from '../../engines/retention.ts';
import type { Repository, RepositoryGuarantees } from '../../repository/repository.ts';
import { silentReporter } from '../../system/ports.ts';
import { rest } from '../../system/retry.ts';
import { createPoint } from '../restore-point/index.ts';
import { formatEvent } from './eventText.ts';
import { BASE_EVERY_MS } from './restateData.ts';
import { createChecks, parseCheckOptions } from './startChecks.ts';

export type BackupApp = Cli & Files & Clusters & Endpoints & Servers;

/**
 * `backup --follow`: backs up every version of every log until it is told to stop, then finishes the current
 * snapshot. Exits with 0 if everything is backed up, and with 3 otherwise.
 */
export async function follow(
  app: BackupApp,
  connection: AnyConnection,
  options: Options<'backup'>,
): Promise<ExitCode> {
  options.refuse(['log'], 'cannot be combined with --follow, which backs up every log');
  const checkOptions = await parseCheckOptions(connection, options);
  const webhook = await openWebhook(app, options);
  const emit = (event: FollowEvent) => {
    app.out.line(event, formatEvent(event));
    if (event.event === 'alarm' || event.event === 'cleared') webhook({ ...event, code: event.kind });
  };
  const retention = openRetention(app, connection, options);
  const begun =
    connection.engine === 'restate'
      ? await beginRestate(app, connection, { options, emit, retention })
      : await beginNative(app, connection, { options, emit, retention });
  if (begun === undefined) return EXIT.interrupted;
  const { follower, repositoryId, repository } = begun;
  const keeper = createKeeper(app, connection, { options, emit, retention, alarms: follower.alarms });
  const parts = { connection, follower, counted: begun.counted, inspector: begun.inspect(keeper), emit };
  const checks = createChecks(app, parts, checkOptions);
  const metrics = await serveMetrics(app, options, () => ({ ...follower.status(), ...checks.status() }));
  const { problems, ...guarantees } = begun.guarantees;
  emit({ event: 'started', repository, repositoryId, guarantees, problems, metrics });
  const { alarms } = follower;
  const runTasks = (signal: AbortSignal) =>
    Promise.all([
      follower.run(signal, heartbeat(app, options.text('heartbeatUrl'), follower)),
      keeper?.run(signal),
      checks.run(signal),
      followLocks(connection, { clock: app.clock, alarms }, signal),
    ]);
  if (connection.engine === 'restate')
    await runUntilReplaced({ ...connection, alarms }, app.signal, runTasks);
  else await runTasks(app.signal);
  return lastWord(follower, emit);
}

interface Begun {
  readonly follower: BackupFollower;
  readonly guarantees: RepositoryGuarantees;
  readonly repository: string;
  readonly repositoryId: string | null;
  readonly counted: CountedRepository;
  readonly inspect: (keeper: PointKeeper | undefined) => Inspector;
}

interface Asked {
  readonly options: Options<'backup'>;
  readonly emit: (event: FollowEvent) => void;
  readonly retention: FollowerRetention;
}

async function beginNative(
  app: BackupApp,
  connection: Connection,
  { options, emit }: Asked,
): Promise<Begun | undefined> {
  const { snapshots } = backupDeps(connection);
  const deps: FollowDeps = {
    cluster: connection.cluster,
    snapshots,
    options: parseOptions(options),
    emit,
    assess: assessMargins,
  };
  const config = await app.readText(connection.config.file);
  // Transient failures are retried. Wrong credentials and a missing bucket fail at once.
  const prepared = await whenReady(deps.cluster, app.signal, async () => {
    const guarantees = await snapshots.repository.probe();
    const repositoryId = await ownRepository(snapshots, await readRequirements(deps.cluster));
    await snapshots.saveConfig(config);
    await deps.cluster.metaStore.list();
    return { guarantees, repositoryId };
  });
  if (prepared === undefined) return undefined;
  const follower = new Follower(deps, prepared.guarantees);
  const counted = new CountedRepository(snapshots.repository);
  const inspect: Begun['inspect'] = (keeper) =>
    new NativeInspector({
      ...deps,
      damage: counted.damage,
      writtenBy: `vlog-dr ${app.version}`,
      config,
      listHeld: () => follower.status().logs.flatMap(({ held }) => held ?? []),
      keeper,
    });
  return { ...prepared, follower, repository: snapshots.repository.url, counted, inspect };
}

async function beginRestate(
  { signal, version }: BackupApp,
  connection: RestateConnection,
  { options, emit, retention }: Asked,
): Promise<Begun | undefined> {
  const deps = requireBackups(connection);
  const { repository } = deps.backups;
  const guarantees = await whenReady(connection, signal, () => repository.probe());
  if (guarantees === undefined) return undefined;
  const { checkMs } = parseOptions(options);
  const counted = new CountedRepository(repository);
  const { damage } = counted;
  const { clock, partitionSnapshots } = connection;
  const config = connection.config.text;
  // Damaged sets and chunks are hidden from the writers, so that a new backup does not rely on them.
  const backups = new BackupsWithConfig(
    { repository: damage.intact, clock, writtenBy: `vlog-dr ${version}` },
    config,
  );
  // An explicit --check-every applies to every register.
  const hasInterval = options.text('checkEvery') !== undefined;
  const cachedVersions = (): string | undefined => (hasInterval ? undefined : data?.records.cachedVersions);
  const registers = new SetFollower({ ...deps, backups, clock, checkMs, emit, cachedVersions }, guarantees);
  const data: DataTasks | undefined = options.flag('data')
    ? withRecords(registers, connection, { options, emit, retention, intact: damage.intact })
    : undefined;
  return {
    follower: data === undefined ? registers : new DataFollower({ registers, ...data }),
    guarantees,
    repository: repository.url,
    repositoryId: null,
    counted,
    inspect: (keeper) =>
      new RestateInspector({ ...deps, clock, partitionSnapshots, config, damage, registers, data, keeper }),
  };
}

interface DataTasks {
  readonly records: RecordFollower;
  readonly bases: BaseKeeper;
}

function withRecords(
  registers: SetFollower,
  connection: RestateConnection,
  { options, emit, retention, intact }: Asked & { readonly intact: Repository },
): DataTasks {
  const deps = requireBackups(connection);
  const { alarms } = registers;
  const records = new RecordFollower({ ...deps, alarms, emit });
  const pointsEveryMs = options.duration('restorePoints');
  const schedule = {
    // Each restore point includes a base. If points are scheduled, a separate base is needed only if a
    // point's base is late or unusable.
    everyMs: pointsEveryMs === undefined ? BASE_EVERY_MS : 1.5 * pointsEveryMs,
    objectiveMs: connection.config.recoveryTimeObjectiveMs,
    keepMs: async (cluster: string) => (await retention.read(cluster)).keepMs,
  };
  const reporter = { ...silentReporter, warn: (message: string) => deps.reporter.warn(message) };
  const lockedDays = connection.config.repository?.retention?.days;
  const bases = new BaseKeeper(
    { ...deps, repository: intact, lockedDays, reporter, records, alarms, emit },
    schedule,
  );
  return { records, bases };
}

function openRetention(
  { clock, reporter }: BackupApp,
  connection: AnyConnection,
  options: Options<'backup'>,
): FollowerRetention {
  return new FollowerRetention(
    {
      repository: openPoints(connection).repository,
      ...(connection.engine === 'restate' && {
        backups: connection.backups,
        partitionSnapshots: connection.partitionSnapshots,
      }),
      clock,
      reporter,
      lockedDays: connection.config.repository?.retention?.days,
      pointsEveryMs: options.duration('restorePoints'),
    },
    omitUndefined({
      keepPoints: options.count('keepPoints', 1),
      keepPointsForMs: options.duration('keepPointsFor'),
    }),
  );
}

/**
 * `--restore-points`: creates restore points of the whole cluster at intervals, in addition to the chain
 * snapshots.
 */
function createKeeper(
  app: BackupApp,
  connection: AnyConnection,
  { options, emit, retention, alarms }: Asked & { readonly alarms: Alarms },
): PointKeeper | undefined {
  const everyMs = options.duration('restorePoints');
  const keep = options.count('keepPoints', 1);
  const keepMs = options.duration('keepPointsFor');
  if (everyMs === undefined) {
    const hasRecords = connection.engine === 'restate' && options.flag('data');
    if (keep === undefined && (keepMs === undefined || hasRecords)) return undefined;
    throw usageError('--keep-points and --keep-points-for require --restore-points.');
  }
  const key = ownClusterKey(connection);
  const points = openPoints(connection);
  const pruner =
    connection.engine === 'restate' &&
    new Pruner({
      clock: app.clock,
      reporter: app.reporter,
      lockedDays: connection.config.repository?.retention?.days,
      backups: requireBackups(connection).backups,
    });
  // Keep every restorable moment, because another follower may be configured to retain a longer time range.
  const pruneData = pruner && ((cluster: string) => pruner.prune(BigInt(cluster), async () => Infinity));
  return new PointKeeper(
    {
      points,
      ...(pruneData && { pruneData }),
      clock: app.clock,
      reporter: app.reporter,
      alarms,
      emit,
      ...(key !== undefined && { cluster: key }),
      make: () => createPoint(app, connection),
    },
    { everyMs, limits: (cluster) => retention.read(cluster) },
  );
}

function parseOptions(options: Options<'backup'>): FollowDeps['options'] {
  const checkMs = options.duration('checkEvery', { bare: SECOND_MS });
  const assessMs = options.duration('assessEvery', { bare: SECOND_MS, least: 0 });
  return {
    ...FOLLOW_DEFAULTS,
    ...omitUndefined({ checkMs, assessMs }),
    verifyAfterUpload: options.flag('verifyAfterUpload'),
  };
}

async function serveMetrics(
  app: BackupApp,
  options: Options<'backup'>,
  status: () => FollowStatus,
): Promise<string | null> {
  const port = options.count('metricsPort');
  if (port === undefined) return null;
  const server = await app.serveMetrics({
    host: options.text('metricsHost') ?? '127.0.0.1',
    port,
    metrics: () => listMetrics(status(), app.clock.now()),
    isHealthy: () => status().isBackedUp,
  });
  app.defer(() => server.stop());
  return server.url;
}

/**
 * Pings a dead man's switch, but only while everything is backed up. If it is unreachable, warns once and
 * continues.
 */
function heartbeat(app: BackupApp, url: string | undefined, follower: BackupFollower): () => Promise<void> {
  let isSilent = false;
  return async () => {
    if (url === undefined || !follower.status().isBackedUp) return;
    try {
      await app.ping(url);
      isSilent = false;
    } catch (error) {
      if (!isSilent)
        app.reporter.warn(`Could not send the heartbeat: ${messageOf(error)}. The backup continues.`);
      isSilent = true;
    }
  };
}

function lastWord(follower: BackupFollower, emit: FollowDeps['emit']): ExitCode {
  const { logs, registers, records, alarms } = follower.status();
  const gaps = sumBy(logs, (log) => log.gaps) + (records?.gaps ?? 0);
  const ok = alarms.length === 0 && gaps === 0 && sumBy(logs, (log) => log.behind) === 0;
  emit({
    event: 'ended',
    ok,
    logs: logs.length,
    snapshots: sumBy(logs, (log) => log.snapshots) + (registers?.snapshots ?? 0),
    gaps,
    failures: sumBy(logs, (log) => log.failures) + (registers?.failures ?? 0) + (records?.failures ?? 0),
    alarms,
  });
  return ok ? EXIT.done : EXIT.attention;
}

const PATIENCE_MS = 30_000;

/** Retries `begin` after transient failures. Returns `undefined` if it is told to stop before it succeeds. */
async function whenReady<T>(
  context: Pick<Cluster, 'clock' | 'random' | 'reporter'>,
  signal: AbortSignal,
  begin: () => Promise<T>,
): Promise<T | undefined> {
  for (let failures = 1; !signal.aborted; failures += 1) {
    try {
      return await begin();
    } catch (error) {
      if (!isPortError(error) || !error.isTransient) throw error;
      context.reporter.warn(`The backup has not started yet: ${error.message} Retrying.`);
      await rest(context.clock, retryPauseMs(context.random, failures, PATIENCE_MS), signal);
    }
  }
  return undefined;
}

async function assessMargins(cluster: Cluster): ReturnType<FollowDeps['assess']> {
  const { logs } = await assessNative(cluster);
  return logs.map(({ logId, segments, ifMetaStoreLost }) => ({
    logId,
    margin: segments.at(-1)?.lossesUntilUnsealable ?? null,
    verdict: ifMetaStoreLost.verdict,
  }));
}
