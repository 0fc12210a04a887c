import type { Options } from '../../cli/options.ts';
import { openWebhook } from '../../cli/webhook.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { HOUR_MS, MIB, SECOND_MS } from '../../core/quantities.ts';
import type { AnyConnection } from '../../engines/clusters/connection.ts';
import { listMetrics } from '../../engines/common/follow/metrics.ts';
import { runFollower } from '../../engines/daemon/daemon.ts';
import type { FollowerHost, FollowRequest } from '../../engines/daemon/start.ts';
import { createPoint } from '../restore-point/index.ts';
import type { App } from '../shared/app.ts';
import { openMetrics } from '../shared/metrics.ts';
import { formatEvent } from './eventText.ts';

const VERIFY_BUDGET_MIB = 256;

/** `backup --follow`: exits with 0 if everything is backed up when it is stopped, and with 3 otherwise. */
export async function follow(
  app: App,
  connection: AnyConnection,
  options: Options<'backup'>,
): Promise<ExitCode> {
  options.refuse(['log'], 'cannot be combined with --follow, which backs up every log');
  const check = options.parsed('testRestoreCheck', 'a shell command', (text) => text.trim() || undefined);
  const request = parseRequest(options, check !== undefined);
  // A machine that cannot run the test is rejected before the follower writes anything.
  if (request.tests !== undefined && connection.engine === 'restate')
    await (await import('../../engines/restate/nodes/local.ts')).serverProgram();
  const webhook = await openWebhook(app, options);
  const heartbeatUrl = options.text('heartbeatUrl');
  const testArgs = [
    'backups',
    'test-restore',
    '--record',
    '--no-input',
    `--scheduled-every=${(request.tests?.everyMs ?? 0) / SECOND_MS}s`,
    '--config',
    connection.config.file,
    ...(app.typed?.cluster.filter(([flag]) => flag !== '--config').flat() ?? []),
    ...(check === undefined ? [] : [`--check=${check}`]),
  ];
  const host: FollowerHost = {
    ...app,
    writtenBy: `vlog-dr ${app.version}`,
    emit: (event) => {
      app.out.line(event, formatEvent(event));
      if (event.event === 'alarm' || event.event === 'cleared')
        webhook({ ...event, code: event.finding ?? event.kind });
    },
    makePoint: (current) => createPoint(app, current, { occasion: 'scheduled' }),
    runTest: (signal) => app.runSelf(testArgs, signal),
    serveMetrics: (status) =>
      openMetrics(app, options, {
        metrics: () => listMetrics(status(), app.clock.now()),
        isHealthy: () => status().isBackedUp,
      }),
    ping: heartbeatUrl === undefined ? undefined : () => app.ping(heartbeatUrl),
  };
  const ok = await runFollower(host, connection, request);
  if (ok === undefined) return EXIT.interrupted;
  return ok ? EXIT.done : EXIT.attention;
}

function parseRequest(options: Options<'backup'>, hasCheck: boolean): FollowRequest {
  const testEveryMs = options.duration('testRestore');
  const pointsEveryMs = options.duration('restorePoints');
  if (hasCheck && testEveryMs === undefined)
    throw usageError('--test-restore-check requires --test-restore.');
  const keepPoints = options.count('keepPoints', 1);
  const keepPointsForMs = options.duration('retention');
  const hasData = options.flag('data');
  if (pointsEveryMs === undefined && keepPoints !== undefined)
    throw usageError('--keep-points requires --restore-points.');
  if (pointsEveryMs === undefined && keepPointsForMs !== undefined && !hasData)
    throw usageError('With --no-data, --retention requires --restore-points.');
  return {
    options: omitUndefined({
      checkMs: options.duration('checkEvery', { bare: SECOND_MS }),
      assessMs: options.duration('assessEvery', { bare: SECOND_MS, least: 0 }),
      verifyAfterUpload: options.flag('verifyAfterUpload'),
    }),
    hasData,
    pointsEveryMs,
    retention: omitUndefined({ keepPoints, keepPointsForMs }),
    checks: {
      everyMs: options.duration('verifyEvery'),
      bytesPerHour: options.rate('verifyBudget', { bare: MIB, perMs: HOUR_MS }) ?? VERIFY_BUDGET_MIB * MIB,
    },
    tests: testEveryMs === undefined ? undefined : { everyMs: testEveryMs, hasCheck },
  };
}
