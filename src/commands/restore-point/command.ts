import type { Command } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { isFailure, usageError } from '../../core/errors.ts';
import { clusterId } from '../../core/ids.ts';
import { describeGap, formatTime, isTimeWord } from '../../core/moment.ts';
import { offerIncomplete } from '../../core/native/incompleteMoment.ts';
import { isInFuture, secondsSince } from '../../core/quantities.ts';
import { durationText, listOf, momentText } from '../../core/text.ts';
import { openPoints } from '../../engines/clusters/connection.ts';
import type { DescribedCluster } from '../../engines/common/ambiguousHistory.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { mapLimit } from '../../engines/native/observe/observePoint.ts';
import { checkPointDoubt } from '../../engines/native/observe/pointDoubt.ts';
import type { VerifiedPoint } from '../../engines/native/observe/verifyPoint.ts';
import { verifyPoint } from '../../engines/native/observe/verifyPoint.ts';
import { listArchiveWindows } from '../../engines/native/restore/cuts.ts';
import { ClusterHistories } from '../../engines/native/restore/lineage/clusterHistories.ts';
import { resumeLogs } from '../../engines/restate/backup/barrier.ts';
import { verifyRestatePoint } from '../../engines/restate/backup/pointVolumes.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { findPoint } from '../../engines/restate/moments/lineage/findBranch.ts';
import { followReplacements } from '../../engines/restate/moments/lineage/replacement.ts';
import { restatePoint } from '../../engines/restate/moments/points.ts';
import { verifyPointData } from '../../engines/restate/moments/select.ts';
import { readOrigins } from '../../repository/native/lineage/graph.ts';
import { checkNewestIncomplete } from '../../repository/native/moments/check.ts';
import { pointNameSchema, SYNC_CONFLICT } from '../../repository/restorePoint.ts';
import { pickPoint, type RestorePoints, unknownPoint } from '../../repository/restorePoints.ts';
import { isFingerprint } from '../../repository/retentionPolicy.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { retry } from '../../system/retry.ts';
import type { App } from '../shared/app.ts';
import { createPoint } from './create.ts';
import { pointCreatedText, pointShownText, pointsVerifiedText } from './results.ts';

/** `restore-point create`: records a consistent moment across all logs. */
export const restorePointCreateCommand: Command<App, 'restore-point create'> = async (app, _, options) => {
  const name = nameIn(options);
  const created = await createPoint(app, await app.connectAny({ create: true }), { name });
  const next = nextCommand('restore-point verify', created.name ?? created.id);
  app.out.result(created, () => pointCreatedText(created), next);
  return EXIT.done;
};

/**
 * If the metadata store stays unreachable for longer than these retries take, an operator has to step in
 * anyway.
 */
const MOST_TRIES = 10;
const RETRY_MS = 1_000;

/**
 * `restore-point release`: resumes the logs that an interrupted restore point left paused. With
 * `--when-left-alone`, it acts as a watchdog and waits for the process that started it to exit first.
 */
export const restorePointReleaseCommand: Command<App, 'restore-point release'> = async (app, _, options) => {
  const connection = await app.connectAny();
  const isWatching = options.flag('whenLeftAlone');
  if (isWatching) {
    app.out.line({ watching: true }, 'watching');
    for await (const _ of app.stdin.chunks);
  }
  const schedule = { attempts: isWatching ? MOST_TRIES : 1, everyMs: RETRY_MS };
  const released =
    connection.engine === 'restate' &&
    (await retry(connection.clock, schedule, () => resumeLogs(connection), isFailure));
  app.out.result({ released }, () =>
    released
      ? 'OK: cleaned up after an interrupted restore point. All logs can get new segments again.'
      : 'OK: no log is blocked. Nothing was changed.',
  );
  return EXIT.done;
};

function nameIn(options: Options<'restore-point create'>): string | undefined {
  const name = options.text('name');
  if (name === 'latest')
    throw usageError('--name cannot be `latest`, because that word always selects the newest restore point.');
  if (isTimeWord(name ?? '')) throw usageError(`--name cannot be \`${name}\`, because that word is a time.`);
  if (SYNC_CONFLICT.test(name ?? ''))
    throw usageError(
      '--name cannot look like the conflicting copy of a sync tool, because those are ignored.',
    );
  if (pointNameSchema.optional().safeParse(name).success) return name;
  throw usageError(
    '--name must be a letter followed by letters, digits, dots, dashes or underscores, ' +
      `with at most 64 characters, not ${JSON.stringify(name)}.`,
  );
}

/**
 * `restore-point list`: lists the points of all clusters, because a lost cluster is restored into a different
 * one.
 */
export const restorePointListCommand: Command<App> = async (app) => {
  const held = openPoints(await app.connectAny());
  const now = app.clock.now();
  const points = (await held.list()).map(({ key: _, ...ref }) => ({
    ...ref,
    ageSeconds: secondsSince(ref.at, now),
  }));
  const { url: repository } = held.repository;
  const archives = await mapLimit(await listArchiveWindows(held.repository), async (window) => {
    const location = { repository: held.repository, clusterId: clusterId(window.cluster) };
    const { newer: found } = await checkNewestIncomplete(location, window.to);
    return { ...window, newer: found && { at: found.at, incomplete: found.incomplete } };
  });
  const described = await describeSeveral(held, [...points, ...archives]);
  app.out.result({ repository, points, ...(archives.length > 0 && { archives }) }, () => {
    if (points.length + archives.length === 0)
      return `${repository} holds no restore point. Create one with \`vlog-dr restore-point create\``;
    const rows = points.map(({ id, name = '', at, cluster, ageSeconds }) => [
      name,
      id,
      momentText(at),
      isInFuture(at, now) ? 'dated in the future' : durationText(ageSeconds * 1_000),
      cluster,
    ]);
    return listOf(
      rows.length > 0 && app.out.table(['name', 'id', 'made', 'age', 'cluster'], rows),
      ...archives.flatMap(({ cluster, from, to, gaps, newer }) => [
        `Cluster ${cluster} has archived moments from ${formatTime(from)} to ${formatTime(to)}.`,
        ...gaps.map((gap) => `  ${describeGap(gap)}`),
        newer && `  ${offerIncomplete(newer)}`,
      ]),
      ...(described.length > 0
        ? ['', ...described.map(({ clusterId, description }) => `${clusterId}: ${description}`)]
        : []),
    ).join('\n');
  });
  return EXIT.done;
};

/** Ids alone do not help an operator to distinguish several native clusters. */
async function describeSeveral(
  { repository }: RestorePoints,
  backups: readonly { readonly cluster: string }[],
): Promise<DescribedCluster[]> {
  const stored = backups.map(({ cluster }) => cluster).filter((cluster) => !isFingerprint(cluster));
  if (stored.length === 0) return [];
  // A restored cluster may have no moment or restore point of its own.
  const restored = (await readOrigins(repository)).map((origin) => origin.clusterId);
  const ids = [...new Set([...stored, ...restored])];
  if (ids.length < 2) return [];
  const histories = await ClusterHistories.read(repository);
  return await mapLimit(ids, (id) => histories.describe(clusterId(id)));
}

/** `restore-point show POINT`: prints a restore point after checking its digest. */
export const restorePointShowCommand: Command<App> = async (app, [wanted = '']) => {
  const held = openPoints(await app.connectAny());
  const { id, name, at, engine, cluster, pauseMs, logs } = await held.find(wanted);
  const shown = {
    id,
    at,
    engine,
    cluster,
    pauseMs,
    repository: held.repository.url,
    ...(name !== undefined && { name }),
    logs: logs.map((log) => ({
      logId: log.logId,
      end: log.end,
      ...('from' in log && { from: log.from }),
      ...('gaps' in log && { gaps: [...log.gaps] }),
    })),
  };
  app.out.result(shown, () => pointShownText(shown, app.out.table));
  return EXIT.done;
};

/**
 * `restore-point verify [POINT...]`: checks everything that the points need. The default is the newest point.
 */
export const restorePointVerifyCommand: Command<App> = async (app, names) => {
  const connection = await app.connectAny();
  const points = await (connection.engine === 'restate'
    ? verifyOfRestate(await followReplacements(connection), names)
    : verifyNative(connection, names));
  const doubtful = connection.engine === 'restate' ? [] : await listDoubtful(connection, names, points);
  // A doubt about an older point does not count, so that creating a new point makes the command pass again.
  const isInDoubt = points.some(({ id }) => doubtful.some((one) => one.id === id));
  const ok = points.length > 0 && !isInDoubt && points.every((point) => statusOf(point) === 'ok');
  const result = {
    ok,
    repository: openPoints(connection).repository.url,
    points: points.map((point) => ({ ...point, status: statusOf(point), problems: [...point.problems] })),
    ...(doubtful.length > 0 && { doubtful }),
  };
  app.out.result(result, () => pointsVerifiedText(result));
  return ok ? EXIT.done : EXIT.attention;
};

type PointVerdict = Omit<VerifiedPoint, 'bytes'> & { readonly bytes?: number; readonly unchecked?: string };

function statusOf({ problems, unchecked }: PointVerdict): 'ok' | 'damaged' | 'unknown' {
  if (problems.length > 0) return 'damaged';
  return unchecked === undefined ? 'ok' : 'unknown';
}

/** Verifies every byte that the points need. */
async function verifyNative(connection: Connection, names: readonly string[]): Promise<PointVerdict[]> {
  const { cluster } = connection;
  const held = openPoints(connection);
  const refs = await held.list(names.length === 0 ? cluster.clusterId : undefined);
  const pick = (name: string) => {
    const ref = pickPoint(refs, name);
    if (ref === undefined) throw unknownPoint(held.repository, name);
    return ref;
  };
  const wanted = names.length === 0 ? refs.slice(-1) : names.map(pick);
  return await TaskPool.each(wanted, 1, (ref) => verifyPoint(held, ref, cluster.reporter));
}

/**
 * Lists the points of earlier releases that may be incomplete: among the named points, or else among all of the
 * cluster.
 */
async function listDoubtful(
  connection: Connection,
  names: readonly string[],
  verified: readonly PointVerdict[],
) {
  const held = openPoints(connection);
  const refs = (await held.list()).filter(
    ({ id, cluster }) =>
      verified.some((one) => one.id === id) ||
      (names.length === 0 && cluster === connection.cluster.clusterId),
  );
  const found = await mapLimit(refs, async (ref) => {
    const item = await held.read(ref);
    if (!('point' in item) || item.point.engine !== 'native') return [];
    const reason = await checkPointDoubt(held.repository, item.point);
    return reason === undefined
      ? []
      : [{ id: ref.id, at: ref.at, ...omitUndefined({ name: ref.name }), reason }];
  });
  return found.flat();
}

/** Reads each point's data in the repository. A point without any fails, and is checked against the nodes too. */
async function verifyOfRestate(
  connection: RestateConnection,
  names: readonly string[],
): Promise<PointVerdict[]> {
  const points: PointVerdict[] = [];
  for (const wanted of names.length === 0 ? ['latest'] : names) {
    // Like a restore, this also finds a named point of a branch that a restore has replaced.
    const named = wanted === 'latest' ? undefined : await findPoint(connection, wanted);
    const point = named ?? (await restatePoint(connection, wanted)).point;
    const { id, name, at } = point;
    const check =
      (await verifyPointData(connection, point)) ??
      (await verifyRestatePoint(connection, await restatePoint(connection, wanted)));
    points.push({ id, at, ...check, ...(name !== undefined && { name }) });
  }
  return points;
}
