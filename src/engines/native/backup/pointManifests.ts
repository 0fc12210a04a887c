import { coverageOf, type Span, within, without } from '../../../core/archive.ts';
import { ascending } from '../../../core/compare.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Segment } from '../../../core/native/chain.ts';
import type { DataPage } from '../../../repository/native/catalogue/format.ts';
import { listData } from '../../../repository/native/catalogue/listData.ts';
import {
  dataPrefix,
  partKey,
  segmentKey,
  segmentOfKey,
  withoutSetAside,
} from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { LogletRef } from '../../../repository/native/location.ts';
import { groupStored, listStartingIn, type StoredLoglet } from '../../../repository/native/moments/stored.ts';
import type { NativePoint } from '../../../repository/restorePoint.ts';
import { mapLimit } from '../observe/observePoint.ts';

type PointSegment = NativePoint['logs'][number]['segments'][number];

/**
 * Names a manifest for every entry of these spans, and writes those that do not exist yet. Returns `undefined` if
 * the repository lacks an entry.
 */
export async function ensureManifests(
  archive: LogArchive,
  logId: LogId,
  wanted: readonly { readonly segment: Segment; readonly span: Span }[],
): Promise<PointSegment[] | undefined> {
  const { clusterId } = archive;
  const listing = await listData(archive, dataPrefix(clusterId, logId));
  const keys = new Set(withoutSetAside(listing.keys));
  const refs = [...keys].flatMap((key) => segmentOfKey(key) ?? []);
  const stored = groupStored(listing);
  const found: PointSegment[][] = [];
  for (const { segment, span } of wanted) {
    const { logletId, end } = segment;
    const whole = refs.find((ref) => ref.logletId === logletId && ref.end === end && ref.from <= span.from);
    if (whole !== undefined) {
      found.push([
        { logletId, ...span, manifest: { key: segmentKey(clusterId, logId, whole), digest: whole.digest } },
      ]);
      continue;
    }
    const { objects = [], pages = [] } = stored.get(logletId) ?? {};
    const work = { archive, logId, logletId, segment, span, keys };
    let parts = await ensureParts(work, { objects, pages });
    // A merge may have changed the pages since they were catalogued.
    if (parts === undefined && pages.length > 0)
      parts = await ensureParts(work, { objects: await archive.objects(logId, logletId), pages: [] });
    if (parts === undefined) return undefined;
    found.push(parts);
  }
  return found.flat();
}

interface PartsWork extends LogletRef {
  readonly archive: LogArchive;
  readonly segment: Segment;
  readonly span: Span;
  readonly keys: ReadonlySet<string>;
}

/** Points share the manifest of each page, so a point uploads only the list of the newest objects. */
async function ensureParts(
  work: PartsWork,
  { objects, pages }: Pick<StoredLoglet, 'objects' | 'pages'>,
): Promise<PointSegment[] | undefined> {
  const { archive, logId, logletId, segment } = work;
  const paged = pages.flatMap((page) => within(work.span, [page]).map((span) => ({ page, span })));
  const parts = await mapLimit(paged, async ({ page, span }) => {
    const manifest = await ensurePage(work, page);
    return manifest && { logletId, ...span, manifest };
  });
  if (!parts.every((part) => part !== undefined)) return undefined;
  for (const span of without(work.span, pages)) {
    const { used, gaps } = coverageOf(objects, span);
    if (gaps.length > 0) return undefined;
    const manifest =
      span.to === work.span.to
        ? await archive.putPart(logId, segment, { span, objects: used })
        : await archive.putPage(work, span, used);
    parts.push({ logletId, ...span, manifest });
  }
  return parts.sort((a, b) => ascending(a.from, b.from));
}

async function ensurePage(
  { archive, logId, logletId, keys }: PartsWork,
  page: DataPage,
): Promise<PointSegment['manifest'] | undefined> {
  const key = partKey(archive.clusterId, logId, logletId, page.digest);
  if (keys.has(key)) return { key, digest: page.digest };
  const { objects } = await listStartingIn(archive, { logId, logletId, ...page });
  const { used, gaps } = coverageOf(objects, page);
  return gaps.length > 0 ? undefined : await archive.putPage({ logId, logletId }, page, used);
}
