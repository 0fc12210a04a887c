import type { Cli } from '../../cli/app.ts';
import { clusterIdIn } from '../../config/config.ts';
import { omitUndefined } from '../../core/compare.ts';
import { refusal } from '../../core/errors.ts';
import { refuseIfRestoring } from '../../core/native/restoreStatus.ts';
import { plural } from '../../core/text.ts';
import type { AnyConnection } from '../../engines/clusters/connection.ts';
import { openPoints } from '../../engines/clusters/connection.ts';
import { extendLocks } from '../../engines/clusters/locks.ts';
import { createNativePoint } from '../../engines/native/backup/createPoint.ts';
import { type PointOccasion, preparePointBackup } from '../../engines/native/backup/repairData.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { requireRepository } from '../../engines/native/connection.ts';
import { observeRestore } from '../../engines/native/restore/observeRestore.ts';
import { createRestatePoint } from '../../engines/restate/backup/createPoint.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { requireBackups } from '../../engines/restate/connection.ts';
import { assertNotReplaced } from '../../engines/restate/moments/lineage/replacement.ts';
import type { CreatedPoint } from '../../repository/restorePoints.ts';
import { orInterrupted } from '../../system/retry.ts';
import type { App } from '../shared/app.ts';
import type { PointCreated } from './results.ts';

/** Creates a restore point of a native or a Restate cluster. */
export async function createPoint(
  app: App,
  connection: AnyConnection,
  {
    name,
    occasion = 'requested',
  }: { readonly name?: string | undefined; readonly occasion?: PointOccasion } = {},
): Promise<PointCreated> {
  const points = openPoints(connection);
  if (connection.engine === 'restate') await assertNotReplaced(connection);
  const taken = name && (await points.list(clusterIdIn(connection.config))).find((ref) => ref.name === name);
  if (taken)
    throw refusal('E_EXISTS', {
      message: `${points.repository.url} already has a restore point named ${name} (${taken.id}).`,
      hint: 'Choose another name.',
    });
  // A recovery from the point also needs the saved configuration or registers, which may be much older.
  await extendLocks(connection, { skipsBatches: true });
  const { point, warnings, ...created } =
    connection.engine === 'restate'
      ? await createOfRestate(app, connection, name)
      : await createOfNative(app, connection, occasion, name);
  const { id, at, pauseMs } = point;
  return {
    id,
    ...omitUndefined({ name }),
    at,
    pauseMs,
    logs: point.logs.map(({ logId, end }) => ({ logId, end })),
    ...created,
    repository: points.repository.url,
    warnings: [...warnings],
  };
}

async function createOfNative(
  app: Cli,
  connection: Connection,
  occasion: PointOccasion,
  name?: string,
): Promise<CreatedPoint> {
  refuseIfRestoring(await orInterrupted(app, observeRestore(connection.cluster)));
  const data = await orInterrupted(app, preparePointBackup(requireRepository(connection), occasion));
  const deps = { ...data, points: openPoints(connection), writtenBy: `vlog-dr ${app.version}` };
  return await orInterrupted(app, createNativePoint(deps, name));
}

/** The watchdog command, which resumes the logs if this process dies while they are paused. */
const RELEASE = ['restore-point', 'release', '--when-left-alone'];

async function createOfRestate(
  app: App,
  connection: RestateConnection,
  name?: string,
): Promise<CreatedPoint> {
  const points = openPoints(connection);
  const context = requireBackups(connection);
  const { reporter, config, random } = connection;
  const stage = reporter.stage('pausing all logs');
  const watch = () =>
    app.startWatchdog([...RELEASE, '--config', config.file, ...(app.typed?.cluster.flat() ?? [])]);
  const copying = { ...context, signal: app.signal };
  const request = { ...context, points, id: random.ulid(), name, copying };
  const created = await createRestatePoint({ ...context, watch }, request);
  stage.done(plural(created.point.logs.length, 'log'));
  return created;
}
