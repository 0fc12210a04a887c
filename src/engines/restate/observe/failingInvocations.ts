import { attempt, causeOf, isPortError } from '../../../core/errors.ts';
import type { FailingInvocations } from '../../../core/restate/application/failingInvocations.ts';
import type { Runtime } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';

/**
 * Only a leader's memory holds this table, so all of its failures have happened on the new cluster. It has no
 * row for a completed or a suspended invocation, which keeps the query cheap.
 */
const FAILED = 'SELECT id, last_failure FROM sys_invocation_state WHERE last_failure IS NOT NULL';
const COUNTS = 'SELECT count(id) AS running, count(last_failure) AS failed FROM sys_invocation_state';
/** The first attempts of the new leaders may still be under way. */
const FIRST_ATTEMPTS = { forMs: 1_000, everyMs: 250 };
const QUERY =
  'SELECT s.target_service_name AS service, count(*) AS count, min(f.id) AS example, ' +
  `min(f.last_failure) AS failure FROM (${FAILED}) f JOIN sys_invocation_status s ON s.id = f.id ` +
  'GROUP BY s.target_service_name ORDER BY count DESC';

/**
 * Lists the invocations that have failed since the partitions got their leaders. The cluster works whether or
 * not this succeeds, so it only warns and returns `undefined` if the admin API does not answer.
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
  return rows.map(({ service, count, example, failure }) => ({
    service: String(service),
    count: Number(count),
    example: String(example),
    failure: String(failure),
  }));
}
