import { coverageOf, type DataObject, union, within } from '../../../core/archive.ts';
import { grouped } from '../../../core/compare.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import { type Chain, findSegment } from '../../../core/native/chain.ts';
import { findSuperseded } from '../../../core/native/merging.ts';
import { HOUR_MS } from '../../../core/quantities.ts';
import { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import type { DataPage } from '../../../repository/native/catalogue/format.ts';
import { listData } from '../../../repository/native/catalogue/listData.ts';
import {
  type DataManifest,
  dataOfKey,
  dataPrefix,
  isPage,
  isTwin,
  logletOfKey,
  type NamedData,
  objectKey,
  objectsIn,
  SET_ASIDE,
} from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { toPrefix } from '../../../repository/native/inheritance/record.ts';
import type { LogletRef } from '../../../repository/native/location.ts';
import { findFirstUsed } from '../../../repository/native/resolve/earlierParts.ts';
import { type Need, narrowNeed, toWholeNeed } from '../../../repository/native/resolve/needs.ts';
import { Resolver } from '../../../repository/native/resolve/resolver.ts';
import type { PointNeeds } from '../../../repository/native/resolve/retained.ts';
import { NEVER, neededByPoints } from '../../../repository/native/resolve/retained.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';

/** A backup that listed the objects before a merge has written its manifests and its point within this time. */
export const GRACE_MS: number = HOUR_MS;
const REQUESTS_AT_A_TIME = 8;

/** The parts of one log that the retained chains, points and moments need. */
export interface DataNeeds {
  readonly logId: LogId;
  /** None of them needs an entry below this position. */
  readonly from: Position;
  readonly chains: readonly Chain[];
  readonly points: PointNeeds | undefined;
  /** An object that was stored at or after this time may belong to a running backup. */
  readonly storedBefore: number;
  readonly damage: Pick<KnownDamage, 'has'>;
}

/** Objects that no manifest lists, and whose positions a larger object has too. */
export interface Superseded extends LogletRef {
  readonly by: DataObject;
  readonly objects: readonly DataObject[];
}

export interface PrunableData {
  /** The keys below the needed positions, and the objects that the intact ones in their segment's manifest replace. */
  readonly unneeded: readonly string[];
  /** The keys of the manifests of expired points. */
  readonly expired: readonly string[];
  /** These may be deleted only after `confirmSuperseded`. */
  readonly superseded: readonly Superseded[];
  /** Whether duplicates are kept because an object with their positions is damaged. */
  readonly keepsDuplicates: boolean;
}

interface ListedLoglet extends LogletRef {
  readonly names: readonly NamedData[];
  readonly skipped: readonly DataPage[];
  readonly hasSetAside: boolean;
}

/** Finds the objects of a log that can be deleted. It skips the catalogue's pages that have none. */
export async function findPrunableData(archive: LogArchive, needs: DataNeeds): Promise<PrunableData> {
  const { logId } = needs;
  const isTidy = (page: DataPage): boolean => !page.hasSurplus && page.from >= needs.from;
  const { keys, skipped } = await listData(archive, dataPrefix(archive.clusterId, logId), isTidy);
  const setAside = new Set(
    keys.filter((key) => key.endsWith(SET_ASIDE)).map((key) => logletOfKey(key)?.logletId),
  );
  const all = keys.flatMap((key) => dataOfKey(key) ?? []);
  const resolver = new Resolver(archive);
  const found: PrunableData[] = [];
  for (const [logletId, names] of grouped(all, (named) => named.logletId)) {
    const { pages = [] } = skipped.find((loglet) => loglet.logletId === logletId) ?? {};
    const loglet = { logId, logletId, names, skipped: pages, hasSetAside: setAside.has(logletId) };
    found.push(await examineLoglet(resolver, loglet, needs));
  }
  return {
    unneeded: found.flatMap(({ unneeded }) => unneeded),
    expired: found.flatMap(({ expired }) => expired),
    superseded: found.flatMap(({ superseded }) => superseded),
    keepsDuplicates: found.some(({ keepsDuplicates }) => keepsDuplicates),
  };
}

async function examineLoglet(
  resolver: Resolver,
  loglet: ListedLoglet,
  needs: DataNeeds,
): Promise<PrunableData> {
  const { archive } = resolver;
  const { logId, logletId, names } = loglet;
  const toKey = (object: DataObject): string => objectKey(archive.clusterId, logId, logletId, object);
  const pageStarts = new Set(loglet.skipped.map(({ from }) => from));
  // A damaged object that has a twin stays until it is trimmed, and makes no other object superfluous.
  const isReplaced = (named: NamedData): boolean =>
    needs.damage.has(named.key) && names.some((other) => isTwin(named, other));
  const untrimmed = objectsIn(names.filter((named) => !isReplaced(named))).filter(
    ({ from, to }) => to > needs.from && !pageStarts.has(from),
  );
  const hasOverlap = untrimmed.some(({ from }, index) => from < (untrimmed[index - 1]?.to ?? 0n));
  const manifests = await examineManifests(archive, loglet, needs, hasOverlap ? untrimmed : []);
  const enclosed = findSuperseded(loglet.hasSetAside ? [] : untrimmed);
  const merged = new Set(enclosed.values());
  // An object beyond the segment's end holds entries that the log lost in a rollback. It is their only
  // copy. One that starts below the manifest holds trimmed entries, which a point may still need.
  const whole = names.flatMap((named) => toWholeNeed(logId, named) ?? []).at(-1);
  const isDuplicate = (object: DataObject): boolean =>
    whole !== undefined && object.from >= whole.from && object.to <= whole.to && !merged.has(object);
  const own = await listOwnKeys(archive, loglet);
  const mayDelete = (object: DataObject): boolean => own?.has(toKey(object)) !== false;
  const trimmed = (await listTrimmed(resolver, loglet, needs)).filter(mayDelete);
  const unlisted = manifests.unlisted.filter(mayDelete);
  const surplus = new Set(manifests.unlisted);
  const listed = untrimmed.filter((object) => !surplus.has(object));
  const duplicates = unlisted.filter((object) => isDuplicate(object) && !enclosed.has(object));
  const covered = duplicates.filter((object) => coverageOf(listed, object).gaps.length === 0);
  const replaced = await filterReplaced(archive, whole, covered, [...trimmed, ...surplus].map(toKey));
  const superseded: Superseded[] = [];
  for (const [by, inside] of grouped(unlisted, (object) => enclosed.get(object)))
    if (await isStoredBefore(archive, toKey(by), needs.storedBefore))
      superseded.push({ logId, logletId, by, objects: inside });
  return {
    unneeded: [...[...trimmed, ...replaced].map(toKey), ...manifests.trimmed],
    expired: manifests.expired,
    superseded,
    keepsDuplicates: replaced.length < covered.length,
  };
}

/** Returns the duplicates without which a restore can read the segment, which takes a download. */
async function filterReplaced(
  archive: LogArchive,
  whole: Need | undefined,
  duplicates: readonly DataObject[],
  prunableKeys: readonly string[],
): Promise<DataObject[]> {
  if (whole === undefined || duplicates.length === 0) return [];
  const resolver = new Resolver(archive, { purpose: 'repair' });
  for (const key of prunableKeys) resolver.avoid(key);
  const found = await TaskPool.each(narrowNeed(whole, union(duplicates)), 1, (need) => resolver.verify(need));
  const holes = found.flatMap((resolution) => resolution.holes);
  return duplicates.filter((object) => within(object, holes).length === 0);
}

/** Lists the trimmed objects that no restore needs, not even to assemble a lost object. */
async function listTrimmed(
  resolver: Resolver,
  { logId, logletId, names }: ListedLoglet,
  { from, points }: DataNeeds,
): Promise<DataObject[]> {
  const objects = objectsIn(names);
  const trimmed = objects.filter(({ to }) => to <= from);
  const named = [
    ...(points?.manifests.values() ?? []),
    ...names.flatMap((one) => toWholeNeed(logId, one) ?? []),
  ];
  const remaining = named.filter((need) => need.logletId === logletId && need.to > from);
  if (trimmed.length === 0 || (trimmed.length === objects.length && remaining.length === 0)) return trimmed;
  const firstUsed = await findFirstUsed(resolver, { logId, logletId }, from, remaining);
  return trimmed.filter(({ to }) => to <= firstUsed);
}

/** Inherited objects are deleted with the backups of their own cluster. Returns `undefined` if the loglet has none. */
async function listOwnKeys(
  { repository: { inheritances }, clusterId }: LogArchive,
  { logId, logletId }: LogletRef,
): Promise<Set<string> | undefined> {
  const inheritance = await inheritances?.find({ clusterId, logId, logletId });
  return (
    inheritances &&
    inheritance &&
    new Set(await toArray(inheritances.stored.list(toPrefix(inheritance.restored))))
  );
}

/** Finds the manifests that can be deleted, and the candidates that no manifest lists. A damaged one may list any. */
async function examineManifests(
  archive: LogArchive,
  { names, skipped }: ListedLoglet,
  needs: DataNeeds,
  candidates: readonly DataObject[],
) {
  const unlisted = new Map(candidates.map((object) => [object.sha256, object]));
  const ofSkipped = new Set(skipped.map(({ digest }) => digest));
  const trimmed: string[] = [];
  const expired: string[] = [];
  for (const named of names) {
    if (named.kind === 'object') continue;
    const { digest } = named.kind === 'segment' ? named.ref : named;
    if (named.kind === 'segment' && named.ref.end <= needs.from) trimmed.push(named.key);
    const mayExpire = named.kind === 'part' && !needs.points?.manifests.has(named.key);
    if (ofSkipped.has(digest) || (unlisted.size === 0 && !mayExpire)) continue;
    const manifest = await archive.manifest(named.key, digest).catch(() => undefined);
    if (manifest === undefined) unlisted.clear();
    for (const { sha256 } of manifest?.objects ?? []) unlisted.delete(sha256);
    if (!mayExpire) continue;
    if (findEndOfPart(named, manifest, needs.chains) <= needs.from) trimmed.push(named.key);
    else if (manifest && (await isOfExpiredPoint(archive, named.key, manifest, needs)))
      expired.push(named.key);
  }
  return { unlisted: [...unlisted.values()], trimmed, expired };
}

/**
 * A partial manifest counts as ending where its segment ends. A trim removes that segment from the chains, and the
 * manifest's own end then counts.
 */
function findEndOfPart(
  { logletId }: NamedData,
  manifest: DataManifest | undefined,
  chains: readonly Chain[],
): Position {
  const [segment] = chains.flatMap((chain) => findSegment(chain, logletId) ?? []);
  return (segment === undefined ? manifest?.end : segment.end) ?? NEVER;
}

/**
 * A partial manifest without a gap at its end was written for a restore point. No chain can refer to it,
 * because an archive of that shape is looked up under the key of a whole segment.
 */
async function isOfExpiredPoint(
  archive: LogArchive,
  key: string,
  manifest: DataManifest,
  { points, storedBefore }: DataNeeds,
): Promise<boolean> {
  const { logletId, spans, end, digest } = manifest;
  if (!isPage(manifest)) return spans[0]?.to === end && end < (points?.reached.get(logletId) ?? 0n);
  // The next point will reuse the manifest of a current page.
  const { loglets = [] } = (await archive.repository.catalogue?.(archive.clusterId)) ?? {};
  const isCurrent = loglets.some(({ pages }) => pages.some((page) => page.digest === digest));
  return !isCurrent && (await isStoredBefore(archive, key, storedBefore));
}

async function isStoredBefore({ repository }: LogArchive, key: string, time: number): Promise<boolean> {
  return ((await repository.storedAt?.(key)) ?? Infinity) < time;
}

export function listSupersededKeys(
  { clusterId }: LogArchive,
  { logId, logletId, objects }: Superseded,
): string[] {
  return objects.map((object) => objectKey(clusterId, logId, logletId, object));
}

/** Downloads the larger object, and returns the keys of the objects whose very entries it holds. */
export async function confirmSuperseded(archive: LogArchive, superseded: Superseded): Promise<string[]> {
  const objects = await archive.filterHeldBy(superseded, superseded.by, superseded.objects);
  return listSupersededKeys(archive, { ...superseded, objects });
}

/** Deletes the objects that were merged, and the manifests of expired points, which would keep them. No entry is lost. */
export async function deleteSuperseded(
  archive: LogArchive,
  logIds: readonly LogId[],
  { storedBefore, signal }: { readonly storedBefore: number; readonly signal: AbortSignal },
): Promise<void> {
  const points = await neededByPoints(archive);
  if (points === undefined) return;
  const damage = await KnownDamage.read(archive.repository, archive.clusterId);
  for (const logId of logIds) {
    const needs = { logId, from: 0n, chains: [], points: points.get(logId), storedBefore, damage };
    const { expired, superseded } = await findPrunableData(archive, needs);
    await TaskPool.each(expired, REQUESTS_AT_A_TIME, async (key) => {
      signal.throwIfAborted();
      if (await isStoredBefore(archive, key, storedBefore)) await archive.remove(key);
    });
    for (const one of superseded) {
      signal.throwIfAborted();
      await TaskPool.each(await confirmSuperseded(archive, one), REQUESTS_AT_A_TIME, (key) =>
        archive.remove(key),
      );
    }
  }
}
