import { attempt, isPortError } from '../../../core/errors.ts';
import { MERGE_LIMITS } from '../../../core/native/merging.ts';
import type { Clock, Reporter } from '../../../system/ports.ts';
import type { ArchiveLocation } from '../location.ts';
import { isEmpty, readCatalogue, writeCatalogue } from './store.ts';
import { type DataSurvey, type SurveyLimits, surveyData } from './surveyData.ts';
import { type PeriodLimits, surveyPeriods } from './surveyPeriods.ts';

export type CatalogueLimits = SurveyLimits & PeriodLimits;

export const CATALOGUE_LIMITS: CatalogueLimits = {
  ...MERGE_LIMITS,
  pageKeys: 500,
  idLength: 5,
  mostNewPages: 100,
};

interface RefreshOptions {
  readonly now: number;
  readonly limits?: CatalogueLimits;
  /** Whether to read the indexes again that the previous catalogue describes. */
  readonly rereadsIndexes?: boolean;
  readonly signal?: AbortSignal;
}

/**
 * Lists the whole archive, and stores its catalogue. That is a single write, so an interruption leaves nothing to
 * repair. A small archive gets no catalogue.
 */
export async function refreshCatalogue(
  location: ArchiveLocation,
  { now, limits = CATALOGUE_LIMITS, rereadsIndexes = false, signal }: RefreshOptions,
): Promise<DataSurvey> {
  const previous = await readCatalogue(location);
  const survey = await surveyData(location, limits, signal);
  const known = rereadsIndexes ? [] : (previous?.catalogue?.periods ?? []);
  const periods = await surveyPeriods(location, known, limits, signal);
  const catalogue = {
    repository: location.repository.url,
    listedAt: Math.floor(now),
    loglets: survey.loglets,
    periods,
  };
  const wasEmpty =
    previous === undefined || (previous.catalogue !== undefined && isEmpty(previous.catalogue));
  if (!wasEmpty || !isEmpty(catalogue)) await writeCatalogue(location, catalogue, previous);
  return survey;
}

/** Like `refreshCatalogue`, for a command that must also work with an account that may only read. Returns false if it fails. */
export async function renewCatalogue(
  { clock, reporter }: { readonly clock: Clock; readonly reporter: Reporter },
  location: ArchiveLocation,
  rereadsIndexes: boolean,
): Promise<boolean> {
  const result = await attempt(() => refreshCatalogue(location, { now: clock.now(), rereadsIndexes }));
  if (isPortError(result))
    reporter.note(
      `The catalogue was not renewed, so \`assess\` may not know this result yet: ${result.message}`,
    );
  return !isPortError(result);
}
