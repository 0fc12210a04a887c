import { z } from 'zod';
import { positionSchema } from '../../core/codec/common.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { formatTime } from '../../core/moment.ts';
import { durationText, plural } from '../../core/text.ts';
import {
  findBranches,
  findCurrentBranch,
  openBranches,
  recordChunkDamage,
  verifyBranch,
} from '../../engines/restate/backup/branches.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { useMoment } from '../../engines/restate/moments/select.ts';
import { storeMeasurement, withWatchMs } from '../../engines/restate/restore/measure.ts';
import { preparePastNode } from '../../engines/restate/restore/pastNode.ts';
import { steadyClock } from '../../system/ports.ts';
import type { App } from '../shared/app.ts';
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

/** Restores a moment into a temporary node, which never calls the application. */
export async function testRestate(
  app: App,
  connection: RestateConnection,
  wanted: string,
  check?: string,
): Promise<TestOutcome> {
  const { clock } = app;
  const startedAt = clock.now();
  const steady = steadyClock(connection.clock);
  const begunAt = steady.now();
  const load = preparePastNode(app, connection);
  const request = { wanted, nearestProven: false };
  const { selection, selectedAt, node } = await useMoment(connection, request, async (selected) => ({
    selection: selected.selection,
    selectedAt: steady.now(),
    node: await load(selected.selection),
  })).catch(async (error: unknown) => {
    throw error instanceof DrError ? await recordDamage(app, connection, error) : error;
  });
  const problems = [...node.problems];
  if (problems.length === 0 && selection.warnings.length === 0) {
    const { fingerprint = BigInt(selection.source.fingerprint) } = connection.config.cluster;
    const durationMs = withWatchMs(selectedAt - begunAt) + steady.now() - selectedAt;
    await storeMeasurement(connection, fingerprint, { source: 'test', durationMs, logs: selection.logs });
  }
  const env = { RESTATE_ADMIN_URL: node.adminUrl, RESTORED_AT: formatTime(selection.at) };
  if (problems.length === 0) problems.push(...(await runCheck(app, check, env)));
  problems.push(...selection.warnings);
  const result: RestateTested = {
    ok: problems.length === 0,
    repository: selection.source.repository,
    at: selection.at,
    verdict: selection.proof === undefined ? 'unproven' : 'proven',
    startedAt,
    durationMs: clock.now() - startedAt,
    partitions: selection.logs.map(({ logId, snapshotBytes, end }) => ({
      logId,
      snapshotBytes,
      end,
      applied: node.applied.get(logId) ?? 0n,
    })),
    problems,
  };
  app.out.result(result, () => toText(result));
  return { exit: result.ok ? EXIT.done : EXIT.refused, problems, restoredAt: selection.at };
}

/**
 * A restore stops at the first damaged object. This records all of them, so that the next backup relies on none.
 * Returns the error with that backup as its advice, because the cluster itself needs no restore.
 */
async function recordDamage(app: App, connection: RestateConnection, error: DrError): Promise<DrError> {
  const { code, message, context } = error;
  if (!Array.isArray(context.objects) || context.objects.length === 0) return error;
  const deps = openBranches(connection);
  for (const branch of await findBranches(deps, await findCurrentBranch(deps)))
    await recordChunkDamage(deps, await verifyBranch(deps.backups, branch, app));
  const hint = 'Run `vlog-dr backup`, which replaces the objects that the cluster can still supply.';
  return new DrError(code, { message, context, hint, cause: error });
}

function toText({ ok, at, partitions, problems, durationMs }: RestateTested): string {
  return [
    ok
      ? `OK: ${formatTime(at)} was restored into a temporary node. ` +
        'Every partition applied all of its records.'
      : `DAMAGED: the test restore of ${formatTime(at)} found problems.`,
    ...problems.map((problem) => `  ${problem}`),
    `${plural(partitions.length, 'partition')}, ${durationText(durationMs)}. No deployment was called.`,
  ].join('\n');
}
