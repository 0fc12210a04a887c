import { type FileHandle, open } from 'node:fs/promises';
import { sha256 } from '../../core/canonical.ts';
import { asFailure, DrError, isFailure } from '../../core/errors.ts';
import type { LogId } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import type { AppendResult } from '../../log/client/appendQueue.ts';
import type { VirtualLog } from '../../log/client/virtualLog.ts';
import { orDiskError } from '../../system/files.ts';
import type { Clock, Reporter } from '../../system/ports.ts';
import { countAcknowledged } from '../../verbs/log/appendLines.ts';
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
 * Appends numbered entries, and writes each acknowledgement to the file before counting it. If the load is killed, the
 * file may lack an acknowledged entry, but it never lists an entry that was not acknowledged.
 */
export async function runLoad(options: LoadOptions): Promise<LoadSummary> {
  const file = await orDiskError(options.ackedFile, () => open(options.ackedFile, 'a'));
  return await new Load(options, file).run().finally(() => file.close());
}

class Load {
  readonly #options: LoadOptions;
  readonly #file: FileHandle;
  readonly #counts: Omit<LoadSummary, 'logId' | 'ackedFile' | 'elapsedMs'> = {
    entries: 0,
    acknowledged: 0,
    failed: 0,
    unknown: 0,
    reconfigurations: 0,
    first: null,
    last: null,
  };

  constructor(options: LoadOptions, file: FileHandle) {
    this.#options = options;
    this.#file = file;
  }

  async run(): Promise<LoadSummary> {
    const { clock, reporter, logId, ackedFile, pauseMs } = this.#options;
    const startedAt = clock.now();
    const stage = reporter.stage(`appending to log ${logId}`);
    for (let size = this.#nextBatch(); size > 0; size = this.#nextBatch()) {
      if (!(await this.#appendBatch(size))) break;
      stage.update(`${this.#counts.acknowledged} acknowledged`);
      await this.#reconfigureIfDue();
      if (pauseMs !== undefined) await clock.sleep(pauseMs);
    }
    stage.done(`${this.#counts.acknowledged} of ${this.#counts.entries} acknowledged`);
    return { logId, ...this.#counts, ackedFile, elapsedMs: clock.now() - startedAt };
  }

  /**
   * Returns the size of the next batch. A batch ends when a reconfiguration is due, so that `--reconfigure-every` is
   * exact.
   */
  #nextBatch(): number {
    const { entries, reconfigureEvery, signal, sizeBytes } = this.#options;
    if (signal.aborted) return 0;
    const fitting = Math.max(1, Math.floor(LIMITS.batchBytes / Math.max(1, sizeBytes)));
    const left = entries === undefined ? BATCH : entries - this.#counts.entries;
    const untilDue =
      reconfigureEvery === undefined ? BATCH : reconfigureEvery - (this.#counts.entries % reconfigureEvery);
    return Math.min(BATCH, fitting, left, untilDue);
  }

  /** Returns whether the load should continue. */
  async #appendBatch(size: number): Promise<boolean> {
    const payloads = Array.from({ length: size }, (_, index) => this.#payload(this.#counts.entries + index));
    this.#counts.entries += size;
    try {
      const result = await this.#options.log.append(payloads);
      await this.#record(result, payloads);
      return true;
    } catch (error) {
      if (!isFailedAppend(error)) throw error;
      this.#counts.failed += size;
      this.#options.reporter.warn(error.message);
      if (this.#options.entries !== undefined) return false;
      await this.#options.clock.sleep(RETRY_MS, this.#options.signal).catch(() => undefined);
      return true;
    }
  }

  async #record(result: AppendResult, payloads: readonly Uint8Array[]): Promise<void> {
    const acked = result.positions.slice(0, countAcknowledged(result));
    const log = this.#options.logId === '1' ? {} : { log: this.#options.logId };
    const at = this.#options.clock.now();
    const lines = acked.map((position, index) => {
      const digest = sha256(payloads[index] ?? new Uint8Array());
      return `${JSON.stringify({ position: String(position), sha256: digest, at, ...log })}\n`;
    });
    await orDiskError(this.#options.ackedFile, async () => {
      await this.#file.appendFile(lines.join(''));
      await this.#file.datasync();
    });
    this.#counts.acknowledged += acked.length;
    this.#counts.first ??= acked[0] ?? null;
    this.#counts.last = acked.at(-1) ?? this.#counts.last;
    if (result.outcome === 'partial') this.#counts.failed += result.missing;
    if (result.outcome === 'unknown') this.#counts.unknown += payloads.length - acked.length;
  }

  async #reconfigureIfDue(): Promise<void> {
    const { reconfigureEvery, entries, log, reporter, signal } = this.#options;
    const isDue = reconfigureEvery !== undefined && this.#counts.entries % reconfigureEvery === 0;
    if (!isDue || this.#counts.entries === entries || signal.aborted) return;
    const result = await log.reconfigure().catch(asFailure);
    // After a failure the load continues in the current loglet, because appends do not need the MetaStore.
    if (isFailure(result)) reporter.warn(`not reconfigured: ${result.message}`);
    else this.#counts.reconfigurations += 1;
  }

  #payload(number: number): Uint8Array {
    const text = `entry ${number} of load ${this.#options.loadId} in log ${this.#options.logId} `;
    return Buffer.from(text.padEnd(this.#options.sizeBytes, '.'));
  }
}

function isFailedAppend(error: unknown): error is DrError {
  return error instanceof DrError && (error.code === 'E_APPEND_FAILED' || error.code === 'E_UNREACHABLE');
}
