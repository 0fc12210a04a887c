import { type DataObject, type Span, union } from '../../../core/archive.ts';
import { grouped } from '../../../core/compare.ts';
import type { LogId, LogletId } from '../../../core/ids.ts';
import { toArray } from '../../../system/concurrency.ts';
import type { DataPage } from '../catalogue/format.ts';
import { type DataListing, listData, type PageFilter } from '../catalogue/listData.ts';
import {
  allDataPrefix,
  dataOfKey,
  dataPrefix,
  objectsPrefix,
  objectsStartingIn,
  SET_ASIDE,
  withoutSetAside,
} from '../data/format.ts';
import type { ArchiveLocation, LogletRef } from '../location.ts';
import type { LogletSpan } from './format.ts';

export interface StoredLoglet {
  /** The listed objects that count as the loglet's backup. They include the newest one. */
  readonly objects: DataObject[];
  /** The pages of the catalogue whose objects were not listed. */
  readonly pages: readonly DataPage[];
  setAside: number;
}

const createEmpty = (pages: readonly DataPage[] = []): StoredLoglet => ({ objects: [], pages, setAside: 0 });

export function listHeldSpans({ objects, pages }: StoredLoglet = createEmpty()): Span[] {
  return union([...pages, ...objects]);
}

/** Lists the objects of a loglet that count as its backup, and counts those that were set aside. */
export async function listLoglet(
  location: ArchiveLocation,
  { logId, logletId }: LogletRef,
  maySkip?: PageFilter,
): Promise<StoredLoglet> {
  const listing = await listData(location, objectsPrefix(location.clusterId, logId, logletId), maySkip);
  return groupStored(listing).get(logletId) ?? createEmpty();
}

/** Lists the objects that `listLoglet` omits only because this view of the repository hides them as damaged. */
export async function listHidden(
  { repository, clusterId }: ArchiveLocation,
  { logId, logletId }: LogletRef,
): Promise<DataObject[]> {
  const prefix = objectsPrefix(clusterId, logId, logletId);
  const hidden = (repository.hiddenKeys?.() ?? []).filter((key) => key.startsWith(prefix));
  if (hidden.length === 0) return [];
  const markers = (await toArray(repository.list(prefix))).filter((key) => key.endsWith(SET_ASIDE));
  return groupStored({ keys: [...hidden, ...markers], skipped: [] }).get(logletId)?.objects ?? [];
}

/** Like `listLoglet`, for the objects that begin within a span. */
export async function listStartingIn(
  { repository, clusterId }: ArchiveLocation,
  span: LogletRef & Span,
): Promise<StoredLoglet> {
  const prefix = objectsPrefix(clusterId, span.logId, span.logletId);
  const keys = await toArray(repository.list(prefix, objectsStartingIn(clusterId, span, span)));
  return groupStored({ keys, skipped: [] }).get(span.logletId) ?? createEmpty();
}

/** Like `listLoglet`, for all loglets of one log or of the cluster. */
export async function listStored(
  location: ArchiveLocation,
  logId?: LogId,
): Promise<Map<LogletId, StoredLoglet>> {
  const { clusterId } = location;
  return groupStored(
    await listData(location, logId ? dataPrefix(clusterId, logId) : allDataPrefix(clusterId)),
  );
}

export function groupStored({ keys, skipped }: DataListing): Map<LogletId, StoredLoglet> {
  const loglets = new Map(skipped.map(({ logletId, pages }) => [logletId, createEmpty(pages)]));
  const current = new Set(withoutSetAside(keys));
  for (const key of keys) {
    const isMarker = key.endsWith(SET_ASIDE);
    const named = dataOfKey(isMarker ? key.slice(0, -SET_ASIDE.length) : key);
    if (named?.kind !== 'object') continue;
    const stored = loglets.get(named.logletId) ?? createEmpty();
    loglets.set(named.logletId, stored);
    if (isMarker) stored.setAside += 1;
    else if (current.has(key)) stored.objects.push(named.object);
  }
  return loglets;
}

/** Whether the span's entries still count as the backup of their loglet. */
export function isCurrent(
  span: Pick<LogletSpan, 'logletId' | 'setAside'>,
  stored: ReadonlyMap<LogletId, StoredLoglet>,
): boolean {
  return (span.setAside ?? 0) === (stored.get(span.logletId)?.setAside ?? 0);
}

/** Joins the spans of each loglet that touch or overlap. */
export function mergeSpans(spans: readonly LogletSpan[]): LogletSpan[] {
  return [...grouped(spans, ({ logletId, setAside }) => `${logletId} ${setAside}`).values()].flatMap((own) =>
    own
      .slice(0, 1)
      .flatMap(({ logId, logletId, setAside }) =>
        union(own).map((span) => ({ logId, logletId, ...span, ...(setAside !== undefined && { setAside }) })),
      ),
  );
}
