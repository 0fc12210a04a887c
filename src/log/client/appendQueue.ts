import { takeBatch } from '../../core/compare.ts';
import { DrError } from '../../core/errors.ts';
import type { LogletId, Position } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import { type AppendOptions, appendBatch, type PayloadOutcome } from './append.ts';
import type { LogContext } from './context.ts';

export type AppendResult =
  /**
   * The payloads are durable, and each has a position. The positions are consecutive unless a reconfiguration
   * split the batch.
   */
  | { readonly outcome: 'acknowledged'; readonly positions: readonly Position[] }
  /**
   * The outcome is unknown. `positions` are those that the sequencer assigned, if it responded, and the first
   * `acknowledged` of them are in the log. Appending the payloads again may create duplicates.
   */
  | {
      readonly outcome: 'unknown';
      readonly positions: readonly Position[];
      readonly acknowledged: number;
      readonly logletId: LogletId;
    }
  /** The first payloads are in the log at `positions`. The remaining `missing` payloads are certainly not. */
  | { readonly outcome: 'partial'; readonly positions: readonly Position[]; readonly missing: number };

interface QueuedAppend {
  readonly payloads: readonly Uint8Array[];
  readonly resolve: (placed: PayloadOutcome[]) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Queues append calls and sends them in batches, one batch at a time. This client's entries therefore appear
 * in the log in the order of its calls, even across a reconfiguration. Using several queues is faster, but
 * guarantees no order between them.
 */
export class AppendQueue {
  readonly #ctx: LogContext;
  readonly #options: AppendOptions;
  #waiting: QueuedAppend[] = [];
  #running = false;

  constructor(ctx: LogContext, options: AppendOptions) {
    this.#ctx = ctx;
    this.#options = options;
  }

  /** Throws `E_APPEND_FAILED` when none of the payloads is in the log. */
  async append(payloads: readonly Uint8Array[]): Promise<AppendResult> {
    assertFits(payloads);
    if (payloads.length === 0) return { outcome: 'acknowledged', positions: [] };
    const placed = await new Promise<PayloadOutcome[]>((resolve, reject) => {
      this.#waiting.push({ payloads, resolve, reject });
      if (!this.#running) void this.#run();
    });
    return toResult(placed);
  }

  async #run(): Promise<void> {
    this.#running = true;
    // Yield once, so that calls from the same turn of the event loop share a batch.
    await Promise.resolve();
    while (this.#waiting.length > 0) await this.#sendBatch(this.#nextBatch());
    this.#running = false;
  }

  #nextBatch(): QueuedAppend[] {
    let [bytes, entries] = [0, 0];
    return takeBatch(this.#waiting, ({ payloads }) => {
      bytes += sizeOf(payloads);
      entries += payloads.length;
      return bytes <= LIMITS.batchBytes && entries <= LIMITS.batchEntries;
    });
  }

  async #sendBatch(batch: readonly QueuedAppend[]): Promise<void> {
    try {
      const payloads = batch.flatMap((one) => one.payloads);
      const placed = await appendBatch(this.#ctx, payloads, this.#options);
      let next = 0;
      for (const one of batch) {
        one.resolve(placed.slice(next, next + one.payloads.length));
        next += one.payloads.length;
      }
    } catch (error) {
      for (const one of batch) one.reject(error);
    }
  }
}

/** The outcomes are ordered: first those in the log, then the unknown ones, then those not in the log. */
function toResult(placed: readonly PayloadOutcome[]): AppendResult {
  const positions = placed.filter((one) => one.placed === 'acknowledged').map(({ position }) => position);
  const unknown = placed.filter((one) => one.placed === 'unknown');
  const first = unknown[0];
  if (first !== undefined)
    return {
      outcome: 'unknown',
      positions: [...positions, ...unknown.flatMap((one) => one.position ?? [])],
      acknowledged: positions.length,
      logletId: first.logletId,
    };
  const missing = placed.find((one) => one.placed === 'no');
  if (missing === undefined) return { outcome: 'acknowledged', positions };
  if (positions.length === 0) throw missing.error;
  return { outcome: 'partial', positions, missing: placed.length - positions.length };
}

function assertFits(payloads: readonly Uint8Array[]): void {
  const tooLarge = payloads.find((payload) => payload.length > LIMITS.entryBytes);
  if (tooLarge !== undefined)
    throw new DrError('E_USAGE', {
      message:
        `An entry of ${tooLarge.length} bytes is larger than the limit, ${LIMITS.entryBytes}. ` +
        'Nothing was appended.',
      hint: 'Split the entry.',
    });
  if (sizeOf(payloads) > LIMITS.batchBytes || payloads.length > LIMITS.batchEntries)
    throw new DrError('E_USAGE', {
      message:
        `A batch may hold at most ${LIMITS.batchEntries} entries and ${LIMITS.batchBytes} bytes. ` +
        'Nothing was appended.',
      hint: 'Split it into several calls; their order is preserved.',
    });
}

function sizeOf(payloads: readonly Uint8Array[]): number {
  return payloads.reduce((bytes, payload) => bytes + payload.length, 0);
}
