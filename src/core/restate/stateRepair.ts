import type { Change, ReplayResult } from './objectHistory.ts';

/**
 * The operator's description of the changes that did the damage. A change must meet every criterion that is
 * given. Without any, the damage is the first change of each object after the restored moment.
 */
export interface DamageCriteria {
  readonly handlers: readonly string[];
  readonly deployments: readonly string[];
  readonly until?: number | undefined;
}

export function hasCriteria({ handlers, deployments, until }: DamageCriteria): boolean {
  return handlers.length > 0 || deployments.length > 0 || until !== undefined;
}

export function matchesCriteria({ at, call }: Change, criteria: DamageCriteria): boolean {
  const isAmong = (names: readonly string[], name: string | undefined): boolean =>
    names.length === 0 || (name !== undefined && names.includes(name));
  return (
    isAmong(criteria.handlers, call?.handler) &&
    isAmong(criteria.deployments, call?.deployment) &&
    at <= (criteria.until ?? Infinity)
  );
}

export interface Diagnosis {
  /**
   * - `damaged`: the damage is the only change since the moment, so restoring the object loses nothing else.
   * - `changed again`: restoring the object would also undo another change.
   * - `unexplained`: the readable records do not lead to the current state, so it may contain other changes.
   */
  readonly status: 'damaged' | 'changed again' | 'unexplained';
  readonly damage: readonly Change[];
  readonly others: readonly Change[];
}

/**
 * Decides what restoring an object would undo. `current` is the version of its state in the running cluster.
 */
export function diagnoseObject(replayed: ReplayResult, current: string, criteria: DamageCriteria): Diagnosis {
  const isDamage = (change: Change, index: number): boolean =>
    hasCriteria(criteria) ? matchesCriteria(change, criteria) : index === 0;
  const damage = replayed.changes.filter(isDamage);
  const others = replayed.changes.filter((change, index) => !isDamage(change, index));
  if (replayed.version !== current) return { status: 'unexplained', damage, others };
  return { status: others.length > 0 ? 'changed again' : 'damaged', damage, others };
}

/**
 * - `restored`: the object has the restored state, or had it before a later call changed it.
 * - `changed`: the object was written during the repair, and has kept that write.
 * - `pending`: the write still waits in the object's queue.
 * - `rejected`: Restate refused the request, for example because of its size.
 */
export const OUTCOMES = ['restored', 'changed', 'pending', 'rejected'] as const;
export type Outcome = (typeof OUTCOMES)[number];

/**
 * Decides what became of a conditional write from version `before` to version `after`. Restate acknowledges
 * such a write as soon as it is in the log, and later ignores it if the object no longer has the version
 * `before`.
 *
 * A third version does not show whether the write was ignored, or was applied and followed by a call. The
 * write counts as applied only if the records since `before` was read show that nothing came ahead of it.
 */
export function judgeWrite(
  { before, after, found }: Readonly<Record<'before' | 'after' | 'found', string>>,
  replayed?: ReplayResult,
): Exclude<Outcome, 'rejected'> {
  if (found === after) return 'restored';
  const [first, ...later] = replayed?.hasUnknownWriter === false ? replayed.changes : [];
  if (first?.version === after && later.length > 0) return 'restored';
  return found === before ? 'pending' : 'changed';
}
