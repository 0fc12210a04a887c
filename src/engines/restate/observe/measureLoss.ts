import type { Span } from '../../../core/archive.ts';
import { largest, smallest } from '../../../core/compare.ts';
import { ignorePortError, isPortError } from '../../../core/errors.ts';
import { CutEvents } from '../../../core/restate/application/cutEvents.ts';
import {
  type Cut,
  LossScan,
  type MeasuredLoss,
  type ScannedRecord,
} from '../../../core/restate/application/lossScan.ts';
import type { StoredRecord } from '../../../core/restate/logs/records.ts';
import { withoutLost } from '../../../core/restate/rebuild/giveUp.ts';
import { rebuildSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import type { RebuiltLog } from '../../../core/restate/rebuild/rebuiltLog.ts';
import { type ArchivedTail, heldSpans, type SetEvidence } from '../../../core/restate/rebuild/setEvidence.ts';
import { findExtent, isContinuedBy, type LogExtent } from '../../../core/restate/restore/history.ts';
import { FIRST_GUESS, newestTable } from '../../../core/restate/sets.ts';
import type { Loglet, PartitionTable } from '../../../core/restate/values.ts';
import type { HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import type { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RecordAccess, RestateCluster } from '../cluster.ts';
import { decodeRecord } from '../format/envelope.ts';
import { decodeProducedEvent } from '../format/producers.ts';
import { decodeKafkaEvent } from '../format/subscriptions.ts';
import { MergingReader } from './mergingReader.ts';

/**
 * Bounds the time and the memory that a plan takes. The logs share it equally, and each log's newest records
 * are read first.
 */
const MAX_RECORDS = 250_000;
const MIN_RECORDS_PER_LOG = 5_000;
const CHUNK = 2_000n;
const ARCHIVE_CHUNK = 20_000n;
const LOGS_AT_A_TIME = 4;

export interface ScanInput extends Omit<TailSearch, 'archive' | 'ends'> {
  readonly partitions: PartitionTable['partitions'];
  /** The first LSN that is given up, for each log that is shortened. */
  readonly ends: ReadonlyMap<number, bigint>;
  /** The records before those ends that come from the archive. */
  readonly archived?: FoundTails;
  /** Whether the older records are read too, to find subscriptions' offsets and idle producers. */
  readonly looksForEvents?: boolean;
  /** An earlier recovery may have shortened the logs too, and its lost events may not have been sent again. */
  readonly mayHaveEarlierCut?: boolean;
}

interface LossRequest extends Pick<ScanInput, 'looksForEvents'> {
  readonly archive: RecordArchive | undefined;
  readonly isInspection: boolean;
}

export interface LossReport {
  /** Absent if no record was read. */
  readonly events?: CutEvents;
  readonly losses: ReadonlyMap<number, MeasuredLoss>;
  /** Why some log-servers could not be read. */
  readonly failures: readonly string[];
  readonly archived?: FoundTails;
}

/**
 * Returns `undefined` if no log is shortened, or if the nodes have not joined a cluster and so serve no
 * records.
 */
export async function observeLoss(
  cluster: RestateCluster,
  evidence: SetEvidence,
  { archive, isInspection, ...request }: LossRequest,
): Promise<LossReport | undefined> {
  const { partitions, version = 0 } = newestTable(evidence.sets)?.set.table ?? {};
  if (evidence.stated.lost === undefined || evidence.replicas === undefined || partitions === undefined)
    return undefined;
  const rebuilt = rebuildSet(evidence);
  const findEnds = (given: SetEvidence): Map<number, bigint> =>
    new Map(
      withoutLost(rebuilt, given).logs.flatMap((log) =>
        rebuilt.logs.includes(log) ? [] : log.lost.map(({ from }) => [log.logId, from] as const),
      ),
    );
  const ends = findEnds(evidence);
  if (ends.size === 0) return undefined;
  const found = { records: cluster.records, stored: evidence.stored, logs: rebuilt.logs, ends };
  const archived = archive
    ? await findArchivedTails({ ...found, archive })
    : { tails: new Map(), problems: [] };
  // An inspection writes no fillers, so it needs only the ends of the logs.
  if (isInspection) return { losses: new Map(), failures: [], archived };
  const mayHaveEarlierCut = version >= FIRST_GUESS;
  const filled = findEnds({ ...evidence, archived: archived.tails });
  return {
    ...(await measureLoss({ ...found, ...request, mayHaveEarlierCut, ends: filled, partitions, archived })),
    archived,
  };
}

/** Reads the records that survive around the cuts. Changes nothing. */
export async function measureLoss(input: ScanInput): Promise<LossReport> {
  const { logs, ends } = input;
  const reader = new BackwardReader(input);
  const cuts = logs.flatMap((log): (Cut & { readonly log: RebuiltLog })[] => {
    const end = ends.get(log.logId);
    return end === undefined
      ? []
      : [{ log, logId: log.logId, end, lostRecords: largest(knownTail(log) - end, 0n) }];
  });
  const scan = new LossScan(input.partitions, cuts);
  await TaskPool.each(cuts, LOGS_AT_A_TIME, async ({ log, end }) => {
    let isComplete = true;
    for await (const item of reader.read(log, end)) {
      if (!('content' in item)) isComplete = false;
      else if (scan.addRetained(log.logId, item)) return;
    }
    if (isComplete) scan.markNothingSent(log.logId);
  });
  const { horizon } = scan;
  const events = new CutEvents(ends, input.mayHaveEarlierCut ? -Infinity : scan.earliestCut);
  await TaskPool.each(logs, LOGS_AT_A_TIME, async (log) => {
    let isRecent = true;
    for await (const item of reader.read(log, largest(knownTail(log), ends.get(log.logId) ?? 0n))) {
      if ('content' in item) {
        events.add(log.logId, item);
        isRecent &&= item.createdAt >= horizon;
        if (isRecent) scan.add(log.logId, item);
        else if (!input.looksForEvents) return;
        continue;
      }
      events.addGap(log.logId, item.gapFrom, item.isUnread);
      if (isRecent) scan.addGap(log.logId, item.gapFrom);
      if (isRecent && item.isUnread) scan.markUnread();
    }
  });
  const { producers } = events.findProducers();
  const losses = [...scan.result()].map(([logId, loss]): [number, MeasuredLoss] => [
    logId,
    producers.length === 0 ? loss : { ...loss, application: { ...loss.application, producers } },
  ]);
  return { losses: new Map(losses), events, failures: [...reader.failures.values()] };
}

/** One past the highest LSN that the chain or any surviving log-server knows. */
function knownTail({ segments }: RebuiltLog): bigint {
  const last = segments.at(-1);
  if (last === undefined) return 1n;
  return (
    last.segment.base + largest(last.observed?.highestLocal ?? 1n, last.observed?.bounds.told ?? 1n) - 1n
  );
}

/**
 * Records that were not returned, from `gapFrom` up to the previous item. If `isUnread` is set, they may
 * survive but were not read.
 */
interface Gap {
  readonly gapFrom: bigint;
  readonly isUnread: boolean;
}

type RawRecord = Pick<StoredRecord, 'createdAt' | 'body'> & { readonly lsn: bigint };

/** Reads a log from newest to oldest, merging what each surviving log-server holds. */
class BackwardReader {
  readonly failures: ReadonlyMap<string, string>;
  readonly #input: ScanInput;
  readonly #reader: MergingReader;

  constructor(input: ScanInput) {
    this.#input = input;
    this.#reader = new MergingReader(input.records);
    this.failures = this.#reader.failures;
  }

  async *read(log: RebuiltLog, tail: bigint): AsyncGenerator<ScannedRecord | Gap> {
    let expected = tail - 1n;
    let budget = Math.max(MIN_RECORDS_PER_LOG, Math.floor(MAX_RECORDS / this.#input.logs.length));
    for await (const { lsn, createdAt, body } of this.#readLog(log, tail)) {
      if (lsn < expected) yield { gapFrom: lsn + 1n, isUnread: this.failures.size > 0 };
      const content = decodeRecord(body);
      yield content === undefined
        ? { gapFrom: lsn, isUnread: true }
        : { lsn, createdAt, content, event: decodeProducedEvent(body), kafkaEvent: decodeKafkaEvent(body) };
      expected = lsn - 1n;
      budget -= 1;
      if (budget === 0 && expected > 0n) return yield { gapFrom: 1n, isUnread: true };
    }
    if (expected > 0n) yield { gapFrom: 1n, isUnread: this.failures.size > 0 };
  }

  /** The archive supplies its own range, and the surviving nodes the records before and after it. */
  async *#readLog(log: RebuiltLog, tail: bigint): AsyncGenerator<RawRecord> {
    const { reader, tails } = this.#input.archived ?? {};
    const archived = tails?.get(log.logId);
    if (reader === undefined || archived === undefined)
      return yield* this.#readSurviving(log, { from: 1n, to: tail });
    yield* this.#readSurviving(log, { from: archived.to, to: tail });
    for (let to = smallest(archived.to, tail); to > archived.from; to -= ARCHIVE_CHUNK) {
      const found: RawRecord[] = [];
      for await (const records of reader.read(log.logId, {
        from: largest(to - ARCHIVE_CHUNK, archived.from),
        to,
      }))
        for (const { lsn, createdAt, body } of records)
          found.push({ lsn, createdAt: Number(createdAt / 1_000_000n), body });
      yield* found.reverse();
    }
    yield* this.#readSurviving(log, { from: 1n, to: smallest(archived.from, tail) });
  }

  async *#readSurviving(log: RebuiltLog, { from, to }: Span): AsyncGenerator<RawRecord> {
    for (const { segment, end = to } of log.segments.toReversed()) {
      if (segment.kind !== 'replicated') continue;
      for await (const { offset, createdAt, body } of this.#readLoglet(segment, smallest(end, to))) {
        const lsn = segment.base + offset - 1n;
        if (lsn < from) return;
        yield { lsn, createdAt, body };
      }
    }
  }

  async *#readLoglet({ logletId, base }: Loglet, end: bigint): AsyncGenerator<StoredRecord> {
    const holders = [...this.#input.stored].flatMap(([address, copies]) =>
      copies
        .filter((copy) => copy.logletId === logletId && copy.localTail > 1n)
        .map((copy) => ({ address, ...copy })),
    );
    if (holders.length === 0) return;
    const addresses = holders.map(({ address }) => address);
    const first = holders.map(({ trimPoint }) => trimPoint + 1n).reduce(smallest);
    const last = smallest(end - base, holders.map(({ localTail }) => localTail - 1n).reduce(largest));
    for (let to = last; to >= first; to -= CHUNK) {
      const from = largest(to - CHUNK + 1n, first);
      yield* (await this.#reader.read(addresses, { logletId, from, to })).reverse();
    }
  }
}

interface TailSearch {
  readonly archive: RecordArchive;
  readonly records: RecordAccess;
  readonly stored: SetEvidence['stored'];
  /** All logs, as they were before any was shortened. */
  readonly logs: readonly RebuiltLog[];
  /** For each log that is shortened, the first LSN that the surviving nodes cannot supply. */
  readonly ends: ReadonlyMap<number, bigint>;
}

interface FoundTails {
  readonly reader?: HistoryReader;
  readonly tails: ReadonlyMap<number, ArchivedTail>;
  /** Why the archive supplies less than it could, as whole sentences. */
  readonly problems: readonly string[];
}

/**
 * Finds the intact archived records that continue each log where its surviving records end. Changes nothing.
 */
async function findArchivedTails(search: TailSearch): Promise<FoundTails> {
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
