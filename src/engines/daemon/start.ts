import { causeOf, isPortError } from '../../core/errors.ts';
import type { RepositoryGuarantees } from '../../repository/repository.ts';
import { type Random, type Runtime, silentReporter } from '../../system/ports.ts';
import { rest } from '../../system/retry.ts';
import type { Exited } from '../../system/subprocess.ts';
import type { FollowerPolicy, FollowerRetention } from '../clusters/retention.ts';
import type { Inspector } from '../common/follow/checks/inspection.ts';
import { type CheckSchedule, CountedRepository } from '../common/follow/checks/repositoryChecker.ts';
import type { TestSchedule } from '../common/follow/checks/testRestorer.ts';
import type { BackupFollower, FollowStatus } from '../common/follow/follower.ts';
import { retryPauseMs } from '../common/follow/loop.ts';
import type { PointKeeper, PointMaker } from '../common/follow/points.ts';
import { FOLLOW_DEFAULTS, type FollowEvent, type FollowOptions } from '../common/follow/status.ts';
import { recordMembers } from '../metastore/memberList/recorded.ts';
import type { Cluster } from '../native/cluster.ts';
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
import { Follower } from './nativeFollower.ts';

/** The options of `backup --follow`. An absent interval means that the task does not run. */
export interface FollowRequest {
  /** The options that the operator gave. The others have defaults. */
  readonly options: Partial<FollowOptions>;
  /** Whether Restate's records are archived too. */
  readonly hasData: boolean;
  readonly pointsEveryMs: number | undefined;
  readonly retention: FollowerPolicy;
  readonly checks: CheckSchedule;
  readonly tests: TestSchedule | undefined;
}

/** The services of the program that a follower runs in. */
export interface FollowerHost extends Runtime {
  readonly random: Random;
  readonly signal: AbortSignal;
  readonly writtenBy: string;
  readonly emit: (event: FollowEvent) => void;
  readonly readText: (file: string) => Promise<string>;
  readonly makePoint: PointMaker;
  /** Runs one test restore in another process, so that its memory and CPU use cannot delay the backup. */
  readonly runTest: (signal: AbortSignal) => Promise<Exited>;
  /** Returns the URL of the metrics, or `null` if they are not served. */
  readonly serveMetrics: (status: () => FollowStatus) => Promise<string | null>;
  /** Pings a dead man's switch. */
  readonly ping: (() => Promise<void>) | undefined;
}

/** The part of a follower that depends on the engine. */
export interface EngineFollower {
  readonly follower: BackupFollower;
  readonly guarantees: RepositoryGuarantees;
  readonly repositoryId: string | null;
  readonly counted: CountedRepository;
  readonly createInspector: (keeper: PointKeeper | undefined) => Inspector;
}

export async function startNative(
  { emit, signal, writtenBy, readText }: FollowerHost,
  connection: Connection,
  request: FollowRequest,
): Promise<EngineFollower | undefined> {
  const { cluster } = connection;
  const { snapshots } = requireRepository(connection);
  const text = await readText(connection.config.file);
  // Transient failures are retried. Wrong credentials and a missing bucket fail at once.
  const prepared = await whenReady(cluster, signal, async () => {
    const guarantees = await snapshots.repository.probe();
    const repositoryId = await ownRepository(snapshots, await readRequirements(cluster));
    const config = await recordMembers(connection.config, text, () => snapshots.loadConfig());
    await snapshots.saveConfig(config);
    await cluster.metaStore.list();
    return { guarantees, repositoryId, config };
  });
  if (prepared === undefined) return undefined;
  const { config } = prepared;
  const options = { ...FOLLOW_DEFAULTS, ...request.options };
  const follower = new Follower({ cluster, snapshots, options, emit }, prepared.guarantees);
  const counted = new CountedRepository(snapshots.repository);
  const { damage } = counted;
  const listHeld = () => follower.status().logs.flatMap(({ held }) => held ?? []);
  const createInspector = (keeper: PointKeeper | undefined): Inspector =>
    new NativeInspector({ cluster, snapshots, damage, writtenBy, config, listHeld, keeper });
  return { ...prepared, follower, counted, createInspector };
}

export async function startRestate(
  { emit, signal }: FollowerHost,
  connection: RestateConnection,
  { options, hasData, pointsEveryMs }: FollowRequest,
  retention: FollowerRetention,
): Promise<EngineFollower | undefined> {
  const context = { ...requireBackups(connection), emit };
  const guarantees = await whenReady(context, signal, () => context.repository.probe());
  if (guarantees === undefined) return undefined;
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
  const registers = new SetFollower({ ...context, backups, checkMs, cachedVersions }, guarantees);
  const startData = (): DataTasks => {
    const { alarms } = registers;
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
  return { follower, guarantees, repositoryId: null, counted, createInspector };
}

const PATIENCE_MS = 30_000;

/** Retries `begin` after transient failures. Returns `undefined` if it is interrupted before it succeeds. */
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
      context.reporter.warn(`The backup has not started yet: ${causeOf(error)} Retrying.`);
      await rest(context.clock, retryPauseMs(context.random, failures, PATIENCE_MS), signal);
    }
  }
  return undefined;
}
