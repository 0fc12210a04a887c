import { formatInvocationId, parsePartitionKey } from '../../../core/restate/application/invocationId.ts';
import {
  type Activity,
  type Call,
  CallTracker,
  type Stamp,
} from '../../../core/restate/objects/objectCalls.ts';
import { labelObject, type ObjectId } from '../../../core/restate/objects/objectState.ts';
import { type ArchivedRecord, findExtent } from '../../../core/restate/restore/history.ts';
import { ArchiveDamage, type HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import { toMilliseconds } from '../moments/scan.ts';
import { decodeActivity } from './activity.ts';
import { ActivityReader } from './activityReader.ts';

/** One history of the archive, and the range of time in which its records count. */
export interface TimelineSource {
  readonly reader: HistoryReader;
  /** In milliseconds. Both ends are included. */
  readonly from: number;
  readonly to: number;
}

export interface TimelineRequest {
  readonly service: string;
  readonly object: ObjectId;
  /** Only this many of the latest events are returned. */
  readonly limit: number;
}

export type ShownActivity = Exclude<Activity, { readonly kind: 'due' | 'opaque' }>;

export interface TimelineEvent extends Stamp {
  readonly activity: ShownActivity;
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
  readers: readonly TimelineSource[],
  request: TimelineRequest,
): Promise<Timeline> {
  const problems = new Set<string>();
  const label = labelObject(request.object);
  const tracker = new CallTracker(request.service, (other) => labelObject(other) === label);
  const location = await locateObject(readers, request, tracker, problems);
  if (location === undefined) return { events: [], omitted: 0, problems: [...problems] };
  // Damage in the other logs cannot hide an event of this object.
  problems.clear();
  const { logId, partitionKey } = location;
  const prefix = formatInvocationId(partitionKey, 1n).slice(0, KEY_PREFIX_LENGTH);
  let events: TimelineEvent[] = [];
  let count = 0;
  const isRelevant = (record: ArchivedRecord) => contains(record, prefix) || mentionsObject(record, request);
  for await (const { activity, stamp } of readActivities(readers, logId, isRelevant, problems)) {
    if (activity === 'unreadable' || activity.kind === 'opaque') {
      problems.add(`Log ${logId} has records of this key in an unknown format.`);
      continue;
    }
    const call = activity.kind === 'edit' ? undefined : tracker.add(activity, stamp);
    const isOwn =
      activity.kind === 'edit'
        ? tracker.tracks(activity)
        : call !== 'other' && activity.invocation.startsWith(prefix);
    if (!isOwn || activity.kind === 'due') continue;
    events.push({ ...stamp, activity, ...(typeof call === 'object' && { call }) });
    count += 1;
    if (events.length >= 2 * request.limit) events = events.slice(-request.limit);
  }
  events = events.slice(-request.limit);
  return { events, omitted: count - events.length, problems: [...problems] };
}

async function* readActivities(
  readers: readonly TimelineSource[],
  logId: number,
  isRelevant: (record: ArchivedRecord) => boolean,
  problems: Set<string>,
): AsyncIterable<{ readonly activity: Activity | 'unreadable'; readonly stamp: Stamp }> {
  for (const source of readers) {
    // After a rollback, the leaders' epochs may be lower than those in the previous history.
    const activities = new ActivityReader();
    for await (const record of readSource(source, logId, problems)) {
      if (!isRelevant(record)) {
        activities.observe(record.body);
        continue;
      }
      const activity = activities.read(record.body);
      if (activity !== undefined)
        yield { activity, stamp: { logId, lsn: record.lsn, at: toMilliseconds(record) } };
    }
  }
}

async function locateObject(
  readers: readonly TimelineSource[],
  request: TimelineRequest,
  tracker: CallTracker,
  problems: Set<string>,
): Promise<{ readonly logId: number; readonly partitionKey: bigint } | undefined> {
  for (const logId of listLogs(readers))
    for await (const record of readRange(readers, logId, problems)) {
      const activity = mentionsObject(record, request) ? decodeActivity(record.body) : undefined;
      if (typeof activity !== 'object' || !('service' in activity) || !tracker.tracks(activity)) continue;
      const partitionKey =
        activity.kind === 'edit' ? activity.partitionKey : parsePartitionKey(activity.invocation);
      return { logId, partitionKey };
    }
  return undefined;
}

/** Decoding is slow, so a search for similar names reads only the first records of each log. */
const MOST_SEARCHED = 50_000;

/** Lists objects that have a call or an edit in the archive, by service. */
export async function listArchivedObjects(
  readers: readonly TimelineSource[],
): Promise<Map<string, ObjectId[]>> {
  const services = new Map<string, Map<string, ObjectId>>();
  const logIds = listLogs(readers);
  for (const logId of logIds) {
    let remaining = MOST_SEARCHED / logIds.size;
    for await (const { body } of readRange(readers, logId, new Set())) {
      remaining -= 1;
      if (remaining < 0) break;
      const activity = decodeActivity(body);
      if (typeof activity !== 'object' || !('service' in activity)) continue;
      const objects = services.get(activity.service) ?? new Map<string, ObjectId>();
      services.set(activity.service, objects.set(labelObject(activity.object), activity.object));
    }
  }
  return new Map([...services].map(([service, objects]) => [service, [...objects.values()]]));
}

function listLogs(readers: readonly TimelineSource[]): Set<number> {
  return new Set(readers.flatMap(({ reader }) => reader.history.logs.map((log) => log.logId)));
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
  readers: readonly TimelineSource[],
  logId: number,
  problems: Set<string>,
): AsyncIterable<ArchivedRecord> {
  for (const source of readers) yield* readSource(source, logId, problems);
}

async function* readSource(
  { reader, from, to }: TimelineSource,
  logId: number,
  problems: Set<string>,
): AsyncIterable<ArchivedRecord> {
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
