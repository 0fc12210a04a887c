import { coverageOf, type DataObject, type Span } from '../../core/archive.ts';
import type { Chain } from '../../core/chain.ts';
import { grouped, largest } from '../../core/compare.ts';
import type { ClusterId, LogId, LogletId } from '../../core/ids.ts';
import { TaskPool, toArray } from '../../system/concurrency.ts';
import {
  allDataPrefix,
  dataOfKey,
  decodeDataManifest,
  type NamedData,
  objectKey,
  objectsIn,
  type SegmentRef,
} from '../native/data/format.ts';
import type { LogArchive } from '../native/data/logArchive.ts';
import { listed, type Repository, readObject } from '../repository.ts';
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
 * Lists the segments of a log that have a manifest, and whose untrimmed entries are still covered by objects.
 */
export async function listStoredSegments(
  archive: LogArchive,
  { logId, trimPoint }: Chain,
): Promise<SegmentRef[]> {
  const all = await toArray(archive.names(logId));
  const refs = all.flatMap((named) => (named.kind === 'segment' ? named.ref : []));
  const byLoglet = grouped(all, ({ logletId }) => logletId);
  return refs.filter(
    ({ logletId, from, end }) =>
      coverageOf(objectsIn(byLoglet.get(logletId)), { from: largest(from, trimPoint), to: end }).gaps
        .length === 0,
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
  #readsLeft = 0;

  constructor(repository: Repository, clusterId: ClusterId) {
    this.#repository = repository;
    this.#clusterId = clusterId;
  }

  /** The keys of the last listing. */
  get keys(): ReadonlySet<string> {
    return this.#keys;
  }

  /** Call this after reading the points to check, because a point is written after its objects. */
  async list(): Promise<void> {
    const all = await listed(this.#repository, allDataPrefix(this.#clusterId), dataOfKey);
    this.#keys = new Set(all.map(({ key }) => key));
    this.#byLoglet = grouped(all, ({ logletId }) => logletId);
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
    return found.filter(({ problems }) => problems.length > 0).reverse();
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
    let named = this.#manifests.get(manifest);
    if (named === undefined) {
      const isCovered = coverageOf(objectsIn(this.#byLoglet.get(logletId)), promised).gaps.length === 0;
      if (isCovered && this.#readsLeft <= 0) return { ...promised, problems: [] };
      this.#readsLeft -= 1;
      const found = await readObject(this.#repository, manifest, decodeDataManifest);
      if (!found?.ok)
        return unusable(found ? 'damaged' : 'missing', found?.problem ?? 'It no longer exists.');
      named = found.value.objects;
      this.#manifests.set(manifest, named);
    }
    const toKey = (object: DataObject): string => objectKey(this.#clusterId, logId, logletId, object);
    const missing = coverageOf(named, promised).used.filter((object) => !this.#keys.has(toKey(object)));
    const problems = missing.map((object) => toMissing(toKey(object), `It held ${describe(object)}.`));
    return { ...promised, problems, missing };
  }
}
