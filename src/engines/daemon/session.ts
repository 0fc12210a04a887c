import { clusterIdIn } from '../../config/config.ts';
import { asFailure, messageOf } from '../../core/errors.ts';
import { openTestRestores } from '../../repository/checks/documents.ts';
import type { RestorePoints } from '../../repository/restorePoints.ts';
import type { AnyConnection } from '../clusters/connection.ts';
import { openPoints } from '../clusters/connection.ts';
import { FollowerRetention } from '../clusters/retention.ts';
import type { Inspector } from '../common/follow/checks/inspection.ts';
import { RepositoryChecker } from '../common/follow/checks/repositoryChecker.ts';
import { TestRestorer } from '../common/follow/checks/testRestorer.ts';
import type { BackupFollower, FollowStatus } from '../common/follow/follower.ts';
import { PointKeeper } from '../common/follow/points.ts';
import { requireRepository } from '../native/connection.ts';
import { watchReplacement } from '../native/follow/replacement.ts';
import { requireBackups } from '../restate/connection.ts';
import { Pruner } from '../restate/follow/baseKeeper.ts';
import { runUntilReplaced } from '../restate/follow/replacement.ts';
import { watchDifferences } from './differences.ts';
import { watchFindings } from './findings.ts';
import { followLocks } from './locks.ts';
import { runUntilTakenOver } from './restored.ts';
import {
  type EngineFollower,
  type FollowerContext,
  type FollowerHost,
  type FollowRequest,
  startNative,
  startRestate,
} from './start.ts';

/** The tasks of a follower for one version of its configuration. */
export interface Session extends Pick<EngineFollower, 'guarantees' | 'repositoryId'> {
  readonly repositoryUrl: string;
  /** The id or the fingerprint in the configuration. */
  readonly cluster: string | undefined;
  status(): FollowStatus;
  /** Runs until the process is interrupted or `superseded` is aborted. */
  run(superseded: AbortSignal): Promise<void>;
  /** Lists the backups once more after the last `run`, and raises an alarm unless the newest one is complete. */
  checkAtStop(): Promise<void>;
}

/** Probes the repository, and prepares the tasks without starting them. `text` is the configuration file. */
export async function openSession(
  host: FollowerContext,
  connection: AnyConnection,
  request: FollowRequest,
  text: string,
): Promise<Session> {
  const { clock, reporter, alarms } = host;
  const points = openPoints(connection);
  const { repository } = points;
  const { pointsEveryMs } = request;
  const lockedDays = connection.config.repository?.retention?.days;
  const restate = connection.engine === 'restate' ? requireBackups(connection) : undefined;
  const metaStore = connection.engine === 'native' ? connection.cluster.metaStore : undefined;
  const retention = new FollowerRetention(
    { ...restate, metaStore, repository, clock, reporter, lockedDays, pointsEveryMs },
    request.retention,
  );
  const started =
    connection.engine === 'restate'
      ? await startRestate(host, connection, request, retention)
      : await startNative(host, connection, request, { text, retention });
  const { follower, counted, repositoryId, guarantees, assessor } = started;
  const pruner = restate && new Pruner({ ...restate, lockedDays });
  // Keep every restorable moment, because another follower may be configured to retain a longer time range.
  const pruneData = pruner && ((cluster: string) => pruner.prune(BigInt(cluster), async () => Infinity));
  const keeper =
    pointsEveryMs === undefined
      ? undefined
      : new PointKeeper(
          {
            ...host,
            points,
            pruneData,
            cluster: clusterIdIn(connection.config),
            make: () => host.makePoint(connection),
          },
          { everyMs: pointsEveryMs, limits: (cluster) => retention.read(cluster) },
        );
  const inspector = started.createInspector(keeper);
  const checker = new RepositoryChecker({ ...host, counted }, request.checks);
  const restorer = createRestorer(host, { follower, inspector, points }, request);
  const runTasks = async (signal: AbortSignal, superseded: AbortSignal): Promise<void> => {
    // A restore point may need minutes to finish. Before a reload, the backup continues until it has.
    const stopBackup = new AbortController();
    const stopUnlessSuperseded = (): void => {
      if (!superseded.aborted) stopBackup.abort();
    };
    // Node keeps a combined signal alive while it has a listener, and this listener holds the whole session.
    signal.addEventListener('abort', stopUnlessSuperseded, { once: true });
    const others = Promise.all([
      // The archive's first prune comes too late for a follower that is stopped early. That prune reports a failure.
      connection.engine === 'native' &&
        request.hasData &&
        retention.read(connection.cluster.clusterId).catch(asFailure),
      keeper?.run(signal),
      checker.run(inspector, signal),
      restorer?.run(signal),
      followLocks(connection, host, signal),
      connection.engine === 'native' && watchReplacement(requireRepository(connection), alarms, signal),
      watchFindings(host, assessor, signal),
      watchDifferences(host, connection, { assessMs: assessor.everyMs, signal }),
    ]);
    await Promise.all([
      others.finally(() => stopBackup.abort()),
      follower.run(AbortSignal.any([host.signal, stopBackup.signal]), createHeartbeat(host, follower)),
    ]);
  };
  return {
    guarantees,
    repositoryId,
    repositoryUrl: repository.url,
    cluster: clusterIdIn(connection.config),
    status: () => ({
      ...follower.status(),
      checks: checker.status,
      ...(restorer && { testRestore: restorer.status }),
    }),
    run: async (superseded) => {
      const signal = AbortSignal.any([host.signal, superseded]);
      const run = (current: AbortSignal) => runTasks(current, superseded);
      if (connection.engine === 'native') await runUntilTakenOver({ ...connection, alarms }, signal, run);
      else await runUntilReplaced({ ...connection, alarms }, signal, run);
    },
    checkAtStop: () => checker.checkAtStop(inspector),
  };
}

function createRestorer(
  host: FollowerHost,
  { follower, inspector, points }: { follower: BackupFollower; inspector: Inspector; points: RestorePoints },
  { tests, pointsEveryMs }: FollowRequest,
): TestRestorer | undefined {
  const results = () => {
    const cluster = inspector.cluster();
    return cluster === undefined ? undefined : openTestRestores(points.repository, cluster);
  };
  const isReady = async (): Promise<boolean> => {
    const { isBackedUp, logs, registers } = follower.status();
    const hasBackup = registers !== undefined || logs.some(({ held }) => held !== undefined);
    if (!isBackedUp || !hasBackup) return false;
    return pointsEveryMs === undefined || (await points.list(String(inspector.cluster()))).length > 0;
  };
  const { alarms } = follower;
  return tests && new TestRestorer({ ...host, alarms, results, isReady, test: host.runTest }, tests);
}

/** Pings only while everything is backed up. If the switch is unreachable, warns once and continues. */
function createHeartbeat({ ping, reporter }: FollowerHost, follower: BackupFollower): () => Promise<void> {
  let isSilent = false;
  return async () => {
    if (ping === undefined || !follower.status().isBackedUp) return;
    try {
      await ping();
      isSilent = false;
    } catch (error) {
      if (!isSilent)
        reporter.warn(`Could not send the heartbeat: ${messageOf(error)}. The backup continues.`);
      isSilent = true;
    }
  };
}
