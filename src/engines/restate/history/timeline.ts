import { type ArchivedRecord, findExtent, type History } from '../../../core/restate/history.ts';
import { formatInvocationId, parsePartitionKey } from '../../../core/restate/invocationId.ts';
import { type Activity, type Call, CallTracker, type Stamp } from '../../../core/restate/objectHistory.ts';
import { labelObject, type ObjectId } from '../../../core/restate/objectState.ts';
import { ArchiveDamage, type HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import type { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { toMilliseconds } from '../moments/scan.ts';
import { decodeActivity } from './activity.ts';

export interface TimelineRequest {
  readonly service: string;
  readonly object: ObjectId;
  /** In milliseconds. Both ends are included. */
  readonly from: number;
  readonly to: number;
  /** Only this many of the latest events are returned. */
  readonly limit: number;
}

export interface TimelineEvent extends Stamp {
  readonly logId: number;
  readonly activity: Activity;
  /** Absent for an edit, and for an invocation that was called before the records that were read. */
  readonly call?: Call;
}

export interface Timeline {
  readonly events: readonly TimelineEvent[];
  /** The number of earlier events that exceed the limit. */
  readonly omitted: number;
  /** Full sentences that say why events may be missing. */
  readonly problems: readonly string[];
}

/** The part of an invocation id that all invocations with the same partition key share. */
const KEY_PREFIX_LENGTH = 16;

/**
 * Reads the events of one object from these histories, oldest first. An object lives in one partition, so the
 * logs are searched only until one of them mentions it. Records are decoded only if their bytes can concern
 * the object.
 */
export async function readTimeline(
  archive: RecordArchive,
  histories: readonly History[],
  request: TimelineRequest,
): Promise<Timeline> {
  const readers = await Promise.all(histories.map(({ number }) => archive.open(number)));
  const problems = new Set<string>();
  const label = labelObject(request.object);
  const tracker = new CallTracker(request.service, (other) => other === label);
  const location = await locateObject(readers, request, tracker, problems);
  if (location === undefined) return { events: [], omitted: 0, problems: [...problems] };
  // Damage in the other logs cannot hide an event of this object.
  problems.clear();
  const { logId, partitionKey } = location;
  const prefix = formatInvocationId(partitionKey, 1n).slice(0, KEY_PREFIX_LENGTH);
  let events: TimelineEvent[] = [];
  let count = 0;
  for await (const record of readRange(readers, logId, request, problems)) {
    if (!contains(record, prefix) && !mentionsObject(record, request)) continue;
    const stamp = { lsn: record.lsn, at: toMilliseconds(record) };
    const activity = decodeActivity(record.body);
    if (activity === 'unreadable') problems.add(`Log ${logId} has records of this key in an unknown format.`);
    if (activity === undefined || activity === 'unreadable') continue;
    const call = activity.kind === 'edit' ? undefined : tracker.add(activity, stamp);
    const isOwn =
      activity.kind === 'edit'
        ? tracker.tracks(activity)
        : call !== 'other' && activity.invocation.startsWith(prefix);
    if (!isOwn) continue;
    events.push({ ...stamp, logId, activity, ...(typeof call === 'object' && { call }) });
    count += 1;
    if (events.length >= 2 * request.limit) events = events.slice(-request.limit);
  }
  events = events.slice(-request.limit);
  return { events, omitted: count - events.length, problems: [...problems] };
}

async function locateObject(
  readers: readonly HistoryReader[],
  request: TimelineRequest,
  tracker: CallTracker,
  problems: Set<string>,
): Promise<{ readonly logId: number; readonly partitionKey: bigint } | undefined> {
  for (const logId of new Set(readers.flatMap(({ history }) => history.logs.map((log) => log.logId))))
    for await (const record of readRange(readers, logId, request, problems)) {
      const activity = mentionsObject(record, request) ? decodeActivity(record.body) : undefined;
      if (typeof activity !== 'object' || !('service' in activity) || !tracker.tracks(activity)) continue;
      const partitionKey =
        activity.kind === 'edit' ? activity.partitionKey : parsePartitionKey(activity.invocation);
      return { logId, partitionKey };
    }
  return undefined;
}

function mentionsObject(record: ArchivedRecord, { service, object }: TimelineRequest): boolean {
  return contains(record, object.key) && contains(record, service);
}

function contains({ body }: ArchivedRecord, text: string): boolean {
  return Buffer.from(body.buffer, body.byteOffset, body.byteLength).includes(text);
}

const NS_PER_MS = 1_000_000n;

/**
 * Yields the records of one log in the range of time. It notes each damaged object, and continues after it.
 */
async function* readRange(
  readers: readonly HistoryReader[],
  logId: number,
  { from, to }: TimelineRequest,
  problems: Set<string>,
): AsyncIterable<ArchivedRecord> {
  for (const reader of readers) {
    const { from: first = 1n, next: end = 1n } = findExtent(reader.history, logId) ?? {};
    for (let next = first; next < end; ) {
      try {
        if (from > 0) next = (await reader.findLastLsn(logId, BigInt(from) * NS_PER_MS - 1n, next)) + 1n;
        for await (const records of reader.read(logId, { from: next, to: end }))
          for (const record of records) {
            if (toMilliseconds(record) > to) return;
            yield record;
          }
        next = end;
      } catch (error) {
        if (!(error instanceof ArchiveDamage)) throw error;
        const { key, problem, records } = error.damage;
        problems.add(`${key} cannot be used. ${problem}`);
        next = records !== undefined && records.to > next ? records.to : end;
      }
    }
  }
}
