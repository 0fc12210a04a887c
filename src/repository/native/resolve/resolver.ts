import type { DataObject, Span } from '../../../core/archive.ts';
import { coverageOf, holds, within, without } from '../../../core/archive.ts';
import { attempt, ignorePortError, isPortError, type PortError } from '../../../core/errors.ts';
import type { LogId, LogletId } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { LogletLocation } from '../../../core/native/inheritance.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { KnownDamage } from '../../checks/knownDamage.ts';
import type { ObjectProblem } from '../../checks/problem.ts';
import { toMissing, toSentence } from '../../checks/problem.ts';
import { type DecodedObject, joinEntries } from '../data/dataObject.ts';
import type { ManifestRef } from '../data/format.ts';
import { locateObject } from '../data/format.ts';
import type { LogArchive } from '../data/logArchive.ts';
import { Recent } from '../data/recent.ts';
import { readOrigins } from '../lineage/graph.ts';
import type { Origin } from '../lineage/origins.ts';
import type { LogletRef } from '../location.ts';
import type { LogletSpan } from '../moments/format.ts';
import type { SnapshotRef } from '../snapshots/format.ts';
import { Assembler } from './assembler.ts';
import type { Piece } from './cover.ts';
import { Cover } from './cover.ts';
import { DataIndex, DataOutline } from './dataIndex.ts';
import type { Need } from './needs.ts';
import { explainGaps, type Resolution } from './resolution.ts';
import type { RestoredSpan } from './restoredLoglets.ts';
import { findProofOfKind, isRestoredLoglet, listRestoredSpans } from './restoredLoglets.ts';

/**
 * - `decision`: a restore, a deletion or a verification depends on the answer. Every listing is complete.
 * - `report`: `check` may rely on the catalogue, if the repository offers one.
 * - `repair`: like `report`, but the objects of other clusters do not replace lost ones, so that a repair finds its work.
 */
export type Purpose = 'decision' | 'report' | 'repair';

export interface ResolverOptions {
  /** The default is `decision`. */
  readonly purpose?: Purpose;
  /** The id of the cut that the needs belong to. */
  readonly cutId?: string;
  /** The entries in open batches, for a caller that only asks for holes. A restore unpacks the batches instead. */
  readonly listBatched?: () => Promise<readonly LogletSpan[]>;
}

const INTACT: Resolution = { pieces: [], holes: [], lost: [] };
/** After each listing, `check` reads at most this many manifests that show no sign of a problem. */
const MANIFESTS_PER_LISTING = 64;
/** One need must not take all connections to the repository. */
export const OBJECTS_AT_A_TIME = 32;

/**
 * Says where the entries of one cluster's backups can be read (protocol §9). A restore reads the pieces that it
 * names, and every report, repair and prune asks it too. It takes each position from the first of these places:
 *
 *   1. The objects that the manifest names, or for a moment, any current object of the loglet.
 *   2. Other objects of the loglet, if its entries can never have changed.
 *   3. The backups of a cluster that was restored from the loglet.
 *   4. Any objects, also of earlier clusters, whose entries reproduce the digest of a lost object.
 *
 * It remembers its listings, and the objects that it has failed to read. Calls may throw `PortError`.
 */
export class Resolver {
  readonly archive: LogArchive;
  /** The objects that were found damaged, with the reason. */
  readonly damage: Map<string, string> = new Map();
  readonly #options: ResolverOptions;
  readonly #assembler: Assembler;
  readonly #unreadable = new Map<string, ObjectProblem>();
  readonly #manifests = new Map<string, readonly DataObject[]>();
  readonly #logs = new Recent<string, DataIndex>(Infinity);
  readonly #restoredSpans = new Recent<LogletId, RestoredSpan[]>(Infinity);
  readonly #proofs = new Recent<LogletId, SnapshotRef | 'restored' | undefined>(Infinity);
  readonly #restores = new Recent<void, Origin[] | undefined>(1);
  readonly #batched = new Recent<void, readonly LogletSpan[]>(1);
  readonly #outline = new Recent<void, DataOutline>(1);
  #hasOutline = false;
  #manifestsLeft = MANIFESTS_PER_LISTING;

  constructor(archive: LogArchive, options: ResolverOptions = {}) {
    this.archive = archive;
    this.#options = options;
    this.#assembler = new Assembler(archive, (holder, span) => this.#listOverlapping(holder, span));
  }

  /** Lists all logs once. Call it after reading the cuts, because a cut is written after its objects. */
  outline(): Promise<DataOutline> {
    const { purpose = 'decision' } = this.#options;
    this.#hasOutline = true;
    return this.#outline.get(undefined, () =>
      purpose === 'decision' ? DataIndex.listAll(this.archive) : DataOutline.list(this.archive),
    );
  }

  /** Returns a resolver with new listings. It keeps only the manifests that still exist, which never change. */
  async renew(): Promise<Resolver> {
    const next = new Resolver(this.archive.withRepository(this.archive.repository), this.#options);
    const { keys } = await next.outline();
    for (const [key, objects] of this.#manifests) if (keys.has(key)) next.#manifests.set(key, objects);
    return next;
  }

  /** Saves the download of a manifest that the caller has read. */
  remember({ key }: ManifestRef, objects: readonly DataObject[]): void {
    this.#manifests.set(key, objects);
  }

  /** Stops using an object that an earlier run has failed to read. */
  avoid(key: string): void {
    this.#unreadable.set(key, { key, state: 'damaged', problem: 'It could not be read.' });
  }

  /** Lists the keys of the objects that a read has found missing or damaged. */
  listUnreadable(): string[] {
    return [...this.#unreadable.keys()];
  }

  listLog(logId: LogId): Promise<DataIndex> {
    return this.#list({ clusterId: this.archive.clusterId, logId });
  }

  /** Returns the need for a loglet's entries as they count now, after every dismissal so far. */
  async toCurrentNeed(span: LogletRef & Span): Promise<Need> {
    const { setAside } = (await this.listLog(span.logId)).get(span.logletId);
    return { ...span, setAside };
  }

  /** Like `resolve`, but for many needs: it returns no pieces if the outline shows no sign of a problem. */
  async check(need: Need): Promise<Resolution> {
    return (await this.#looksIntact(need)) ? INTACT : await this.resolve(need);
  }

  /** Judges by a complete listing. It downloads entries only to reproduce the digest of a lost object. */
  async resolve(need: Need): Promise<Resolution> {
    const own = this.#locate(need);
    const index = await this.#list(own);
    const { setAside } = index.get(need.logletId);
    const manifest = need.manifest && (await this.#readManifest(index, need.manifest));
    const manifestProblem = manifest && 'state' in manifest ? manifest : undefined;
    const named = manifest && !('state' in manifest) ? coverageOf(manifest, need).used : [];
    const isUsable = (object: DataObject): boolean => {
      const key = locateObject(own, object);
      return index.exists(key) && !this.#unreadable.has(key);
    };
    const lost = named.filter((object) => !isUsable(object));
    const isDismissed = need.manifest === undefined && setAside !== (need.setAside ?? 0);

    const cover = new Cover(need);
    cover.add(own, named.filter(isUsable));
    if (need.manifest === undefined && !isDismissed) await this.#addCurrent(cover, own, setAside);
    if (cover.isComplete) return { ...INTACT, pieces: cover.pieces, lost };

    // Even a loglet of a fixed kind reassigns positions if its sequencer's memory is rolled back.
    const mayDiffer = isDismissed || index.hasDismissal(need.logletId);
    const proof = mayDiffer ? undefined : await this.#proveFixed(need);
    const unproven = cover.pieces.length;
    if (proof !== undefined) await this.#addCurrent(cover, own, setAside);
    for (const restored of cover.isComplete ? [] : await this.#listRestoredSpans(need))
      if (proof !== undefined || restored.cutId === this.#options.cutId)
        cover.add(restored.holder, await this.#listUsable(restored.holder), restored);
    const usesProof = proof !== 'restored' && cover.pieces.length > unproven;

    const unusable = need.manifest ? lost : this.#listUnreadable(index, own);
    const digests =
      need.manifest || cover.isComplete
        ? unusable
        : [...unusable, ...(await this.#listInherited(index, own))];
    for (const object of digests)
      if (cover.lacks(object) && (await this.#assembler.canAssemble(own, object)))
        cover.addAssembled(own, object);

    const causes = { manifestProblem, lost: digests, unreadable: this.#unreadable };
    const holes = isDismissed
      ? cover.gaps
      : await explainGaps(this.archive.repository, own, cover.gaps, causes);
    return { pieces: cover.pieces, holes, lost, manifestProblem, proof: usesProof ? proof : undefined };
  }

  /** Lists the manifest and the objects that a read of this need uses, or would use if one turned out to be damaged. */
  async listKeys(need: Need): Promise<string[]> {
    const { pieces, manifestProblem } = await this.resolve(need);
    const keys = need.manifest && !manifestProblem ? [need.manifest.key] : [];
    for (const { holder, object, isAssembled } of pieces)
      if (isAssembled) keys.push(...(await this.#assembler.listSourceKeys(holder, object)));
      else
        for (const one of (await this.#list(holder)).listWithTwins(holder, object))
          keys.push(locateObject(holder, one));
    return keys;
  }

  /** Returns the entries of a piece of this need. If they cannot be read anywhere, it throws the piece's error. */
  async read(need: Need, piece: Piece): Promise<Iterable<Entry>> {
    const { holder, object } = piece;
    const entries = await this.#tryToRead(piece, async (archive) =>
      piece.isAssembled
        ? await this.#assembler.assemble(holder, object)
        : [await archive.readObject(holder.logId, holder.logletId, object)],
    );
    if (!isPortError(entries)) return joinEntries(entries.map((part) => part.slice(piece)));
    const { pieces, holes } = await this.resolve({ ...need, from: piece.from, to: piece.to });
    if (holes.length > 0) throw entries;
    return joinEntries(await TaskPool.each(pieces, 1, (other) => this.read(need, other)));
  }

  /** Returns all entries of a lost object of this need, or `undefined` unless other objects have them. */
  async recover(need: Need, object: DataObject): Promise<Iterable<Entry> | undefined> {
    const holder = this.#locate(need);
    const { from, to } = object;
    const piece = { from, to, holder, object, key: locateObject(holder, object), isAssembled: true } as const;
    return await ignorePortError(() => this.read(need, piece), 'corrupt', 'notFound');
  }

  /** Like `resolve`, but downloads the selected pieces, and any that take the place of an unreadable one. */
  async verify(
    need: Need,
    isSelected: (piece: Piece) => boolean = () => true,
    onRead?: (piece: Piece, entries: DecodedObject) => void,
  ): Promise<Resolution> {
    let resolution = await this.resolve(need);
    const settled = new Set(resolution.pieces.filter((piece) => !isSelected(piece)).map(({ key }) => key));
    for (;;) {
      const unread = resolution.pieces.filter(({ key, isAssembled }) => !isAssembled && !settled.has(key));
      const results = await TaskPool.each(unread, OBJECTS_AT_A_TIME, async (piece) => {
        const { holder, object } = piece;
        const entries = await this.#tryToRead(piece, (archive) =>
          archive.verifyObject(holder.logId, holder.logletId, object),
        );
        if (isPortError(entries)) return false;
        settled.add(piece.key);
        onRead?.(piece, entries);
        return true;
      });
      if (!results.includes(false)) return resolution;
      resolution = await this.resolve(need);
    }
  }

  async #tryToRead<T>(
    { holder, key, isAssembled }: Piece,
    read: (holder: LogArchive) => Promise<T>,
  ): Promise<T | PortError> {
    const entries = await attempt(
      () => read(this.archive.withCluster(holder.clusterId)),
      'corrupt',
      'notFound',
    );
    if (!isPortError(entries)) return entries;
    const isMissing = entries.failure === 'notFound';
    // A merge may have replaced the object since it was listed.
    if (isMissing && (await this.#list(holder)).exists(key)) this.#relist();
    const problem = toSentence(entries.detail);
    if (!isMissing) this.damage.set(key, entries.detail);
    if (!isAssembled) this.#unreadable.set(key, { key, state: isMissing ? 'missing' : 'damaged', problem });
    return entries;
  }

  #relist(): void {
    this.#logs.clear();
    this.#hasOutline = false;
  }

  async #looksIntact(need: Need): Promise<boolean> {
    const index = await this.outline();
    const { logletId, manifest } = need;
    const { pages, setAside } = index.get(logletId);
    const held = index.listHeld(logletId);
    if (manifest === undefined) {
      if (setAside !== (need.setAside ?? 0)) return false;
      const gaps = without(need, held);
      const batched = gaps.length === 0 ? [] : await this.#listBatched(need, setAside);
      return gaps.every((gap) => without(gap, batched).length === 0);
    }
    if (!index.keys.has(manifest.key) || without(need, held).length > 0) return false;
    if (!this.#manifests.has(manifest.key) && !index.hasDismissal(logletId)) {
      if (this.#manifestsLeft <= 0 || within(need, pages).length > 0) return true;
      this.#manifestsLeft -= 1;
    }
    const named = await this.#readManifest(index, manifest);
    const exists = (object: DataObject): boolean =>
      index.keys.has(locateObject(this.#locate(need), object)) || holds(pages, object.from);
    return !('state' in named) && coverageOf(named, need).used.every(exists);
  }

  async #addCurrent(cover: Cover, own: LogletLocation, setAside: number): Promise<void> {
    cover.add(own, await this.#listUsable(own));
    if (!cover.isComplete) cover.skip(await this.#listBatched(own, setAside));
  }

  async #list({ clusterId, logId }: Omit<LogletLocation, 'logletId'>): Promise<DataIndex> {
    const isOwn = clusterId === this.archive.clusterId;
    const outline = isOwn && this.#hasOutline ? await this.outline() : undefined;
    if (outline instanceof DataIndex) return outline;
    return await this.#logs.get(`${clusterId} ${logId}`, async () => {
      if (isOwn) return await DataIndex.listAll(this.archive, logId);
      // The objects that another cluster has inherited are no further copies.
      const { repository } = this.archive;
      const damage = await KnownDamage.read(repository, clusterId);
      return await DataIndex.listAll(
        { repository: damage.hideIn(repository.inheritances?.stored ?? repository), clusterId },
        logId,
      );
    });
  }

  async #listUsable(holder: LogletLocation): Promise<DataObject[]> {
    const { objects } = (await this.#list(holder)).get(holder.logletId);
    if (this.#unreadable.size === 0) return objects;
    return objects.filter((object) => !this.#unreadable.has(locateObject(holder, object)));
  }

  #listUnreadable(index: DataIndex, own: LogletLocation): DataObject[] {
    if (this.#unreadable.size === 0) return [];
    return index
      .get(own.logletId)
      .objects.filter((object) => this.#unreadable.has(locateObject(own, object)));
  }

  async #listOverlapping(holder: LogletLocation, span: Span): Promise<DataObject[]> {
    if (this.#options.purpose === 'repair' && holder.clusterId !== this.archive.clusterId) return [];
    const overlaps = ({ from, to }: Span): boolean => from < span.to && span.from < to;
    // After a large loss, this test saves a search of all objects for each lost one.
    if (!(await this.#list(holder)).listHeld(holder.logletId).some(overlaps)) return [];
    return (await this.#listUsable(holder)).filter(overlaps);
  }

  async #listBatched({ logletId }: LogletRef, setAside: number): Promise<Span[]> {
    const all = await this.#batched.get(undefined, async () => (await this.#options.listBatched?.()) ?? []);
    return all.filter((span) => span.logletId === logletId && (span.setAside ?? 0) === setAside);
  }

  async #listRestoredSpans(loglet: LogletRef): Promise<RestoredSpan[]> {
    if (this.#options.purpose === 'repair') return [];
    const { repository, clusterId } = this.archive;
    // An account may be limited to the prefixes of some clusters.
    const read = () =>
      ignorePortError(() => readOrigins(repository, { includesUnrecorded: false }), 'denied');
    const all = (await this.#restores.get(undefined, read)) ?? [];
    const restores = all.filter(({ source }) => source === clusterId);
    return await this.#restoredSpans.get(loglet.logletId, () =>
      listRestoredSpans(repository, restores, loglet),
    );
  }

  /** A moment names no objects, but the manifest that a restore has written names the inherited ones. */
  async #listInherited(index: DataIndex, own: LogletLocation): Promise<DataObject[]> {
    const inheritance = await this.archive.repository.inheritances?.find(own);
    const refs = inheritance === undefined ? [] : index.listManifests(own.logletId);
    const manifests = await TaskPool.each(refs, 1, (ref) => this.#readManifest(index, ref));
    return manifests
      .flatMap((objects) => ('state' in objects ? [] : objects))
      .filter((object) => inheritance?.findHolder(object));
  }

  #proveFixed(loglet: LogletRef): Promise<SnapshotRef | 'restored' | undefined> {
    return this.#proofs.get(loglet.logletId, async () =>
      (await isRestoredLoglet(this.archive, loglet))
        ? 'restored'
        : await findProofOfKind(this.archive, loglet),
    );
  }

  async #readManifest(
    index: DataOutline,
    { key, digest }: ManifestRef,
  ): Promise<readonly DataObject[] | ObjectProblem> {
    const missing = toMissing(key, 'It lists the objects of a segment.');
    if (!index.keys.has(key)) return missing;
    const known = this.#manifests.get(key);
    if (known !== undefined) return known;
    const manifest = await attempt(() => this.archive.manifest(key, digest), 'corrupt', 'notFound');
    if (isPortError(manifest))
      return manifest.failure === 'notFound' ? missing : { key, state: 'damaged', problem: manifest.detail };
    this.#manifests.set(key, manifest.objects);
    return manifest.objects;
  }

  #locate({ logId, logletId }: LogletRef): LogletLocation {
    return { clusterId: this.archive.clusterId, logId, logletId };
  }
}

export interface BrokenNeed extends Resolution {
  readonly need: Need;
}

const PARALLEL_CHECKS = 8;

/** Checks many needs, and returns those with a hole, a lost object or an unusable manifest. */
export async function checkNeeds(resolver: Resolver, needs: readonly Need[]): Promise<BrokenNeed[]> {
  // The newest segments come first, because their objects are the ones that get merged and then overlap.
  const found = await TaskPool.each(needs.toReversed(), PARALLEL_CHECKS, async (need) => ({
    ...(await resolver.check(need)),
    need,
  }));
  return found
    .filter(({ holes, lost, manifestProblem }) => holes.length + lost.length > 0 || manifestProblem)
    .reverse();
}
