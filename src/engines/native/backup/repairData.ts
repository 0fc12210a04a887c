import { coverageOf, type DataObject } from '../../../core/archive.ts';
import { type Chain, findSegment, type Segment } from '../../../core/chain.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { HOUR_MS } from '../../../core/quantities.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import { type BrokenManifest, DataCheck } from '../../../repository/checks/dataCheck.ts';
import { hideObjects, KnownDamage } from '../../../repository/checks/knownDamage.ts';
import { renewCatalogue } from '../../../repository/native/catalogue/refresh.ts';
import { findListedAt, withCatalogue } from '../../../repository/native/catalogue/store.ts';
import { dataOfKey, dataPrefix } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { encodeAs } from '../../../repository/native/inheritance/author.ts';
import { toArray } from '../../../system/concurrency.ts';
import { readSpan } from '../client/readSpan.ts';
import { type BackedUpCluster, type DataBackup, readRegisters } from '../cluster.ts';

/**
 * A backup skips every segment that has a manifest, so the objects that the manifests name must be checked
 * before it. This uploads the lost ones again. The returned dependencies hide the manifests that stay broken,
 * so that a backup reports their entries as missing and no new restore point relies on them.
 */
export async function prepareDataBackup(cluster: BackedUpCluster): Promise<DataBackup> {
  const { archive } = cluster;
  const { clusterId } = archive;
  const damage = await KnownDamage.read(archive.repository, clusterId);
  const { intact } = damage;
  const check = new DataCheck(intact, clusterId);
  await check.list();
  const damaged = damage.problems.map(({ key }) => key);
  const chains = check.keys.size + damaged.length === 0 ? [] : await readRegisters(cluster.metaStore);
  const deps = { cluster, archive: archive.withRepository(intact) };
  if (damaged.length > 0) {
    await replaceDamaged(deps, chains, damaged);
    await damage.save(clusterId, cluster.clock.now());
    await check.list();
  }
  const broken = await check.findBroken(chains.flatMap((chain) => check.listWholeSegments(chain)));
  const hidden = new Set((await replaceObjects(deps, chains, broken)).map(({ manifest }) => manifest));
  return { cluster, archive: archive.withRepository(hideObjects(intact, hidden)) };
}

export type PointOccasion = 'requested' | 'scheduled';

/**
 * Like `prepareDataBackup`, but uses the catalogue. An operator may trim a log on the strength of a requested point,
 * so that point renews the catalogue first. A follower's scheduled point accepts one that is up to an hour old.
 */
export async function preparePointBackup(
  cluster: BackedUpCluster,
  occasion: PointOccasion,
): Promise<DataBackup> {
  const { archive, clock } = cluster;
  const openView = (): LogArchive =>
    archive.withRepository(withCatalogue(archive.repository, clock, HOUR_MS));
  const isUsable =
    occasion === 'scheduled' ||
    ((await findListedAt(openView())) !== undefined && (await renewCatalogue(cluster, archive, false)));
  return await prepareDataBackup(isUsable ? { ...cluster, archive: openView() } : cluster);
}

/**
 * Uploads the very objects that the manifests name, so that existing restore points work again. Returns the
 * manifests that stay broken, because they are unusable themselves or because no server holds their entries.
 */
export async function replaceObjects(
  deps: DataBackup,
  chains: readonly Chain[],
  broken: readonly BrokenManifest[],
): Promise<BrokenManifest[]> {
  const left: BrokenManifest[] = [];
  const outcomes = new Map<string, boolean>();
  for (const one of broken) {
    const segment = findBrokenSegment(chains, one);
    let isWhole = one.missing !== undefined;
    for (const object of one.missing ?? []) {
      const isReplaced =
        outcomes.get(object.sha256) ??
        (segment !== undefined && (await replaceObject(deps, one.logId, segment, object)));
      outcomes.set(object.sha256, isReplaced);
      isWhole &&= isReplaced;
    }
    if (!isWhole) left.push(one);
  }
  return left;
}

/** Uploads damaged objects again, including those of the last segment, which no complete manifest names. */
export async function replaceDamaged(
  deps: DataBackup,
  chains: readonly Chain[],
  keys: readonly string[],
): Promise<void> {
  for (const key of keys) {
    const named = dataOfKey(key);
    if (named?.kind !== 'object') continue;
    const chain = chains.find(({ logId }) => key.startsWith(dataPrefix(deps.archive.clusterId, logId)));
    if (chain === undefined) continue;
    const { logId } = chain;
    const { logletId, object } = named;
    const segment = findSegment(chain, logletId);
    if (segment !== undefined && (await replaceObject(deps, logId, segment, object))) continue;
    // The objects that were merged into this one may still exist.
    const recover = () => deps.archive.recoverObject(logId, logletId, object);
    const entries = await ignorePortError(recover, 'corrupt', 'notFound');
    if (entries !== undefined) await deps.archive.putObject(logId, logletId, entries);
  }
}

/** Writes lost manifests again. A manifest gets its old key if the same objects still cover its entries. */
export async function replaceManifests(
  archive: LogArchive,
  chains: readonly Chain[],
  broken: readonly BrokenManifest[],
): Promise<void> {
  for (const one of broken) {
    const segment = findBrokenSegment(chains, one);
    if (segment === undefined || one.missing !== undefined) continue;
    const span = { from: one.from, to: one.to };
    const { used, gaps } = coverageOf(await archive.objects(one.logId, one.logletId), span);
    if (gaps.length === 0) await archive.putPart(one.logId, segment, { span, objects: used });
  }
}

function findBrokenSegment(
  chains: readonly Chain[],
  { logId, logletId }: BrokenManifest,
): Segment | undefined {
  const chain = chains.find((one) => one.logId === logId);
  return chain && findSegment(chain, logletId);
}

async function replaceObject(
  { cluster, archive }: DataBackup,
  logId: LogId,
  segment: Segment,
  object: DataObject,
): Promise<boolean> {
  // Only the servers are asked, even for a restored segment, because its archive lacks this very object.
  const loglet = storesOf(segment, cluster.logServers);
  const { from, to } = object;
  const entries = (await toArray(readSpan(loglet, object, cluster.clock))).flat();
  if (BigInt(entries.length) < to - from) return false;
  const { clusterId } = archive;
  const { logletId } = segment;
  const bytes = await encodeAs(archive, { logId, logletId }, object, entries);
  if (bytes === undefined) return false;
  await archive.putEncoded({ clusterId, logId, logletId, from, to, bytes });
  cluster.reporter.note(
    `Positions ${from} to ${to} of log ${logId} were damaged or missing in the repository, and were uploaded again.`,
  );
  return true;
}
