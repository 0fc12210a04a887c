import { type FileHandle, open } from 'node:fs/promises';
import { sha256 } from '../../core/canonical.ts';
import { toJson } from '../../core/codec/common.ts';
import { asFailure, DrError, isFailure } from '../../core/errors.ts';
import type { LogId } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import { countAcknowledged } from '../../engines/native/client/appendLines.ts';
import type { VirtualLog } from '../../log/client/virtualLog.ts';
import { orDiskError } from '../../system/files.ts';
import type { Clock, Reporter } from '../../system/ports.ts';
import { rest } from '../../system/retry.ts';
import type { LoadSummary } from './results.ts';

interface LoadOptions {
  readonly logId: LogId;
  readonly log: VirtualLog;
  /** If omitted, the load runs until the signal is aborted. */
  readonly entries?: number;
  readonly sizeBytes: number;
  readonly reconfigureEvery?: number;
  /** The pause between two appends. */
  readonly pauseMs?: number;
  readonly ackedFile: string;
  /** Distinguishes the entries of this load from those of other loads. */
  readonly loadId: string;
  readonly clock: Clock;
  readonly reporter: Reporter;
  readonly signal: AbortSignal;
}

const BATCH = 50;
const RETRY_MS = 200;

/**
 * Appends numbered entries, and writes each acknowledgement to the file before counting it. If the load is
 * killed, the file may lack an acknowledged entry, but it never lists an entry that was not acknowledged.
 */
export async function runLoad(options: LoadOptions): Promise<LoadSummary> {
  const file = await orDiskError(options.ackedFile, () => open(options.ackedFile, 'a'));
  return await appendEntries(options, file).finally(() => file.close());
}

async function appendEntries(options: LoadOptions, file: FileHandle): Promise<LoadSummary> {
  const { log, logId, loadId, ackedFile, sizeBytes, pauseMs, clock, reporter, signal } = options;
  const { entries = Infinity, reconfigureEvery = Infinity } = options;
  const counts = { entries: 0, acknowledged: 0, failed: 0, unknown: 0, reconfigurations: 0 };
  const range: Pick<LoadSummary, 'first' | 'last'> = { first: null, last: null };

  const append = async (payloads: readonly Uint8Array[]): Promise<void> => {
    const result = await log.append(payloads);
    const acked = result.positions.slice(0, countAcknowledged(result));
    const about = { at: clock.now(), ...(logId !== '1' && { log: logId }) };
    const lines = acked.map(
      (position, index) => `${toJson({ position, sha256: sha256(payloads[index] ?? ''), ...about })}\n`,
    );
    await orDiskError(ackedFile, async () => {
      await file.appendFile(lines.join(''));
      await file.datasync();
    });
    counts.acknowledged += acked.length;
    range.first ??= acked[0] ?? null;
    range.last = acked.at(-1) ?? range.last;
    if (result.outcome === 'partial') counts.failed += result.missing;
    if (result.outcome === 'unknown') counts.unknown += payloads.length - acked.length;
  };

  const reconfigure = async (): Promise<void> => {
    const result = await log.reconfigure().catch(asFailure);
    // After a failure the load continues in the current loglet, because appends do not need the MetaStore.
    if (isFailure(result)) reporter.warn(`not reconfigured: ${result.message}`);
    else counts.reconfigurations += 1;
  };

  const startedAt = clock.now();
  const stage = reporter.stage(`appending to log ${logId}`);
  const fitting = Math.max(1, Math.floor(LIMITS.batchBytes / Math.max(1, sizeBytes)));
  const hasMore = () => counts.entries < entries && !signal.aborted;
  while (hasMore()) {
    // A batch ends when a reconfiguration is due, so that `--reconfigure-every` is exact.
    const untilDue = reconfigureEvery - (counts.entries % reconfigureEvery);
    const size = Math.min(BATCH, fitting, entries - counts.entries, untilDue);
    const payloads = Array.from({ length: size }, (_, index) =>
      Buffer.from(
        `entry ${counts.entries + index} of load ${loadId} in log ${logId} `.padEnd(sizeBytes, '.'),
      ),
    );
    counts.entries += size;
    try {
      await append(payloads);
    } catch (error) {
      if (!(error instanceof DrError) || !['E_APPEND_FAILED', 'E_UNREACHABLE'].includes(error.code))
        throw error;
      counts.failed += size;
      reporter.warn(error.message);
      if (options.entries !== undefined) break;
      await rest(clock, RETRY_MS, signal);
    }
    stage.update(`${counts.acknowledged} acknowledged`);
    if (size === untilDue && hasMore()) await reconfigure();
    if (pauseMs !== undefined) await clock.sleep(pauseMs);
  }
  stage.done(`${counts.acknowledged} of ${counts.entries} acknowledged`);
  return { logId, ...counts, ...range, ackedFile, elapsedMs: clock.now() - startedAt };
}
