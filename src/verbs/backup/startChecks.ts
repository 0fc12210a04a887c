import type { Cli, Servers } from '../../cli/app.ts';
import { type Options } from '../../cli/options.ts';
import { usageError } from '../../core/errors.ts';
import { MIB } from '../../core/quantities.ts';
import type { AnyConnection } from '../../engines/connection.ts';
import type { CountedRepository } from '../../engines/follow/checks/countedRepository.ts';
import type { Inspector } from '../../engines/follow/checks/inspection.ts';
import { type CheckSchedule, RepositoryChecker } from '../../engines/follow/checks/repositoryChecker.ts';
import { TestRestorer } from '../../engines/follow/checks/testRestorer.ts';
import type { BackupFollower, FollowStatus } from '../../engines/follow/follow.ts';
import type { FollowEvent } from '../../engines/follow/status.ts';
import { openPoints } from '../../engines/restorePoints.ts';
import { openTestRestores } from '../../repository/checks/documents.ts';

export interface CheckOptions extends CheckSchedule {
  readonly testEveryMs: number | undefined;
  readonly checkCommand: string | undefined;
  readonly makesPoints: boolean;
}

/** The tasks that establish whether the backups can be restored. */
export interface Checks {
  status(): Pick<FollowStatus, 'checks' | 'testRestore'>;
  run(signal: AbortSignal): Promise<unknown>;
}

interface CheckParts {
  readonly connection: AnyConnection;
  readonly follower: BackupFollower;
  readonly counted: CountedRepository;
  readonly inspector: Inspector;
  readonly emit: (event: FollowEvent) => void;
}

const BUDGET_MIB = 256;

/** Rejects wrong options, and a machine that cannot run the test, before the follower writes anything. */
export async function parseCheckOptions(
  connection: AnyConnection,
  options: Options<'backup'>,
): Promise<CheckOptions> {
  const testEveryMs = options.duration('testRestore');
  const checkCommand = options.parsed(
    'testRestoreCheck',
    'a shell command',
    (text) => text.trim() || undefined,
  );
  const makesPoints = options.duration('restorePoints') !== undefined;
  if (checkCommand !== undefined && testEveryMs === undefined)
    throw usageError('--test-restore-check requires --test-restore.');
  if (testEveryMs !== undefined && connection.engine === 'restate')
    await (await import('../../engines/restate/nodes/local.ts')).serverProgram();
  return {
    everyMs: options.duration('verifyEvery'),
    bytesPerHour: options.size('verifyBudget', { bare: MIB }) ?? BUDGET_MIB * MIB,
    testEveryMs,
    checkCommand,
    makesPoints,
  };
}

export function createChecks(app: Cli & Servers, parts: CheckParts, options: CheckOptions): Checks {
  const { clock, random, reporter } = app;
  const { follower, counted, inspector } = parts;
  const checker = new RepositoryChecker(
    { counted, clock, random, reporter, alarms: follower.alarms },
    options,
  );
  const restorer = createRestorer(app, parts, options);
  return {
    status: () => ({ checks: checker.status, ...(restorer && { testRestore: restorer.status }) }),
    run: (signal) => Promise.all([checker.run(inspector, signal), restorer?.run(signal)]),
  };
}

/** The test runs in another process, so that its memory and CPU use cannot stop or delay the backup. */
function createRestorer(
  app: Cli & Servers,
  { connection, follower, counted, inspector, emit }: CheckParts,
  { testEveryMs: everyMs, checkCommand, makesPoints }: CheckOptions,
): TestRestorer | undefined {
  if (everyMs === undefined) return undefined;
  const hasPoint = async (): Promise<boolean> =>
    (await openPoints(connection).list(String(inspector.cluster()))).length > 0;
  const args = [
    ...['backups', 'test-restore', '--record', '--no-input', `--scheduled-every=${everyMs / 1_000}s`],
    ...['--config', connection.config.file, ...(app.typed?.cluster.flat() ?? [])],
    ...(checkCommand === undefined ? [] : [`--check=${checkCommand}`]),
  ];
  return new TestRestorer(
    {
      results: () => {
        const cluster = inspector.cluster();
        return cluster === undefined ? undefined : openTestRestores(counted.repository, cluster);
      },
      isReady: async () => {
        const { isBackedUp, logs, registers } = follower.status();
        const hasBackup = registers !== undefined || logs.some(({ held }) => held !== undefined);
        return isBackedUp && hasBackup && (!makesPoints || (await hasPoint()));
      },
      test: (signal) => app.runSelf(args, signal),
      clock: app.clock,
      reporter: app.reporter,
      alarms: follower.alarms,
      emit,
    },
    { everyMs, hasCheck: checkCommand !== undefined },
  );
}
