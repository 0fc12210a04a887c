import { crc32c } from '../../../core/codec/common.ts';
import { takeBatch } from '../../../core/compare.ts';
import { attempt, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import type { LogletId, Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import { retry } from '../../../system/retry.ts';
import type { AppendOutcome, Refusal } from '../../logServer.ts';
import { encodeRecord } from '../../server/lmdb/records.ts';
import type { Operation } from '../../zookeeper/operations.ts';
import { type Chunk, type Chunks, ENTRY_HEADER_BYTES, encodeChunks, REQUEST_BYTES } from './chunks.ts';
import { findAppendable, type Pauses } from './pause.ts';
import { backOff, type TransactionsOptions } from './transactions.ts';
import { FetchedView } from './view.ts';
import type { OpenStore, StoredLoglet } from './znodes.ts';

/**
 * The state on which an append is built. The transaction checks all three versions, so it may be out of date.
 */
interface Head {
  readonly store: OpenStore;
  readonly loglet: StoredLoglet;
  readonly turn: number;
}

interface QueuedAppend {
  readonly payloads: readonly Uint8Array[];
  readonly resolve: (outcome: AppendOutcome) => void;
  readonly reject: (error: unknown) => void;
}

/** The progress of one batch across its attempts. */
interface Batch {
  readonly chunks: readonly Chunk[];
  /** Set once the chunks may have been staged. */
  staged?: Chunks;
}

const PAUSE_POLL_MS = 10;
const RECONNECT_MS = 100;
const CONTENDED: Refusal = { code: 'full', detail: 'other clients kept writing to the loglet first' };

/**
 * Appends to one ZooKeeper loglet (`protocol.md` §3). There is no sequencer: one transaction advances the
 * tail in the loglet's record and creates the chunks, and it fails if a seal or another append changed the
 * record first.
 *
 * A client that succeeds knows the new version, so its next append takes one round trip. A client that has to
 * read first would always lose to it. The loser therefore waits briefly and then takes the loglet's turn,
 * which makes the winner's next attempt fail.
 */
export class Appender {
  readonly #deps: TransactionsOptions;
  readonly #pauses: Pauses;
  readonly #logletId: LogletId;
  readonly #queue: QueuedAppend[] = [];
  #isRunning = false;
  #head: Head | undefined;

  constructor(deps: TransactionsOptions, pauses: Pauses, logletId: LogletId) {
    this.#deps = deps;
    this.#pauses = pauses;
    this.#logletId = logletId;
  }

  /** Appends that arrive while a transaction is in flight share the next one, in the order of their calls. */
  append(payloads: readonly Uint8Array[]): Promise<AppendOutcome> {
    if (payloads.length > LIMITS.batchEntries || payloads.some(({ length }) => length > LIMITS.entryBytes)) {
      const detail = `a batch holds at most ${LIMITS.batchEntries} entries of ${LIMITS.entryBytes} bytes each`;
      return Promise.resolve({ outcome: 'rejected', refusal: { code: 'full', detail } });
    }
    return new Promise((resolve, reject) => {
      this.#queue.push({ payloads, resolve, reject });
      if (!this.#isRunning) void this.#drain();
    });
  }

  async #drain(): Promise<void> {
    this.#isRunning = true;
    while (this.#queue.length > 0) {
      const calls = this.#take();
      try {
        const result = await this.#appendBatch(calls.flatMap(({ payloads }) => payloads));
        settle(calls, result);
      } catch (error) {
        for (const { reject } of calls) reject(error);
      }
    }
    this.#isRunning = false;
  }

  /** Takes as many calls as fit in one request, and at least one. */
  #take(): QueuedAppend[] {
    let [bytes, entries] = [0, 0];
    return takeBatch(this.#queue, ({ payloads }) => {
      entries += payloads.length;
      bytes += payloads.reduce((sum, { length }) => sum + ENTRY_HEADER_BYTES + length, 0);
      return bytes <= REQUEST_BYTES && entries <= LIMITS.batchEntries;
    });
  }

  async #appendBatch(payloads: readonly Uint8Array[]): Promise<Position | Refusal> {
    const entries = payloads.map((payload) => ({ payload, crc: crc32c(payload) }));
    const batch: Batch = { chunks: encodeChunks(entries, this.#deps.random) };
    const result = await this.#untilDecided(batch);
    // After an error, the parts stay until the loglet is dropped, because the chunks may have been placed.
    if (typeof result !== 'bigint') await ignorePortError(async () => batch.staged?.unstage(batch.chunks));
    return result;
  }

  async #untilDecided(batch: Batch): Promise<Position | Refusal> {
    const { clock, timeoutMs } = this.#deps;
    const deadline = clock.now() + timeoutMs;
    let lost: Head | undefined;
    for (let conflicts = 0; ; conflicts += 1) {
      const head = await this.#prepare(batch, lost).catch(asNotStored);
      if ('code' in head) return head;
      const startedAt = clock.now();
      if (await this.#commit(head, batch.chunks)) return head.loglet.value.localTail;
      if (conflicts > 0 && clock.now() > deadline) return CONTENDED;
      await backOff(this.#deps, conflicts, startedAt);
      lost = head;
    }
  }

  /** Finds the head and stages the batch. `lost` is the head of an attempt that failed. */
  async #prepare(batch: Batch, lost: Head | undefined): Promise<Head | Refusal> {
    const cached = this.#head;
    this.#head = undefined;
    const head = cached ?? (await this.#readHead(lost));
    if ('code' in head || !batch.chunks.some(({ isStaged }) => isStaged)) return head;
    const chunks = head.store.znodes.chunks(head.loglet.value);
    if (batch.staged?.partsPath === chunks.partsPath) return head;
    // Staging into a loglet that has since been dropped would fail, so it needs a current head.
    if (head === cached) return this.#prepare(batch, lost);
    batch.staged = chunks;
    await chunks.stage(batch.chunks);
    return head;
  }

  async #readHead(lost: Head | undefined): Promise<Head | Refusal> {
    const { session, open, clock } = this.#deps;
    // A refusal must reflect every earlier write. Taking the turn is a write, so it also acts as a sync.
    await (lost ? session.multi([lost.store.znodes.takeTurn(lost.loglet.value)]) : session.sync());
    for (;;) {
      const view = new FetchedView(await open());
      await view.fetchLoglets([this.#logletId]);
      const loglet = findAppendable(view, this.#logletId);
      if ('code' in loglet) return loglet;
      if (this.#pauses.isInEffect(loglet)) {
        await clock.sleep(PAUSE_POLL_MS);
        continue;
      }
      const path = view.store.znodes.copyPath(loglet.value);
      const turn = await session.stat(path);
      if (turn !== undefined) return { store: view.store, loglet, turn: turn.version };
      throw new PortError('unavailable', { subject: 'zookeeper append', message: `${path} is missing` });
    }
  }

  /** Returns whether the chunks were stored. If not, they never will be by this attempt. */
  async #commit(head: Head, batch: readonly Chunk[]): Promise<boolean> {
    const { znodes, server } = head.store;
    const { value: before, version } = head.loglet;
    const tail = batch.reduce((position, { count }) => position + BigInt(count), before.localTail);
    const value = { ...before, localTail: tail, knownCommitted: tail };
    const placed = znodes.chunks(before).place(before.localTail, batch);
    const written = await attempt(
      () =>
        znodes.session.multi([
          { type: 'check', path: znodes.serverPath, version: server.version },
          { type: 'check', path: znodes.copyPath(before), version: head.turn },
          { type: 'set', path: znodes.logletPath(this.#logletId), data: encodeRecord(value), version },
          ...znodes.chunks(before).extend(before.localTail, tail),
          ...placed,
        ]),
      'outcomeUnknown',
    );
    if (isPortError(written)) return this.#wasStored(head, placed, written);
    const stored = written.ok ? written.stats.find((stat) => stat !== undefined) : undefined;
    if (stored) this.#head = { ...head, loglet: { value, version: stored.version, pause: undefined } };
    return written.ok;
  }

  /**
   * Settles a transaction that got no reply. Taking the turn makes it fail if it is still on its way, and the
   * first chunk then shows whether it succeeded.
   *
   * If that cannot be determined, the error is thrown. The outcome `unknown` would be wrong here: it promises
   * that the positions belong to this append, but another client may have taken them.
   */
  async #wasStored(
    { store, loglet }: Head,
    [first]: readonly Operation[],
    cause: PortError,
  ): Promise<boolean> {
    if (first === undefined) return false;
    const { session, clock, timeoutMs } = this.#deps;
    const { znodes } = store;
    const check = async (): Promise<boolean | undefined> => {
      if (!(await session.multi([znodes.takeTurn(loglet.value)])).ok) return undefined;
      if ((await session.stat(first.path)) !== undefined) return true;
      // A missing chunk proves nothing if it may have been trimmed.
      const now = (await znodes.readLoglet(this.#logletId))?.value;
      return now?.copy === loglet.value.copy && now.firstHeld <= loglet.value.localTail ? false : undefined;
    };
    const schedule = { forMs: timeoutMs, everyMs: RECONNECT_MS };
    const isTransient = (error: unknown): boolean => isPortError(error) && error.isTransient;
    const isStored = await ignorePortError(() => retry(clock, schedule, check, isTransient));
    if (isStored === undefined) throw cause;
    return isStored;
  }
}

/**
 * A failure before the transaction stores no entry, even if the outcome of a preparatory write is unknown.
 */
function asNotStored(error: unknown): never {
  if (!isPortError(error, 'outcomeUnknown', 'corrupt')) throw error;
  throw new PortError('unavailable', { subject: error.subject, message: error.detail, cause: error });
}

function settle(calls: readonly QueuedAppend[], result: Position | Refusal): void {
  let offset = 0n;
  for (const { payloads, resolve } of calls) {
    resolve(
      typeof result === 'bigint'
        ? { outcome: 'acknowledged', from: result + offset }
        : { outcome: 'rejected', refusal: result },
    );
    offset += BigInt(payloads.length);
  }
}
