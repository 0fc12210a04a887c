import { crc32c } from '../../core/codec/common.ts';
import { smallest } from '../../core/compare.ts';
import type { LogletId, Position, ServerId } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import type { Entry } from '../../core/native/chain.ts';
import type { Descriptor } from '../../core/native/descriptor.ts';
import { replicaGroups, separateStripes } from '../../core/native/stripes.ts';
import { containsCommitQuorum, type QuorumSystem, quorumSystem } from '../../core/quorum.ts';
import type { Clock } from '../../system/ports.ts';
import type { Answer, AppendOutcome, LogServer, Refusal } from '../logServer.ts';
import { EntryWindow } from './entryWindow.ts';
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
  /** Set if this is the sequencer of one stripe of a striped loglet. */
  readonly stripe?: number;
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
 * A sequencer exists only in memory, so a crash ends it. The next process has a different incarnation and
 * never resumes it (`protocol.md` §3).
 */
export class Sequencer implements FeedSource {
  readonly logletId: LogletId;
  readonly sharedStripe: number | undefined;
  /** The stripe that this sequencer's stores hold, if they hold only one. */
  protected readonly separateStripe: number | undefined;
  readonly #options: SequencerOptions;
  readonly #quorums: QuorumSystem;
  readonly #window: EntryWindow;
  readonly #feeds: readonly StoreFeed[];
  readonly #held = new Map<ServerId, Position>();
  readonly #full = new Set<ServerId>();
  readonly #stopping = new AbortController();
  #waiters: Waiter[] = [];
  #acknowledged: Position;
  /** Equal to `#acknowledged`, unless other stripes have their own nodesets and may be behind. */
  #committed: Position;
  #watching = false;
  #stopped: Refusal | undefined;
  #settled: () => void = () => {};
  #pause: Pause | undefined;

  constructor(options: SequencerOptions) {
    const { descriptor, clock, connect } = options;
    const { start } = descriptor;
    this.logletId = descriptor.logletId;
    this.#options = options;
    const isSeparate = separateStripes(descriptor.nodeset) !== undefined;
    this.sharedStripe = isSeparate ? undefined : options.stripe;
    this.separateStripe = isSeparate ? options.stripe : undefined;
    const nodeset = replicaGroups(descriptor.nodeset)[this.separateStripe ?? 0] ?? [];
    this.#quorums = quorumSystem(
      descriptor.durability,
      nodeset.map(({ serverId, location }) => ({ serverId, location })),
    );
    this.#window = new EntryWindow(start);
    this.#acknowledged = start;
    this.#committed = start;
    this.#feeds = nodeset.map(
      ({ serverId }) => new StoreFeed({ serverId, source: this, start, connect, clock, signal: this.signal }),
    );
    for (const feed of this.#feeds) feed.run().catch((error: unknown) => this.broken(error));
  }

  /** Why the sequencer no longer accepts appends, or `undefined` while it does. */
  get stopped(): Refusal | undefined {
    return this.#stopped;
  }

  /** Why an append would be rejected now, or `undefined` if it would be accepted. */
  protected refusal(): Refusal | undefined {
    if (this.#stopped) return this.#stopped;
    if (this.#window.sizeBytes > this.#options.queueBytes) this.#release();
    if (this.#window.sizeBytes > this.#options.queueBytes || this.#waiters.length >= LIMITS.batchEntries)
      return { code: 'full', detail: `the sequencer of ${this.logletId} has too many pending appends` };
    return undefined;
  }

  append(payloads: readonly Uint8Array[]): Promise<AppendOutcome> {
    const refusal = this.refusal();
    return refusal ? Promise.resolve({ outcome: 'rejected', refusal }) : this.replicate(payloads);
  }

  /**
   * Gives the payloads the next positions, and resolves once they are on a commit quorum or the sequencer
   * stops.
   */
  protected replicate(payloads: readonly Uint8Array[]): Promise<AppendOutcome> {
    const from = this.#window.end;
    for (const payload of payloads) this.#window.push(payload, payload.length === 0 ? 0 : crc32c(payload));
    const outcome = new Promise<AppendOutcome>((resolve) => {
      this.#waiters.push({ from, end: this.#window.end, resolve });
    });
    this.#wakeAll();
    if (!this.#watching) this.#watch().catch((error: unknown) => this.broken(error));
    return outcome;
  }

  /**
   * Stops the sequencer. Every unacknowledged append gets the outcome `unknown`, because a store may hold it
   * now or later.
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
   * Stops accepting appends, and resolves once every accepted append has an outcome. Without a commit quorum,
   * that takes until the timeout.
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
   * Holds back all appends that arrive from now on, and resolves once all earlier ones are acknowledged. No
   * client can then have seen more of the loglet than the returned tail. New appends are still accepted, but
   * they wait.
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
    if (this.#committed >= pause.at) settle();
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

  committed(): Position {
    return this.#committed;
  }

  /** Called when this sequencer's stores have made more positions durable. */
  protected advanced(acknowledged: Position): void {
    this.commit(acknowledged);
  }

  /** Records that every position of the loglet below this one is durable. The stores may then serve them. */
  protected commit(below: Position): void {
    if (below <= this.#committed) return;
    this.#committed = below;
    if (this.#pause !== undefined && below >= this.#pause.at) this.#pause.settle();
    this.#wakeAll();
  }

  /**
   * Entries for a store that lags far behind are read from this server's own copy, so that memory use stays
   * bounded.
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
      ...(this.separateStripe !== undefined && { stripe: this.separateStripe }),
    });
    return answer?.ok ? answer.value.entries : [];
  }

  held(server: ServerId, below: Position): void {
    if (this.#stopping.signal.aborted) return;
    this.#held.set(server, below);
    this.#full.delete(server);
    if (below <= this.#acknowledged) return;
    const acknowledged = this.#committedBelow();
    if (acknowledged <= this.#acknowledged) return;
    this.#acknowledged = acknowledged;
    while (this.#waiters[0] !== undefined && this.#waiters[0].end <= acknowledged) {
      const waiter = this.#waiters.shift();
      waiter?.resolve({ outcome: 'acknowledged', from: waiter.from });
    }
    if (this.#waiters.length === 0) this.#settled();
    this.#release();
    this.advanced(acknowledged);
  }

  /**
   * Marks a store as full. If the others contain no commit quorum, waiting is pointless, so stop and let the
   * log continue elsewhere.
   */
  full(server: ServerId): void {
    this.#full.add(server);
    const others = this.#feeds.map((feed) => feed.serverId).filter((id) => !this.#full.has(id));
    if (containsCommitQuorum(this.#quorums, new Set(others))) return;
    this.giveUp(`the disk of ${[...this.#full].join(', ')} is full`);
  }

  fatal(refusal: Refusal, server: ServerId): void {
    this.stop(refusal, `${server} answered ${refusal.code}`);
  }

  /** The largest position below which every entry is on a commit quorum. */
  #committedBelow(): Position {
    let committed = this.#acknowledged;
    for (const tail of this.#held.values()) {
      if (tail <= committed) continue;
      const holders = new Set<ServerId>();
      for (const [server, below] of this.#held) if (below >= tail) holders.add(server);
      if (containsCommitQuorum(this.#quorums, holders)) committed = tail;
    }
    return committed;
  }

  /**
   * Keeps the entries that some store still lacks. Above half of `queueBytes`, keeps only those that are
   * unacknowledged or missing from this server's own copy.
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
   * Stops the sequencer if the same append stays the oldest for a whole timeout, which means that no commit
   * quorum responds.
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
      if (this.#waiters[0] === oldest)
        this.giveUp(`no commit quorum within ${this.#options.appendTimeoutMs} ms`);
    }
    this.#watching = false;
  }

  /** Stops the sequencer because it cannot continue. Clients then move the log to a new loglet. */
  protected giveUp(reason: string): void {
    const { incarnation } = this.#options.descriptor.sequencer;
    this.stop({ code: 'sequencerGone', incarnation }, reason);
  }

  protected broken(error: unknown): void {
    this.giveUp(`the sequencer failed: ${String(error)}`);
  }

  /** Aborted when the sequencer stops. */
  protected get signal(): AbortSignal {
    return this.#stopping.signal;
  }
}
