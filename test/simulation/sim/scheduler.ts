import type { Rng } from './rng.ts';

/** An event that is scheduled for a moment in virtual time. */
export interface SimEvent {
  readonly due: number;
  /** Orders events that are due at the same moment. It is derived from the seed. */
  readonly rank: number;
  run: (() => void) | undefined;
}

/** Thrown when a run cannot finish, because no event is left or the event limit is reached. */
export class Stuck extends Error {}

/** The start of virtual time, in milliseconds since 1970. */
const EPOCH = 1_700_000_000_000;

/**
 * Controls time and the order of events in one simulated world. It lets all code run until it blocks, and
 * then runs the next event in (time, seeded rank) order. No real timer or I/O is involved, so a seed always
 * produces the same history.
 */
export class Scheduler {
  readonly #rng: Rng;
  readonly #heap: SimEvent[] = [];
  #now = 0;
  #realWork: Promise<unknown> | undefined;
  /** The number of events that have run. */
  events = 0;
  /** A digest of the order in which the events ran. */
  fingerprint = 0;

  constructor(rng: Rng) {
    this.#rng = rng;
  }

  /** Milliseconds since the run began, including fractions. */
  get elapsed(): number {
    return this.#now;
  }

  get now(): number {
    return EPOCH + Math.floor(this.#now);
  }

  after(ms: number, run: () => void): SimEvent {
    const event: SimEvent = { due: this.#now + Math.max(0, ms), rank: this.#rng.next(), run };
    this.#push(event);
    return event;
  }

  /** Stops virtual time while `work` waits for real I/O, whose duration would otherwise change the history. */
  async freeze<T>(work: Promise<T>): Promise<T> {
    this.#realWork = work.catch(() => {});
    try {
      return await work;
    } finally {
      this.#realWork = undefined;
    }
  }

  /** Runs the world until `main` is settled. */
  async drive<T>(main: () => Promise<T>, limit: number): Promise<T> {
    let outcome: { readonly value: T } | { readonly error: unknown } | undefined;
    main().then(
      (value) => {
        outcome = { value };
      },
      (error: unknown) => {
        outcome = { error };
      },
    );
    for (;;) {
      await everybodyWaits();
      if (outcome !== undefined) break;
      if (this.#realWork === undefined) this.#next(limit);
      else await this.#realWork;
    }
    if ('error' in outcome) throw outcome.error;
    return outcome.value;
  }

  #next(limit: number): void {
    for (;;) {
      const event = this.#pop();
      if (event === undefined) throw new Stuck('nothing is left to happen, and the run is not over');
      const { run } = event;
      if (run === undefined) continue;
      if (this.events >= limit) throw new Stuck(`not over after ${limit} events`);
      this.#now = event.due;
      this.events += 1;
      this.fingerprint =
        (Math.imul(this.fingerprint ^ Math.floor(event.due * 1024), 16_777_619) ^ this.events) >>> 0;
      run();
      return;
    }
  }

  #push(event: SimEvent): void {
    const heap = this.#heap;
    let at = heap.length;
    heap.push(event);
    while (at > 0) {
      const up = (at - 1) >>> 1;
      const parent = heap[up];
      if (parent === undefined || !before(event, parent)) break;
      heap[at] = parent;
      at = up;
    }
    heap[at] = event;
  }

  #pop(): SimEvent | undefined {
    const heap = this.#heap;
    const top = heap[0];
    const last = heap.pop();
    if (top === undefined || last === undefined || heap.length === 0) return top;
    let at = 0;
    for (;;) {
      let down = at * 2 + 1;
      let child = heap[down];
      const right = heap[down + 1];
      if (child !== undefined && right !== undefined && before(right, child)) {
        child = right;
        down += 1;
      }
      if (child === undefined || !before(child, last)) break;
      heap[at] = child;
      at = down;
    }
    heap[at] = last;
    return top;
  }
}

function before(a: SimEvent, b: SimEvent): boolean {
  return a.due < b.due || (a.due === b.due && a.rank < b.rank);
}

/**
 * Resolves when all code is blocked on an event. This works because Node runs the tick only after the promise
 * queue has drained.
 */
function everybodyWaits(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}
