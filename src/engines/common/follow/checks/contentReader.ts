import { attempt, isPortError, type PortError } from '../../../../core/errors.ts';
import { findUnreadable } from '../../../../repository/checks/content.ts';
import type { KnownDamage } from '../../../../repository/checks/knownDamage.ts';
import { isInRange, type UnlistedKeys } from '../../../../repository/keyRange.ts';
import type { Repository } from '../../../../repository/repository.ts';
import { toArray } from '../../../../system/concurrency.ts';
import { type Clock, type Random, withMethods } from '../../../../system/ports.ts';
import type { Inspection } from './inspection.ts';

interface ContentReaderOptions {
  readonly repository: Repository;
  readonly damage: KnownDamage;
  readonly clock: Clock;
  readonly random: Pick<Random, 'below'>;
}

/** Each read counts as at least this many bytes, so that the budget also limits the number of requests. */
const LEAST_BYTES = 64 * 1024;

/**
 * Reads the objects in turn to find damaged content, and continues in each check where the previous one
 * stopped.
 */
export class ContentReader {
  readonly #deps: ContentReaderOptions;
  readonly #metered: Repository;
  /**
   * When each object was last read or first listed, in the order in which the objects are due. A range of unlisted
   * objects is one item, which is named by its lower bound.
   */
  readonly #queue = new Map<string, { readonly readAt: number; listing: number }>();
  #listings = 0;
  /** The range whose turn it is, and its remaining objects. */
  #open: { readonly name: string; readonly openedAt: number; readonly keys: string[] } | undefined;
  /** The objects that the store refuses to return, for example because their encryption key is disabled. */
  readonly #refused = new Map<string, PortError>();
  /** It is negative after an object that was larger than the rest of the budget. */
  #budget = 0;
  #pass: { readonly beganAt: number; readonly left: Set<string> } | undefined;

  constructor(deps: ContentReaderOptions) {
    const { repository } = deps;
    this.#deps = deps;
    this.#metered = withMethods(repository, {
      get: async (key) => {
        this.#budget -= LEAST_BYTES;
        const bytes = await repository.get(key);
        this.#budget -= Math.max(0, (bytes?.length ?? 0) - LEAST_BYTES);
        return bytes;
      },
    });
  }

  /** Every object has been read, or was first listed, at this time or later. */
  get readSince(): number | undefined {
    let oldest: number | undefined;
    for (const { readAt } of this.#queue.values()) oldest = Math.min(oldest ?? readAt, readAt);
    return oldest;
  }

  /** The start of the current pass, once every object that existed then has been read. */
  get finishedPass(): number | undefined {
    return this.#pass?.left.size === 0 && this.#refused.size === 0 ? this.#pass.beganAt : undefined;
  }

  /** The reason why an object could not be read. It stays set until that object is read or deleted. */
  get refusal(): PortError | undefined {
    return this.#refused.values().next().value;
  }

  /** Reads each object at most once, until the budget is used up. */
  async read(
    { keys, unlisted = [] }: Pick<Inspection, 'keys' | 'unlisted'>,
    budget: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, damage } = this.#deps;
    const ranges = new Map(unlisted.map((range) => [range.after, range]));
    const refused = [...this.#refused.keys()].filter((key) =>
      unlisted.some((range) => isInRange(key, range)),
    );
    // Damaged objects stay in the queue, because an operator may put back a copy with the same timestamp.
    this.#enqueue([keys, ranges.keys(), refused, damage.problems.map(({ key }) => key)], ranges);
    this.#budget = Math.min(0, this.#budget) + budget;
    await this.#retryRefused(signal);
    let left = this.#queue.size;
    for (const key of this.#queue.keys()) {
      if (left-- === 0 || this.#budget <= 0 || signal.aborted) return;
      const range = ranges.get(key);
      if (range !== undefined) {
        await this.#readRange(range, signal);
        continue;
      }
      // The object moves to the end first, so that one unreadable object does not block the others.
      this.#moveToEnd(key, clock.now());
      await this.#examine(key);
      this.#pass?.left.delete(key);
    }
  }

  async #readRange(range: UnlistedKeys, signal: AbortSignal): Promise<void> {
    const { repository, clock } = this.#deps;
    const name = range.after;
    if (this.#open?.name !== name)
      this.#open = { name, openedAt: clock.now(), keys: await toArray(repository.list(range.prefix, range)) };
    const { keys, openedAt } = this.#open;
    for (let key = keys.shift(); key !== undefined; key = keys.shift()) {
      await this.#examine(key);
      if (this.#budget <= 0 || signal.aborted) return;
    }
    this.#open = undefined;
    this.#moveToEnd(name, openedAt);
    this.#pass?.left.delete(name);
  }

  #moveToEnd(key: string, readAt: number): void {
    this.#queue.delete(key);
    this.#queue.set(key, { readAt, listing: this.#listings });
  }

  /** Stops at the first object that is still refused, so that the alarm clears soon after the cause has gone. */
  async #retryRefused(signal: AbortSignal): Promise<void> {
    for (const key of [...this.#refused.keys()]) {
      if (signal.aborted) return;
      if (this.#queue.has(key)) await this.#examine(key);
      else this.#refused.delete(key);
      if (this.#refused.has(key)) return;
    }
  }

  async #examine(key: string): Promise<void> {
    const { damage } = this.#deps;
    // A second read rules out damage in transit.
    const read = async () =>
      (await findUnreadable(this.#metered, key)) && (await findUnreadable(this.#metered, key));
    const problem = await attempt(read, 'denied');
    if (isPortError(problem)) return void this.#refused.set(key, problem);
    this.#refused.delete(key);
    if (problem === undefined) damage.forget(key);
    else await damage.add(key, problem);
  }

  /**
   * New objects start at a random one, so that a follower that is often restarted does not always read the
   * same ones. A copy of all keys for each check would make the heap of a follower grow to several times its size.
   */
  #enqueue(lists: readonly Iterable<string>[], ranges: ReadonlyMap<string, UnlistedKeys>): void {
    const { clock, random } = this.#deps;
    // The objects of a new range may already have been waiting.
    const waitingSince = this.readSince ?? clock.now();
    const listing = ++this.#listings;
    const unknown = new Set<string>();
    for (const keys of lists)
      for (const key of keys) {
        const known = this.#queue.get(key);
        if (known === undefined) unknown.add(key);
        else known.listing = listing;
      }
    for (const [key, known] of this.#queue) if (known.listing < listing) this.#queue.delete(key);
    const added = [...unknown];
    const first = added.length === 0 ? 0 : random.below(added.length);
    for (const key of [...added.slice(first), ...added.slice(0, first)])
      this.#queue.set(key, { readAt: ranges.has(key) ? waitingSince : clock.now(), listing });
    if (!this.#pass?.left.size) this.#pass = { beganAt: clock.now(), left: new Set(this.#queue.keys()) };
    const { left } = this.#pass;
    for (const key of added) if (ranges.has(key)) left.add(key);
    for (const key of left) if (!this.#queue.has(key)) left.delete(key);
  }
}
