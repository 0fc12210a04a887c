import { causeOf, ignorePortError, isFailure } from '../../../core/errors.ts';
import { DAY_MS } from '../../../core/quantities.ts';
import type { PointRef, RestorePoints } from '../../../repository/restorePoints.ts';
import { extendByGaps, findRetentionClock } from '../../../repository/retentionPolicy.ts';
import { rest } from '../../../system/retry.ts';
import { runTask, type TaskContext } from './loop.ts';
import type { FollowEvent } from './status.ts';

export type PointMaker = () => Promise<
  Omit<Extract<FollowEvent, { event: 'restorePoint' }>, 'event' | 'deleted'>
>;

interface KeeperOptions {
  readonly everyMs: number;
  /** The newest `keep` points are kept. Other points are also kept until they are older than `keepMs`. */
  readonly limits: (cluster: string) => Promise<Limits>;
}

interface PointKeeperOptions extends TaskContext {
  readonly points: RestorePoints;
  /**
   * The `clusterKey` of the cluster. If it is not configured, it is taken from the first point that is
   * created.
   */
  readonly cluster?: string | undefined;
  readonly make: PointMaker;
  /** Deletes the data that only deleted points of this cluster needed. */
  readonly pruneData?: ((cluster: string) => Promise<unknown>) | undefined;
}

/** The delay before a retry. It is not shorter, because each try pauses the appends of all logs. */
const RETRY_MS = 60_000;

/** Makes restore points at intervals until it is told to stop, and deletes old ones. */
export class PointKeeper {
  readonly #deps: PointKeeperOptions;
  readonly #options: KeeperOptions;
  /** Whether the warning that old points cannot be deleted has been printed. */
  #saidThatTheyStay = false;
  #newest: Pick<PointRef, 'id' | 'at'> | undefined;
  #wake = new AbortController();

  constructor(deps: PointKeeperOptions, options: KeeperOptions) {
    this.#deps = deps;
    this.#options = options;
  }

  /** The newest point that this follower created. */
  get newest(): Pick<PointRef, 'id' | 'at'> | undefined {
    return this.#newest;
  }

  /** Creates the next point at once. */
  request(): void {
    this.#wake.abort();
  }

  /** When told to stop, resolves after the point that is being created. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, cluster, alarms } = this.#deps;
    const { everyMs, limits } = this.#options;
    // The options are stored at once, because the first point may be hours away. A failure is reported by the
    // first prune.
    if (cluster !== undefined) await ignorePortError(() => limits(cluster));
    const due = await this.#firstDue();
    signal.addEventListener('abort', () => this.#wake.abort(), { once: true });
    const pause = async (ms: number): Promise<void> => {
      await rest(clock, ms, this.#wake.signal);
      this.#wake = new AbortController();
    };
    if (!signal.aborted) await pause(Math.max(0, due - clock.now()));
    await runTask(clock, signal, {
      round: () => this.#makeOne().then(() => everyMs),
      failed: (error) => {
        alarms.raise(
          'restorePointFailing',
          null,
          `No restore point was created: ${causeOf(error)} Retrying.`,
        );
        return Math.min(everyMs, RETRY_MS);
      },
      pause,
    });
  }

  /**
   * After a restart, continues the schedule from the newest point. A point dated in the future came from a
   * clock that was ahead, and is ignored.
   */
  async #firstDue(): Promise<number> {
    const { points, cluster, clock } = this.#deps;
    if (cluster === undefined) return 0;
    const newest = (await points.list(cluster).catch(() => [])).at(-1);
    return newest === undefined || newest.at > clock.now() ? 0 : newest.at + this.#options.everyMs;
  }

  async #makeOne(): Promise<void> {
    const { id, at, pauseMs, tries } = await this.#deps.make();
    this.#newest = { id, at };
    this.#deps.alarms.clear(null, 'restorePointFailing');
    this.#deps.emit({ event: 'restorePoint', id, at, pauseMs, tries, deleted: await this.#prune(id) });
  }

  /**
   * A failure to delete old points only causes a warning: the new point is valid, and an account without
   * permission to delete is a sensible setup.
   */
  async #prune(newest: string): Promise<string[]> {
    const { points, reporter } = this.#deps;
    const deleted: string[] = [];
    try {
      const all = await points.list();
      const cluster = all.find(({ id }) => id === newest)?.cluster;
      if (cluster === undefined) return [];
      const old = await this.#old(all, cluster);
      for (const ref of old) {
        await points.remove(ref);
        deleted.push(ref.id);
      }
      if (old.length > 0) await this.#deps.pruneData?.(cluster);
      this.#saidThatTheyStay = false;
    } catch (error) {
      if (!isFailure(error)) throw error;
      if (!this.#saidThatTheyStay)
        reporter.warn(`Cannot delete old restore points: ${causeOf(error)} New ones are still created.`);
      this.#saidThatTheyStay = true;
    }
    return deleted;
  }

  async #old(all: readonly PointRef[], cluster: string): Promise<PointRef[]> {
    const { points, clock } = this.#deps;
    const limits = await this.#options.limits(cluster);
    const own = all.filter((ref) => limits.clusters.includes(ref.cluster));
    const now = await findRetentionClock(points.repository, own, clock.now());
    const times = own.map(({ at }) => ({ from: at, until: at }));
    const longestGapMs = Math.max(DAY_MS, this.#options.everyMs);
    const keepMs = extendByGaps(times, { now: clock.now(), keepMs: limits.keepMs }, longestGapMs);
    return prunablePoints(own, { ...limits, keepMs, now });
  }
}

/**
 * `refs` must be sorted oldest first. A named point was created deliberately, so it is never pruned. Pure.
 */
export function prunablePoints(
  refs: readonly PointRef[],
  { keep, keepMs, now }: Pick<Limits, 'keep' | 'keepMs'> & { readonly now: number },
): PointRef[] {
  const unnamed = refs.filter(({ name }) => name === undefined);
  // A restore to the start of the retention selects the newest point before it.
  const lastBefore = keepMs > 0 ? refs.findLast(({ at }) => at <= now - keepMs) : undefined;
  const surplus = unnamed.slice(0, Math.max(0, unnamed.length - keep));
  return surplus.filter((ref) => ref.at < now - keepMs && ref !== lastBefore);
}

/** A limit is `Infinity` if it is unknown, so that nothing is deleted. */
export interface Limits {
  readonly keep: number;
  readonly keepMs: number;
  /** The clusters whose restore points count, as `clusterKey` names them. */
  readonly clusters: readonly string[];
}
