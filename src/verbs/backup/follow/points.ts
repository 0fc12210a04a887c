import { causeOf, DrError, isPortError } from '../../../core/errors.ts';
import type { PointRef, RestorePoints } from '../../../repository/snapshots/restorePoints.ts';
import type { Clock, Reporter } from '../../../system/ports.ts';
import type { PointCreated } from '../../restore-point/results.ts';
import type { Alarms } from './log.ts';
import { type FollowEvent, rest } from './status.ts';

interface KeeperOptions {
  readonly everyMs: number;
  /** So many of the newest stay. */
  readonly keep: number;
  /** Of the others, those that are not older stay too. */
  readonly keepMs: number;
}

interface KeeperDeps {
  readonly points: RestorePoints;
  /** Whose points these are, by `clusterKey`; where it is not configured, the first point tells. */
  readonly cluster?: string;
  readonly clock: Clock;
  readonly reporter: Pick<Reporter, 'warn'>;
  readonly alarms: Alarms;
  readonly emit: (event: FollowEvent) => void;
  readonly make: () => Promise<PointCreated>;
}

/** After a failure it is tried again soon: each try pauses the appends of all logs. */
const RETRY_MS = 60_000;

/** Makes restore points at intervals until it is told to stop, and deletes old ones. */
export class PointKeeper {
  readonly #deps: KeeperDeps;
  readonly #options: KeeperOptions;
  /** Whether it was said that old points stay. */
  #saidThatTheyStay = false;

  constructor(deps: KeeperDeps, options: KeeperOptions) {
    this.#deps = deps;
    this.#options = options;
  }

  /** Resolves after the point in hand. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const { everyMs } = this.#options;
    let due = await this.#firstDue();
    while (!signal.aborted) {
      await rest(clock, Math.max(0, due - clock.now()), signal);
      if (signal.aborted) return;
      due = clock.now() + ((await this.#makeOne(signal)) ? everyMs : Math.min(everyMs, RETRY_MS));
    }
  }

  /** Who is started again does not begin with another point. One of a clock that was ahead says nothing of when. */
  async #firstDue(): Promise<number> {
    const { points, cluster, clock } = this.#deps;
    if (cluster === undefined) return 0;
    const newest = (await points.list(cluster).catch(() => [])).at(-1);
    return newest === undefined || newest.at > clock.now() ? 0 : newest.at + this.#options.everyMs;
  }

  async #makeOne(signal: AbortSignal): Promise<boolean> {
    try {
      const { id, at, pauseMs, tries } = await this.#deps.make();
      this.#deps.alarms.clear(null, 'restorePointFailing');
      this.#deps.emit({ event: 'restorePoint', id, at, pauseMs, tries, deleted: await this.#prune(id) });
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      if (!(error instanceof DrError) && !isPortError(error)) throw error;
      const message = `No restore point was made: ${error.message} It is tried again.`;
      this.#deps.alarms.raise('restorePointFailing', null, message);
      return false;
    }
  }

  /** The new point is good, whatever becomes of the old ones: an account that may not delete is a wise choice. */
  async #prune(newest: string): Promise<string[]> {
    const { points, reporter } = this.#deps;
    const deleted: string[] = [];
    try {
      for (const ref of await this.#old(newest)) {
        await points.remove(ref);
        deleted.push(ref.id);
      }
      this.#saidThatTheyStay = false;
    } catch (error) {
      if (!(error instanceof DrError) && !isPortError(error)) throw error;
      if (!this.#saidThatTheyStay)
        reporter.warn(`Old restore points stay: ${causeOf(error)} New ones are made all the same.`);
      this.#saidThatTheyStay = true;
    }
    return deleted;
  }

  async #old(newest: string): Promise<PointRef[]> {
    const { points, clock } = this.#deps;
    const all = await points.list();
    const cluster = all.find(({ id }) => id === newest)?.cluster;
    const own = all.filter((ref) => ref.cluster === cluster);
    return prunablePoints(own, { ...this.#options, now: clock.now() });
  }
}

/** `refs`: oldest first. One that has a name was made for a reason: it stays until somebody deletes it. Pure. */
export function prunablePoints(
  refs: readonly PointRef[],
  { keep, keepMs, now }: Pick<KeeperOptions, 'keep' | 'keepMs'> & { readonly now: number },
): PointRef[] {
  const unnamed = refs.filter(({ name }) => name === undefined);
  return unnamed.slice(0, Math.max(0, unnamed.length - keep)).filter(({ at }) => at < now - keepMs);
}
