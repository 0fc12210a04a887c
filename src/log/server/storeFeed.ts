import { isPortError } from '../../core/errors.ts';
import type { LogletId, Position, ServerId } from '../../core/ids.ts';
import type { Entry } from '../../core/native/chain.ts';
import type { Clock } from '../../system/ports.ts';
import { backOffMs, rest } from '../../system/retry.ts';
import type { Answer, LogServer, Refusal } from '../logServer.ts';

/** The sequencer, as a feed sees it. */
export interface FeedSource {
  readonly logletId: LogletId;
  /** The sequencer's stripe, if the sequencers of several stripes write to the same stores. */
  readonly sharedStripe: number | undefined;
  /**
   * The position below which entries may be sent: the next one to be assigned, or the start of the current
   * pause.
   */
  end(): Position;
  /** Every position of the loglet below this one is durable. */
  committed(): Position;
  /** Consecutive entries from a position on. Empty if they are currently not available from any source. */
  entriesFrom(position: Position): Promise<readonly Entry[]>;
  /** The store holds everything below this position. */
  held(server: ServerId, below: Position): void;
  /** The store has no room for entries. */
  full(server: ServerId): void;
  /** Ends the loglet, because the store is sealed or reported a conflict that must never occur. */
  fatal(refusal: Refusal, server: ServerId): void;
}

interface FeedOptions {
  readonly serverId: ServerId;
  readonly source: FeedSource;
  readonly start: Position;
  readonly connect: (serverId: ServerId) => LogServer | undefined;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

const BACK_OFF = { firstMs: 20, mostMs: 1_000 };
/**
 * The shortest wait for an entry that can carry `knownCommitted` to the store, before it is sent in an empty
 * batch. It exceeds a writer's usual pause for garbage collection, because the next append would have to wait
 * for that batch's commit.
 */
const IDLE_FLUSH_MS = 10;

/**
 * Sends a loglet's entries to one store, in order, with one batch in flight. Entries that accumulate
 * meanwhile form the next batch. An unreachable store is retried until the sequencer stops, because sending
 * an entry twice is harmless.
 */
export class StoreFeed {
  readonly serverId: ServerId;
  readonly #source: FeedSource;
  readonly #options: FeedOptions;
  #cursor: Position;
  #told: Position;
  #pauses = 0;
  #sends = 0;
  /** The value that `#sends` had when the last expired timer started. */
  #idleAfter: number | undefined;
  #isTiming = false;
  #wake: () => void = () => {};

  constructor(options: FeedOptions) {
    this.serverId = options.serverId;
    this.#source = options.source;
    this.#options = options;
    this.#cursor = options.start;
    this.#told = options.start;
  }

  /** The store has reported that it holds everything below this position. */
  get cursor(): Position {
    return this.#cursor;
  }

  /** Signals that there may be something to send. */
  wake(): void {
    this.#wake();
  }

  async run(): Promise<void> {
    while (!this.#options.signal.aborted) {
      if (this.#cursor < this.#source.end()) await this.#send();
      else if (this.#told < this.#source.committed()) await this.#flushWhenIdle();
      else await this.#woken();
    }
  }

  #woken(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
      if (this.#options.signal.aborted) resolve();
    });
  }

  /**
   * Waits briefly first: a new entry would carry `knownCommitted` for free, whereas an empty batch costs the
   * store a commit.
   */
  #flushWhenIdle(): Promise<void> {
    if (this.#idleAfter === this.#sends) return this.#send();
    if (!this.#isTiming) void this.#timeIdleness();
    return this.#woken();
  }

  /** A send does not restart the timer, because a timer for each append would add to its latency. */
  async #timeIdleness(): Promise<void> {
    const sends = this.#sends;
    this.#isTiming = true;
    await this.#options.clock.sleep(IDLE_FLUSH_MS);
    this.#isTiming = false;
    this.#idleAfter = sends;
    this.wake();
  }

  async #send(): Promise<void> {
    this.#sends += 1;
    const knownCommitted = this.#source.committed();
    const wanted = this.#cursor < this.#source.end();
    const entries = wanted ? await this.#source.entriesFrom(this.#cursor).catch(() => []) : [];
    const server = this.#options.connect(this.serverId);
    if (server === undefined || (wanted && entries.length === 0)) return this.#pause();
    try {
      const { logletId, sharedStripe: stripe } = this.#source;
      const answer = await server.store({
        logletId,
        entries,
        knownCommitted,
        ...(stripe !== undefined && { stripe }),
      });
      if (!this.#options.signal.aborted) await this.#take(answer, entries, knownCommitted);
    } catch (error) {
      if (!isPortError(error)) throw error;
      await this.#pause();
    }
  }

  async #take(
    answer: Answer<{ readonly localTail: Position }>,
    entries: readonly Entry[],
    knownCommitted: Position,
  ): Promise<void> {
    if (!answer.ok) return this.#refused(answer.refusal);
    this.#pauses = 0;
    this.#told = knownCommitted;
    // Advance by the entries sent, not to the tail that the store reports, because only this sequencer's own
    // entries count.
    this.#cursor += BigInt(entries.length);
    if (entries.length > 0) this.#source.held(this.serverId, this.#cursor);
  }

  async #refused(refusal: Refusal): Promise<void> {
    if (refusal.code === 'sealed' || refusal.code === 'conflict')
      return this.#source.fatal(refusal, this.serverId);
    if (refusal.code === 'full') this.#source.full(this.serverId);
    if (refusal.code === 'gap' && refusal.localTail < this.#cursor) this.#cursor = refusal.localTail;
    // The store has trimmed these entries, so it no longer needs them. Continue at the first position that it
    // holds.
    else if (refusal.code === 'trimmed' && refusal.firstHeld > this.#cursor) this.#cursor = refusal.firstHeld;
    await this.#pause();
  }

  async #pause(): Promise<void> {
    const pauseMs = backOffMs(BACK_OFF, this.#pauses);
    this.#pauses += 1;
    await rest(this.#options.clock, pauseMs, this.#options.signal);
  }
}
