import { type App, orInterrupted } from '../../cli/app.ts';
import { DrError } from '../../core/errors.ts';
import type { AnyConnection, Connection, RestateConnection } from '../../engines/connection.ts';
import type { Repository } from '../../repository/Repository.ts';
import type { NativePoint, RestatePoint, RestorePoint } from '../../repository/snapshots/restorePoint.ts';
import { RestorePoints } from '../../repository/snapshots/restorePoints.ts';
import { dataDeps, setBackupDeps } from '../backup/deps.ts';
import { createNativePoint } from './native/create.ts';
import { createRestatePoint } from './restate/create.ts';
import type { PointCreated } from './results.ts';

/** The restore points in the configured repository, whichever engine the cluster runs. */
export function pointsOf(connection: AnyConnection): RestorePoints {
  const { repository } =
    connection.engine === 'restate' ? setBackupDeps(connection).backups : dataDeps(connection).archive;
  return new RestorePoints(repository);
}

/** Whose points those of this cluster are, by `clusterKey`; `undefined` where the configuration does not tell. */
export function ownKeyOf({ config: { cluster } }: AnyConnection): string | undefined {
  return 'id' in cluster ? cluster.id : cluster.fingerprint?.toString();
}

/** A point of another engine is restored by that engine's own command. */
export function mustBeNative(point: RestorePoint): NativePoint {
  if (point.engine === 'native') return point;
  throw new DrError('E_WRONG_CLUSTER', {
    message: `Restore point ${point.id} is of ${point.cluster.name}, a Restate cluster; the configuration is of a native one. Nothing was changed.`,
  });
}

/** A restore point of a Restate cluster, and what belongs to it. */
export interface FoundPoint {
  readonly point: RestatePoint;
  /** Where it was found. */
  readonly repository: string;
  /** Where Restate keeps snapshots of its partitions. */
  readonly partitionSnapshots?: Repository;
}

/** By its id, its name or `latest`. */
export async function restatePoint(connection: RestateConnection, wanted: string): Promise<FoundPoint> {
  const { partitionSnapshots } = connection;
  const points = pointsOf(connection);
  const point = await points.find(wanted, ownKeyOf(connection));
  if (point.engine === 'restate')
    return { point, repository: points.repository.url, ...(partitionSnapshots && { partitionSnapshots }) };
  throw new DrError('E_WRONG_CLUSTER', {
    message: `Restore point ${point.id} is of ${point.cluster.name}, a native cluster; the configuration is of a Restate one. Nothing was changed.`,
  });
}

/** A restore point of a cluster, whichever engine runs it. */
export async function createPoint(app: App, connection: AnyConnection, name?: string): Promise<PointCreated> {
  const points = pointsOf(connection);
  if (name !== undefined) await mustBeFree(points, connection, name);
  return connection.engine === 'restate'
    ? await createOfRestate(app, connection, { points, name })
    : await createNative(app, connection, { points, name });
}

async function mustBeFree(points: RestorePoints, connection: AnyConnection, name: string): Promise<void> {
  const taken = (await points.list(ownKeyOf(connection))).find((ref) => ref.name === name);
  if (taken === undefined) return;
  throw new DrError('E_EXISTS', {
    message: `${points.repository.url} has a restore point ${name} already, ${taken.id}. Nothing was changed.`,
    hint: 'Choose another name.',
  });
}

interface Wanted {
  readonly points: RestorePoints;
  readonly name: string | undefined;
}

async function createNative(
  app: App,
  connection: Connection,
  { points, name }: Wanted,
): Promise<PointCreated> {
  const deps = { ...dataDeps(connection), points, writtenBy: `vlog-dr ${app.version}` };
  const { point, tries, warnings } = await orInterrupted(app, createNativePoint(deps, name));
  return {
    ...{ id: point.id, at: point.at, pauseMs: point.pauseMs, tries, warnings: [...warnings] },
    ...(name !== undefined && { name }),
    repository: points.repository.url,
    logs: point.logs.map(({ logId, end }) => ({ logId, end })),
  };
}

/** What is to be done if this process dies while all logs stand still. */
const RELEASE = ['restore-point', 'release', '--when-left-alone'];

async function createOfRestate(
  app: App,
  connection: RestateConnection,
  { points, name }: Wanted,
): Promise<PointCreated> {
  const { cluster, clock, reporter, config, random, partitionSnapshots } = connection;
  const stage = reporter.stage('having all logs stand still at once');
  const created = await createRestatePoint(
    {
      cluster,
      clock,
      reporter,
      watch: () =>
        app.startWatchdog([...RELEASE, '--config', config.file, ...(app.typed?.cluster.flat() ?? [])]),
    },
    {
      ...{ points, backups: setBackupDeps(connection).backups, expected: config.cluster },
      ...{ id: random.ulid(), writtenBy: `vlog-dr ${app.version}` },
      ...(name !== undefined && { name }),
      ...(partitionSnapshots !== undefined && { partitionSnapshots }),
    },
  );
  stage.done(`${created.logs.length} logs`);
  reporter.note(
    'Copies of the nodes’ volumes that are taken from now on, each at any time, can be brought back to this moment, as long as Restate retains the snapshots and records from before it.',
  );
  return created;
}
