import type { RepositoryConfig } from '../../config/config.ts';
import type { Repository, RepositoryGuarantees } from '../../repository/repository.ts';
import { type Random, type Runtime, silentReporter } from '../../system/ports.ts';
import type { Exited } from '../../system/subprocess.ts';
import type { AnyConnection } from '../clusters/connection.ts';
import type { Drivers } from '../clusters/drivers.ts';
import type { FollowerPolicy, FollowerRetention } from '../clusters/retention.ts';
import type { Alarms } from '../common/follow/alarms.ts';
import type { Inspector } from '../common/follow/checks/inspection.ts';
import { type CheckSchedule, CountedRepository } from '../common/follow/checks/repositoryChecker.ts';
import type { TestSchedule } from '../common/follow/checks/testRestorer.ts';
import type { BackupFollower, FollowStatus } from '../common/follow/follower.ts';
import type { PointKeeper, PointMaker } from '../common/follow/points.ts';
import { FOLLOW_DEFAULTS, type FollowEvent, type FollowOptions } from '../common/follow/status.ts';
import { recordMembers } from '../metastore/memberList/recorded.ts';
import { withEntries } from '../native/archive/dataFollower.ts';
import { EntryFollower } from '../native/archive/entryFollower.ts';
import type { Connection } from '../native/connection.ts';
import { requireRepository } from '../native/connection.ts';
import { NativeInspector } from '../native/follow/nativeInspector.ts';
import { ownRepository, readRequirements } from '../native/observe/ownRepository.ts';
import { BASE_EVERY_MS } from '../restate/backup/backupRecords.ts';
import { BackupsWithConfig, textToSave } from '../restate/backup/savedConfig.ts';
import type { RestateConnection } from '../restate/connection.ts';
import { requireBackups } from '../restate/connection.ts';
import { BaseKeeper } from '../restate/follow/baseKeeper.ts';
import { DataFollower, type DataTasks } from '../restate/follow/dataFollower.ts';
import { RecordFollower } from '../restate/follow/recordFollower.ts';
import { RestateInspector } from '../restate/follow/restateInspector.ts';
import { SetFollower } from '../restate/follow/setFollower.ts';
import type { Assessor } from './findings.ts';
import { Follower } from './nativeFollower.ts';

/** The options of `backup --follow`. An absent interval means that the task does not run. */
export interface FollowRequest {
  /** The options that the operator gave. The others have defaults. */
  readonly options: Partial<FollowOptions>;
  /** Whether the entries are archived too. */
  readonly hasData: boolean;
  readonly pointsEveryMs: number | undefined;
  readonly retention: FollowerPolicy;
  readonly checks: CheckSchedule;
  readonly tests: TestSchedule | undefined;
}

/** The services of the program that a follower runs in. */
export interface FollowerHost extends Runtime, Pick<Drivers, 'reconnect'> {
  readonly random: Random;
  readonly signal: AbortSignal;
  readonly writtenBy: string;
  readonly emit: (event: FollowEvent) => void;
  readonly readText: (file: string) => Promise<string>;
  readonly makePoint: (connection: AnyConnection) => ReturnType<PointMaker>;
  /** Runs one test restore in another process, so that its memory and CPU use cannot delay the backup. */
  readonly runTest: (signal: AbortSignal) => Promise<Exited>;
  /** Returns the URL of the metrics, or `null` if they are not served. */
  readonly serveMetrics: (status: () => FollowStatus) => Promise<string | null>;
  /** Pings a dead man's switch. */
  readonly ping: (() => Promise<void>) | undefined;
}

/** Adds the state that outlasts a reload of the configuration. */
export interface FollowerContext extends FollowerHost {
  readonly alarms: Alarms;
  probe(repository: Repository, settings: RepositoryConfig | undefined): Promise<RepositoryGuarantees>;
}

/** The part of a follower that depends on the engine. */
export interface EngineFollower {
  readonly follower: BackupFollower;
  readonly assessor: Assessor;
  readonly guarantees: RepositoryGuarantees;
  readonly repositoryId: string | null;
  readonly counted: CountedRepository;
  readonly createInspector: (keeper: PointKeeper | undefined) => Inspector;
}

/** `text` is the configuration file of the connection. */
export async function startNative(
  { emit, writtenBy, alarms, probe }: FollowerContext,
  connection: Connection,
  request: FollowRequest,
  { text, retention }: { readonly text: string; readonly retention: FollowerRetention },
): Promise<EngineFollower> {
  const { cluster } = connection;
  const { snapshots, archive } = requireRepository(connection);
  const guarantees = await probe(snapshots.repository, connection.config.repository);
  const repositoryId = await ownRepository(snapshots, await readRequirements(cluster));
  await cluster.metaStore.list();
  const config = await recordMembers(connection.config, text, () => snapshots.loadConfig());
  await snapshots.saveConfig(config);
  const options = { ...FOLLOW_DEFAULTS, ...request.options };
  const chains = new Follower({ cluster, snapshots, options, emit }, guarantees, alarms);
  const assess = async () => {
    const { causes } = await chains.assess();
    // The alarm `archiveBehind` reports the same, and does not depend on this machine's clock.
    const others = causes.filter(({ code }) => !request.hasData || code !== 'ARCHIVE_BEHIND');
    // This finding has the alarm `replaced`.
    return { causes: others.filter(({ code }) => code !== 'RESTORED_ELSEWHERE') };
  };
  const assessor = { firstAfterMs: 0, everyMs: options.assessMs, assess };
  const counted = new CountedRepository(snapshots.repository);
  const { damage } = counted;
  const keepMs = async () => (await retention.read(cluster.clusterId)).keepMs;
  // Damaged objects are hidden from the archiver, so that a new moment does not rely on them.
  const intact = archive.withRepository(damage.hideIn(archive.repository));
  const entries = request.hasData
    ? new EntryFollower(
        { cluster, archive: intact, writtenBy, alarms },
        { keepMs, upkeep: { everyMs: request.checks.everyMs } },
      )
    : undefined;
  const follower = entries === undefined ? chains : withEntries(chains, entries);
  const listHeld = () => chains.status().logs.flatMap(({ held }) => held ?? []);
  const createInspector = (keeper: PointKeeper | undefined): Inspector =>
    new NativeInspector({
      cluster,
      snapshots,
      damage,
      writtenBy,
      config,
      listHeld,
      keeper,
      archiver: entries?.archiver,
    });
  return { guarantees, repositoryId, assessor, follower, counted, createInspector };
}

/** An assessment of Restate calls every partition and lists the archive, so it runs less often. */
const RESTATE_ASSESS_MS = 5 * 60_000;

export async function startRestate(
  { emit, alarms, probe }: FollowerContext,
  connection: RestateConnection,
  { options, hasData, pointsEveryMs }: FollowRequest,
  retention: FollowerRetention,
): Promise<EngineFollower> {
  const context = { ...requireBackups(connection), emit };
  const guarantees = await probe(context.repository, connection.config.repository);
  const counted = new CountedRepository(context.repository);
  const { damage } = counted;
  const config = textToSave(connection.config);
  const { repository: stored, recoveryTimeObjectiveMs: objectiveMs } = connection.config;
  // Damaged sets and chunks are hidden from the writers, so that a new backup does not rely on them.
  const intact = { ...context, repository: damage.intact };
  const backups = new BackupsWithConfig(intact, config);
  const { checkMs = FOLLOW_DEFAULTS.checkMs } = options;
  // An explicit --check-every applies to every register.
  const cachedVersions = (): string | undefined =>
    options.checkMs === undefined ? data?.records.archiver.cachedVersions : undefined;
  const registers = new SetFollower({ ...context, backups, checkMs, cachedVersions }, guarantees, alarms);
  const startData = (): DataTasks => {
    const records = new RecordFollower({ ...context, alarms });
    const reporter = { ...silentReporter, warn: (message: string) => context.reporter.warn(message) };
    // Each restore point includes a base. If points are scheduled, a separate base is needed only if a
    // point's base is late or unusable.
    const everyMs = pointsEveryMs === undefined ? BASE_EVERY_MS : 1.5 * pointsEveryMs;
    const bases = new BaseKeeper(
      { ...intact, lockedDays: stored?.retention?.days, reporter, records, alarms },
      { everyMs, objectiveMs, keepMs: async (cluster) => (await retention.read(cluster)).keepMs },
    );
    return { records, bases };
  };
  const data = hasData ? startData() : undefined;
  const follower = data === undefined ? registers : new DataFollower({ registers, ...data });
  const createInspector = (keeper: PointKeeper | undefined): Inspector =>
    new RestateInspector({ ...context, config, damage, registers, data, keeper });
  const { assessMs = RESTATE_ASSESS_MS } = options;
  const assess = async () => (await import('../assess/restate/assess.ts')).assessRestate(connection);
  // A follower that has just started would find its own archive behind.
  const assessor = { firstAfterMs: assessMs, everyMs: assessMs, assess };
  return { follower, assessor, guarantees, repositoryId: null, counted, createInspector };
}
