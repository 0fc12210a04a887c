import { causeOf, ignorePortError } from '../../../core/errors.ts';
import { reportDamage } from '../../../repository/checks/reportDamage.ts';
import {
  CATALOGUE_LIMITS,
  type CatalogueLimits,
  refreshCatalogue,
} from '../../../repository/native/catalogue/refresh.ts';
import { readCatalogue } from '../../../repository/native/catalogue/store.ts';
import type { DataSurvey } from '../../../repository/native/catalogue/surveyData.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { mergeObjects } from '../../../repository/native/data/merge.ts';
import type { ArchiveClock } from '../../../repository/native/moments/archiveClock.ts';
import type { Clock, Reporter } from '../../../system/ports.ts';
import { runTask } from '../../common/follow/loop.ts';
import { deleteSuperseded, GRACE_MS } from '../backup/pruneData.ts';

export interface UpkeepOptions {
  /** Without it, the interval is 15 minutes, or longer if the listing needs many requests. */
  readonly everyMs?: number | undefined;
  readonly graceMs?: number;
  readonly limits?: CatalogueLimits;
}

interface UpkeepDeps {
  readonly archive: LogArchive;
  readonly cluster: { readonly clock: Clock; readonly reporter: Reporter };
  readonly clock: Pick<ArchiveClock, 'now' | 'steady' | 'isChecked'>;
}

const EVERY_MS = 15 * 60_000;
/** This allows one request a second. */
const MS_PER_KEY = 1;
const START_MS = 1_000;
const RETRY_MS = 60_000;

/** Keeps an old archive cheap to use: it renews the catalogue, merges small objects, and deletes the merged ones. */
export class Upkeep {
  readonly #deps: UpkeepDeps;
  readonly #options: UpkeepOptions;
  #deletedAt = Number.NEGATIVE_INFINITY;

  constructor(deps: UpkeepDeps, options: UpkeepOptions = {}) {
    this.#deps = deps;
    this.#options = options;
  }

  run(signal: AbortSignal): Promise<void> {
    const { clock, cluster } = this.#deps;
    const { everyMs = EVERY_MS } = this.#options;
    let isFirst = true;
    return runTask(clock.steady, signal, {
      round: async () => {
        if (!clock.isChecked) return Math.min(START_MS, everyMs);
        const waitMs = isFirst ? await this.#timeUntilDue(everyMs) : 0;
        isFirst = false;
        return waitMs > 0 ? waitMs : await this.runRound(signal);
      },
      failed: (error, failures) => {
        if (failures === 1)
          cluster.reporter.warn(
            `Cannot list and merge the archive's older objects: ${causeOf(error)} Archiving continues.`,
          );
        return Math.min(everyMs, failures * RETRY_MS);
      },
    });
  }

  /** Returns the time until the next round. */
  async runRound(signal: AbortSignal): Promise<number> {
    const { archive, clock } = this.#deps;
    const { limits = CATALOGUE_LIMITS } = this.#options;
    const survey = await refreshCatalogue(archive, { now: clock.now(), limits, signal });
    const { everyMs = Math.max(EVERY_MS, survey.keys * MS_PER_KEY) } = this.#options;
    const dueAt = clock.steady.now() + everyMs;
    await this.#merge(survey, dueAt, signal);
    await this.#delete(survey, signal);
    return dueAt - clock.steady.now();
  }

  /** A follower that is restarted often should not list everything each time. */
  async #timeUntilDue(everyMs: number): Promise<number> {
    const { catalogue } = (await readCatalogue(this.#deps.archive)) ?? {};
    return catalogue === undefined ? 0 : everyMs - Math.abs(this.#deps.clock.now() - catalogue.listedAt);
  }

  /** A backlog of merges is spread over several rounds, so that the catalogue stays current. */
  async #merge({ merges }: DataSurvey, until: number, signal: AbortSignal): Promise<void> {
    const { archive, cluster, clock } = this.#deps;
    for (const span of merges) {
      const result = await mergeObjects(archive, span, signal);
      if (result.outcome === 'damaged')
        await reportDamage(cluster, archive, new Map([[result.key, result.problem]]));
      if (clock.steady.now() >= until) return;
    }
  }

  /** Under Object Lock, and for an account that may not delete, this is left to `backups prune`. */
  async #delete({ logsWithSurplus }: DataSurvey, signal: AbortSignal): Promise<void> {
    const { archive, clock } = this.#deps;
    const { graceMs = GRACE_MS } = this.#options;
    if (archive.repository.locks !== undefined || logsWithSurplus.length === 0) return;
    if (clock.steady.now() - this.#deletedAt < graceMs) return;
    this.#deletedAt = clock.steady.now();
    const storedBefore = clock.now() - graceMs;
    await ignorePortError(
      () => deleteSuperseded(archive, logsWithSurplus, { storedBefore, signal }),
      'denied',
    );
  }
}
