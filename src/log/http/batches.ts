import { takeBatch } from '../../core/compare.ts';
import { TaskPool } from '../../system/concurrency.ts';

/** Describes how calls of one kind are batched into requests. */
interface BatchRules<Item, Result> {
  /**
   * Sends all items in one request and returns their results in order. If it throws, every caller gets the
   * error.
   */
  readonly send: (items: readonly Item[]) => Promise<readonly Result[]>;
  /** The item's size as a fraction of the largest request. An item that weighs more than 1 is sent alone. */
  readonly weigh: (item: Item) => number;
  /** Whether two items may share a request. By default, all may. */
  readonly alike?: (first: Item, other: Item) => boolean;
  /**
   * If set, calls that follow a large batch wait briefly for more calls. Otherwise the logs of a recovery
   * drift apart while they write their snapshots, and each log then needs its own request.
   */
  readonly lingers?: true;
}

/** The limit of requests in flight: one can travel while the server processes the other. */
const UNDER_WAY = 2;
/**
 * How long queued calls wait for a request in flight. A slower request may never be answered, so they are
 * then sent anyway.
 */
const LONGEST_WAIT_MS = 20;

/**
 * A batch of this many calls shows that many callers are active. They are assumed to be gone after `CROWD_MS`
 * of silence.
 */
const CROWD = 24;
const CROWD_MS = 10_000;
/**
 * While many callers are active, calls wait until a third of the expected number have queued. They wait at
 * most as long as the last request took, within these bounds, so that the number of requests does not grow on
 * a slow machine.
 */
const LINGER_MS = { least: 50, most: 500 };
/**
 * The expected number of callers shrinks by this factor whenever too few calls arrive, so that the remaining
 * callers eventually stop waiting.
 */
const CROWD_DECAY = 0.8;

interface QueuedCall<Item, Result> {
  readonly item: Item;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Batches calls. Calls that are made while requests are in flight share the next request, so a thousand
 * callers cost a few round trips and a single caller does not wait. Each item is sent in exactly one request,
 * and the items of a request are in call order.
 */
export class Batcher<Item, Result> {
  readonly #sharing: BatchRules<Item, Result>;
  #waiting: QueuedCall<Item, Result>[] = [];
  #underWay = 0;
  #begun = false;
  #timer: NodeJS.Timeout | undefined;
  #crowd = { size: 0, until: 0 };
  #lingerMs = LINGER_MS.least;

  constructor(sharing: BatchRules<Item, Result>) {
    this.#sharing = sharing;
  }

  ask(item: Item): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ item, resolve, reject });
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#begun || this.#waiting.length === 0) return;
    if (this.#expectsMore()) this.#waitAtMost(this.#lingerMs);
    else if (this.#underWay >= UNDER_WAY) this.#waitAtMost(LONGEST_WAIT_MS);
    else this.#begin();
  }

  #expectsMore(): boolean {
    return this.#waiting.length < this.#crowd.size / 3 && performance.now() < this.#crowd.until;
  }

  #noteBatch(size: number): void {
    if (this.#sharing.lingers !== true) return;
    const now = performance.now();
    const expected = now < this.#crowd.until ? this.#crowd.size : 0;
    const crowd = size < expected / 3 ? expected * CROWD_DECAY : Math.max(size, expected);
    this.#crowd = { size: crowd < CROWD ? 0 : crowd, until: now + CROWD_MS };
  }

  #waitAtMost(ms: number): void {
    this.#timer ??= setTimeout(() => this.#overtake(), ms);
  }

  /**
   * Defers sending briefly so that calls made together share a request. One response often wakes many
   * callers.
   */
  #begin(): void {
    this.#begun = true;
    const later = this.#underWay === 0 ? queueMicrotask : setImmediate;
    later(() => {
      this.#begun = false;
      while (this.#waiting.length > 0 && this.#underWay < UNDER_WAY) this.#sendNext();
      this.#schedule();
    });
  }

  #overtake(): void {
    this.#timer = undefined;
    while (this.#waiting.length > 0) this.#sendNext();
  }

  #sendNext(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#underWay += 1;
    const batch = this.#next();
    this.#noteBatch(batch.length);
    const sentAt = performance.now();
    this.#send(batch).finally(() => {
      this.#lingerMs = Math.min(LINGER_MS.most, Math.max(LINGER_MS.least, performance.now() - sentAt));
      this.#underWay -= 1;
      this.#schedule();
    });
  }

  #next(): QueuedCall<Item, Result>[] {
    const { weigh, alike = () => true } = this.#sharing;
    const first = this.#waiting[0]?.item;
    let weight = 0;
    return takeBatch(this.#waiting, ({ item }) => {
      weight += weigh(item);
      return weight <= 1 && alike(first as Item, item);
    });
  }

  async #send(batch: readonly QueuedCall<Item, Result>[]): Promise<void> {
    try {
      const results = await this.#sharing.send(batch.map(({ item }) => item));
      batch.forEach(({ resolve, reject }, index) => {
        const result = results[index];
        if (result === undefined) reject(new Error('a shared request has fewer answers than callers'));
        else resolve(result);
      });
    } catch (error) {
      for (const { reject } of batch) reject(error);
    }
  }
}

/** The concurrency with which the calls of one batch are sent if they cannot share a request. */
const SEPARATE_AT_A_TIME = 16;

/**
 * Batches calls that each have their own outcome. `sendAll` gets several items. If it returns `undefined`,
 * which it may do only if its request had no effect, they are sent separately.
 */
export function mergeCalls<Item, Result>(calls: {
  readonly weigh: (item: Item) => number;
  readonly sendOne: (item: Item) => Promise<Result>;
  readonly sendAll: (items: readonly Item[]) => Promise<Result[] | undefined>;
}): (item: Item) => Promise<Result> {
  const send = async (items: readonly Item[]): Promise<PromiseSettledResult<Result>[]> => {
    const results = items.length > 1 ? await calls.sendAll(items) : undefined;
    if (results !== undefined) return results.map((value) => ({ status: 'fulfilled', value }));
    const settle = (item: Item) => Promise.allSettled([calls.sendOne(item)]);
    return (await TaskPool.each(items, SEPARATE_AT_A_TIME, settle)).flat();
  };
  const batcher = new Batcher({ send, weigh: calls.weigh, lingers: true });
  return async (item) => {
    const result = await batcher.ask(item);
    if (result.status === 'rejected') throw result.reason;
    return result.value;
  };
}
