import { largest, least } from '../../../core/compare.ts';
import {
  attempt,
  ignoreDrError,
  ignorePortError,
  isPortError,
  type PortError,
  refusal,
} from '../../../core/errors.ts';
import type { RegisterValue } from '../../../core/registerSet.ts';
import type { RegistryVersion } from '../../../core/restate/objects/deploymentPeriods.ts';
import type { LogPosition } from '../../../core/restate/objects/objectCalls.ts';
import type { StateReplay } from '../../../core/restate/objects/objectHistory.ts';
import { type ArchivedRecord, findExtent } from '../../../core/restate/restore/history.ts';
import { ArchiveDamage, type HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { pollUntil } from '../../../system/retry.ts';
import { type ClusterView, ClusterWatch } from '../archive/clusterWatch.ts';
import { emptyExtent, type LogStep, LogTailer } from '../archive/logTailer.ts';
import type { RestateConnection } from '../connection.ts';
import { readRegistrations } from '../format/registrations.ts';
import { toMilliseconds } from '../moments/scan.ts';
import { ActivityReader } from './activityReader.ts';

/** Reads the chains of the running cluster. Throws `E_WRONG_CLUSTER` if the addresses lead to another one. */
export async function viewCluster({ cluster, clock, config }: RestateConnection): Promise<ClusterView> {
  const watch = new ClusterWatch({ cluster, clock, expected: config.cluster });
  const view = await ignoreDrError(() => watch.poll(), 'E_WRONG_CLUSTER');
  if (view !== undefined) return view;
  throw refusal('E_WRONG_CLUSTER', {
    message: `The nodes do not belong to the cluster that ${config.file} describes.`,
    hint: '`vlog-dr assess` shows which cluster they belong to.',
  });
}

/**
 * Returns a position in each log before which all records are applied, so that a later query sees their
 * effects.
 */
export async function readAppliedPositions({ cluster }: RestateConnection): Promise<LogPosition[]> {
  const replicas = (await ignorePortError(() => cluster.replicas())) ?? [];
  const positions = new Map<number, bigint>();
  // A deposed leader may still be listed. The lower position is the safe one.
  for (const { partitionId, appliedLsn, leads } of replicas)
    if (leads && appliedLsn < (positions.get(partitionId) ?? Infinity))
      positions.set(partitionId, appliedLsn);
  return [...positions].map(([logId, applied]) => ({ logId, next: applied + 1n }));
}

/** Opens the newest history of a cluster. Returns `undefined` if there is none, or if it cannot be read. */
export async function openNewestHistory(
  { backups }: RestateConnection,
  fingerprint: bigint,
): Promise<HistoryReader | undefined> {
  try {
    return backups && (await new RecordArchive(backups.repository, fingerprint).openNewest());
  } catch (error) {
    if (error instanceof ArchiveDamage || isPortError(error)) return undefined;
    throw error;
  }
}

export interface LaterRecords {
  readonly from: readonly LogPosition[];
  /** The deployments that were in force at those positions. */
  readonly initialRegistry?: RegisterValue | undefined;
  /** The archives of the clusters that restores have replaced, oldest first, each with its restored moment. */
  readonly replaced?: readonly { readonly archive: HistoryReader | undefined; readonly until: number }[];
  readonly archive?: HistoryReader | undefined;
  /** If given, the records that follow the archive are read from the log-servers. */
  readonly view?: ClusterView | undefined;
  /** Each log ends before its first record that was created after this time. */
  readonly until?: number | undefined;
}

const LOGS_AT_A_TIME = 4;
/** A busy node misses a timeout now and then, and an unread record would make its objects need a consent. */
const REREADING = { attempts: 6, everyMs: 500 };
const READ_BYTES = 4 * 1024 * 1024;

export interface RecordsRead {
  /** The logs that could not be read or decoded to their ends. */
  readonly incompleteLogs: readonly number[];
  /** The first record of each log that was not read. */
  readonly ends: readonly LogPosition[];
}

/** Adds the records after these positions to a replay. Also returns the versions of the registry in them. */
export async function replayRecords(
  connection: RestateConnection,
  replay: StateReplay,
  later: LaterRecords,
  progress: (count: number) => void = () => {},
): Promise<RecordsRead & { readonly registry: readonly RegistryVersion[] }> {
  const { from, until = Infinity } = later;
  const incompleteLogs = new Set<number>();
  const registry = new Map<number, RegistryVersion>();
  let count = 0;
  const ends = await TaskPool.each(from, LOGS_AT_A_TIME, async (position) => {
    const { logId } = position;
    const reader = new ActivityReader(later.initialRegistry);
    let { next } = position;
    for await (const records of readBranch(connection, later, position)) {
      if (records === 'unreadable') {
        incompleteLogs.add(logId);
        break;
      }
      for (const record of records) {
        const at = toMilliseconds(record);
        if (at > until) return { logId, next };
        const activity = reader.read(record.body);
        const version = reader.registry?.version ?? 0;
        if (reader.registry !== undefined && at < (registry.get(version)?.at ?? Infinity))
          registry.set(version, { version, at, registrations: readRegistrations(reader.registry) });
        if (activity === 'unreadable') incompleteLogs.add(logId);
        else if (activity !== undefined)
          replay.add(activity, { logId, lsn: record.lsn, at, registryVersion: version });
        next = record.lsn + 1n;
      }
      count += records.length;
      progress(count);
    }
    return { logId, next };
  });
  return {
    incompleteLogs: [...incompleteLogs].sort((a, b) => a - b),
    ends,
    registry: [...registry.values()],
  };
}

/**
 * A restore retains the LSNs of the restored records, and gives the following LSNs to new ones. So the archive
 * of a replaced cluster is used only up to the restored moment, and only for records that no replacement has.
 */
async function* readBranch(
  connection: RestateConnection,
  later: LaterRecords,
  { logId, next: start }: LogPosition,
): AsyncIterable<readonly ArchivedRecord[] | 'unreadable'> {
  const { replaced = [], archive: newest, view } = later;
  const findFirst = (archive: HistoryReader | undefined) =>
    archive && findExtent(archive.history, logId)?.from;
  let next = start;
  try {
    for (const [index, { archive, until }] of replaced.entries()) {
      const replacements = replaced.slice(index + 1).map((one) => findFirst(one.archive));
      const first = findFirst(newest) ?? view?.logs.get(logId)?.[0]?.base;
      const end = archive && findExtent(archive.history, logId)?.next;
      if (archive === undefined || end === undefined) continue;
      const to = [...replacements, first].reduce<bigint>((low, one) => least(low, one) ?? low, end);
      for await (const records of next < to ? archive.read(logId, { from: next, to }) : []) {
        const discarded = records.findIndex((record) => toMilliseconds(record) > until);
        const restored = discarded < 0 ? records : records.slice(0, discarded);
        yield restored;
        next += BigInt(restored.length);
        if (discarded >= 0) break;
      }
    }
  } catch (error) {
    if (!(error instanceof ArchiveDamage)) throw error;
  }
  yield* readLog(connection, later, { logId, next });
}

/**
 * Yields the archived records of a log, and then those that only the log-servers have, up to the current
 * tail.
 */
async function* readLog(
  connection: RestateConnection,
  { archive, view, until = Infinity }: LaterRecords,
  { logId, next: start }: LogPosition,
): AsyncIterable<readonly ArchivedRecord[] | 'unreadable'> {
  let next = start;
  const archived = archive && findExtent(archive.history, logId);
  try {
    for await (const records of archive?.read(logId, {
      from: next,
      to: largest(next, archived?.next ?? next),
    }) ?? []) {
      yield records;
      next += BigInt(records.length);
    }
    if (until <= (archive?.history.completeUntil ?? 0)) return;
  } catch (error) {
    if (!(error instanceof ArchiveDamage)) throw error;
  }
  if (view === undefined) return yield 'unreadable';
  const tailer = new LogTailer(connection, logId);
  // With the archive's own extent, the tailer checks that the log still continues the archive.
  let extent = archived?.next === next ? archived : emptyExtent(logId, view.logs.get(logId) ?? [], next);
  // A busy log never stops growing, so reading ends at the first tail that was seen.
  for (let tail: bigint | undefined; tail === undefined || extent.next < tail; ) {
    const readOn = () => attempt(() => tailer.readOn(view, extent, READ_BYTES));
    const step = await pollUntil(connection.clock, REREADING, readOn, (one) => !isStalled(one));
    if (isPortError(step) || step.kind !== 'read') return yield 'unreadable';
    yield step.records;
    tail ??= step.tail;
    extent = step.extent;
    const isAtTail = tail !== undefined && extent.next >= tail;
    if (isStalled(step) && !isAtTail) return yield 'unreadable';
  }
}

function isStalled(step: LogStep | PortError): boolean {
  return isPortError(step) || (step.kind === 'read' && step.obstacle !== undefined && !step.hasMore);
}
