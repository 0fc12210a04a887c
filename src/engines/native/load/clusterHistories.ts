import { extractCluster } from '../../../config/edits.ts';
import { parseConfigText } from '../../../config/parse.ts';
import { largest, smallest } from '../../../core/compare.ts';
import { ignoreDrError } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import type { ClusterProgress, Restore } from '../../../core/lineage.ts';
import { ClusterLineage } from '../../../core/lineage.ts';
import { listOf, momentText, plural } from '../../../core/text.ts';
import { loadConfig } from '../../../repository/identity.ts';
import { newestFirst } from '../../../repository/native/moments/moments.ts';
import { listRecentPeriods, readBatch } from '../../../repository/native/moments/periods.ts';
import type { Origin } from '../../../repository/native/origins.ts';
import { loggedIds } from '../../../repository/native/snapshots/read.ts';
import type { MeasuredBackups } from '../../../repository/native/succession.ts';
import {
  listGrowth,
  listLaterEntries,
  measureBackups,
  readOrigins,
  sumEnds,
} from '../../../repository/native/succession.ts';
import type { Repository } from '../../../repository/repository.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import { findNewestCut } from './cuts.ts';

export type ClassifiedOrigin = Origin & Restore;

/** A cluster as an operator can recognize it. */
export interface DescribedCluster {
  readonly clusterId: ClusterId;
  readonly name: string;
  readonly description: string;
}

/** The native clusters of a repository: how they descend from each other, and what each has backed up. */
export class ClusterHistories {
  readonly points: RestorePoints;
  #lineage = new ClusterLineage<ClassifiedOrigin>([]);
  readonly #origins: ReadonlyMap<ClusterId, Origin>;
  readonly #measured = new Map<ClusterId, Promise<MeasuredBackups>>();
  readonly #names = new Map<ClusterId, string | undefined>();

  private constructor(repository: Repository, origins: readonly Origin[]) {
    this.#origins = new Map(origins.map((origin) => [origin.clusterId, origin]));
    this.points = new RestorePoints(repository);
  }

  /** `configured` supplies the name of a cluster that may have no backups yet. */
  static async read(
    repository: Repository,
    configured?: { readonly clusterId: ClusterId; readonly name?: string | undefined },
  ): Promise<ClusterHistories> {
    const origins = await readOrigins(repository);
    const histories = new ClusterHistories(repository, origins);
    for (const { clusterId, intent } of origins) if (intent) histories.#names.set(clusterId, intent.name);
    if (
      configured?.name &&
      origins.some(({ clusterId, intent }) => clusterId === configured.clusterId && !intent)
    )
      histories.#names.set(
        configured.clusterId,
        (await histories.findName(configured.clusterId)) ?? configured.name,
      );
    const classified = await TaskPool.each(origins, 1, (origin) => histories.#classify(origin));
    histories.#lineage = new ClusterLineage(classified);
    return histories;
  }

  get lineage(): ClusterLineage<ClassifiedOrigin> {
    return this.#lineage;
  }

  /** The entries that a cluster was restored with count from the start, because their upload is not new work. */
  async measure(clusterId: ClusterId): Promise<MeasuredBackups> {
    const measured = this.#measured.get(clusterId) ?? measureBackups(this.points.repository, clusterId);
    this.#measured.set(clusterId, measured);
    const { entries, ...others } = await measured;
    return { ...others, entries: largest(entries, sumEnds(this.#origins.get(clusterId)?.logs ?? [])) };
  }

  async listProgress(clusters: readonly ClusterId[]): Promise<ClusterProgress[]> {
    const measured = await TaskPool.each(clusters, 1, (id) => this.measure(id));
    return measured.map(({ clusterId, lastAt, entries }) => ({ clusterId, lastAt, entries }));
  }

  /** Returns the name in the cluster's newest moment or restore point, or else in its saved configuration. */
  async findName(clusterId: ClusterId): Promise<string | undefined> {
    if (!this.#names.has(clusterId)) {
      const name =
        (await readRecordedName(this.points, clusterId)) ??
        (await readSavedName(this.points.repository, clusterId));
      this.#names.set(clusterId, name);
    }
    return this.#names.get(clusterId);
  }

  /** Selects the clusters whose backups may be the current history. */
  async filterContenders(clusters: readonly ClusterId[]): Promise<ClusterId[]> {
    const { lineage } = this;
    const contenders: ClusterId[] = [];
    for (const id of new Set(clusters)) {
      const isUndisputed =
        lineage.listReplacements(id).length === 0 && lineage.findRestore(id)?.isFinished !== false;
      const progress = isUndisputed ? [] : await this.listProgress([id, ...lineage.listSuccessors(id)]);
      if (lineage.isContender(id, new Map(progress.map((one) => [one.clusterId, one])))) contenders.push(id);
    }
    return contenders;
  }

  /**
   * Lists the clusters that may have replaced one of these, although they count as copies. Releases up to 0.6.0
   * did not record the difference, so the operator must decide, unless the source has gained entries and has run for longer.
   */
  async listPossibleReplacements(clusters: readonly ClusterId[]): Promise<ClusterId[]> {
    const found = new Set(clusters);
    for (const source of found)
      for (const origin of this.listUndeclared(source)) {
        const heirs = [origin.clusterId, ...this.lineage.listSuccessors(origin.clusterId)];
        const hasOwnEntries = (await this.measure(origin.clusterId)).entries > sumEnds(origin.logs);
        if (!hasOwnEntries && heirs.length === 1) continue;
        const { lastAt } = await this.measure(source);
        const hasOutlived = (await this.listProgress(heirs)).some((heir) => heir.lastAt > lastAt);
        if (!hasOutlived && (await this.#hasSourceContinued(origin))) continue;
        for (const id of await this.filterContenders(heirs)) found.add(id);
      }
    return [...found].filter((id) => !clusters.includes(id));
  }

  /** Lists the clusters that an earlier release has restored from this one, and that count as copies. */
  listUndeclared(source: ClusterId): ClassifiedOrigin[] {
    return [...this.#origins.keys()]
      .flatMap((id) => this.lineage.findRestore(id) ?? [])
      .filter((one) => one.source === source && one.intent === undefined && one.replaces.length === 0);
  }

  async #hasSourceContinued(origin: Origin): Promise<boolean> {
    const then = await this.#convertSourceHad(origin);
    const now = await this.measure(origin.source);
    return then.entries === undefined ? now.lastAt > then.lastAt : now.entries > then.entries;
  }

  async describe(clusterId: ClusterId): Promise<DescribedCluster> {
    const name = (await this.findName(clusterId)) ?? 'a cluster of unknown name';
    const { lastAt, entries } = await this.measure(clusterId);
    const restore = this.lineage.findRestore(clusterId);
    const replacement = this.lineage.listReplacements(clusterId).at(-1);
    const then = replacement?.replaces.find((one) => one.clusterId === clusterId)?.entries;
    const countSince = (before: bigint): string => plural(largest(0n, entries - before), 'entry');
    const description = listOf(
      restore === undefined
        ? `${name}, the original cluster.`
        : `${name}, restored at ${momentText(restore.restoredAt)} from cluster ${restore.source}, ` +
            `as of ${momentText(restore.point.at)}.`,
      restore?.isFinished === false && 'That restore was not finished.',
      this.lineage.isCopy(clusterId) &&
        (this.lineage.listFamily(clusterId).every((id) => this.#origins.get(id)?.intent)
          ? 'It is a copy.'
          : 'It counts as a copy, but the release that restored it did not record whether it is one.'),
      restore !== undefined && `It has backed up ${countSince(sumEnds(restore.logs))} of its own.`,
      replacement &&
        `Another restore replaced it at ${momentText(replacement.restoredAt)}` +
          `${then === undefined ? '' : `, and it has backed up ${countSince(then)} since then`}.`,
      lastAt === 0
        ? 'It has no moment or restore point.'
        : `Its last moment is ${momentText(lastAt)}, and it has ${plural(entries, 'entry')} in all.`,
    ).join(' ');
    return { clusterId, name, description };
  }

  /**
   * Releases up to 0.6.0 did not record what a restore was meant to do, so the default rule is applied: it
   * replaced the cluster whose id it took over, and a source with the same name.
   */
  async #classify(origin: Origin): Promise<ClassifiedOrigin> {
    const { clusterId, source, formerId, intent, restoredAt } = origin;
    if (intent !== undefined) return { ...origin, ...intent };
    const name = (await this.findName(clusterId)) ?? (formerId && (await this.findName(formerId)));
    const sourceName = await this.findName(source);
    const hasEntries = (await listLaterEntries(this.points.repository, origin)).length > 0;
    const isNamesake =
      name === undefined || sourceName === undefined
        ? formerId !== undefined || hasEntries
        : name === sourceName;
    const isFinished = await this.#hasAllLogs(origin);
    // A cluster that was never backed up, while its source kept running, was a rehearsal whatever its name.
    const isUnused = isFinished && !hasEntries && (await this.measure(clusterId)).lastAt === 0;
    if (isUnused && (await this.measure(source)).lastAt > origin.sourceHad.pointAt)
      return { ...origin, replaces: [], isFinished };
    const replaces = listOf<ClusterProgress>(
      (formerId === source || isNamesake) && (await this.#convertSourceHad(origin)),
      formerId !== undefined && formerId !== source && { clusterId: formerId, lastAt: restoredAt },
    );
    const findStart = (one: ClusterProgress): number => this.#origins.get(one.clusterId)?.restoredAt ?? 0;
    replaces.sort((a, b) => findStart(b) - findStart(a));
    return { ...origin, replaces, isFinished };
  }

  async #convertSourceHad({
    source,
    sourceHad: { pointAt: lastAt, logs },
  }: Origin): Promise<ClusterProgress> {
    if (logs === undefined) return { clusterId: source, lastAt };
    const now = await this.measure(source);
    const restored = this.#origins.get(source)?.logs ?? [];
    const grown = listGrowth(logs, now.logs).map(({ logId, to }) => ({ logId, end: to }));
    const hasGrown = listGrowth(restored, grown).length > 0;
    return {
      clusterId: source,
      lastAt,
      entries: hasGrown ? smallest(sumEnds(logs), now.entries - 1n) : now.entries,
    };
  }

  /** Whether the backups of a restored cluster show every log of its origin. */
  async #hasAllLogs({ clusterId, logs }: Origin): Promise<boolean> {
    const cut = await ignoreDrError(() => findNewestCut(this.points, clusterId));
    if (cut !== undefined) return listGrowth(cut.logs, logs).length === 0;
    const chains = new Set(await toArray(loggedIds({ repository: this.points.repository, clusterId })));
    return logs.every(({ logId }) => chains.has(logId));
  }
}

/** Reads a single object, because every batch of a period carries the name. */
async function readRecordedName(points: RestorePoints, clusterId: ClusterId): Promise<string | undefined> {
  const { repository } = points;
  const ref = (await points.list(clusterId)).at(-1);
  const [period] = newestFirst(await listRecentPeriods({ repository, clusterId }));
  const key = period && period.lastAt >= (ref?.at ?? 0) ? period.sources.at(-1) : undefined;
  const batch = key === undefined ? undefined : await readBatch(repository, key);
  if (batch?.ok) return batch.value.clusterName;
  const item = ref && (await points.read(ref));
  return item && 'point' in item ? item.point.cluster.name : undefined;
}

async function readSavedName(repository: Repository, clusterId: ClusterId): Promise<string | undefined> {
  return await ignoreDrError(async () => {
    const saved = await loadConfig({ repository, clusterId });
    const text = saved && extractCluster(saved.text, { id: clusterId });
    return text && parseConfigText(text, 'the saved configuration').cluster.name;
  });
}
