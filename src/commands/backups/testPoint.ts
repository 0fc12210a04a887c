import { z } from 'zod';
import { pointIdSchema, positionSchema } from '../../core/codec/common.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { omitUndefined, sumBy } from '../../core/compare.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { attempt, DrError, isPortError } from '../../core/errors.ts';
import { clusterId } from '../../core/ids.ts';
import { formatTime } from '../../core/moment.ts';
import { FIRST_GENERATION } from '../../core/native/generation.ts';
import { describeIncomplete } from '../../core/native/incompleteMoment.ts';
import { describeLogGaps, findPointDoubt, findPointObstacles } from '../../core/native/restorePoint.ts';
import { durationText, listOf, plural, truncateLines } from '../../core/text.ts';
import { openPoints } from '../../engines/clusters/connection.ts';
import { comparePoint } from '../../engines/native/backup/compareLive.ts';
import { verifyWithEntries } from '../../engines/native/backup/verifyBackups.ts';
import type { ReadResults } from '../../engines/native/backup/verifyData.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { type Connection, requireRepository } from '../../engines/native/connection.ts';
import { observePoint } from '../../engines/native/observe/observePoint.ts';
import { findOwnPast, requireNative } from '../../engines/native/restore/choosePoint.ts';
import { findNewestCut, resolveRelativeTime } from '../../engines/native/restore/cuts.ts';
import type { OpenCut } from '../../engines/native/restore/openCut.ts';
import { openCut } from '../../engines/native/restore/openCut.ts';
import { refillLogs } from '../../engines/native/restore/refillLog.ts';
import { verify } from '../../engines/native/verify/verify.ts';
import { pointTitle } from '../../plans/text.ts';
import { reportDamage } from '../../repository/checks/reportDamage.ts';
import { pointNameSchema } from '../../repository/restorePoint.ts';
import type { App } from '../shared/app.ts';
import { runCheck, type TestOutcome } from './testRecord.ts';

/**
 * The result of `backups test-restore --point`: whether the point could be restored, and how long that took.
 */
export const pointTestedSchema = z.object({
  ok: z.boolean(),
  repository: z.string(),
  point: z.object({ id: pointIdSchema, name: pointNameSchema.exactOptional(), at: z.number() }),
  startedAt: z.number(),
  durationMs: z.number(),
  logs: z.array(
    z.object({
      logId: z.string(),
      from: positionSchema,
      end: positionSchema,
      bytes: z.number(),
      /** How far the live log is known to reach. Absent if the log could not be compared. */
      liveEnd: positionSchema.exactOptional(),
    }),
  ),
  /** Complete sentences. Empty if every entry was restored and read back. */
  problems: z.array(z.string()),
  /** The limits of the test and of the point. None of them prevents a restore. */
  warnings: z.array(z.string()).exactOptional(),
});
type PointTested = z.infer<typeof pointTestedSchema>;

/** `backups test-restore --point`. The check command gets a configuration of the temporary cluster. */
export async function testPoint(
  app: App,
  connection: Connection,
  wanted: string,
  check: string | undefined,
): Promise<TestOutcome> {
  const cut = await openOwnCut(connection, wanted);
  const { point, doubts, incomplete } = cut;
  const { cluster, url } = await throwAwayCluster(app, connection);
  const restored = await testRestorePoint(cut, cluster);
  if (!restored.ok) await recordDamage(app, connection);
  // The live logs have other loglets than a cut of an earlier cluster.
  const isOwn = point.cluster.id === connection.cluster.clusterId;
  const live = isOwn
    ? await comparePoint(connection.cluster, point)
    : { problems: [], warnings: [], ends: new Map() };
  const problems = [...restored.problems, ...live.problems, ...doubts];
  const warnings = listOf(
    findPointDoubt(point),
    incomplete && describeIncomplete({ at: point.at, incomplete }),
    ...describeLogGaps(point.logs),
    ...live.warnings,
  );
  if (restored.ok && check !== undefined) {
    const env = {
      VLOG_DR_CONFIG: await writeConfig(app, cluster, url),
      RESTORED_AT: formatTime(point.at),
    };
    problems.push(...(await runCheck(app, check, env)));
  }
  const logs = restored.logs.map((log) => ({
    ...log,
    ...omitUndefined({ liveEnd: live.ends.get(log.logId) }),
  }));
  const tested = {
    ...restored,
    ok: problems.length === 0,
    logs,
    problems,
    ...(warnings.length > 0 && { warnings }),
  };
  const remedy = restored.ok ? undefined : nextCommand('backup');
  const next = live.problems.length > 0 ? nextCommand('restore-point create') : remedy;
  app.out.result(tested, () => pointTestedText(tested, restored.ok && live.problems.length === 0), next);
  return { exit: tested.ok ? EXIT.done : EXIT.refused, problems, restoredAt: point.at };
}

/** A restore stops at the first damaged object. This records all of them, so that the next backup relies on none. */
async function recordDamage(app: App, connection: Connection): Promise<void> {
  const deps = requireRepository(connection);
  const results: ReadResults = new Map();
  await verifyWithEntries(app, deps, { archive: deps.archive, results });
  await reportDamage(deps, deps.archive, results);
}

/** Selects the newest cut of the configured cluster, or any cut of its history. */
async function openOwnCut(connection: Connection, wanted: string): Promise<OpenCut> {
  const points = openPoints(connection);
  const { clusterId } = connection.cluster;
  const selector = await resolveRelativeTime(connection.cluster, wanted);
  if (selector !== 'latest') return await findOwnPast(connection.cluster, points, selector);
  const cut = await findNewestCut(points, clusterId);
  return await openCut(points.repository, cut ?? requireNative(await points.find(selector, clusterId)));
}

/** The file is in the directory of the temporary MetaStore, and is deleted with it. */
async function writeConfig(app: App, cluster: Cluster, url: string): Promise<string> {
  const [dir = ''] = cluster.metaStore.description.endpoints;
  const config = {
    cluster: { name: cluster.name, id: cluster.clusterId },
    metaStore: { kind: 'file', dir },
    logServers: [...cluster.logServers.keys()].map((id) => ({ id, url, location: 'local/throw-away/1' })),
    nodesetSize: 1,
    minNodesetSize: 1,
    stateDir: `${dir}/.state`,
  };
  const file = `${dir}/.vlog-dr.yaml`;
  await app.writeNewText(file, JSON.stringify(config));
  return file;
}

/** Restores a point into an empty cluster, as after a disaster, and reads everything back. */
export async function testRestorePoint(
  { point, resolver }: Pick<OpenCut, 'point' | 'resolver'>,
  into: Cluster,
): Promise<PointTested> {
  const { clock } = into;
  const startedAt = clock.now();
  const observed = await observePoint(into, { point, resolver });
  const problems = findPointObstacles(observed);
  const sizes = observed.logs.map(({ log: { logId, from, end }, bytes }) => ({ logId, from, end, bytes }));
  if (problems.length === 0 && point.logs.length > 0) {
    const request = { cluster: into, resolver, point, sizes };
    const failure = await attempt(() =>
      refillLogs(request, point.logs, ({ logId }, refill) => refill(logId)),
    );
    if (isPortError(failure) && !isPortError(failure, 'corrupt', 'notFound')) throw failure;
    // The gaps that the point carries are reported as notes.
    const found = isPortError(failure)
      ? [failure]
      : (await verify(into)).problems.filter(({ weighs }) => weighs !== 'note');
    problems.push(...found.map(({ message }) => message));
  }
  return {
    ok: problems.length === 0,
    repository: observed.repository,
    point: { id: point.id, at: point.at, ...(point.name !== undefined && { name: point.name }) },
    startedAt,
    durationMs: clock.now() - startedAt,
    logs: sizes,
    problems,
  };
}

/**
 * Creates a local cluster of one server and a MetaStore, with its own id. It is deleted when the command
 * ends.
 */
async function throwAwayCluster(
  app: App,
  { config, cluster }: Connection,
): Promise<{ readonly cluster: Cluster; readonly url: string }> {
  const id = clusterId(app.random.uuid());
  const { server, url } = await app.openThrowAwayLogServer(id);
  const answer = await server.admit(FIRST_GENERATION, (await server.status()).storeId);
  if (!answer.ok)
    throw new DrError('E_UNEXPECTED', {
      message:
        `The temporary server refused the request (${answer.refusal.code}). ` +
        'The live cluster was not changed.',
    });
  const durability = { kind: 'all' } as const;
  const { budget, clock, random, reporter } = cluster;
  const temporary: Cluster = {
    clusterId: id,
    name: 'throw-away',
    budget,
    clock,
    random,
    reporter,
    logServers: new Map([[server.serverId, server]]),
    locations: new Map(),
    metaStore: await app.openThrowAwayMetaStore({ ...config, cluster: { ...config.cluster, id } }),
    policy: {
      durability,
      nodesetSize: 1,
      snapshots: { mode: 'off' },
      nextRules: [{ durability, minNodesetSize: 1, minZones: 0 }],
    },
  };
  return { cluster: temporary, url };
}

function pointTestedText(
  { ok, point, logs, problems, warnings = [], durationMs }: PointTested,
  isRestored: boolean,
): string {
  const bytes = sumBy(logs, (log) => log.bytes);
  const later = sumBy(logs, ({ end, liveEnd = end }) => Math.max(0, Number(liveEnd - end)));
  return listOf(
    ok
      ? `OK: ${pointTitle(point)} was restored into a temporary cluster, and every entry was read back.`
      : isRestored
        ? `FAILED: ${pointTitle(point)} was restored, but did not pass the check.`
        : `DAMAGED: ${pointTitle(point)} cannot be restored completely.`,
    ...problems.map((problem) => `  ${problem}`),
    ...truncateLines(warnings.map((warning) => `WARN: ${warning}`)),
    later > 0 && `The live logs have ${plural(later, 'entry')} after the point.`,
    `${plural(logs.length, 'log')}, ${bytes} bytes, ${durationText(durationMs)}`,
  ).join('\n');
}
