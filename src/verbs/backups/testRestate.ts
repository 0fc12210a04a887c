import { z } from 'zod';
import type { Cli, Servers } from '../../cli/app.ts';
import { positionSchema } from '../../core/codec/common.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import type { ReplicaStatus } from '../../core/restate/evidence.ts';
import { SCHEMA } from '../../core/restate/values.ts';
import { durationText } from '../../core/text.ts';
import { setBackupDeps } from '../../engines/backups.ts';
import type { RestateConnection } from '../../engines/connection.ts';
import type { ThrowAwayRestate } from '../../engines/restate/nodes/throwAway.ts';
import {
  awaitMembers,
  provisionEmpty,
  writeChains,
  writePartitions,
} from '../../engines/restate/restore/registers.ts';
import { publishSnapshots, stageSnapshots } from '../../engines/restate/restore/snapshots.ts';
import { pollUntil } from '../../system/retry.ts';
import {
  formatTime,
  layOut,
  openSource,
  patienceFor,
  restoreReadingOnce,
  type Selected,
  storeRecords,
} from '../restore/index.ts';
import { runCheck, type TestOutcome } from './testRecord.ts';

/** The result of `backups test-restore` for Restate. */
export const restateTestedSchema = z.object({
  ok: z.boolean(),
  repository: z.string(),
  /** The moment that was restored. */
  at: z.number(),
  verdict: z.enum(['proven', 'unproven']),
  startedAt: z.number(),
  durationMs: z.number(),
  /** A partition is restored if it has loaded its snapshot and applied the records before `end`. */
  partitions: z.array(
    z.object({ logId: z.string(), snapshotBytes: z.number(), end: positionSchema, applied: positionSchema }),
  ),
  problems: z.array(z.string()),
});
type RestateTested = z.infer<typeof restateTestedSchema>;

/**
 * Restores a moment into a temporary node. Two independent measures keep the node away from the application: it is not
 * given the register with the deployments and Kafka subscriptions, and no partition gets a leader. Only a leader runs
 * invocations, fires timers and takes snapshots.
 */
export async function testRestate(
  app: Cli & Servers,
  connection: RestateConnection,
  wanted: string,
  check?: string,
): Promise<TestOutcome> {
  const { clock, reporter } = app;
  const startedAt = clock.now();
  const { name } = connection.config.cluster;
  let node: ThrowAwayRestate | undefined;
  const stage = async ({ selection }: Selected) => {
    const { source, old: saved } = await openSource(setBackupDeps(connection).backups, selection.source);
    node ??= await app.openThrowAwayRestate(name);
    const staging = { source, destination: node.destination, runId: app.random.ulid() };
    await stageSnapshots(staging, app);
    return { ...node, selection, saved, staging };
  };
  const request = { wanted, nearestProven: false };
  const { address, adminUrl, cluster, selection, saved, staging } = await restoreReadingOnce(
    connection,
    request,
    stage,
  );
  const old = { ...saved, registers: new Map([...saved.registers].filter(([key]) => key !== SCHEMA)) };
  const plannedAt = Math.floor(startedAt / 1_000);
  const logs = selection.logs.map(({ fillers: _, ...log }) => log);
  const deps = { name, cluster, processControl: connection.processControl };
  const loading = { deps, clock, reporter, source: staging.source, old, plan: { logs, plannedAt } };
  const fingerprint = await provisionEmpty(loading, { address, old, plannedAt });
  await publishSnapshots(staging, { name, fingerprint });
  const members = await awaitMembers(loading, [address]);
  await storeRecords(loading, members);
  await writeChains(loading, layOut(loading, members), 'test restore');
  await writePartitions(loading, layOut(loading, members));

  const find = (replicas: readonly ReplicaStatus[] | undefined, logId: string): ReplicaStatus | undefined =>
    replicas?.find(({ partitionId }) => partitionId === Number(logId));
  const findProblems = (replicas: readonly ReplicaStatus[] | undefined): string[] =>
    logs.flatMap(({ logId, end }) => {
      const { appliedLsn, broken = 'it made no further progress' } = find(replicas, logId) ?? {};
      return appliedLsn !== undefined && appliedLsn >= end - 1n
        ? []
        : [`Partition ${logId} applied its log up to ${appliedLsn ?? 0n} instead of ${end - 1n}: ${broken}.`];
    });
  const replicas = await pollUntil(
    clock,
    { forMs: patienceFor({ logs }), everyMs: 250, signal: app.signal },
    () => cluster.replicas(),
    (found) => findProblems(found).length === 0 || found?.some(({ broken }) => broken !== undefined) === true,
  );
  const problems = findProblems(replicas);
  const env = { RESTATE_ADMIN_URL: adminUrl, RESTORED_AT: formatTime(selection.at) };
  if (problems.length === 0) problems.push(...(await runCheck(app, check, env)));
  problems.push(...selection.warnings);
  const result: RestateTested = {
    ok: problems.length === 0,
    repository: selection.source.repository,
    at: selection.at,
    verdict: selection.proof === undefined ? 'unproven' : 'proven',
    startedAt,
    durationMs: clock.now() - startedAt,
    partitions: logs.map(({ logId, snapshotBytes, end }) => ({
      logId,
      snapshotBytes,
      end,
      applied: find(replicas, logId)?.appliedLsn ?? 0n,
    })),
    problems,
  };
  app.out.result(result, () => toText(result));
  return { exit: result.ok ? EXIT.done : EXIT.refused, problems, restoredAt: selection.at };
}

function toText({ ok, at, partitions, problems, durationMs }: RestateTested): string {
  return [
    ok
      ? `OK: ${formatTime(at)} was restored into a temporary node. Every partition applied all of its records.`
      : `DAMAGED: the test restore of ${formatTime(at)} found problems.`,
    ...problems.map((problem) => `  ${problem}`),
    `${partitions.length} partitions, ${durationText(durationMs)}. No deployment was called.`,
  ].join('\n');
}
