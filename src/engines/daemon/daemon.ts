import { clusterIdIn } from '../../config/config.ts';
import { sumBy } from '../../core/compare.ts';
import { messageOf } from '../../core/errors.ts';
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
import type { FollowEvent } from '../common/follow/status.ts';
import { requireBackups } from '../restate/connection.ts';
import { Pruner } from '../restate/follow/baseKeeper.ts';
import { runUntilReplaced } from '../restate/follow/replacement.ts';
import { followLocks } from './locks.ts';
import { type FollowerHost, type FollowRequest, startNative, startRestate } from './start.ts';

/**
 * Backs up every version of every log until it is interrupted, then finishes the current snapshot. Returns
 * whether everything is backed up, or `undefined` if it was stopped before it had started.
 */
export async function runFollower(
  host: FollowerHost,
  connection: AnyConnection,
  request: FollowRequest,
): Promise<boolean | undefined> {
  const { clock, reporter, emit } = host;
  const points = openPoints(connection);
  const { repository } = points;
  const { pointsEveryMs } = request;
  const lockedDays = connection.config.repository?.retention?.days;
  const restate = connection.engine === 'restate' ? requireBackups(connection) : undefined;
  const retention = new FollowerRetention(
    { ...restate, repository, clock, reporter, lockedDays, pointsEveryMs },
    request.retention,
  );
  const started =
    connection.engine === 'restate'
      ? await startRestate(host, connection, request, retention)
      : await startNative(host, connection, request);
  if (started === undefined) return undefined;
  const { follower, counted, repositoryId } = started;
  const { alarms } = follower;
  const pruner = restate && new Pruner({ ...restate, lockedDays });
  // Keep every restorable moment, because another follower may be configured to retain a longer time range.
  const pruneData = pruner && ((cluster: string) => pruner.prune(BigInt(cluster), async () => Infinity));
  const keeper =
    pointsEveryMs === undefined
      ? undefined
      : new PointKeeper(
          {
            ...host,
            alarms,
            points,
            pruneData,
            cluster: clusterIdIn(connection.config),
            make: host.makePoint,
          },
          { everyMs: pointsEveryMs, limits: (cluster) => retention.read(cluster) },
        );
  const inspector = started.createInspector(keeper);
  const checker = new RepositoryChecker({ ...host, alarms, counted }, request.checks);
  const restorer = createRestorer(host, { follower, inspector, points }, request);
  const metrics = await host.serveMetrics(() => ({
    ...follower.status(),
    checks: checker.status,
    ...(restorer && { testRestore: restorer.status }),
  }));
  const { problems, ...guarantees } = started.guarantees;
  emit({ event: 'started', repository: repository.url, repositoryId, guarantees, problems, metrics });
  const runTasks = (signal: AbortSignal) =>
    Promise.all([
      follower.run(signal, createHeartbeat(host, follower)),
      keeper?.run(signal),
      checker.run(inspector, signal),
      restorer?.run(signal),
      followLocks(connection, { clock, alarms }, signal),
    ]);
  if (connection.engine === 'restate')
    await runUntilReplaced({ ...connection, alarms }, host.signal, runTasks);
  else await runTasks(host.signal);
  const summary = summarize(follower.status());
  emit(summary);
  return summary.ok;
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

function summarize({
  logs,
  registers,
  records,
  alarms,
}: FollowStatus): Extract<FollowEvent, { event: 'ended' }> {
  const gaps = sumBy(logs, (log) => log.gaps) + (records?.gaps ?? 0);
  return {
    event: 'ended',
    ok: alarms.length === 0 && gaps === 0 && sumBy(logs, (log) => log.behind) === 0,
    logs: logs.length,
    snapshots: sumBy(logs, (log) => log.snapshots) + (registers?.snapshots ?? 0),
    gaps,
    failures: sumBy(logs, (log) => log.failures) + (registers?.failures ?? 0) + (records?.failures ?? 0),
    alarms,
  };
}
