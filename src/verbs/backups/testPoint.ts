import { z } from 'zod';
import { pointIdSchema, positionSchema } from '../../core/codec/common.ts';
import { sumBy } from '../../core/compare.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { FIRST_GENERATION } from '../../core/generation.ts';
import { clusterId } from '../../core/ids.ts';
import { formatTime } from '../../core/moment.ts';
import { findPointObstacles } from '../../core/restorePoint.ts';
import { durationText, plural } from '../../core/text.ts';
import { openPoints } from '../../engines/clusters/connection.ts';
import { requireNative } from '../../engines/native/backup/points.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { refillLogs } from '../../engines/native/load/refillLog.ts';
import { observePoint } from '../../engines/native/observe/observePoint.ts';
import { verify } from '../../engines/native/verify/verify.ts';
import { pointTitle } from '../../plans/text.ts';
import { type NativePoint, pointNameSchema } from '../../repository/restorePoint.ts';
import type { RestorePoints } from '../../repository/restorePoints.ts';
import type { App } from '../app.ts';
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
    z.object({ logId: z.string(), from: positionSchema, end: positionSchema, bytes: z.number() }),
  ),
  /** Complete sentences. Empty if every entry was restored and read back. */
  problems: z.array(z.string()),
});
type PointTested = z.infer<typeof pointTestedSchema>;

/** `backups test-restore --point`. The check command gets a configuration of the temporary cluster. */
export async function testPoint(
  app: App,
  connection: Connection,
  wanted: string,
  check: string | undefined,
): Promise<TestOutcome> {
  const points = openPoints(connection);
  const point = requireNative(await points.find(wanted, connection.cluster.clusterId));
  const { cluster, url } = await throwAwayCluster(app, connection);
  const restored = await testRestorePoint(points, point, cluster);
  const problems = [...restored.problems];
  if (restored.ok && check !== undefined) {
    const env = {
      VLOG_DR_CONFIG: await writeConfig(app, cluster, url),
      RESTORED_AT: formatTime(point.at),
    };
    problems.push(...(await runCheck(app, check, env)));
  }
  const tested = { ...restored, ok: problems.length === 0, problems };
  app.out.result(tested, () => pointTestedText(tested, restored.ok));
  return { exit: tested.ok ? EXIT.done : EXIT.refused, problems, restoredAt: point.at };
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
  { repository }: RestorePoints,
  point: NativePoint,
  into: Cluster,
): Promise<PointTested> {
  const { clock } = into;
  const startedAt = clock.now();
  const observed = await observePoint(into, repository, point);
  const problems = findPointObstacles(observed);
  if (problems.length === 0 && point.logs.length > 0) {
    await refillLogs({ cluster: into, repository, point }, point.logs, ({ logId }, refill) => refill(logId));
    problems.push(...(await verify(into)).problems.map(({ message }) => message));
  }
  return {
    ok: problems.length === 0,
    repository: repository.url,
    point: { id: point.id, at: point.at, ...(point.name !== undefined && { name: point.name }) },
    startedAt,
    durationMs: clock.now() - startedAt,
    logs: observed.logs.map(({ log: { logId, from, end }, bytes }) => ({ logId, from, end, bytes })),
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
  const { clock, random, reporter } = cluster;
  const temporary: Cluster = {
    clusterId: id,
    name: 'throw-away',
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
  { ok, point, logs, problems, durationMs }: PointTested,
  isRestored: boolean,
): string {
  const bytes = sumBy(logs, (log) => log.bytes);
  return [
    ok
      ? `OK: ${pointTitle(point)} was restored into a temporary cluster, and every entry was read back.`
      : isRestored
        ? `FAILED: ${pointTitle(point)} was restored, but did not pass the check.`
        : `DAMAGED: ${pointTitle(point)} cannot be restored completely.`,
    ...problems.map((problem) => `  ${problem}`),
    `${plural(logs.length, 'log')}, ${bytes} bytes, ${durationText(durationMs)}`,
  ].join('\n');
}
