import type { LogExtent } from '../../../core/restate/restore/history.ts';
import { encodeRun, type Run } from '../../../repository/restate/records/runs.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { ClusterView, WatchedCluster } from './clusterWatch.ts';
import { LargeRecordLane } from './largeRecordLane.ts';
import { emptyExtent, type LogStep, LogTailer } from './logTailer.ts';

export type Read = Omit<Extract<LogStep, { kind: 'read' }>, 'records'> & { readonly run?: Run };
export type Outcome = { readonly before: LogExtent } & (Read | Exclude<LogStep, { kind: 'read' }>);

export const LOGS_AT_A_TIME = 32;
/** All logs share this many bytes of records in each round. */
const ROUND_BYTES = 4 * 1024 * 1024;
const MIN_LOG_BYTES = 64 * 1024;
/**
 * The logs that are behind share a larger round, because each round costs several round trips. Its records
 * are limited too, since a small record takes several times its size while it is decoded.
 */
const BACKLOG = { bytes: 8 * 1024 * 1024, records: 8_000 } as const;

/** Reads the next records of all logs, and divides the memory of a round between them. */
export class RoundReader {
  readonly #context: WatchedCluster;
  readonly #tailers = new Map<number, LogTailer>();
  /** The average size of a record in each log that the last round did not read to its tail. */
  readonly #behind = new Map<number, number>();

  constructor(context: WatchedCluster) {
    this.#context = context;
  }

  /** Reads the records that follow the extents. For `admit`, see `LargeRecordLane`. */
  read(view: ClusterView, extents: readonly LogExtent[], admit: () => Promise<boolean>): Promise<Outcome[]> {
    const known = new Map(extents.map((extent) => [extent.logId, extent]));
    const logIds = [...new Set([...view.logs.keys(), ...known.keys()])];
    const shares = logIds.map((logId) => ({ logId, maxBytes: this.#share(logId, logIds.length) }));
    const lane = new LargeRecordLane(admit);
    this.#behind.clear();
    return TaskPool.each(shares, LOGS_AT_A_TIME, async ({ logId, maxBytes }): Promise<Outcome> => {
      const tailer = this.#tailers.get(logId) ?? new LogTailer(this.#context, logId);
      this.#tailers.set(logId, tailer);
      const before = known.get(logId) ?? emptyExtent(logId, [], 1n);
      const step = await tailer.readOn(view, before, maxBytes, lane);
      if (step.kind !== 'read') return { ...step, before };
      const { records, ...read } = step;
      if (records.length === 0) return { ...read, before };
      const run = encodeRun(logId, records);
      if (read.hasMore) this.#behind.set(logId, run.bytes.length / records.length);
      return { ...read, before, run };
    });
  }

  #share(logId: number, logs: number): number {
    const backlog = Math.min(BACKLOG.bytes, BACKLOG.records * (this.#behind.get(logId) ?? 0));
    return Math.floor(Math.max(MIN_LOG_BYTES, ROUND_BYTES / logs, backlog / Math.max(1, this.#behind.size)));
  }
}
