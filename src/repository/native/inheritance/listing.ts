import type { Inheritance } from '../../../core/native/inheritance.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import { endOfPrefix, isInRange, type KeyRange, type ListOptions } from '../../keyRange.ts';
import type { Inheritances } from '../../repository.ts';
import { allDataPrefix, dataPrefix, objectOfKey, objectsStartingIn } from '../data/format.ts';
import { isRecordKey, toLocation, toPrefix } from './record.ts';

const REQUESTS_AT_A_TIME = 16;

/**
 * Lists the keys below a data prefix, together with the inherited objects that still exist. The records appear in the
 * listing itself, so a cluster without any makes no further request.
 */
export async function* listWithInherited(
  inheritances: Inheritances,
  prefix: string,
  range?: ListOptions,
  inheritedBy?: readonly Inheritance[],
): AsyncIterable<string> {
  // Two clusters can have inherited from each other, but two loglets cannot.
  const wanted =
    inheritedBy && new Set(inheritedBy.flatMap(({ loglets }) => loglets.map((one) => one.logletId)));
  // A listing that starts among the objects of a loglet has skipped its record.
  const entered = toLocation(range?.after ?? '');
  const restoredLoglets = new Map(
    entered && (await inheritances.find(entered)) ? [[toPrefix(entered), entered]] : [],
  );
  const own: string[] = [];
  for await (const key of inheritances.stored.list(prefix, range)) {
    const restored = isRecordKey(key) ? toLocation(key) : undefined;
    if (restored !== undefined && wanted?.has(restored.logletId) !== false)
      restoredLoglets.set(toPrefix(restored), restored);
    if (restoredLoglets.size === 0) yield key;
    else own.push(key);
  }
  if (restoredLoglets.size === 0) return;

  const found = await TaskPool.each([...restoredLoglets.values()], REQUESTS_AT_A_TIME, (restored) =>
    inheritances.find(restored),
  );
  const listings = planListings(
    found.filter((one) => one !== undefined),
    range,
  );
  const inherited = await TaskPool.each(listings, REQUESTS_AT_A_TIME, async (listing) =>
    toRestoredKeys(
      await toArray(
        listWithInherited(
          inheritances,
          listing.prefix,
          { ...listing.range, onSize: range?.onSize },
          listing.inheritances,
        ),
      ),
      listing.inheritances,
    ),
  );
  yield* [...new Set([...own, ...inherited.flat()])].filter((key) => isInRange(key, range)).sort();
}

interface SourceListing {
  readonly prefix: string;
  readonly range: KeyRange;
  readonly inheritances: readonly Inheritance[];
}

/** The loglets that lie entirely within the range share one listing, so that many logs do not cost a request each. */
function planListings(all: readonly Inheritance[], range: KeyRange = {}): SourceListing[] {
  const isWithin = ({ restored }: Inheritance): boolean =>
    isInRange(toPrefix(restored), range) && isInRange(endOfPrefix(toPrefix(restored)), range);
  const shared = [...new Set(all.filter(isWithin).map(({ source }) => source))].map((source) => {
    const inheritances = all.filter((one) => isWithin(one) && one.source === source);
    const logs = inheritances.map(({ restored }) => dataPrefix(source, restored.logId));
    return {
      prefix: allDataPrefix(source),
      range: { after: logs[0], before: endOfPrefix(logs.at(-1) ?? '') },
      inheritances,
    };
  });
  return [
    ...shared,
    ...all.filter((one) => !isWithin(one)).flatMap((one) => planPartialListings(one, range)),
  ];
}

function planPartialListings(inheritance: Inheritance, range: KeyRange): SourceListing[] {
  const { restored, source, loglets } = inheritance;
  const listings: SourceListing[] = [];
  for (const { logletId, from, to } of loglets) {
    const held = objectsStartingIn(restored.clusterId, restored, { from, to });
    const after = range.after !== undefined && range.after > held.after ? range.after : held.after;
    const before = range.before !== undefined && range.before < held.before ? range.before : held.before;
    if (after >= before) continue;
    const prefix = toPrefix({ clusterId: source, logId: restored.logId, logletId });
    listings.push({
      prefix,
      range: { after: prefix + toName(after), before: prefix + toName(before) },
      inheritances: [inheritance],
    });
  }
  return listings;
}

function toRestoredKeys(keys: readonly string[], inheritances: readonly Inheritance[]): string[] {
  const byLog = new Map(inheritances.map((one) => [one.restored.logId, one]));
  const renamed: string[] = [];
  for (const key of keys) {
    const location = toLocation(key);
    const object = objectOfKey(key);
    if (location === undefined || object === undefined) continue;
    const inheritance = byLog.get(location.logId);
    if (inheritance?.findHolder(object)?.logletId === location.logletId)
      renamed.push(toPrefix(inheritance.restored) + toName(key));
  }
  return renamed;
}

function toName(key: string): string {
  return key.slice(key.lastIndexOf('/') + 1);
}
