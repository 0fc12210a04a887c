import { coverageOf, type DataObject, holds, type Span, union, within, without } from '../../core/archive.ts';
import type { Chain } from '../../core/chain.ts';
import { grouped, largest } from '../../core/compare.ts';
import type { ClusterId, LogId, LogletId } from '../../core/ids.ts';
import { TaskPool } from '../../system/concurrency.ts';
import type { UnlistedKeys } from '../keyRange.ts';
import type { CataloguedLoglet } from '../native/catalogue/format.ts';
import { listData } from '../native/catalogue/listData.ts';
import {
  allDataPrefix,
  dataOfKey,
  decodeDataManifest,
  type NamedData,
  objectKey,
  objectsIn,
  objectsPrefix,
  objectsStartingIn,
} from '../native/data/format.ts';
import { type Repository, readObject } from '../repository.ts';
import type { NativePoint } from '../restorePoint.ts';
import { type ObjectProblem, toMissing } from './problem.ts';

/** Entries that a manifest promises. */
export interface Promised extends Span {
  readonly logId: LogId;
  readonly logletId: LogletId;
  readonly manifest: string;
}

export interface BrokenManifest extends Promised {
  readonly problems: readonly ObjectProblem[];
  /**
   * The objects that the manifest names and the repository lacks. Absent if the manifest itself is unusable.
   */
  readonly missing?: readonly DataObject[];
}

/** One check reads at most this many manifests that show no sign of a problem. */
const MANIFESTS_PER_CHECK = 64;
const PARALLEL_READS = 8;

export function listPromised({ logs }: NativePoint): Promised[] {
  return logs.flatMap(({ logId, segments }) =>
    segments.map(({ manifest, ...span }) => ({ logId, ...span, manifest: manifest.key })),
  );
}

/**
 * Checks the backed-up entries of a native cluster with one listing. The names of the objects show whether a
 * range of positions is covered. Whether it is covered by the very objects that a manifest names is checked
 * for the manifests that have been read, and each listing allows some more to be read.
 */
export class DataCheck {
  readonly #repository: Repository;
  readonly #clusterId: ClusterId;
  readonly #manifests = new Map<string, readonly DataObject[]>();
  #keys = new Set<string>();
  #byLoglet = new Map<LogletId, NamedData[]>();
  /** For each loglet, the positions that its objects cover, and those of them that were not listed. */
  #spans = new Map<LogletId, { readonly held: Span[]; readonly skipped: Span[] }>();
  #skipped: readonly CataloguedLoglet[] = [];
  #readsLeft = 0;

  constructor(repository: Repository, clusterId: ClusterId) {
    this.#repository = repository;
    this.#clusterId = clusterId;
  }

  /** The keys of the last listing. */
  get keys(): ReadonlySet<string> {
    return this.#keys;
  }

  /** The pages of the catalogue that the last listing skipped. */
  get unlisted(): UnlistedKeys[] {
    return this.#skipped.flatMap((loglet) => {
      const prefix = objectsPrefix(this.#clusterId, loglet.logId, loglet.logletId);
      return loglet.pages.map((page) => ({ prefix, ...objectsStartingIn(this.#clusterId, loglet, page) }));
    });
  }

  /** Call this after reading the points to check, because a point is written after its objects. */
  async list({ isComplete = false } = {}): Promise<void> {
    const location = { repository: this.#repository, clusterId: this.#clusterId };
    const { keys, skipped } = await listData(location, allDataPrefix(this.#clusterId), () => !isComplete);
    const all = keys.flatMap((key) => dataOfKey(key) ?? []);
    this.#skipped = skipped;
    this.#keys = new Set(all.map(({ key }) => key));
    this.#byLoglet = grouped(all, ({ logletId }) => logletId);
    const pages = new Map(skipped.map((loglet) => [loglet.logletId, union(loglet.pages)]));
    this.#spans = new Map();
    for (const [logletId, names] of this.#byLoglet) {
      const own = pages.get(logletId) ?? [];
      this.#spans.set(logletId, { held: union([...own, ...objectsIn(names)]), skipped: own });
    }
    for (const key of this.#manifests.keys()) if (!this.#keys.has(key)) this.#manifests.delete(key);
    this.#readsLeft = MANIFESTS_PER_CHECK;
  }

  /** Returns the untrimmed entries of a chain's segments that are declared completely stored. */
  listWholeSegments({ logId, segments, trimPoint }: Chain): Promised[] {
    return segments.flatMap(({ logletId }) =>
      (this.#byLoglet.get(logletId) ?? []).flatMap((named) => {
        if (named.kind !== 'segment') return [];
        const [from, to] = [largest(named.ref.from, trimPoint), named.ref.end];
        return from < to ? { logId, logletId, from, to, manifest: named.key } : [];
      }),
    );
  }

  async findBroken(promised: readonly Promised[]): Promise<BrokenManifest[]> {
    // The newest segments come first, because their objects are the ones that get merged and then overlap.
    const found = await TaskPool.each(promised.toReversed(), PARALLEL_READS, (one) => this.#check(one));
    const broken = found.filter(({ problems }) => problems.length > 0).reverse();
    if (!broken.some(({ logletId }) => this.#spans.get(logletId)?.skipped.length)) return broken;
    // Only a complete listing shows that an object is missing.
    await this.list({ isComplete: true });
    return await this.findBroken(broken);
  }

  async #check(promised: Promised): Promise<BrokenManifest> {
    const { logId, logletId, manifest } = promised;
    const describe = ({ from, to }: Span): string => `positions ${from} to ${to - 1n} of log ${logId}`;
    const unusable = (state: ObjectProblem['state'], problem: string): BrokenManifest => ({
      ...promised,
      problems: [{ key: manifest, state, problem }],
    });
    if (!this.#keys.has(manifest))
      return unusable('missing', `It lists the objects of ${describe(promised)}.`);
    const { held = [], skipped = [] } = this.#spans.get(logletId) ?? {};
    const isCovered = without(promised, held).length === 0;
    let named = this.#manifests.get(manifest);
    if (named === undefined) {
      // A restore can take the entries from any objects that cover them.
      const isWorthReading = this.#readsLeft > 0 && within(promised, skipped).length === 0;
      if (isCovered && !isWorthReading) return { ...promised, problems: [] };
      this.#readsLeft -= 1;
      const found = await readObject(this.#repository, manifest, decodeDataManifest);
      if (!found?.ok)
        return unusable(found ? 'damaged' : 'missing', found?.problem ?? 'It no longer exists.');
      named = found.value.objects;
      this.#manifests.set(manifest, named);
    }
    const toKey = (object: DataObject): string => objectKey(this.#clusterId, logId, logletId, object);
    const exists = (object: DataObject): boolean =>
      this.#keys.has(toKey(object)) || (holds(skipped, object.from) && without(object, held).length === 0);
    const missing = coverageOf(named, promised).used.filter((object) => !exists(object));
    const problems = missing.map((object) => toMissing(toKey(object), `It held ${describe(object)}.`));
    return { ...promised, problems, missing };
  }
}
