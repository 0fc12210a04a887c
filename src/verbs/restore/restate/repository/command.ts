import type { Options } from '../../../../cli/options.ts';
import type { ExitCode } from '../../../../core/errorCatalogue.ts';
import { ignoreDrError, usageError } from '../../../../core/errors.ts';
import type { RestateConnection } from '../../../../engines/connection.ts';
import { setOf } from '../../../../engines/restate/backup/pointCopies.ts';
import { isolateRegisters } from '../../../../engines/restate/load/copySchema.ts';
import { findClusterSigns, findQuietArchives } from '../../../../engines/restate/load/oldCluster.ts';
import { readRequirements } from '../../../../engines/restate/load/requirements.ts';
import { SnapshotDamage } from '../../../../engines/restate/load/snapshots.ts';
import { openPoints } from '../../../../engines/restorePoints.ts';
import type { PlanApp } from '../../../../plans/flow.ts';
import { finishPlan } from '../../../../plans/flow.ts';
import type { RestatePoint } from '../../../../repository/restorePoint.ts';
import { unknownPoint } from '../../../../repository/restorePoints.ts';
import { planRestoreCluster, restoreClusterKind } from './apply.ts';
import { describeSearch } from './checks.ts';
import { parseCopyRequest, resolveMapping } from './copy.ts';
import { withDestination } from './destination.ts';
import { RestoreTimer } from './measure.ts';
import type { Selected, SelectOptions } from './select.ts';
import { findClusterAt, findPoint, parseTime, selectPoint, selectTime } from './select.ts';
import { digestContent, observeNodes } from './target.ts';

/**
 * Whether a restore takes its data from the nodes' volumes rather than from the repository. Unless `--from`
 * says otherwise, the volumes are preferred.
 */
async function usesVolumes(
  connection: RestateConnection,
  wanted: string,
  options: Options<'restore'>,
): Promise<boolean> {
  const from = options.text('from');
  if (from !== undefined && from !== 'volumes' && from !== 'repository')
    throw usageError(`--from takes \`repository\` or \`volumes\`, not ${JSON.stringify(from)}.`);
  const hasVolumeFlags =
    from === 'volumes' || options.texts('lost').length + options.texts('acceptLoss').length > 0;
  const hasRepositoryFlags =
    from === 'repository' ||
    options.flag('nearestProven') ||
    parseCopyRequest(options) !== undefined ||
    parseTime(wanted) !== undefined;
  if (hasVolumeFlags && hasRepositoryFlags)
    throw usageError(
      '--lost, --accept-loss and `--from volumes` apply only to restoring a point onto volume copies. ' +
        'A restore from the repository needs empty nodes.',
    );
  if (hasVolumeFlags || hasRepositoryFlags) return hasVolumeFlags;
  const point = await findPoint(connection, wanted);
  if (point !== undefined && (await mayHaveVolumes(connection, point))) return true;
  if (wanted !== 'latest') return point?.base === undefined;
  // Without a fingerprint or a backup there is no cluster to look for in the repository. The restore from
  // volumes reports that problem.
  const isKnown =
    connection.config.cluster.fingerprint !== undefined ||
    (await connection.backups?.clusters())?.length === 1;
  return !isKnown || (await findClusterAt(connection, Infinity)) === undefined;
}

async function mayHaveVolumes(connection: RestateConnection, point: RestatePoint): Promise<boolean> {
  const { fingerprint = BigInt(point.cluster.fingerprint) } = connection.config.cluster;
  if (fingerprint !== BigInt(point.cluster.fingerprint)) return false;
  const { nodes } = await observeNodes(connection, setOf(point));
  return nodes.some(({ state }) => state === 'old data') || nodes.every(({ state }) => state === 'silent');
}

/** Resolves a restore point, a time or `latest`, and reads everything that it needs. */
async function select(
  connection: RestateConnection,
  wanted: string,
  options: SelectOptions,
): Promise<Selected> {
  const time = wanted === 'latest' ? Infinity : parseTime(wanted);
  if (time !== undefined) return await selectTime(connection, time, options);
  const point = await findPoint(connection, wanted);
  if (point === undefined) throw unknownPoint(openPoints(connection).repository, wanted);
  return await selectPoint(connection, point, options);
}

/**
 * Selects a moment without downloading its snapshots, and passes it to `restore`, which must begin with
 * `stageSnapshots`. If anything is damaged, this selects again and reads every object. That finds an older
 * base, or names the latest moment that can really be restored.
 */
export async function restoreReadingOnce<T>(
  connection: RestateConnection,
  { wanted, nearestProven }: { readonly wanted: string; readonly nearestProven: boolean },
  restore: (selected: Selected) => Promise<T>,
): Promise<T> {
  const selected = await ignoreDrError(
    () => select(connection, wanted, { nearestProven, skipsSnapshots: true }),
    'E_NOT_RESTORABLE',
  );
  try {
    if (selected !== undefined) return await restore(selected);
  } catch (error) {
    if (!(error instanceof SnapshotDamage)) throw error;
    connection.reporter.warn(`${error.message} Checking whether another base can be used.`);
  }
  return await restore(await select(connection, wanted, { nearestProven }));
}

/** `restore --to` for Restate, onto empty nodes. Returns `undefined` if the data is to come from volumes. */
export async function restoreFromRepository(
  app: PlanApp,
  connection: RestateConnection,
  wanted: string,
  options: Options<'restore'>,
): Promise<ExitCode | undefined> {
  const timer = new RestoreTimer(connection);
  const accepted = options.texts('acceptUnproven');
  const nearestProven = options.flag('nearestProven');
  const copyRequest = parseCopyRequest(options);
  const watching = new AbortController();
  // The watch takes longer than the rest of the planning, so it starts first.
  const since = copyRequest ? undefined : findQuietArchives(connection, watching.signal);
  const restore = async ({ selection, old }: Selected): Promise<ExitCode> => {
    const cluster = {
      id: connection.fingerprint?.toString() ?? selection.source.fingerprint,
      name: connection.name,
    };
    const copy = copyRequest && resolveMapping(old, copyRequest);
    const plannedAt = Math.floor(app.clock.now() / 1_000);
    const content = digestContent({ ...selection, plannedAt, ...(copy && { copy }) });
    const observed = await observeNodes(connection, old, content);
    const empty = observed.nodes.filter(({ state }) => state === 'empty');
    const search = describeSearch({ cluster, source: selection.source }, old, empty);
    const life = copy ? undefined : await findClusterSigns(connection, { ...search, since });
    // A saved plan may be applied with other credentials, and a running cluster's destination is never
    // written.
    const testsWriting = options.text('planOut') === undefined && !life?.signs.length;
    const use = { old, isCopy: copy !== undefined, testsWriting };
    const target = await withDestination(connection, observed, use);
    const plan = planRestoreCluster(selection, target, {
      cluster,
      plannedAt,
      copy,
      life,
      requirements: readRequirements(copy ? isolateRegisters(old, copy, plannedAt) : old),
      acceptRunning: options.texts('acceptRunning'),
      isSigned: connection.backups?.repository.signed !== undefined,
      acceptUnproven: accepted.length > 0,
    });
    return await finishPlan(app, connection, { plan, kind: timer.endPlanning(restoreClusterKind) }, options);
  };
  try {
    if (await usesVolumes(connection, wanted, options)) return undefined;
    if (accepted.some((value) => value !== 'cluster'))
      throw usageError('A cut is accepted as a whole: use `--accept-unproven cluster`.');
    // A plan that is only shown or is saved for later must have been checked completely.
    if (options.flag('apply') && options.text('planOut') === undefined)
      return await restoreReadingOnce(connection, { wanted, nearestProven }, restore);
    return await restore(await select(connection, wanted, { nearestProven }));
  } finally {
    watching.abort();
    await since;
  }
}
