import { type Cli, orInterrupted, type Servers } from '../../cli/app.ts';
import { omitUndefined } from '../../core/compare.ts';
import { refusal } from '../../core/errors.ts';
import { dataDeps, requireBackups } from '../../engines/backups.ts';
import type { AnyConnection, RestateConnection } from '../../engines/connection.ts';
import { extendLocks } from '../../engines/locks.ts';
import { createNativePoint } from '../../engines/native/createPoint.ts';
import { prepareDataBackup } from '../../engines/native/repairData.ts';
import { openPoints, ownClusterKey } from '../../engines/restorePoints.ts';
import { withoutKnownDamage } from '../../repository/checks/knownDamage.ts';
import { createRestatePoint } from './restate/create.ts';
import type { PointCreated } from './results.ts';

/** Creates a restore point of a native or a Restate cluster. */
export async function createPoint(
  app: Cli & Servers,
  connection: AnyConnection,
  name?: string,
): Promise<PointCreated> {
  const points = openPoints(connection);
  const taken = name && (await points.list(ownClusterKey(connection))).find((ref) => ref.name === name);
  if (taken)
    throw refusal('E_EXISTS', {
      message: `${points.repository.url} already has a restore point named ${name} (${taken.id}).`,
      hint: 'Choose another name.',
    });
  // A recovery from the point also needs the saved configuration or registers, which may be much older.
  await extendLocks(connection, { skipsBatches: true });
  if (connection.engine === 'restate') return await createOfRestate(app, connection, name);
  const data = await orInterrupted(app, prepareDataBackup(dataDeps(connection)));
  const deps = { ...data, points, writtenBy: `vlog-dr ${app.version}` };
  const { point, tries, warnings } = await orInterrupted(app, createNativePoint(deps, name));
  return {
    id: point.id,
    at: point.at,
    pauseMs: point.pauseMs,
    tries,
    warnings: [...warnings],
    ...(name !== undefined && { name }),
    repository: points.repository.url,
    logs: point.logs.map(({ logId, end }) => ({ logId, end })),
  };
}

/** The watchdog command, which resumes the logs if this process dies while they are paused. */
const RELEASE = ['restore-point', 'release', '--when-left-alone'];

async function createOfRestate(
  app: Cli & Servers,
  connection: RestateConnection,
  name?: string,
): Promise<PointCreated> {
  const points = openPoints(connection);
  const { cluster, clock, reporter, config, random, partitionSnapshots, snapshotCache } = connection;
  const repository = await withoutKnownDamage(points.repository, config.cluster.fingerprint);
  const stage = reporter.stage('pausing all logs');
  const watch = () =>
    app.startWatchdog([...RELEASE, '--config', config.file, ...(app.typed?.cluster.flat() ?? [])]);
  const deps = { cluster, clock, reporter };
  const owner = { expected: config.cluster, writtenBy: `vlog-dr ${app.version}` };
  const request = {
    ...owner,
    points,
    backups: requireBackups(connection).backups,
    id: random.ulid(),
    copying: { ...deps, ...owner, repository, partitionSnapshots, snapshotCache, signal: app.signal },
    ...omitUndefined({ name, partitionSnapshots }),
  };
  const created = await createRestatePoint({ ...deps, watch }, request);
  stage.done(`${created.logs.length} logs`);
  if (created.needsVolumes)
    reporter.note(
      'Copies of the nodes’ volumes taken at any time from now on can be restored to this point, ' +
        'as long as Restate retains the snapshots and records from before it.',
    );
  return created;
}
