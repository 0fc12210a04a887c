import { coverageOf, type DataObject, type Span } from '../../../core/archive.ts';
import { largest } from '../../../core/compare.ts';
import type { ClusterId, LogId, LogletId, Position } from '../../../core/ids.ts';
import { type MergeLimits, MergePlanner } from '../../../core/native/merging.ts';
import {
  allDataPrefix,
  describePage,
  logletOfKey,
  objectOfKey,
  SET_ASIDE,
  segmentOfKey,
} from '../data/format.ts';
import type { ArchiveLocation, LogletRef } from '../location.ts';
import type { CataloguedLoglet, DataPage } from './format.ts';

export interface SurveyLimits extends MergeLimits {
  /** A page ends when it has this many keys. Fewer adjacent keys are not worth the request that skips them. */
  readonly pageKeys: number;
}

export interface DataSurvey {
  readonly loglets: readonly CataloguedLoglet[];
  /** The spans whose objects should be merged into one. */
  readonly merges: readonly (LogletRef & Span)[];
  /** The logs with more objects than their entries need. */
  readonly logsWithSurplus: readonly LogId[];
  readonly keys: number;
}

/** Lists all data objects of a cluster. It holds only about one page of them in memory. */
export async function surveyData(
  { repository, clusterId }: ArchiveLocation,
  limits: SurveyLimits,
  signal?: AbortSignal,
): Promise<DataSurvey> {
  const surveys: LogletSurvey[] = [];
  const setAside = new Set<LogletId>();
  const complete = new Set<LogletId>();
  let keys = 0;
  for await (const key of repository.list(allDataPrefix(clusterId))) {
    signal?.throwIfAborted();
    keys += 1;
    const loglet = logletOfKey(key);
    if (loglet === undefined) {
      const manifest = segmentOfKey(key);
      if (manifest !== undefined) complete.add(manifest.logletId);
      continue;
    }
    if (key.endsWith(SET_ASIDE)) setAside.add(loglet.logletId);
    if (surveys.at(-1)?.loglet.logletId !== loglet.logletId) {
      surveys.at(-1)?.endRun();
      surveys.push(new LogletSurvey(clusterId, loglet, limits));
    }
    const object = objectOfKey(key);
    if (object !== undefined) surveys.at(-1)?.add(object);
  }
  surveys.at(-1)?.endRun();
  // After a rollback, the objects of a loglet may hold different entries at one position.
  const usable = surveys.filter(({ loglet }) => !setAside.has(loglet.logletId));
  // The manifest of a complete segment keeps its objects for ever, so a merge would only add one.
  const mergeable = usable.filter(({ loglet }) => !complete.has(loglet.logletId));
  return {
    loglets: usable
      .filter(({ pages }) => pages.length > 0)
      .map(({ loglet, pages }) => ({ ...loglet, pages })),
    merges: mergeable.flatMap(({ loglet, planner }) =>
      planner.finish().map((span) => ({ ...loglet, ...span })),
    ),
    logsWithSurplus: [
      ...new Set(usable.filter(({ hasSurplus }) => hasSurplus).map(({ loglet }) => loglet.logId)),
    ],
    keys,
  };
}

/**
 * Divides a loglet's objects into pages. A *group* is a set of objects that overlap each other, and a *run* is a
 * sequence of groups without a gap. The last group of a run belongs to no page, because writers continue from it.
 */
class LogletSurvey {
  readonly loglet: LogletRef;
  readonly pages: DataPage[] = [];
  readonly planner: MergePlanner;
  hasSurplus = false;
  readonly #clusterId: ClusterId;
  readonly #pageKeys: number;
  #group: DataObject[] = [];
  #end: Position = 0n;
  #page = { objects: [] as DataObject[], keys: 0 };
  #run = { pages: [] as DataPage[], keys: 0 };

  constructor(clusterId: ClusterId, loglet: LogletRef, limits: SurveyLimits) {
    this.#clusterId = clusterId;
    this.loglet = loglet;
    this.#pageKeys = limits.pageKeys;
    this.planner = new MergePlanner(limits);
  }

  /** The objects must arrive in the order of their keys. */
  add(object: DataObject): void {
    if (object.from > this.#end) this.endRun();
    else if (object.from === this.#end) this.#endGroup();
    else this.hasSurplus = true;
    this.#group.push(object);
    this.#end = largest(this.#end, object.to);
  }

  endRun(): void {
    this.#endPage();
    if (this.#run.keys >= this.#pageKeys) for (const page of this.#run.pages) this.pages.push(page);
    this.#run = { pages: [], keys: 0 };
    this.#group = [];
    this.planner.finish();
  }

  #endGroup(): void {
    const [first] = this.#group;
    if (first === undefined) return;
    const { used } = coverageOf(this.#group, { from: first.from, to: this.#end });
    for (const object of used) {
      this.#page.objects.push(object);
      this.planner.add(object);
    }
    this.#page.keys += this.#group.length;
    this.#group = [];
    if (this.#page.keys >= this.#pageKeys || used.some((object) => this.#isBoundary(object))) this.#endPage();
  }

  /** The digests choose the boundaries, so deleting the oldest objects does not change the later pages. */
  #isBoundary({ sha256 }: DataObject): boolean {
    return Number.parseInt(sha256.slice(0, 8), 16) % this.#pageKeys === 0;
  }

  #endPage(): void {
    const { objects, keys } = this.#page;
    const first = objects[0];
    const last = objects.at(-1);
    if (first === undefined || last === undefined) return;
    const span = { from: first.from, to: last.to };
    const { digest } = describePage(this.#clusterId, this.loglet, span, objects);
    this.#run.pages.push({ ...span, digest, hasSurplus: keys > objects.length });
    this.#run.keys += keys;
    this.#page = { objects: [], keys: 0 };
  }
}
