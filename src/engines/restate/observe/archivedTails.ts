import { largest, smallest } from '../../../core/compare.ts';
import { ignorePortError, isPortError } from '../../../core/errors.ts';
import { findExtent, isContinuedBy, type LogExtent } from '../../../core/restate/history.ts';
import type { RebuiltLog } from '../../../core/restate/rebuiltLog.ts';
import { type ArchivedTail, heldSpans, type SetEvidence } from '../../../core/restate/setEvidence.ts';
import type { HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import type { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { RecordAccess } from '../cluster.ts';

export interface TailSearch {
  readonly archive: RecordArchive;
  readonly records: RecordAccess;
  readonly stored: SetEvidence['stored'];
  /** All logs, as they were before any was shortened. */
  readonly logs: readonly RebuiltLog[];
  /** For each log that is shortened, the first LSN that the surviving nodes cannot supply. */
  readonly ends: ReadonlyMap<number, bigint>;
}

export interface FoundTails {
  readonly reader?: HistoryReader;
  readonly tails: ReadonlyMap<number, ArchivedTail>;
  /** Why the archive supplies less than it could, as whole sentences. */
  readonly problems: readonly string[];
}

/**
 * Finds the intact archived records that continue each log where its surviving records end. Changes nothing.
 */
export async function findArchivedTails(search: TailSearch): Promise<FoundTails> {
  try {
    const reader = await search.archive.openNewest();
    return reader ? await searchHistory(search, reader) : { tails: new Map(), problems: [] };
  } catch (error) {
    if (!isPortError(error)) throw error;
    return { tails: new Map(), problems: [`The record archive could not be read: ${error.message}`] };
  }
}

async function searchHistory(search: TailSearch, reader: HistoryReader): Promise<FoundTails> {
  const tails = new Map<number, ArchivedTail>();
  const problems: string[] = [];
  for (const log of search.logs) {
    const { logId } = log;
    const from = search.ends.get(logId);
    const extent = findExtent(reader.history, logId);
    if (from === undefined || extent === undefined || from < extent.from || from >= extent.next) continue;
    const segments = log.segments.map(({ segment }) => segment);
    if (!isContinuedBy(extent, segments) || (await differsFromSurvivors(search, reader, log, extent))) {
      problems.push(
        `The archived records of log ${logId} are not used, ` +
          'because they do not match its chain and its surviving records.',
      );
      continue;
    }
    const damage = (await reader.verify(logId, { from, to: extent.next })).find(({ records }) => records);
    if (damage !== undefined)
      problems.push(`${damage.key} in the record archive is ${damage.state}. ${damage.problem}`);
    const to = damage?.records?.from ?? extent.next;
    if (to > from) tails.set(logId, { history: reader.history.number, from, to });
  }
  return { reader, tails, problems };
}

/**
 * Two restores of one backup have the same chains, so the newest record that both sides hold is compared too.
 */
async function differsFromSurvivors(
  { records, stored }: TailSearch,
  reader: HistoryReader,
  { logId, segments }: RebuiltLog,
  extent: LogExtent,
): Promise<boolean> {
  for (const { segment, end = extent.next } of segments.toReversed()) {
    if (segment.kind !== 'replicated') continue;
    const limit = smallest(end, extent.next);
    for (const [address, copies] of stored) {
      const held = heldSpans(segment, copies).filter(({ from }) => from < limit);
      const lsn = held.map(({ to }) => smallest(to, limit) - 1n).reduce(largest, 0n);
      if (lsn < extent.from) continue;
      const offset = lsn - segment.base + 1n;
      const range = { logletId: segment.logletId, from: offset, to: offset };
      const [own] = (await ignorePortError(() => records.read(address, range)))?.records ?? [];
      const createdAt = await ignorePortError(() => reader.readCreationTime(logId, lsn), 'corrupt');
      if (own !== undefined && createdAt !== undefined) return own.createdAtNs !== createdAt;
    }
  }
  return false;
}
