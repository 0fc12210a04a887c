import { positionsIn, type Span, within, without } from '../../../core/archive.ts';
import { type NextCommand, nextCommand } from '../../../core/commandLine.ts';
import { ascending, largest, smallest } from '../../../core/compare.ts';
import { attempt, DrError, isPortError, usageError } from '../../../core/errors.ts';
import { type LogId, type LogletId, MAX_POSITION, type Position } from '../../../core/ids.ts';
import { type Chain, findSegment } from '../../../core/native/chain.ts';
import { compareMoments } from '../../../core/native/generation.ts';
import type { Holding } from '../../../core/native/reconstruct/holdings.ts';
import { describeRestoreAs } from '../../../core/native/restorePoint.ts';
import { exportLaterCommand } from '../../../core/native/restoreState.ts';
import { intervals } from '../../../core/text.ts';
import { readRestoreState, updateRestoreState } from '../../../log/restoreState.ts';
import { dataPrefix, objectOfKey, SET_ASIDE } from '../../../repository/native/data/format.ts';
import { LogArchive } from '../../../repository/native/data/logArchive.ts';
import {
  type Origin,
  type OriginLog,
  readOrigin,
  toOriginLog,
} from '../../../repository/native/lineage/origins.ts';
import { viewWithBatches } from '../../../repository/native/moments/batchedEntries.ts';
import { documentRefs, findLastSnapshot } from '../../../repository/native/snapshots/read.ts';
import type { Repository } from '../../../repository/repository.ts';
import { toArray } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import type { Difference } from '../observe/compareBackup.ts';
import { displacedLines, toHolding } from '../observe/displacedEntries.ts';
import type { ExportSummary } from '../observe/heldEntries.ts';
import type { PointState } from '../observe/observePoint.ts';

type CutLog = Omit<OriginLog, 'logId'>;

/** The cut of a log that was created after it. */
const EMPTY_CUT: CutLog = { end: 0n };

/** Returns `undefined` if the cut has no entries of the loglet. An origin of 0.6.0 may not list its loglets. */
function findEndInCut({ loglets, end }: CutLog, logletId: LogletId): Position | undefined {
  return loglets === undefined ? end : loglets.find((one) => one.logletId === logletId)?.end;
}

/**
 * Finds where a loglet's entries after a cut begin. That is normally the end of the cut. If the servers were rolled
 * back after the cut, a later loglet has assigned some of the cut's positions again.
 */
function findFirstAfter(cut: CutLog, logletId: LogletId, chain: Chain | undefined): Position {
  if (chain === undefined || cut.chain === undefined || compareMoments(chain, cut.chain) <= 0) return cut.end;
  const segment = findEndInCut(cut, logletId) === undefined ? findSegment(chain, logletId) : undefined;
  return segment === undefined ? cut.end : smallest(cut.end, largest(segment.start, chain.trimPoint));
}

/**
 * Finds where a loglet's entries begin that a rollback has cut off from the log, unless the cut has them, or an
 * operator has already dealt with them.
 */
function findFirstDisplaced(cut: CutLog, logletId: LogletId, chain: Chain | undefined): Position {
  const { end, loss } = (chain && findSegment(chain, logletId)) ?? {};
  if (end === undefined || loss !== undefined || chain?.dismissed?.includes(logletId)) return MAX_POSITION;
  return largest(end, findEndInCut(cut, logletId) ?? 0n);
}

interface LaterRange extends Difference {
  /** False if the newest chain snapshot leaves these entries out, as after a rollback. */
  readonly isInLog: boolean;
}

/** Lists the backed-up entries of a log that a cut lacks, in the order in which they were appended. */
export async function listEntriesAfter(
  archive: LogArchive,
  logId: LogId,
  cut: CutLog = EMPTY_CUT,
): Promise<LaterRange[]> {
  const loglets = new Set<LogletId>();
  for await (const named of archive.names(logId))
    if (named.kind === 'object' && named.object.to > (findEndInCut(cut, named.logletId) ?? 0n))
      loglets.add(named.logletId);
  if (loglets.size === 0) return [];
  const { chain } = (await findLastSnapshot(archive, await documentRefs(archive, logId))) ?? {};
  const ranges: (LaterRange & { readonly order: Position })[] = [];
  for (const logletId of loglets) {
    const segment = chain && findSegment(chain, logletId);
    const { index = 0, end = MAX_POSITION } = segment ?? {};
    const objects = await archive.objects(logId, logletId);
    const add = (wanted: Span, isInLog: boolean): void => {
      for (const span of within(wanted, objects))
        ranges.push({ ...span, logId, logletId, index, objects, isInLog, order: smallest(span.from, end) });
    };
    add({ from: findFirstAfter(cut, logletId, chain), to: end }, segment !== undefined);
    add({ from: findFirstDisplaced(cut, logletId, chain), to: MAX_POSITION }, false);
  }
  return ranges.sort((a, b) => ascending(a.order, b.order) || a.index - b.index);
}

/**
 * A dismissal lets a loglet have other entries at the same positions. Nothing records whether the cut has the
 * earlier or the later ones.
 */
async function warnOfReassigned(
  { reporter }: Cluster,
  source: LogArchive,
  { logId, end }: OriginLog,
): Promise<void> {
  const keys = await toArray(source.repository.list(dataPrefix(source.clusterId, logId)));
  const dismissed = keys.flatMap((key) =>
    key.endsWith(SET_ASIDE) ? (objectOfKey(key.slice(0, -SET_ASIDE.length)) ?? []) : [],
  );
  const spans = within({ from: 0n, to: end }, dismissed);
  if (spans.length > 0)
    reporter.warn(
      `After a rollback, the lost cluster assigned some of the positions ${intervals(spans)} of log ${logId} again. ` +
        'If the restore point is older than that rollback, this export lacks the new entries at those positions.',
    );
}

/** Counts the backed-up entries that follow a cut, including those of logs that were created after it. */
export async function countLaterEntries(
  repository: Repository,
  { point, logs, knownLogs }: PointState,
): Promise<{ readonly logId: LogId; readonly entries: number }[]> {
  const archive = new LogArchive({ repository, clusterId: point.cluster.id });
  const cuts = new Map(knownLogs.map((logId) => [logId, EMPTY_CUT]));
  for (const { log, heldTo, isOverlapped } of logs) {
    if (heldTo > log.end || isOverlapped) cuts.set(log.logId, toOriginLog(log));
    else cuts.delete(log.logId);
  }
  const counts = await eachLog([...cuts], async ([logId, cut]) => ({
    logId,
    entries: Number(positionsIn(await listEntriesAfter(archive, logId, cut))),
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
  const cuts = new Map<LogId, CutLog>(logs.map((log) => [log.logId, log]));
  const later = (await source.loglets()).filter(
    ({ logId, logletId, to }) =>
      logId > exported && to > (findEndInCut(cuts.get(logId) ?? EMPTY_CUT, logletId) ?? 0n),
  );
  for (const logId of new Set(later.map((loglet) => loglet.logId).sort())) {
    const view = await viewWithBatches(source, logId);
    const entries = await listEntriesAfter(view, logId, cuts.get(logId));
    if (entries.length > 0) return exportLaterCommand(clusterId, logId);
  }
  return nextCommand('verify');
}

/** Returns the end that a log's backups had at the restore, if their objects no longer reach it. */
async function findVanishedEnd(
  source: LogArchive,
  { sourceHad }: Origin,
  logId: LogId,
): Promise<Position | undefined> {
  const end = sourceHad.logs?.find((log) => log.logId === logId)?.end;
  if (end === undefined) return undefined;
  for await (const named of source.names(logId))
    if (named.kind === 'object' && named.object.to >= end) return undefined;
  return end;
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
  const cut = origin.logs.find((log) => log.logId === logId);
  const ranges = await listEntriesAfter(source, logId, cut);
  if (cut !== undefined) await warnOfReassigned(cluster, source, cut);
  const [first] = ranges;
  if (first === undefined) {
    const hadEntries = (await readRestoreState(cluster))?.unexported?.includes(logId);
    await recordLaterExport(cluster, logId);
    if (hadEntries)
      throw new DrError('E_POSITIONS_LOST', {
        message: `The lost cluster's later entries of log ${logId} have been pruned or deleted since the restore.`,
        effect: 'Nothing was exported.',
        hint: "If the store keeps old versions, restore the lost cluster's objects and export again.",
      });
    throw usageError(
      `The repository has no entries of log ${logId} after the restored moment. To export a loglet, pass --loglet. ${describeRestoreAs(logId)}`,
    );
  }
  const whole = {
    from: ranges.map(({ from }) => from).reduce(smallest, cut?.end ?? first.from),
    to: ranges
      .map(({ to }) => to)
      .reduce(largest, (await findVanishedEnd(source, origin, logId)) ?? first.to),
  };
  written.missing.push(...without(whole, ranges));
  async function* readLines(): AsyncGenerator<string> {
    for (const range of ranges) yield* displacedLines(source, range, written);
  }
  const advice = await adviseAfterExport(source, origin, logId);
  return { held: toHolding({ ...first, ...whole }), lines: readLines(), advice };
}
