import { omitUndefined } from '../../core/compare.ts';
import type { ExitCode } from '../../core/errorCatalogue.ts';
import { isFailure } from '../../core/errors.ts';
import { DAY_MS } from '../../core/quantities.ts';
import type { TestRestore } from '../../core/testRestore.ts';
import { durationText } from '../../core/text.ts';
import type { AnyConnection } from '../../engines/clusters/connection.ts';
import { openPoints } from '../../engines/clusters/connection.ts';
import { requireBackups } from '../../engines/restate/connection.ts';
import { theOnlyCluster } from '../../engines/restate/moments/lineage/findBranch.ts';
import { type CheckedCluster, openTestRestores } from '../../repository/checks/documents.ts';
import type { App } from '../shared/app.ts';

/** The outcome that every kind of test restore returns, after it has printed its own result. */
export interface TestOutcome {
  readonly exit: ExitCode;
  /** The reasons why the backup cannot be relied on. A backup that is merely behind has none. */
  readonly problems: readonly string[];
  readonly restoredAt?: number;
}

const MOST_PROBLEMS = 10;
const CHECK_LIMIT_MS = DAY_MS;

/** Runs the operator's check command on the restored data, and returns the problem if it fails. */
export async function runCheck(
  app: App,
  command: string | undefined,
  env: Readonly<Record<string, string>>,
): Promise<string[]> {
  if (command === undefined) return [];
  const deadline = AbortSignal.timeout(CHECK_LIMIT_MS);
  const { ok, status, lastLine } = await app.runShell(command, env, AbortSignal.any([app.signal, deadline]));
  app.signal.throwIfAborted();
  if (deadline.aborted) return [`The check command did not finish within ${durationText(CHECK_LIMIT_MS)}.`];
  // The command is not repeated, because it may contain a secret.
  return ok ? [] : [`The check command ended with ${status}${lastLine === '' ? '.' : `: ${lastLine}`}`];
}

interface Recording {
  readonly hasCheck: boolean;
  readonly everyMs: number | undefined;
  /** Otherwise the test also works with read-only access to the repository. */
  readonly mustStore: boolean;
}

/**
 * Runs a test, and stores its outcome in the repository. An error counts as a failed test, but an interrupt
 * does not.
 */
export async function recordTest(
  app: App,
  connection: AnyConnection,
  { hasCheck, everyMs, mustStore }: Recording,
  test: () => Promise<TestOutcome>,
): Promise<ExitCode> {
  const { clock } = app;
  const startedAt = clock.now();
  const write = async ({ problems, restoredAt }: Omit<TestOutcome, 'exit'>): Promise<void> => {
    app.signal.throwIfAborted();
    const result = {
      ok: problems.length === 0,
      startedAt,
      durationMs: Math.max(0, clock.now() - startedAt),
      hasCheck,
      problems: problems.slice(0, MOST_PROBLEMS),
      ...omitUndefined({ restoredAt, everyMs }),
    };
    const results = openTestRestores(openPoints(connection).repository, await identify(connection));
    const stored = withEarlierFailure(result, await results.newest());
    if (result.ok && !stored.ok) app.reporter.warn(stored.problems.join(' '));
    await results.add(stored, clock.now());
  };
  const store = (outcome: Omit<TestOutcome, 'exit'>): Promise<void> =>
    write(outcome).catch((error: unknown) => {
      if (mustStore || app.signal.aborted || !isFailure(error)) throw error;
      app.reporter.warn(`\`assess\` will not know of this test: ${error.message}`);
    });
  const outcome = await test().catch(async (error: unknown) => {
    if (isFailure(error)) await store({ problems: [error.message] });
    throw error;
  });
  await store(outcome);
  return outcome.exit;
}

const CHECK_NOT_REPEATED = 'An earlier test with a check command failed, and this test had none.';

/** A test without the check command proves less, so the failure of one that had it remains. */
export function withEarlierFailure(result: TestRestore, earlier: TestRestore | undefined): TestRestore {
  if (earlier === undefined || earlier.ok || !earlier.hasCheck || result.hasCheck) return result;
  const problems = new Set([...result.problems, CHECK_NOT_REPEATED, ...earlier.problems]);
  return { ...result, ok: false, hasCheck: true, problems: [...problems].slice(0, MOST_PROBLEMS) };
}

/** Finds the cluster whose `assess` shows the result. */
async function identify(connection: AnyConnection): Promise<CheckedCluster> {
  if (connection.engine !== 'restate') return connection.cluster.clusterId;
  return connection.config.cluster.fingerprint ?? (await theOnlyCluster(requireBackups(connection).backups));
}
