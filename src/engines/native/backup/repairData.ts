import { coverageOf, type DataObject, within } from '../../../core/archive.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import { type Chain, findSegment, type Segment } from '../../../core/native/chain.ts';
import { HOUR_MS } from '../../../core/quantities.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import { hideObjects, KnownDamage } from '../../../repository/checks/knownDamage.ts';
import { recordIfDamaged } from '../../../repository/checks/reportDamage.ts';
import { renewCatalogue } from '../../../repository/native/catalogue/refresh.ts';
import { withCatalogue } from '../../../repository/native/catalogue/store.ts';
import { encodeDataObject } from '../../../repository/native/data/dataObject.ts';
import { logletOfKey, objectKey, objectOfKey } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { watchSizes } from '../../../repository/native/data/truncated.ts';
import { encodeAs } from '../../../repository/native/inheritance/author.ts';
import type { LogletRef } from '../../../repository/native/location.ts';
import type { DataOutline } from '../../../repository/native/resolve/dataIndex.ts';
import type { Need } from '../../../repository/native/resolve/needs.ts';
import type { BrokenNeed } from '../../../repository/native/resolve/resolver.ts';
import { checkNeeds, Resolver } from '../../../repository/native/resolve/resolver.ts';
import { isRestoredLoglet } from '../../../repository/native/resolve/restoredLoglets.ts';
import type { Repository } from '../../../repository/repository.ts';
import { collectEntries, readSpan } from '../client/readSpan.ts';
import { type BackedUpCluster, type DataBackup, readRegisters } from '../cluster.ts';

interface Repair extends DataBackup {
  readonly onUpload?: (logId: LogId, object: DataObject) => void;
}

/**
 * A backup skips every segment that has a manifest, so the objects that the manifests name must be checked
 * before it. This uploads the lost ones again. The returned dependencies hide the manifests that stay broken,
 * so that a backup reports their entries as missing and no new restore point relies on them.
 */
export async function prepareDataBackup(cluster: BackedUpCluster): Promise<DataBackup> {
  const { archive } = cluster;
  const { clusterId } = archive;
  const damage = await KnownDamage.read(archive.repository, clusterId);
  const deps = { cluster, archive: archive.withRepository(damage.intact) };
  // Unsaved changes would prevent the second `load`.
  await damage.save(clusterId, cluster.clock.now());
  const sizes = watchArchive(cluster, damage.intact);
  let resolver = new Resolver(sizes.archive, { purpose: 'repair' });
  await resolver.outline();
  if (await sizes.recordDamage()) {
    await damage.load(clusterId);
    resolver = new Resolver(deps.archive, { purpose: 'repair' });
  }
  const index = await resolver.outline();
  const chains = index.keys.size + damage.problems.length === 0 ? [] : await readRegisters(cluster.metaStore);
  const broken = await checkNeeds(
    resolver,
    chains.flatMap((chain) => index.listWholeSegments(chain)),
  );
  const replaced: { logId: LogId; sizeBytes: number }[] = [];
  const repair: Repair = { ...deps, onUpload: (logId, { sizeBytes }) => replaced.push({ logId, sizeBytes }) };
  const hidden = await replaceObjects(repair, chains, { broken, damaged: listUnreplaced(damage, index) });
  await damage.save(clusterId, cluster.clock.now());
  return { cluster, archive: archive.withRepository(hideObjects(damage.intact, hidden)), replaced };
}

/**
 * Returns a view of the archive whose listings note the data objects with an impossible size. `recordDamage` reads
 * those objects, and returns whether it has found new damage.
 */
function watchArchive(
  { archive, clock }: BackedUpCluster,
  view: Repository,
): { readonly archive: LogArchive; recordDamage(): Promise<boolean> } {
  const suspects = new Set<string>();
  return {
    archive: archive.withRepository(watchSizes(view, archive.clusterId, (key) => suspects.add(key))),
    recordDamage: async () => (await recordIfDamaged(clock, archive.repository, [...suspects])).length > 0,
  };
}

/** Lists the damaged objects for which no repair has stored a twin yet. */
export function listUnreplaced({ problems }: KnownDamage, index: DataOutline): string[] {
  return problems.map(({ key }) => key).filter((key) => !index.hasTwin(key));
}

export type PointOccasion = 'requested' | 'scheduled';

/**
 * Like `prepareDataBackup`, but uses the catalogue. An operator may trim a log on the strength of a requested point,
 * so that point renews the catalogue first. Without one, it would describe every older object again. A follower's
 * scheduled point accepts one that is up to an hour old.
 */
export async function preparePointBackup(
  cluster: BackedUpCluster,
  occasion: PointOccasion,
): Promise<DataBackup> {
  const { archive, clock } = cluster;
  const openView = (): LogArchive =>
    archive.withRepository(withCatalogue(archive.repository, clock, HOUR_MS));
  const sizes = watchArchive(cluster, archive.repository);
  const isUsable = occasion === 'scheduled' || (await renewCatalogue(cluster, sizes.archive, false));
  await sizes.recordDamage();
  return await prepareDataBackup(isUsable ? { ...cluster, archive: openView() } : cluster);
}

/**
 * Uploads the damaged objects again, and those that the broken needs have lost. Returns the keys of the manifests that
 * still name an unusable object, or are unusable themselves.
 */
export async function replaceObjects(
  deps: Repair,
  chains: readonly Chain[],
  { broken, damaged }: { readonly broken: readonly BrokenNeed[]; readonly damaged: readonly string[] },
): Promise<Set<string>> {
  const { archive } = deps;
  const resolver = new Resolver(archive);
  // The key under which the entries of each object are stored now.
  const outcomes = new Map<string, string | undefined>();
  const toKey = ({ logId, logletId }: Need, object: DataObject): string =>
    objectKey(archive.clusterId, logId, logletId, object);
  const replace = async (need: Need, object: DataObject): Promise<void> => {
    const key = toKey(need, object);
    if (!outcomes.has(key)) outcomes.set(key, await replaceObject(deps, resolver, { chains, need, object }));
  };

  for (const { need, lost, holes } of broken)
    for (const object of lost.filter((one) => within(one, holes).length > 0)) await replace(need, object);
  for (const key of damaged) {
    const [loglet, object] = [logletOfKey(key), objectOfKey(key)];
    if (loglet && object) await replace({ ...loglet, from: object.from, to: object.to }, object);
  }
  const isMended = ({ need, lost, manifestProblem }: BrokenNeed): boolean =>
    manifestProblem === undefined &&
    lost.map((object) => toKey(need, object)).every((key) => outcomes.get(key) === key);
  return new Set(broken.filter((one) => !isMended(one)).flatMap(({ need }) => need.manifest?.key ?? []));
}

/** Writes lost manifests again. A manifest gets its old key if the same objects still cover its entries. */
export async function replaceManifests(
  archive: LogArchive,
  chains: readonly Chain[],
  needs: readonly Need[],
): Promise<void> {
  for (const need of needs) {
    const segment = findSegmentOf(chains, need);
    if (segment === undefined) continue;
    const span = { from: need.from, to: need.to };
    const { used, gaps } = coverageOf(await archive.objects(need.logId, need.logletId), span);
    if (gaps.length === 0) await archive.putPart(need.logId, segment, { span, objects: used });
  }
}

function findSegmentOf(chains: readonly Chain[], { logId, logletId }: LogletRef): Segment | undefined {
  const chain = chains.find((one) => one.logId === logId);
  return chain && findSegment(chain, logletId);
}

/**
 * Uploads the very object again, so that existing restore points work as before. Returns the key under which a
 * restore's reader has then read its entries, or `undefined` if they are not available.
 */
async function replaceObject(
  { cluster, archive, onUpload }: Repair,
  resolver: Resolver,
  {
    chains,
    need,
    object,
  }: { readonly chains: readonly Chain[]; readonly need: Need; readonly object: DataObject },
): Promise<string | undefined> {
  const { clusterId } = archive;
  const { logId, logletId } = need;
  const { from, to } = object;
  const encode = async (entries: Iterable<Entry> | undefined): Promise<Buffer | undefined> => {
    if (entries === undefined) return undefined;
    const same = await encodeAs(archive, need, object, entries);
    if (same !== undefined || !(await isRestoredLoglet(archive, need))) return same;
    // The head of an inherited object cannot be reproduced once the record that names its author is lost.
    return encodeDataObject({ clusterId, logId, logletId, from }, entries);
  };

  // Only the servers are asked, even for a restored segment, because its archive lacks this very object.
  const segment = findSegmentOf(chains, need);
  const chunks = segment && readSpan(storesOf(segment, cluster.logServers), object, cluster.clock);
  const read = chunks && (await collectEntries(chunks, { clusterId, logId, logletId, ...object }));
  const served = read?.to === to ? read : undefined;
  const bytes = (await encode(served)) ?? (await encode(await resolver.recover(need, object)));
  if (bytes === undefined) return undefined;
  const stored = await archive.putEncoded({ clusterId, logId, logletId, from, to, bytes });
  if (!(await archive.isIntact(logId, logletId, stored))) return undefined;
  onUpload?.(logId, stored);
  cluster.reporter.note(
    `Positions ${from} to ${to} of log ${logId} were damaged or missing in the repository, and were uploaded again.`,
  );
  return objectKey(clusterId, logId, logletId, stored);
}
