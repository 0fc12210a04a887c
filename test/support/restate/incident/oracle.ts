import type { TrueChange } from './application.ts';

/** The state of one cart according to the true history. It uses nothing that vlog-dr computes. */
export interface Truth {
  readonly items: readonly string[];
  /** The items just before the first damage that is not repaired, if they differ from the current ones. */
  readonly undamaged?: readonly string[];
  /** A change that is not damage follows that damage. */
  readonly hasGoodWrite: boolean;
  /** The cart has the items from before that damage, but only because later damage followed a good write. */
  readonly hidesLoss?: boolean;
}

export function judgeCart(
  history: readonly TrueChange[],
  key: string,
  isDamage: (change: TrueChange) => boolean,
): Truth {
  const own = history.filter((change) => change.key === key);
  let first: number | undefined;
  let repaired: number | undefined;
  for (const [index, change] of own.entries()) {
    if (change.by === 'repair') [repaired, first] = [first, undefined];
    else if (change.by === 'undo') first = repaired;
    else if (isDamage(change)) first ??= index;
  }
  const items = own.at(-1)?.items ?? [];
  if (first === undefined) return { items, hasGoodWrite: false };
  const undamaged = own[first - 1]?.items ?? [];
  const hasGoodWrite = !own.slice(first).every(isDamage);
  if (undamaged.join() !== items.join()) return { items, undamaged, hasGoodWrite };
  return { items, hasGoodWrite, hidesLoss: !own.slice(first, own.findLastIndex(isDamage)).every(isDamage) };
}
