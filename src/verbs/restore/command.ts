import type { Command } from '../../cli/app.ts';
import { type Options, parseLogId } from '../../cli/options.ts';
import { replaceValue } from '../../cli/typed.ts';
import type { ExitCode } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { logId } from '../../core/ids.ts';
import { dataDeps } from '../../engines/backups.ts';
import { type Connection, type RestateConnection } from '../../engines/connection.ts';
import { observePoint } from '../../engines/native/observePoint.ts';
import { toAbsoluteTime } from '../../engines/restate/moments/relativeTime.ts';
import { openPoints, requireNative, restatePoint } from '../../engines/restorePoints.ts';
import { finishPlan, type PlanApp } from '../../plans/flow.ts';
import { observeAndPlan, restoreKind } from './native/log/apply.ts';
import { planRestorePoint, restorePointKind } from './native/point/apply.ts';
import { restoreFromRepository } from './restate/repository/command.ts';
import { seeingUnlisted } from './restate/repository/lineage.ts';
import { restoreObjects, restoresObjects } from './restate/state/command.ts';
import { planRestore, restoreRegistersKind } from './restate/volumes/apply.ts';
import { observeForRestore } from './restate/volumes/observe.ts';

/**
 * `restore LOG`: makes the segments that no server can supply readable from the repository. For `--to`, see
 * `restoreToPoint`.
 */
export const restoreCommand: Command<PlanApp, 'restore'> = async (app, [name], options) => {
  if (restoresObjects(options)) return await restoreObjects(app, name, options);
  const point = options.text('to');
  if ((point === undefined) === (name === undefined))
    throw usageError('Specify a log, or pass --to POINT to restore a whole cluster.');
  const connection = await app.connectAny({ create: point !== undefined && !options.flag('asCopy') });
  if (connection.engine === 'restate') {
    if (point !== undefined) {
      const wanted = await toAbsoluteTime(connection, point);
      // The suggested `--apply` command must restore the moment that this plan shows.
      const typed = app.typed && replaceValue(app.typed, '--to', wanted);
      return await restoreRestateToPoint(
        { ...app, ...(typed && { typed }) },
        seeingUnlisted(connection),
        wanted,
        options,
      );
    }
    throw usageError(
      'A Restate cluster is restored as a whole: `vlog-dr restore --to latest`. ' +
        '`vlog-dr restore-point list` shows the points.',
    );
  }
  if (
    options.has(
      'from',
      'nearestProven',
      'asCopy',
      'acceptUnproven',
      'acceptRunning',
      'mapDeployment',
      'mapKafka',
    )
  )
    throw usageError(
      '--from, --nearest-proven, --accept-unproven, --accept-running, ' +
        '--as-copy and its mappings apply only to Restate.',
    );
  if (name === undefined) return await restoreToPoint(app, connection, point ?? '', options);
  const acceptLoss = new Set(options.texts('acceptLoss').map(logId));
  const plan = await observeAndPlan(dataDeps(connection), parseLogId(name), acceptLoss);
  return finishPlan(app, connection, { plan, kind: restoreKind }, options);
};

/** `restore --to POINT`: restores the logs of a lost cluster into this empty one. */
async function restoreToPoint(
  app: PlanApp,
  connection: Connection,
  wanted: string,
  options: Options<'restore'>,
): Promise<ExitCode> {
  const points = openPoints(connection);
  const point = requireNative(await points.find(wanted));
  const plan = planRestorePoint(await observePoint(connection.cluster, points.repository, point));
  return finishPlan(app, connection, { plan, kind: restorePointKind }, options);
}

/**
 * `restore --to POINT` for Restate: restores all nodes to one moment, from the repository or from volume
 * copies.
 */
async function restoreRestateToPoint(
  app: PlanApp,
  connection: RestateConnection,
  wanted: string,
  options: Options<'restore'>,
): Promise<ExitCode> {
  const exit = await restoreFromRepository(app, connection, wanted, options);
  if (exit !== undefined) return exit;
  const found = await restatePoint(connection, wanted);
  const observed = await observeForRestore(connection, found, options.texts('lost'));
  const plan = planRestore(observed, {
    plannedAt: Math.floor(app.clock.now() / 1_000),
    acceptLoss: new Set(options.texts('acceptLoss')),
  });
  return finishPlan(app, connection, { plan, kind: restoreRegistersKind }, options);
}
