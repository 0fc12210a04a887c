import { positionsIn, within, without } from '../../../core/archive.ts';
import { findSegment } from '../../../core/chain.ts';
import { type NextCommand, nextCommand } from '../../../core/commandLine.ts';
import { ascending, largest } from '../../../core/compare.ts';
import { attempt, isPortError, usageError } from '../../../core/errors.ts';
import { type LogId, type LogletId, MAX_POSITION, type Position } from '../../../core/ids.ts';
import type { Holding } from '../../../core/reconstruct/holdings.ts';
import { describeRestoreAs } from '../../../core/restorePoint.ts';
import { exportLaterCommand } from '../../../core/restoreState.ts';
import { readRestoreState, updateRestoreState } from '../../../log/restoreState.ts';
import { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { viewWithBatches } from '../../../repository/native/moments/batchedEntries.ts';
import { type Origin, readOrigin } from '../../../repository/native/origins.ts';
import { documentRefs, findLastSnapshot } from '../../../repository/native/snapshots/read.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { Cluster } from '../cluster.ts';
import type { Difference } from '../observe/compareBackup.ts';
import { displacedLines, toHolding } from '../observe/displacedEntries.ts';
import type { ExportSummary } from '../observe/heldEntries.ts';
import { mapLimit, type PointState } from '../observe/observePoint.ts';

/** Lists a log's backed-up entries from the end of a cut on, in the order of their positions. */
async function listEntriesAfter(archive: LogArchive, logId: LogId, end: Position): Promise<Difference[]> {
  const loglets = new Set<LogletId>();
  for await (const named of archive.names(logId))
    if (named.kind === 'object' && named.object.to > end) loglets.add(named.logletId);
  if (loglets.size === 0) return [];
  const snapshot = await findLastSnapshot(archive, await documentRefs(archive, logId));
  const ranges: Difference[] = [];
  for (const logletId of loglets) {
    // Entries beyond the end of their segment were given up by an earlier recovery.
    const { index = 0, end: to = MAX_POSITION } = (snapshot && findSegment(snapshot.chain, logletId)) ?? {};
    const objects = await archive.objects(logId, logletId);
    for (const span of within({ from: end, to }, objects))
      ranges.push({ ...span, logId, logletId, index, objects });
  }
  return ranges.sort((a, b) => ascending(a.from, b.from));
}

/** Counts the backed-up entries that follow a cut, including those of logs that were created after it. */
export async function countLaterEntries(
  repository: Repository,
  { point, logs, knownLogs }: PointState,
): Promise<{ readonly logId: LogId; readonly entries: number }[]> {
  const archive = new LogArchive({ repository, clusterId: point.cluster.id });
  const ends = new Map(knownLogs.map((logId) => [logId, 0n]));
  for (const { log, heldTo } of logs) {
    if (heldTo > log.end) ends.set(log.logId, log.end);
    else ends.delete(log.logId);
  }
  const counts = await mapLimit([...ends], async ([logId, end]) => ({
    logId,
    entries: Number(positionsIn(await listEntriesAfter(archive, logId, end))),
  }));
  return counts.filter(({ entries }) => entries > 0);
}

/** Ends the reminder of `assess`, on every machine. The export itself must also work with read-only access. */
export async function recordLaterExport(cluster: Cluster, logId: LogId): Promise<void> {
  const failure = await attempt(async () => {
    const state = await readRestoreState(cluster);
    if (!state?.unexported?.includes(logId)) return;
    await updateRestoreState(cluster, (current = state) => ({
      ...current,
      unexported: (current.unexported ?? []).filter((one) => one !== logId),
    }));
  });
  if (isPortError(failure))
    cluster.reporter.warn(`\`assess\` will not know of this export: ${failure.message}`);
}

/** The exports of later entries lead from one log to the next, in the order of their names, and then to `verify`. */
async function adviseAfterExport(
  source: LogArchive,
  { clusterId, logs }: Origin,
  exported: LogId,
): Promise<NextCommand> {
  const ends = new Map(logs.map(({ logId, end }) => [logId, end]));
  const later = (await source.loglets()).filter(
    ({ logId, to }) => logId > exported && to > (ends.get(logId) ?? 0n),
  );
  for (const logId of new Set(later.map((loglet) => loglet.logId).sort())) {
    const entries = await listEntriesAfter(
      await viewWithBatches(source, logId),
      logId,
      ends.get(logId) ?? 0n,
    );
    if (entries.length > 0) return exportLaterCommand(clusterId, logId);
  }
  return nextCommand('verify');
}

/** Opens, for `log export`, the entries that the lost cluster had backed up after the restored cut. */
export async function openLaterEntries(
  cluster: Cluster,
  logId: LogId,
  written: ExportSummary,
): Promise<{ held: Holding; lines: AsyncGenerator<string>; advice: NextCommand }> {
  const { archive, clusterId } = cluster;
  const origin = archive && (await readOrigin(archive.repository, clusterId));
  if (archive === undefined || origin === undefined)
    throw usageError(
      `--loglet is required, unless the cluster was restored with \`restore --to\`. ${describeRestoreAs(logId)}`,
    );
  const source = await viewWithBatches({ repository: archive.repository, clusterId: origin.source }, logId);
  const end = origin.logs.find((log) => log.logId === logId)?.end;
  const ranges = await listEntriesAfter(source, logId, end ?? 0n);
  const [first] = ranges;
  if (first === undefined) {
    // They may have been pruned since the restore.
    await recordLaterExport(cluster, logId);
    throw usageError(
      `The repository has no entries of log ${logId} after the restored moment. To export a loglet, pass --loglet. ${describeRestoreAs(logId)}`,
    );
  }
  const whole = { from: end ?? first.from, to: ranges.map(({ to }) => to).reduce(largest) };
  written.missing.push(...without(whole, ranges));
  async function* readLines(): AsyncGenerator<string> {
    for (const range of ranges) yield* displacedLines(source, range, written);
  }
  const advice = await adviseAfterExport(source, origin, logId);
  return { held: toHolding({ ...first, ...whole }), lines: readLines(), advice };
}
