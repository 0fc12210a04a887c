import { extractCluster } from '../../../../config/edits.ts';
import { parseConfigText } from '../../../../config/parse.ts';
import { largest } from '../../../../core/compare.ts';
import { ignoreDrError, ignorePortError } from '../../../../core/errors.ts';
import type { ClusterId } from '../../../../core/ids.ts';
import type { Destination } from '../../../../core/native/lineage/history.ts';
import type { ClusterProgress, Restore } from '../../../../core/native/lineage/lineage.ts';
import { ClusterLineage } from '../../../../core/native/lineage/lineage.ts';
import { listOf, momentText, plural } from '../../../../core/text.ts';
import { loadConfig } from '../../../../repository/identity.ts';
import { readOrigins } from '../../../../repository/native/lineage/graph.ts';
import type { Origin } from '../../../../repository/native/lineage/origins.ts';
import type { MeasuredBackups } from '../../../../repository/native/lineage/restores.ts';
import { listGrowth, measureBackups, sumEnds } from '../../../../repository/native/lineage/restores.ts';
import { newestFirst } from '../../../../repository/native/moments/moments.ts';
import { listRecentPeriods, readBatch } from '../../../../repository/native/moments/periods.ts';
import { loggedIds } from '../../../../repository/native/snapshots/read.ts';
import type { Repository } from '../../../../repository/repository.ts';
import { RestorePoints } from '../../../../repository/restorePoints.ts';
import { TaskPool, toArray } from '../../../../system/concurrency.ts';
import type { DescribedCluster } from '../../../common/ambiguousHistory.ts';
import { searchCuts } from '../cuts.ts';
import { inferRestore } from './earlierOrigins.ts';

export type ClassifiedOrigin = Origin & Restore;

/** Reads how the native clusters of a repository descend from each other, and each name and measure only once. */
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
    configured: Partial<Destination> = {},
  ): Promise<ClusterHistories> {
    const origins = await readOrigins(repository);
    const histories = new ClusterHistories(repository, origins);
    for (const { clusterId, intent } of origins) {
      if (intent !== undefined) histories.#names.set(clusterId, intent.name);
      else if (clusterId === configured.clusterId)
        histories.#names.set(clusterId, (await histories.findName(clusterId)) ?? configured.name);
    }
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
  async filterCandidates(clusters: readonly ClusterId[]): Promise<ClusterId[]> {
    const { lineage } = this;
    const disputed = clusters.filter(
      (id) => lineage.listDirectReplacements(id).length > 0 || lineage.findRestore(id)?.isFinished === false,
    );
    const progress = await this.listProgress(lineage.withReplacements(disputed));
    return lineage.filterCandidates(clusters, new Map(progress.map((one) => [one.clusterId, one])));
  }

  async describeAll(clusters: readonly ClusterId[]): Promise<DescribedCluster<ClusterId>[]> {
    return await TaskPool.each(clusters, 1, (id) => this.describe(id));
  }

  async describe(clusterId: ClusterId): Promise<DescribedCluster<ClusterId>> {
    const name = (await this.findName(clusterId)) ?? 'a cluster of unknown name';
    const { lastAt, entries } = await this.measure(clusterId);
    const restore = this.lineage.findRestore(clusterId);
    const replacement = this.lineage.listDirectReplacements(clusterId).at(-1);
    const then = replacement?.replaces.find((one) => one.clusterId === clusterId)?.entries;
    const countSince = (before: bigint): string => plural(largest(0n, entries - before), 'entry');
    const description = listOf(
      restore === undefined
        ? `${name}, the original cluster.`
        : `${name}, restored at ${momentText(restore.restoredAt)} from cluster ${restore.source}, ` +
            `as of ${momentText(restore.point.at)}.`,
      restore?.isFinished === false && 'No record shows that this restore was finished.',
      restore?.isDemoted && 'It was a replacement until `backup --as-production` ran on another cluster.',
      this.lineage.isCopy(clusterId) &&
        (this.lineage.listConnected(clusterId).every((id) => this.#origins.get(id)?.intent)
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

  async #classify(origin: Origin): Promise<ClassifiedOrigin> {
    const { clusterId, formerId, intent } = origin;
    if (intent !== undefined)
      return { ...origin, ...intent, isFinished: intent.isFinished || (await this.#hasRun(origin)) };
    const name = (await this.findName(clusterId)) ?? (formerId && (await this.findName(formerId)));
    const own = { ...(await this.measure(clusterId)), name };
    const source = { ...(await this.measure(origin.source)), name: await this.findName(origin.source) };
    return inferRestore({ origin, own, source, isFinished: await this.#hasAllLogs(origin) }, this.#origins);
  }

  /** A cluster is backed up only once its restore has finished, so a cut with all logs proves that without the last record. */
  async #hasRun({ clusterId, logs, restoredAt }: Origin): Promise<boolean> {
    const search = () => ignorePortError(() => searchCuts(this.points, clusterId, Infinity), 'denied');
    const cut = (await ignoreDrError(search))?.cut;
    if (cut === undefined || cut.at < restoredAt || logs.length === 0) return false;
    const ends = new Map(cut.logs.map(({ logId, end }) => [logId, end]));
    return logs.every(({ logId, end }) => (ends.get(logId) ?? -1n) >= end);
  }

  /** Whether the backups of a restored cluster show every log of its origin. */
  async #hasAllLogs({ clusterId, logs }: Origin): Promise<boolean> {
    const cut = (await ignoreDrError(() => searchCuts(this.points, clusterId, Infinity)))?.cut;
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
