import { DAY_MS } from '../../../../../src/core/quantities.ts';
import { isInRange } from '../../../../../src/repository/keyRange.ts';
import { isProbe, type Locks, type Repository } from '../../../../../src/repository/repository.ts';
import { failure } from '../../../sim/network.ts';
import type { Scheduler } from '../../../sim/scheduler.ts';

interface StoredObject {
  readonly bytes: Uint8Array;
  readonly storedAt: number;
  readonly lockedUntil: number;
  /** A version that was written on top of a locked one. Reads return it once the lock has ended. */
  readonly later?: StoredObject;
  /** The bytes have rotted, and no command has read them since. */
  readonly hasUnseenRot?: boolean;
}

/** The days of `repository.retention`. */
export const LOCKED_DAYS = 1;

/** A bucket as the S3 driver presents it, with or without Object Lock. Its calls take no time. */
export class ObjectStore {
  readonly hasLocks: boolean;
  /** Something other than vlog-dr has deleted or damaged an object. */
  wasHarmed = false;
  readonly #scheduler: Scheduler;
  #objects = new Map<string, StoredObject>();
  #sorted: readonly string[] | undefined;

  constructor(scheduler: Scheduler, hasLocks: boolean) {
    this.#scheduler = scheduler;
    this.hasLocks = hasLocks;
  }

  copy(): ObjectStore {
    const copy = new ObjectStore(this.#scheduler, this.hasLocks);
    copy.#objects = new Map(this.#objects);
    copy.#sorted = this.#sorted;
    copy.wasHarmed = this.wasHarmed;
    return copy;
  }

  get hasUnseenRot(): boolean {
    return this.wasHarmed && this.list('').some((name) => this.#find(name)?.hasUnseenRot);
  }

  list(prefix: string): string[] {
    this.#sorted ??= [...this.#objects.keys()].sort();
    return this.#sorted.filter((name) => name.startsWith(prefix));
  }

  findTime(name: string): number {
    return this.#find(name).storedAt;
  }

  /** Undoes every change since `earlier` was copied. */
  revertTo(earlier: ObjectStore): void {
    this.#objects = new Map(earlier.#objects);
    this.#sorted = undefined;
  }

  rot(name: string): void {
    const object = this.#objects.get(name);
    const bytes = object.bytes.map((byte, index) => (index === object.bytes.length - 2 ? byte + 1 : byte));
    this.#objects.set(name, { ...object, bytes, hasUnseenRot: true });
    this.wasHarmed = true;
  }

  /** Deletes the matching objects that are not locked, as an administrator or an expiry rule does. */
  deleteAll(matches: (name: string, storedAt: number) => boolean): string[] {
    const names = this.list('').filter(
      (name) => !this.#isLocked(name) && matches(name, this.#find(name).storedAt),
    );
    for (const name of names) this.#delete(name);
    this.wasHarmed ||= names.length > 0;
    return names;
  }

  open(): Repository {
    const list = (prefix: string) => this.list(prefix);
    return {
      url: 'memory:generations',
      locks: this.hasLocks ? this.#openLocks() : undefined,
      putIfAbsent: async (name, bytes) => {
        if (this.#objects.has(name)) return 'exists';
        this.#put(name, bytes, this.hasLocks && !isProbe(name) ? this.#endOfPeriod() : 0);
        return 'created';
      },
      put: async (name, bytes) => this.#put(name, bytes, 0),
      get: async (name) => {
        const object = this.#find(name);
        if (object?.hasUnseenRot) this.#objects.set(name, { ...object, hasUnseenRot: false });
        return object?.bytes.slice();
      },
      async *list(prefix, range) {
        for (const name of list(prefix)) if (isInRange(name, range)) yield name;
      },
      delete: async (name) => {
        if (this.#isLocked(name)) throw failure('repository', `delete ${name}`, 'denied', 'it is locked');
        this.#delete(name);
      },
      storedAt: async (name) => this.#find(name)?.storedAt,
      probe: async () => ({ createIfAbsent: true, readAfterWrite: true, listAfterWrite: true, problems: [] }),
      close: async () => {},
    };
  }

  #openLocks(): Locks {
    return {
      isLocked: async (name) => this.#isLocked(name),
      extend: async (names) => {
        const lockedUntil = this.#endOfPeriod() + DAY_MS / 2;
        for (const name of names) {
          const object = this.#find(name);
          if (object !== undefined) this.#objects.set(name, { ...object, lockedUntil });
        }
      },
    };
  }

  #endOfPeriod(): number {
    return this.#scheduler.now + LOCKED_DAYS * DAY_MS;
  }

  #isLocked(name: string): boolean {
    return (this.#objects.get(name)?.lockedUntil ?? 0) > this.#scheduler.now;
  }

  #find(name: string): StoredObject | undefined {
    const object = this.#objects.get(name);
    return object?.later === undefined || this.#isLocked(name) ? object : object.later;
  }

  #put(name: string, bytes: Uint8Array, lockedUntil: number): void {
    const object = { bytes: new Uint8Array(bytes), storedAt: this.#scheduler.now, lockedUntil };
    const earlier = this.#objects.get(name);
    if (earlier === undefined) this.#sorted = undefined;
    this.#objects.set(name, this.#isLocked(name) ? { ...earlier, later: object } : object);
  }

  #delete(name: string): void {
    if (this.#objects.delete(name)) this.#sorted = undefined;
  }
}
