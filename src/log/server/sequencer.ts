import type { Entry } from '../../core/chain.ts';
import { crc32c } from '../../core/codec/common.ts';
import { smallest } from '../../core/compare.ts';
import type { Descriptor } from '../../core/descriptor.ts';
import type { LogletId, Position, ServerId } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import { containsCommitQuorum, type QuorumSystem, quorumSystem } from '../../core/quorum.ts';
import type { Clock } from '../../system/ports.ts';
import type { Answer, AppendOutcome, LogServer, Refusal } from '../LogServer.ts';
import { type FeedSource, StoreFeed } from './storeFeed.ts';

export interface SequencerOptions {
  readonly descriptor: Descriptor;
  readonly self: ServerId;
  readonly connect: (serverId: ServerId) => LogServer | undefined;
  readonly clock: Clock;
  /** How long the oldest append may wait for a commit quorum before its outcome is reported as unknown. */
  readonly appendTimeoutMs: number;
  /** Back-pressure: appends are refused while more than this many bytes are queued. */
  readonly queueBytes: number;
}

interface Waiter {
  readonly from: Position;
  readonly end: Position;
  readonly resolve: (outcome: AppendOutcome) => void;
}

/** During a pause, no entry at or above `at` is sent to any store. */
interface Pause {
  readonly id: string;
  readonly at: Position;
  readonly over: AbortController;
  /** Called when everything below `at` is acknowledged, and when the pause ends. */
  readonly settle: () => void;
  readonly settled: Promise<void>;
}

export const NOT_PAUSED = { ok: false, refusal: { code: 'notPaused' } } as const;

const STORE_BATCH = { bytes: 1024 * 1024, entries: LIMITS.batchEntries };

/**
 * Assigns a loglet's positions.
 *
 *   1. Each position is assigned once, in order of arrival.
 *   2. Entries are sent to every store of the nodeset in parallel.
 *   3. Appends are acknowledged in position order, once the stores that hold them contain a commit quorum.
 *   4. `knownCommitted` is then propagated to the stores.
 *
 * A sequencer exists only in memory, so a crash ends it. The next process has a different incarnation and never resumes
 * it (`protocol.md` §3).
 */
export class Sequencer implements FeedSource {
  readonly logletId: LogletId;
  readonly #options: SequencerOptions;
  readonly #quorums: QuorumSystem;
  readonly #window: EntryWindow;
  readonly #feeds: readonly StoreFeed[];
  readonly #held = new Map<ServerId, Position>();
  readonly #full = new Set<ServerId>();
  readonly #stopping = new AbortController();
  #waiters: Waiter[] = [];
  #acknowledged: Position;
  #watching = false;
  #stopped: Refusal | undefined;
  #settled: () => void = () => {};
  #pause: Pause | undefined;

  constructor(options: SequencerOptions) {
    const { descriptor, clock } = options;
    const { start } = descriptor;
    this.logletId = descriptor.logletId;
    this.#options = options;
    this.#quorums = quorumSystem(descriptor.durability, descriptor.nodeset);
    this.#window = new EntryWindow(start);
    this.#acknowledged = start;
    this.#feeds = descriptor.nodeset.map(
      ({ serverId }) =>
        new StoreFeed({
          serverId,
          source: this,
          start,
          connect: () => options.connect(serverId),
          clock,
          signal: this.#stopping.signal,
        }),
    );
    for (const feed of this.#feeds) feed.run().catch((error: unknown) => this.#broken(error));
  }

  /** Why the sequencer no longer accepts appends, or `undefined` while it does. */
  get stopped(): Refusal | undefined {
    return this.#stopped;
  }

  append(payloads: readonly Uint8Array[]): Promise<AppendOutcome> {
    if (this.#stopped) return Promise.resolve({ outcome: 'rejected', refusal: this.#stopped });
    if (this.#window.sizeBytes > this.#options.queueBytes) this.#release();
    if (this.#window.sizeBytes > this.#options.queueBytes || this.#waiters.length >= LIMITS.batchEntries)
      return Promise.resolve({
        outcome: 'rejected',
        refusal: { code: 'full', detail: `the sequencer of ${this.logletId} has too many pending appends` },
      });
    const from = this.#window.end;
    for (const payload of payloads) this.#window.push(payload, crc32c(payload));
    const outcome = new Promise<AppendOutcome>((resolve) => {
      this.#waiters.push({ from, end: this.#window.end, resolve });
    });
    this.#wakeAll();
    if (!this.#watching) this.#watch().catch((error: unknown) => this.#broken(error));
    return outcome;
  }

  /**
   * Stops the sequencer. Every unacknowledged append gets the outcome `unknown`, because a store may hold it now or
   * later.
   */
  stop(refusal: Refusal, reason: string): void {
    if (this.#stopping.signal.aborted) return;
    this.#stopped = refusal;
    this.#stopping.abort();
    this.#wakeAll();
    for (const { from, resolve } of this.#waiters.splice(0)) resolve({ outcome: 'unknown', from, reason });
    this.#settled();
    this.#endPause();
  }

  /**
   * Stops accepting appends, and resolves once every accepted append has an outcome. Without a commit quorum, that
   * takes until the timeout.
   */
  async drain(refusal: Refusal): Promise<void> {
    this.#endPause();
    this.#stopped ??= refusal;
    if (this.#waiters.length > 0)
      await new Promise<void>((resolve) => {
        this.#settled = resolve;
      });
    this.stop(refusal, 'the server was stopped');
  }

  /**
   * Holds back all appends that arrive from now on, and resolves once all earlier ones are acknowledged. No client can
   * then have seen more of the loglet than the returned tail. New appends are still accepted, but they wait.
   */
  async pause(id: string, forMs: number): Promise<Answer<{ readonly tail: Position }>> {
    if (this.#pause === undefined) this.#beginPause(id, forMs);
    const pause = this.#pause;
    if (pause?.id !== id) return NOT_PAUSED;
    await pause.settled;
    return pause.over.signal.aborted ? NOT_PAUSED : { ok: true, value: { tail: pause.at } };
  }

  /** Ends a pause. Refuses if the pause has already expired, because entries may have been sent since. */
  resume(id: string): Answer<{ readonly tail: Position }> {
    const pause = this.#pause;
    if (pause?.id !== id) return NOT_PAUSED;
    this.#endPause();
    return { ok: true, value: { tail: pause.at } };
  }

  #beginPause(id: string, forMs: number): void {
    let settle = () => {};
    const settled = new Promise<void>((resolve) => {
      settle = resolve;
    });
    const pause = { id, at: this.#window.end, over: new AbortController(), settle, settled };
    this.#pause = pause;
    if (this.#acknowledged >= pause.at) settle();
    const timeUp = () => {
      if (this.#pause === pause) this.#endPause();
    };
    this.#options.clock.sleep(forMs, pause.over.signal).then(timeUp, () => undefined);
  }

  #endPause(): void {
    this.#pause?.over.abort();
    this.#pause?.settle();
    this.#pause = undefined;
    this.#wakeAll();
  }

  end(): Position {
    return this.#pause?.at ?? this.#window.end;
  }

  acknowledged(): Position {
    return this.#acknowledged;
  }

  /**
   * Entries for a store that lags far behind are read from this server's own copy, so that memory use stays bounded.
   */
  async entriesFrom(position: Position): Promise<readonly Entry[]> {
    if (position >= this.#window.base) {
      const entries = Math.min(STORE_BATCH.entries, Number(this.end() - position));
      return this.#window.slice(position, { ...STORE_BATCH, entries });
    }
    const answer = await this.#options.connect(this.#options.self)?.read({
      logletId: this.logletId,
      from: position,
      to: this.#window.base,
      maxBytes: STORE_BATCH.bytes,
      uncommitted: true,
    });
    return answer?.ok ? answer.value.entries : [];
  }

  held(server: ServerId, below: Position): void {
    if (this.#stopping.signal.aborted) return;
    this.#held.set(server, below);
    this.#full.delete(server);
    const acknowledged = this.#committedBelow();
    if (acknowledged <= this.#acknowledged) return;
    this.#acknowledged = acknowledged;
    while (this.#waiters[0] !== undefined && this.#waiters[0].end <= acknowledged) {
      const waiter = this.#waiters.shift();
      waiter?.resolve({ outcome: 'acknowledged', from: waiter.from });
    }
    if (this.#waiters.length === 0) this.#settled();
    if (this.#pause !== undefined && acknowledged >= this.#pause.at) this.#pause.settle();
    this.#release();
    this.#wakeAll();
  }

  /**
   * Marks a store as full. If the others contain no commit quorum, waiting is pointless, so stop and let the log
   * continue elsewhere.
   */
  full(server: ServerId): void {
    this.#full.add(server);
    const others = this.#feeds.map((feed) => feed.serverId).filter((id) => !this.#full.has(id));
    if (containsCommitQuorum(this.#quorums, new Set(others))) return;
    const { incarnation } = this.#options.descriptor.sequencer;
    this.stop({ code: 'sequencerGone', incarnation }, `the disk of ${[...this.#full].join(', ')} is full`);
  }

  fatal(refusal: Refusal, server: ServerId): void {
    this.stop(refusal, `${server} answered ${refusal.code}`);
  }

  /** The largest position below which every entry is on a commit quorum. */
  #committedBelow(): Position {
    const tails = [...new Set(this.#held.values())].sort((a, b) => (a > b ? -1 : 1));
    for (const tail of tails) {
      if (tail <= this.#acknowledged) break;
      const holders = [...this.#held].filter(([, below]) => below >= tail).map(([server]) => server);
      if (containsCommitQuorum(this.#quorums, new Set(holders))) return tail;
    }
    return this.#acknowledged;
  }

  /**
   * Keeps the entries that some store still lacks. Above half of `queueBytes`, keeps only those that are unacknowledged
   * or missing from this server's own copy.
   */
  #release(): void {
    const cursors = this.#feeds.map((feed) => feed.cursor);
    const everywhere = cursors.reduce(smallest, this.#acknowledged);
    this.#window.release(everywhere);
    if (this.#window.sizeBytes <= this.#options.queueBytes / 2) return;
    const own = this.#held.get(this.#options.self) ?? this.#window.base;
    this.#window.release(smallest(own, this.#acknowledged));
  }

  #wakeAll(): void {
    for (const feed of this.#feeds) feed.wake();
  }

  /**
   * Stops the sequencer if the same append stays the oldest for a whole timeout, which means that no commit quorum
   * responds.
   */
  async #watch(): Promise<void> {
    this.#watching = true;
    while (this.#waiters[0] !== undefined) {
      const [oldest] = this.#waiters;
      try {
        await this.#options.clock.sleep(this.#options.appendTimeoutMs, this.#stopping.signal);
      } catch {
        break;
      }
      if (this.#waiters[0] === oldest) this.#timedOut();
    }
    this.#watching = false;
  }

  #timedOut(): void {
    const { incarnation } = this.#options.descriptor.sequencer;
    const reason = `no commit quorum within ${this.#options.appendTimeoutMs} ms`;
    this.stop({ code: 'sequencerGone', incarnation }, reason);
  }

  #broken(error: unknown): void {
    const { incarnation } = this.#options.descriptor.sequencer;
    this.stop({ code: 'sequencerGone', incarnation }, `the sequencer failed: ${String(error)}`);
  }
}

/** The entries that a sequencer still keeps, consecutive in [base, end). */
class EntryWindow {
  #entries: Entry[] = [];
  #base: Position;
  #sizeBytes = 0;

  constructor(base: Position) {
    this.#base = base;
  }

  get base(): Position {
    return this.#base;
  }

  get end(): Position {
    return this.#base + BigInt(this.#entries.length);
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  push(payload: Uint8Array, crc: number): void {
    this.#entries.push({ position: this.end, payload, crc });
    this.#sizeBytes += payload.length;
  }

  /** As many entries from `from` on as fit within the limits, but at least one if any exists. */
  slice(from: Position, limits: { readonly bytes: number; readonly entries: number }): Entry[] {
    const first = Number(from - this.#base);
    const taken: Entry[] = [];
    let room = limits.bytes;
    for (const entry of this.#entries.slice(first, first + limits.entries)) {
      room -= entry.payload.length;
      if (taken.length > 0 && room < 0) break;
      taken.push(entry);
    }
    return taken;
  }

  /**
   * Drops the entries below a position once they make up half of the window, which keeps the amortized cost per entry
   * constant.
   */
  release(below: Position): void {
    const count = Number(below - this.#base);
    if (count <= 0 || count * 2 < this.#entries.length) return;
    for (const entry of this.#entries.splice(0, count)) this.#sizeBytes -= entry.payload.length;
    this.#base = below;
  }
}
