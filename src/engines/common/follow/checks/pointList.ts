import type { ObjectProblem } from '../../../../repository/checks/problem.ts';
import { padded } from '../../../../repository/native/snapshots/format.ts';
import type { RestorePoint } from '../../../../repository/restorePoint.ts';
import type { PointRef, RestorePoints } from '../../../../repository/restorePoints.ts';

/**
 * Each list has the newest point apart from the others. `T` is what an inspector needs to know about a point.
 */
export interface ListedPoints<T> {
  readonly newest: { readonly needs: readonly T[]; readonly problems: readonly ObjectProblem[] };
  readonly older: ListedPoints<T>['newest'];
  readonly keys: readonly string[];
}

/** One check reads at most this many older points for the first time. */
const POINTS_PER_CHECK = 4;
const TIME_DIGITS = 16;

/**
 * Lists the restore points of a cluster. It reads each of them once, and notices if one disappears that no
 * prune deletes.
 */
export class PointList<T> {
  readonly #points: RestorePoints;
  readonly #listNeeds: (point: RestorePoint) => readonly T[];
  readonly #needs = new Map<string, readonly T[]>();
  readonly #named = new Map<string, PointRef>();
  #newest: PointRef | undefined;

  constructor(points: RestorePoints, listNeeds: (point: RestorePoint) => readonly T[]) {
    this.#points = points;
    this.#listNeeds = listNeeds;
  }

  /** `created` is the follower's own newest point. Its loss is noticed even if no check has listed it. */
  async list(cluster: string, created?: Pick<PointRef, 'id' | 'at'>): Promise<ListedPoints<T>> {
    const refs = await this.#points.list(cluster);
    const keys = new Set(refs.map(({ key }) => key));
    for (const ref of refs) this.#expect(ref);
    if (created !== undefined && !refs.some(({ id }) => id === created.id)) {
      const { id, at } = created;
      this.#expect({
        key: `restore-points/${cluster}/${padded(at, TIME_DIGITS)}-${id}.json`,
        cluster,
        id,
        at,
      });
    }
    for (const key of this.#needs.keys()) if (!keys.has(key)) this.#needs.delete(key);
    const newest = { needs: [] as T[], problems: [] as ObjectProblem[] };
    const older = { needs: [] as T[], problems: [] as ObjectProblem[] };
    for (const ref of new Set([this.#newest ?? [], ...this.#named.values()].flat())) {
      if (keys.has(ref.key)) continue;
      const problem = `It was restore point ${ref.name ?? ref.id}.`;
      (ref === this.#newest ? newest : older).problems.push({ key: ref.key, state: 'missing', problem });
    }
    let readsLeft = 1 + POINTS_PER_CHECK;
    for (const ref of refs.toReversed()) {
      const group = ref.key === this.#newest?.key ? newest : older;
      if (!this.#needs.has(ref.key) && readsLeft > 0) {
        readsLeft -= 1;
        const item = await this.#points.read(ref);
        if ('point' in item) this.#needs.set(ref.key, this.#listNeeds(item.point));
        else group.problems.push({ key: ref.key, state: 'damaged', problem: item.problem });
      }
      for (const need of this.#needs.get(ref.key) ?? []) group.needs.push(need);
    }
    return { newest, older, keys: [...keys] };
  }

  #expect(ref: PointRef): void {
    if (ref.at >= (this.#newest?.at ?? 0)) this.#newest = ref;
    if (ref.name !== undefined) this.#named.set(ref.key, ref);
  }
}
