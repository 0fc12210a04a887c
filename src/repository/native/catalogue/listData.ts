import { type Span, union } from '../../../core/archive.ts';
import { type LogletId, MAX_POSITION, type Position } from '../../../core/ids.ts';
import { isInRange } from '../../keyRange.ts';
import { logletOfKey, objectOfKey, objectsPrefix, objectsStartingIn, SET_ASIDE } from '../data/format.ts';
import type { ArchiveLocation } from '../location.ts';
import type { CataloguedLoglet, DataPage } from './format.ts';
import { listAround } from './listAround.ts';

export interface DataListing {
  readonly keys: readonly string[];
  /** The pages that were not listed. Of adjacent pages, `keys` has only the objects at the first position. */
  readonly skipped: readonly CataloguedLoglet[];
}

export type PageFilter = (page: DataPage) => boolean;

/**
 * Lists the keys below a data prefix. If the repository offers a catalogue, this skips the pages that `maySkip`
 * accepts. Everything between and after them is listed, so it does not matter which release adds objects.
 */
export async function listData(
  location: ArchiveLocation,
  prefix: string,
  maySkip: PageFilter = () => true,
): Promise<DataListing> {
  const { repository, clusterId } = location;
  let candidates = await choosePages(location, prefix, maySkip);
  for (;;) {
    const skipped = candidates.filter(({ pages }) => pages.length > 0);
    const ranges = skipped.flatMap((loglet) =>
      union(loglet.pages).map(({ from, to }) =>
        objectsStartingIn(clusterId, loglet, { from: from + 1n, to }),
      ),
    );
    const keys = await listAround(repository, prefix, ranges);
    if (skipped.length === 0) return { keys, skipped };
    const starts = listStarts(keys);
    candidates = await Promise.all(
      skipped.map((loglet) => dropOutdated(location, loglet, starts.get(loglet.logletId))),
    );
    const isConfirmed = candidates.every(({ pages }, index) => pages.length === skipped[index]?.pages.length);
    if (isConfirmed) return { keys, skipped };
  }
}

const MOST_PARTS = 16;
const LEAST_PAGES_PER_PART = 4;

/** Lists every key below a data prefix. The catalogue only suggests where to divide that work, so it may be outdated. */
export async function listInParts(location: ArchiveLocation, prefix: string): Promise<string[]> {
  const starts = (await choosePages(location, prefix, () => true)).flatMap((loglet) =>
    loglet.pages.map((page) => objectsStartingIn(location.clusterId, loglet, page).after),
  );
  const step = Math.max(LEAST_PAGES_PER_PART, Math.ceil(starts.length / MOST_PARTS));
  const cuts = starts.filter((_, index) => index > 0 && index % step === 0);
  return await listAround(
    location.repository,
    prefix,
    cuts.map((cut) => ({ after: cut, before: cut })),
  );
}

async function choosePages(
  { repository, clusterId }: ArchiveLocation,
  prefix: string,
  maySkip: PageFilter,
): Promise<CataloguedLoglet[]> {
  const { loglets = [] } = (await repository.catalogue?.(clusterId)) ?? {};
  const hidden = repository.hiddenKeys?.() ?? [];
  return loglets
    .filter(({ logId, logletId }) => objectsPrefix(clusterId, logId, logletId).startsWith(prefix))
    .map((loglet) => {
      const isDamaged = (page: DataPage): boolean =>
        hidden.some((key) => isInRange(key, objectsStartingIn(clusterId, loglet, page)));
      return { ...loglet, pages: loglet.pages.filter((page) => maySkip(page) && !isDamaged(page)) };
    });
}

/** The positions at which each loglet's objects begin. It leaves out the loglets with objects that were set aside. */
function listStarts(keys: readonly string[]): Map<LogletId, Set<Position>> {
  const starts = new Map<LogletId, Set<Position>>();
  const setAside = new Set<LogletId>();
  for (const key of keys) {
    const { logletId } = logletOfKey(key) ?? {};
    if (logletId === undefined) continue;
    if (key.endsWith(SET_ASIDE)) setAside.add(logletId);
    const object = objectOfKey(key);
    if (object !== undefined) starts.set(logletId, (starts.get(logletId) ?? new Set()).add(object.from));
  }
  for (const logletId of setAside) starts.delete(logletId);
  return starts;
}

/**
 * Adjacent pages are believed only while their first object and the object after them exist. A prune and an
 * expiry rule both delete the oldest objects first, so they are noticed at once, and so is an emptied bucket.
 */
async function dropOutdated(
  location: ArchiveLocation,
  loglet: CataloguedLoglet,
  starts: ReadonlySet<Position> | undefined,
): Promise<CataloguedLoglet> {
  const outdated: Span[] = [];
  for (const { from, to } of union(loglet.pages)) {
    if (!starts?.has(to)) outdated.push({ from, to });
    else if (!starts.has(from)) outdated.push({ from, to: await findNextObject(location, loglet, from) });
  }
  const isOutdated = (page: DataPage): boolean =>
    outdated.some(({ from, to }) => from <= page.from && page.from < to);
  return { ...loglet, pages: loglet.pages.filter((page) => !isOutdated(page)) };
}

async function findNextObject(
  { repository, clusterId }: ArchiveLocation,
  loglet: CataloguedLoglet,
  after: Position,
): Promise<Position> {
  const range = objectsStartingIn(clusterId, loglet, { from: after + 1n, to: MAX_POSITION });
  for await (const key of repository.list(objectsPrefix(clusterId, loglet.logId, loglet.logletId), range)) {
    const object = objectOfKey(key);
    if (object !== undefined) return object.from;
  }
  return MAX_POSITION;
}
