import { DAY_MS } from '../../../core/quantities.ts';
import type { Repository } from '../../repository.ts';

/**
 * Determines which objects `repository.retention` still protects from deletion. Without that setting, it
 * makes no request.
 */
export class ObjectLocks {
  /** Objects that were stored at this time or later count as locked. */
  readonly lockedFrom: number;
  readonly #repository: Repository;

  constructor(
    repository: Repository,
    { now, lockedDays }: { readonly now: number; readonly lockedDays?: number | undefined },
  ) {
    this.#repository = repository;
    // The extra day covers clock differences, and objects that were stored slightly out of order.
    this.lockedFrom = lockedDays === undefined ? Infinity : now - (lockedDays + 1) * DAY_MS;
  }

  async isLocked(key: string): Promise<boolean> {
    if (this.lockedFrom === Infinity) return false;
    if (((await this.#repository.storedAt?.(key)) ?? 0) >= this.lockedFrom) return true;
    // A later backup may have extended the lock.
    return (await this.#repository.locks?.isLocked(key)) ?? false;
  }

  /**
   * Returns the items before the first locked one, by binary search. They must be in the order in which they
   * were stored.
   */
  async takeUnlocked<T>(items: readonly T[], toKey: (item: T) => string): Promise<T[]> {
    let [low, high] = [0, items.length];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (await this.isLocked(toKey(items[middle] as T))) high = middle;
      else low = middle + 1;
    }
    return items.slice(0, low);
  }
}
