import { attempt, causeOf, ignorePortError, isPortError } from '../../../core/errors.ts';
import type { FailingInvocations } from '../../../core/restate/application/failingInvocations.ts';
import type { Value } from '../../../core/restate/values.ts';
import type { Runtime } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { parseExactJson, recordIn } from '../format/flexbuffers.ts';

/**
 * A leader retries an invocation from its memory, which `sys_invocation_state` shows. With vqueues, the default
 * of Restate 1.8, an invocation that must wait longer leaves that table and returns to its queue. Neither query
 * reads completed or suspended invocations.
 */
const IN_MEMORY = 'SELECT id, last_failure, last_failure IS NOT NULL AS has_failed FROM sys_invocation_state';
const QUEUED =
  "SELECT entry_id AS id, NULL AS last_failure, status = 'backing-off' AS has_failed FROM sys_vqueues " +
  "WHERE stage IN ('inbox', 'running') AND entry_kind = 'invocation' AND status <> 'scheduled'";
const ACTIVE = `(${IN_MEMORY} UNION ALL ${QUEUED})`;
const COUNTS = `SELECT count(id) AS running, count(id) FILTER (WHERE has_failed) AS failed FROM ${ACTIVE}`;
/** The first attempts of the new leaders may still be under way. */
const FIRST_ATTEMPTS = { forMs: 1_000, everyMs: 250 };
const QUERY =
  'SELECT s.target_service_name AS service, count(DISTINCT f.id) AS count, min(f.id) AS example, ' +
  `min(f.last_failure) AS failure FROM ${ACTIVE} f JOIN sys_invocation_status s ON s.id = f.id ` +
  'WHERE f.has_failed GROUP BY s.target_service_name ORDER BY count DESC';

/**
 * Lists the invocations whose last attempt has failed. The cluster works whether or not this succeeds, so it
 * only warns and returns `undefined` if the admin API does not answer.
 */
export async function findFailingInvocations({
  cluster,
  clock,
  reporter,
}: Pick<RestateContext, 'cluster' | 'clock'> & Pick<Runtime, 'reporter'>): Promise<
  FailingInvocations | undefined
> {
  const count = async (): Promise<{ running: number; failed: number }> => {
    const [row] = await cluster.queryApplication(COUNTS);
    return { running: Number(row?.running ?? 0), failed: Number(row?.failed ?? 0) };
  };
  const rows = await attempt(async () => {
    const { failed } = await pollUntil(
      clock,
      FIRST_ATTEMPTS,
      count,
      (one) => one.failed > 0 || one.running === 0,
    );
    return failed === 0 ? [] : await cluster.queryApplication(QUERY);
  });
  if (isPortError(rows)) {
    reporter.warn(`Cannot check whether invocations fail: ${causeOf(rows)}`);
    return undefined;
  }
  return await Promise.all(
    rows.map(async ({ service, count, example, failure }) => ({
      service: String(service),
      count: Number(count),
      example: String(example),
      failure: String(failure ?? (await readLastError(cluster, String(example))) ?? 'the cause is unknown'),
    })),
  );
}

/** A queue does not store the cause of a failure, but the invocation's events do. */
async function readLastError(cluster: RestateContext['cluster'], id: string): Promise<Value | undefined> {
  const query =
    `SELECT event_json FROM sys_journal_events WHERE id = '${id}' AND event_type = 'TransientError' ` +
    'ORDER BY appended_at DESC LIMIT 1';
  const [row] = (await ignorePortError(() => cluster.queryApplication(query))) ?? [];
  return typeof row?.event_json === 'string'
    ? recordIn(parseExactJson(row.event_json)).error_message
    : undefined;
}
