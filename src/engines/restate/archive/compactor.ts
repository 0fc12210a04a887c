import { attempt, isPortError, type PortError } from '../../../core/errors.ts';
import type { HistoryWriter } from '../../../repository/restate/records/historyWriter.ts';
import type { Runtime } from '../../../system/ports.ts';
import { decodeFacts } from '../format/envelope.ts';

/**
 * Together these bound the number of batches that a reader downloads, and the memory of readers and writers.
 */
const COMPACT_EVERY_MS = 5 * 60_000;
const COMPACT_BYTES = 8 * 1024 * 1024;
const MAX_PENDING_BYTES = 3 * COMPACT_BYTES;
const CHECK_EVERY_MS = 5_000;
/** A writer that keeps up reaches the tails of all logs within this time. */
const BEHIND_MS = 10_000;

/** Compacts a history in the background when enough time has passed or enough records are pending. */
export class Compactor {
  readonly #context: Runtime;
  readonly #writer: HistoryWriter;
  #compacting: Promise<void> | undefined;
  #cleaning: Promise<void> | undefined;
  #checkedAt = 0;
  #compactedAt = 0;
  #isRequested = false;
  #mayDelete = true;
  #failure: PortError | undefined;
  #bug: { readonly error: unknown } | undefined;

  constructor(context: Runtime, writer: HistoryWriter) {
    this.#context = context;
    this.#writer = writer;
  }

  /** Call this before each append. It waits, or throws the reason, if too many records are pending. */
  async makeRoom(): Promise<void> {
    if (this.#bug !== undefined) throw this.#bug.error;
    const isFull = this.#writer.pendingBytes >= COMPACT_BYTES;
    if (isFull || Math.abs(this.#context.clock.now() - this.#checkedAt) >= CHECK_EVERY_MS) this.#start();
    if (this.#writer.pendingBytes < MAX_PENDING_BYTES) return;
    await this.#compacting;
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Call this before a large record is read. It waits until few records are pending, or compaction fails. */
  async drain(): Promise<void> {
    // A compaction in progress does not cover the records that were appended after it began.
    for (let passes = 0; passes < 2 && this.#writer.pendingBytes >= COMPACT_BYTES; passes += 1) {
      this.#start();
      await this.#compacting;
      if (this.#failure !== undefined) return;
    }
  }

  /** Makes the next round compact, which stores the pending records again if their batches were lost. */
  request(): void {
    this.#isRequested = true;
    this.#checkedAt = 0;
  }

  /**
   * Compacts if that is due, and waits for all background work. A failure loses nothing, because the batches
   * remain.
   */
  async finish(): Promise<void> {
    await this.#compacting;
    this.#start();
    await this.#compacting;
    await this.#cleaning;
    if (this.#bug !== undefined) throw this.#bug.error;
  }

  #start(): void {
    this.#compacting ??= this.#inBackground(() => this.#compactIfDue()).then((failure) => {
      if (failure !== undefined && this.#failure === undefined)
        this.#context.reporter.warn(`Cannot compact the record archive: ${failure.message}`);
      this.#failure = failure;
      this.#compacting = undefined;
    });
  }

  async #compactIfDue(): Promise<void> {
    const writer = this.#writer;
    const now = this.#context.clock.now();
    this.#checkedAt = now;
    if (await writer.adoptCheckpoints()) this.#isRequested = true;
    const isOld = [writer.compactedUntil, this.#compactedAt].every(
      (at) => Math.abs(now - at) >= COMPACT_EVERY_MS,
    );
    if (!isOld && !this.#isRequested && writer.pendingBytes < COMPACT_BYTES) return;
    await writer.compact({ isBehind: now - (writer.history.completeUntil ?? 0) > BEHIND_MS, decodeFacts });
    this.#compactedAt = now;
    this.#isRequested = false;
    if (this.#mayDelete) this.#cleaning ??= this.#cleanUp();
  }

  async #cleanUp(): Promise<void> {
    const failure = await this.#inBackground(() => this.#writer.cleanUp());
    this.#cleaning = undefined;
    if (!isPortError(failure, 'denied')) return;
    this.#mayDelete = false;
    this.#context.reporter.warn(
      `Compacted batches of the record archive cannot be deleted (${failure.message}). ` +
        'They stay until a prune can delete them. ' +
        'If this account may not delete, run `vlog-dr backups prune` regularly with one that may.',
    );
  }

  /** Never rejects. An error that is not a `PortError` is thrown by the next call in the foreground. */
  async #inBackground(work: () => Promise<void>): Promise<PortError | undefined> {
    try {
      const result = await attempt(work);
      return isPortError(result) ? result : undefined;
    } catch (error) {
      this.#bug = { error };
      return undefined;
    }
  }
}
