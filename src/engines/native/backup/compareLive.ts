import { type Span, union, within, without } from '../../../core/archive.ts';
import { grouped, largest, smallest } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import { type LogId, MAX_POSITION, type Position } from '../../../core/ids.ts';
import { type Chain, endOfSegment, findSegment } from '../../../core/native/chain.ts';
import { listOf, logsText, ranges } from '../../../core/text.ts';
import { objectsIn } from '../../../repository/native/data/format.ts';
import type { LogletSpan } from '../../../repository/native/moments/format.ts';
import type { LogOfCut, NativeCut } from '../../../repository/native/resolve/needs.ts';
import { toArray } from '../../../system/concurrency.ts';
import { type Cluster, type DataBackup, readRegisters } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { observeExtents } from '../observe/extents.ts';
import { findLogGaps } from '../observe/gaps.ts';

/** A backup can agree with its own manifests and still lack entries. Only the live log shows that. */

interface LiveLog {
  readonly chain: Chain;
  /** The end of the determined entries. */
  readonly end: Position;
  /** The positions at which the log has entries. */
  readonly spans: readonly Span[];
}

async function observeLive(cluster: Cluster, chain: Chain): Promise<LiveLog> {
  const extents = await observeExtents(cluster.logServers, chain);
  const end = extents.map(({ determined }) => determined.to).reduce(largest);
  return {
    chain,
    end,
    spans: without({ from: chain.trimPoint, to: end }, await findLogGaps(cluster, chain)),
  };
}

interface LiveComparison {
  /** How far each live log is known to reach. */
  readonly ends: ReadonlyMap<string, Position>;
  readonly problems: readonly string[];
  /** Says what could not be compared. A point must also be testable after its cluster was lost. */
  readonly warnings: readonly string[];
}

/** Checks that a point has every entry that its cluster still has below the point's ends. */
export async function comparePoint(cluster: Cluster, point: NativeCut): Promise<LiveComparison> {
  const chains = await attempt(() => readRegisters(cluster.metaStore));
  if (isPortError(chains)) {
    const warning = `The point was not compared with the live logs: ${chains.message}.`;
    return { ends: new Map(), problems: [], warnings: [warning] };
  }
  const live = new Map(
    await eachLog(chains, async (chain) => [chain.logId, await observeLive(cluster, chain)] as const),
  );
  const problems: string[] = [];
  const unconfirmed: LogId[] = [];
  for (const log of point.logs) {
    const now = live.get(log.logId);
    if (now !== undefined) problems.push(...findShortfalls(log, now));
    if (now === undefined || now.end < log.end || !isContinued(log, now.chain)) unconfirmed.push(log.logId);
  }
  const saved = new Set(point.logs.map(({ logId }) => logId));
  const later = [...live.keys()].filter((logId) => !saved.has(logId));
  const warnings = listOf(
    unconfirmed.length > 0 &&
      `The live cluster cannot confirm the end of ${logsText(unconfirmed)}: ` +
        'servers are unreachable, or the cluster has lost entries since the point.',
    later.length > 0 && `The point does not include ${logsText(later)}.`,
  );
  return { ends: new Map([...live].map(([logId, { end }]) => [logId, end])), problems, warnings };
}

type PointLog = LogOfCut;

function findShortfalls(log: PointLog, { spans }: LiveLog): string[] {
  const { logId, from, end, segments } = log;
  const lacking = spans.flatMap((span) => without({ ...span, to: smallest(span.to, end) }, segments));
  const isEmptied = from === end && spans.length > 0 && log.mayLackStart === true;
  return listOf(
    lacking.length > 0 && `The live log ${logId} has positions ${ranges(lacking)}, but the point lacks them.`,
    isEmptied && `Log ${logId} is restored empty, although the live log has entries.`,
  );
}

/** After an accepted loss, the live log may have other entries at the point's last positions. */
function isContinued({ segments }: PointLog, chain: Chain): boolean {
  return segments.every(({ logletId, to }) => {
    const segment = findSegment(chain, logletId);
    return to <= (segment === undefined ? chain.trimPoint : (endOfSegment(segment) ?? to));
  });
}

interface BackedUpRange extends Span {
  readonly liveEnd: Position;
  /** The positions in the range that the live log has, and the repository lacks. */
  readonly missing: Span[];
}

/** Compares the names of a log's data objects, and its batched entries, with the live log. Returns `undefined` if there are none. */
export async function compareEntries(
  { cluster, archive }: DataBackup,
  chain: Chain,
  batched: readonly LogletSpan[],
): Promise<BackedUpRange | undefined> {
  const { logId, trimPoint: from, segments } = chain;
  const names = grouped(await toArray(archive.names(logId)), ({ logletId }) => logletId);
  const spansOf = grouped(
    batched.filter((span) => span.logId === logId),
    ({ logletId }) => logletId,
  );
  if (names.size + spansOf.size === 0) return undefined;
  const { end: liveEnd, spans } = await observeLive(cluster, chain);
  const held = segments.flatMap(({ logletId, start, end = MAX_POSITION }) =>
    within(
      { from: start, to: end },
      union([...objectsIn(names.get(logletId)), ...(spansOf.get(logletId) ?? [])]),
    ),
  );
  const to = largest(from, held.at(-1)?.to ?? from);
  const missing = spans.flatMap((span) => without({ ...span, to: smallest(span.to, to) }, held));
  return { from, to, liveEnd, missing };
}
