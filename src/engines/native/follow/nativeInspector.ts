import type { ClusterId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { compareMoments } from '../../../core/native/generation.ts';
import type { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import { hideObjects } from '../../../repository/checks/knownDamage.ts';
import { type ObjectProblem, toMissing } from '../../../repository/checks/problem.ts';
import { rewriteSnapshot } from '../../../repository/checks/rewriteSnapshot.ts';
import { decodeIdentity, loadConfig } from '../../../repository/identity.ts';
import { withCatalogue } from '../../../repository/native/catalogue/store.ts';
import { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { ArchiveLocation } from '../../../repository/native/location.ts';
import { checkNewestPeriod } from '../../../repository/native/moments/check.ts';
import { batchesPrefix } from '../../../repository/native/moments/format.ts';
import { outlinePeriods } from '../../../repository/native/moments/periods.ts';
import type { Need } from '../../../repository/native/resolve/needs.ts';
import { listNeeds } from '../../../repository/native/resolve/needs.ts';
import type { BrokenNeed } from '../../../repository/native/resolve/resolver.ts';
import { checkNeeds, Resolver } from '../../../repository/native/resolve/resolver.ts';
import {
  configPrefix,
  documentKey,
  partKeys,
  REPOSITORY_KEY,
  type SnapshotDocument,
} from '../../../repository/native/snapshots/format.ts';
import { describeRef, refsByLog } from '../../../repository/native/snapshots/read.ts';
import type { Snapshots } from '../../../repository/native/snapshots/snapshots.ts';
import { readObject } from '../../../repository/repository.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { ConfigWatch } from '../../common/follow/checks/configWatch.ts';
import type { Inspection, Inspector } from '../../common/follow/checks/inspection.ts';
import { PointList } from '../../common/follow/checks/pointList.ts';
import type { PointKeeper } from '../../common/follow/points.ts';
import type { Archiver } from '../archive/archiver.ts';
import { backupData } from '../backup/backupData.ts';
import { listUnreplaced, replaceManifests, replaceObjects } from '../backup/repairData.ts';
import type { Cluster } from '../cluster.ts';
import { ownRepository, toRequirement } from '../observe/ownRepository.ts';

interface NativeInspectorOptions {
  readonly cluster: Cluster;
  readonly snapshots: Snapshots;
  readonly damage: KnownDamage;
  readonly writtenBy: string;
  /** The text of the configuration that the follower has saved. */
  readonly config: string;
  /** The newest snapshot of each log that the follower has written or read. */
  readonly listHeld: () => readonly SnapshotDocument[];
  /** Absent if the follower creates no restore points. */
  readonly keeper: Pick<PointKeeper, 'newest' | 'request'> | undefined;
  /** Absent if the follower archives no entries. */
  readonly archiver?: Pick<Archiver, 'repair' | 'writer'> | undefined;
}

/**
 * Checks the newest snapshot of each log, the backed-up entries and the restore points of a native cluster.
 */
export class NativeInspector implements Inspector {
  readonly #points: PointList<Need>;
  readonly #deps: NativeInspectorOptions;
  readonly #location: ArchiveLocation;
  #resolver: Resolver;
  /** Restore points share most of their manifests, so they also share these values in memory. */
  readonly #needs = new Map<string, Need>();
  readonly #config: ConfigWatch;

  constructor(deps: NativeInspectorOptions) {
    this.#deps = deps;
    this.#config = new ConfigWatch({
      prefix: configPrefix(deps.cluster.clusterId),
      load: () => loadConfig({ repository: deps.damage.intact, clusterId: deps.cluster.clusterId }),
      save: () => deps.snapshots.saveConfig(deps.config),
    });
    const { clusterId, clock } = deps.cluster;
    this.#location = { repository: withCatalogue(deps.damage.intact, clock), clusterId };
    this.#resolver = new Resolver(new LogArchive(this.#location), { purpose: 'repair' });
    this.#points = new PointList(new RestorePoints(deps.damage.intact), (point) =>
      point.engine === 'native'
        ? point.logs.flatMap(listNeeds).map((one) => this.#needs.get(nameOf(one)) ?? one)
        : [],
    );
  }

  cluster(): ClusterId {
    return this.#deps.cluster.clusterId;
  }

  async inspect(): Promise<Inspection> {
    const held = this.#deps.listHeld();
    const chains = held.map(({ chain }) => chain);
    const snapshots = await this.#checkSnapshots(held);
    const [identity, config] = [await this.#checkIdentity(), await this.#config.check()];
    const points = await this.#points.list(this.cluster(), this.#deps.keeper?.newest);
    const moments = await this.#checkMoments();
    this.#resolver = await this.#resolver.renew();
    const index = await this.#resolver.outline();
    const whole = chains.flatMap((chain) => index.listWholeSegments(chain));
    this.#needs.clear();
    for (const one of [...points.older.needs, ...whole, ...points.newest.needs])
      this.#needs.set(nameOf(one), one);
    const broken = await checkNeeds(this.#resolver, [...this.#needs.values()]);
    const damaged = listUnreplaced(this.#deps.damage, index);
    const ofNewest = new Set(points.newest.needs.map(nameOf));
    // Without restore points, the entries that `backup` has stored are the newest backup.
    if (points.keys.length === 0) for (const one of whole) ofNewest.add(nameOf(one));
    const newest = broken.filter(({ need }) => ofNewest.has(nameOf(need)));
    return {
      newest: [
        ...identity,
        ...config,
        ...snapshots.problems,
        ...points.newest.problems,
        ...listHoles(newest),
        ...moments.problems,
      ],
      older: [
        ...points.older.problems,
        ...listHoles(broken),
        ...broken.flatMap((one) => one.manifestProblem ?? []),
      ],
      keys: [...snapshots.keys, ...points.keys, ...moments.keys, ...index.keys],
      unlisted: [...moments.unlisted, ...index.unlisted],
      isReplaced: (key) => index.hasTwin(key),
      repair: async () => {
        await this.#repairSnapshots(snapshots.broken);
        await this.#repairEntries(chains, broken, damaged);
        if (points.newest.problems.length > 0 || (await this.#isBroken(newest))) this.#deps.keeper?.request();
        if (moments.problems.length > 0)
          this.#deps.archiver?.repair(moments.problems.flatMap(({ logId }) => logId ?? []));
        if (config.length > 0) await this.#config.repair();
        if (identity.length > 0) await this.#replaceIdentity(chains);
      },
    };
  }

  /** Batches are not read for damage, because their entries are soon written again from memory. */
  async #checkMoments() {
    if (this.#deps.archiver === undefined) return { keys: [], unlisted: [], problems: [] };
    const location = this.#location;
    const written = this.#deps.archiver.writer.progress;
    const { periods, skipped } = await outlinePeriods(location);
    const keys = periods.flatMap(({ isOpen, sources }) => (isOpen ? [] : sources));
    const { problems } = await checkNewestPeriod(location, periods, 'repair');
    if (
      written !== undefined &&
      !periods.some(({ id, batches }) => id === written.id && batches >= written.batches)
    )
      problems.push(toMissing(batchesPrefix(this.cluster(), written.id), 'The newest batch is lost.'));
    return { keys, unlisted: skipped.keys, problems };
  }

  async #checkSnapshots(held: readonly SnapshotDocument[]) {
    const repository = this.#deps.damage.intact;
    const clusterId = this.cluster();
    const byLog = new Map(held.map((snapshot) => [snapshot.logId, snapshot]));
    const listedKeys = new Set<string>();
    for await (const [logId, refs] of refsByLog({ repository, clusterId })) {
      const snapshot = byLog.get(logId);
      if (snapshot === undefined) continue;
      const own = refs.filter((ref) => ref.version === 0 || compareMoments(ref, snapshot) === 0);
      for (const ref of own) listedKeys.add(documentKey(clusterId, ref));
      // A prune may delete a snapshot once there is a later one. The follower is about to read that one.
      const isSuperseded = refs.some((ref) => compareMoments(ref, snapshot) > 0);
      if (isSuperseded && !listedKeys.has(documentKey(clusterId, snapshot))) byLog.delete(logId);
    }
    if (held.some(({ parts = [] }) => parts.length > 0))
      for await (const key of repository.list(`clusters/${clusterId}/chain-parts/`)) listedKeys.add(key);
    const checked = [...byLog.values()].map((snapshot) => {
      const keys = [
        documentKey(clusterId, snapshot),
        documentKey(clusterId, { ...snapshot, version: 0 }),
        ...(snapshot.parts ?? []).flatMap((part) => partKeys(clusterId, snapshot, part)),
      ];
      const problem = `It belongs to the snapshot of ${describeRef(snapshot)}.`;
      const missing = keys.filter((key) => !listedKeys.has(key));
      return { snapshot, keys, problems: missing.map((key) => toMissing(key, problem)) };
    });
    return {
      keys: checked.flatMap(({ keys }) => keys),
      problems: checked.flatMap(({ problems }) => problems),
      broken: checked.filter(({ problems }) => problems.length > 0).map(({ snapshot }) => snapshot),
    };
  }

  async #checkIdentity(): Promise<ObjectProblem[]> {
    const found = await readObject(this.#deps.damage.intact, REPOSITORY_KEY, decodeIdentity);
    if (found === undefined) return [toMissing(REPOSITORY_KEY, 'It identifies the repository.')];
    return found.ok ? [] : [{ key: REPOSITORY_KEY, state: 'damaged', problem: found.problem }];
  }

  async #repairSnapshots(broken: readonly SnapshotDocument[]): Promise<void> {
    const { cluster, damage, writtenBy } = this.#deps;
    const { clusterId, clock } = cluster;
    const writer = { repository: damage.intact, clusterId, clock, writtenBy };
    for (const snapshot of broken) await rewriteSnapshot(writer, snapshot);
  }

  async #repairEntries(
    chains: readonly Chain[],
    broken: readonly BrokenNeed[],
    damaged: readonly string[],
  ): Promise<void> {
    const { cluster, damage } = this.#deps;
    const archive = cluster.archive?.withRepository(damage.intact);
    if (archive === undefined) return;
    const left = await replaceObjects({ cluster, archive }, chains, { broken, damaged });
    const unmended = broken.filter(({ need }) => left.has(need.manifest?.key ?? ''));
    // A backup skips a segment that has a manifest.
    const rest = archive.withRepository(hideObjects(damage.intact, left));
    await backupData({ cluster, archive: rest }, [...new Set(unmended.map(({ need }) => need.logId))]);
    await replaceManifests(
      archive,
      chains,
      unmended.flatMap(({ need, manifestProblem }) => (manifestProblem ? need : [])),
    );
  }

  async #isBroken(broken: readonly BrokenNeed[]): Promise<boolean> {
    if (broken.length === 0) return false;
    const needs = broken.map(({ need }) => need);
    const left = await checkNeeds(await this.#resolver.renew(), needs);
    return left.some(({ holes, manifestProblem }) => holes.length > 0 || manifestProblem !== undefined);
  }

  /**
   * The old identity is never written again. A repository that lost it may have lost snapshots and fences
   * too, so a recovery must not take it for the complete repository that a log requires.
   */
  async #replaceIdentity(chains: readonly Chain[]): Promise<void> {
    await ownRepository(this.#deps.snapshots, chains.flatMap(toRequirement));
  }
}

function nameOf({ manifest, from, to }: Need): string {
  return `${manifest?.key} ${from} ${to}`;
}

function listHoles(broken: readonly BrokenNeed[]): ObjectProblem[] {
  return broken.flatMap(({ holes }) => holes.flatMap(({ problem }) => problem ?? []));
}
