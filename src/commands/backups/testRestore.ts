import type { Command } from '../../cli/app.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { truncateLines } from '../../core/text.ts';
import { openPoints } from '../../engines/clusters/connection.ts';
import { type TestRestoreResult, testRestore } from '../../engines/native/backup/testSnapshots.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { requireRepository } from '../../engines/native/connection.ts';
import { followReplacements } from '../../engines/restate/moments/lineage/replacement.ts';
import { resolveMomentFlag } from '../../engines/restate/moments/relativeTime.ts';
import { newestFirst } from '../../repository/native/moments/moments.ts';
import { listPeriods } from '../../repository/native/moments/periods.ts';
import type { App } from '../shared/app.ts';
import { testPoint } from './testPoint.ts';
import { recordTest, type TestOutcome } from './testRecord.ts';
import { testRestate } from './testRestate.ts';

/**
 * `backups test-restore [ID…]`: restores the newest moment or restore point, and reads every entry. With ids or
 * `--no-data`, it restores only chain snapshots into a temporary MetaStore. That test exits with 0 if they match the
 * live cluster, 3 if they are behind or cannot be checked, and 4 if the live cluster contradicts them.
 */
export const backupsTestRestoreCommand: Command<App, 'backups test-restore'> = async (app, ids, options) => {
  const check = options.parsed('check', 'a shell command', (text) => text.trim() || undefined);
  const point = options.text('point');
  const readsData = options.flag('data') && ids.length === 0;
  const isOfNewest = readsData && (point ?? 'latest') === 'latest';
  if (options.flag('record') && !isOfNewest)
    throw usageError('--record tests the newest backup and its data, so no other can be named.');
  if (!options.flag('data')) options.refuse(['point', 'check'], 'cannot be combined with --no-data');
  const opened = await app.connectAny();
  const connection = opened.engine === 'restate' ? await followReplacements(opened) : opened;
  if (ids.length > 0 && connection.engine === 'restate')
    throw usageError('A Restate cluster is restored as a whole. Name the moment with --point.');
  if (!readsData && connection.engine === 'restate')
    throw usageError('A Restate cluster is restored as a whole, so --no-data does not apply.');
  if (ids.length > 0 && point !== undefined)
    throw usageError('Specify either snapshots or a restore point, not both.');
  if (ids.length > 0 && check !== undefined)
    throw usageError('--check needs entries to read, so it applies only to a restore point.');
  const test = async (): Promise<TestOutcome> => {
    if (connection.engine === 'restate') {
      const wanted = await resolveMomentFlag(connection, '--point', point ?? 'latest');
      return await testRestate(app, connection, wanted, check);
    }
    const isOfPoint =
      point !== undefined || check !== undefined || (readsData && (await hasCuts(connection)));
    if (isOfPoint) return await testPoint(app, connection, point ?? 'latest', check);
    return await testSnapshots(app, connection, ids, readsData);
  };
  // The result of another test would replace the one that says whether the newest backup can be restored.
  if (!isOfNewest) return (await test()).exit;
  const schedule = {
    hasCheck: check !== undefined,
    everyMs: options.duration('scheduledEvery'),
    mustStore: options.flag('record'),
  };
  return await recordTest(app, connection, schedule, test);
};

async function hasCuts(connection: Connection): Promise<boolean> {
  const { archive } = requireRepository(connection);
  const points = await openPoints(connection).list(archive.clusterId);
  return points.length > 0 || newestFirst(await listPeriods(archive)).length > 0;
}

async function testSnapshots(app: App, connection: Connection, ids: readonly string[], readsData: boolean) {
  const deps = { ...requireRepository(connection), logServers: connection.cluster.logServers };
  const into = await app.openThrowAwayMetaStore(connection.config);
  const tested = await testRestore({ deps, into, clock: app.clock, readsData }, ids);
  // Without a moment, a total loss cannot be undone with `restore --to`, however sound the chains are.
  const result = readsData && tested.ok ? { ...tested, ok: false, verdict: 'attention' as const } : tested;
  const next = readsData && result.logs.every(isCurrent) ? nextCommand('backup') : undefined;
  app.out.result(result, () => toText(app, result), next);
  const mismatches = result.logs.flatMap((log) => log.problems).filter(({ kind }) => kind === 'mismatch');
  const problems = result.logs.flatMap(({ logId, id }) =>
    id === null ? [`Log ${logId} has no snapshot.`] : [],
  );
  if (result.logs.length === 0) problems.push(`${result.repository} holds no snapshot of this cluster.`);
  return {
    exit: EXITS[result.verdict],
    problems: [...mismatches.map(({ message }) => message), ...problems],
  };
}

/** A backup cannot help while the live register contradicts the snapshot. */
function isCurrent({ register, id }: TestRestoreResult['logs'][number]): boolean {
  return id === null || register === 'same' || register === 'behind';
}

const EXITS: Readonly<Record<TestRestoreResult['verdict'], ExitCode>> = {
  ok: EXIT.done,
  attention: EXIT.attention,
  mismatch: EXIT.refused,
};

function toText(app: App, { logs, durationMs, repository, isDataUnread }: TestRestoreResult): string {
  if (logs.length === 0)
    return `${repository} holds no snapshot of this cluster: there is nothing to restore.`;
  const rows = logs.map((log) => [
    log.logId,
    log.id ?? 'none',
    log.restored ? 'the chain' : 'NO',
    log.register === 'behind' ? `${log.behind} behind` : log.register,
    `${log.confirmed} of ${log.segments}`,
    `${log.durationMs} ms`,
  ]);
  const problems = logs.flatMap((log) => log.problems.map(({ message }) => message));
  const backedUp = logs.flatMap(({ logId, entries }) =>
    entries === undefined
      ? []
      : `The backed-up entries of log ${logId} end at ${entries.to}; the live log has reached at least ${entries.liveEnd}.`,
  );
  const head = ['log', 'snapshot', 'restored', 'register', 'segments found', 'took'];
  return [
    app.out.table(head, rows),
    ...truncateLines(backedUp),
    ...problems,
    `The chains were restored in ${(durationMs / 1000).toFixed(1)} s. ${
      isDataUnread
        ? 'The entries were NOT READ, so this does not show that they can be restored.'
        : 'NO ENTRY WAS RESTORED, because the repository has no moment or restore point of this cluster.'
    }`,
  ].join('\n');
}
