import { z } from 'zod';
import type { Output } from '../../cli/app.ts';
import type { Frozen } from '../../core/codec/common.ts';
import { usageError } from '../../core/errors.ts';
import { formatTime } from '../../core/moment.ts';
import { formatPeriod, listPeriods, type PeriodName } from '../../core/restate/objects/deploymentPeriods.ts';
import { type DamageCriteria, mayBeDamage } from '../../core/restate/objects/stateRepair.ts';
import type { Changes } from '../../engines/restate/history/changes.ts';

/** Resolves `--deployment ID` and `--deployment ID@PERIOD`, for `history diff` and `restore --service`. */

/** The criteria as the operator typed them, before the records have shown which periods exist. */
export interface TypedCriteria extends DamageCriteria {
  readonly periodNames?: readonly PeriodName[];
}

export const listedPeriodSchema = z.strictObject({
  deployment: z.string(),
  /** The value of `--deployment` that chooses this period. */
  name: z.string(),
  /** Its start, or the start of the search if that is later. */
  since: z.number().int().min(0),
  address: z.string(),
  /** The number of selected objects that it may have written to. */
  objects: z.number().int().min(0),
  isChosen: z.boolean(),
});
export type ListedPeriod = Frozen<z.infer<typeof listedPeriodSchema>>;

/** An id that is also given with a period means only that period, so that a playbook can add the choice. */
export function parseDeployments(
  values: readonly string[],
): Pick<TypedCriteria, 'deployments' | 'periodNames'> {
  const parsed = values.map((value) => {
    const [, deployment, versions] = /^([^@]*)(?:@(\d+(?:,\d+)*))?$/.exec(value) ?? [];
    if (deployment !== undefined) return { deployment, versions: versions?.split(',').map(Number) ?? [] };
    throw usageError(
      `--deployment takes an id, or an id with periods such as ID@3 or ID@3,5, not ${JSON.stringify(value)}.`,
    );
  });
  return {
    deployments: [...new Set(parsed.map(({ deployment }) => deployment))],
    periodNames: parsed.flatMap(({ deployment, versions }) =>
      versions.map((version) => ({ deployment, version })),
    ),
  };
}

export interface ResolvedPeriods {
  readonly criteria: DamageCriteria;
  /** The periods of each given deployment that has several. */
  readonly periods: readonly ListedPeriod[];
}

/** Throws `E_USAGE` if the operator named a period that the records do not show. */
export function resolvePeriods(
  { periodNames = [], ...criteria }: TypedCriteria,
  { registry = [], replayed }: Pick<Changes, 'registry' | 'replayed'>,
): ResolvedPeriods {
  const { deployments, until = Infinity } = criteria;
  const byDeployment = deployments.map((id) => listPeriods(registry, id).filter(({ at }) => at <= until));
  const all = byDeployment.flat();
  const chosen = periodNames.map(formatPeriod).map((name) => {
    const period = all.find((one) => formatPeriod(one) === name);
    if (period !== undefined) return period;
    const known = all.map((one) => `${formatPeriod(one)} since ${formatTime(one.at)}`).join(', ');
    throw usageError(
      `The records in this range of time show no period ${name}. They show ${known || 'none'}.`,
    );
  });
  const periods = byDeployment
    .filter((own) => own.length > 1)
    .flat()
    .map((period) => {
      const { deployment, at: since, address } = period;
      const own = { ...criteria, deployments: [deployment], periods: [period] };
      const written = [...replayed.values()].filter(({ changes }) =>
        changes.some((one) => mayBeDamage(one, own)),
      );
      const isChosen = chosen.includes(period);
      return { deployment, name: formatPeriod(period), since, address, objects: written.length, isChosen };
    });
  return { criteria: { ...criteria, periods: chosen }, periods };
}

/** Lists the deployments of which the operator has yet to choose a period. */
export function listUndecided(periods: readonly ListedPeriod[]): string[] {
  const decided = new Set(periods.filter(({ isChosen }) => isChosen).map(({ deployment }) => deployment));
  return [...new Set(periods.map(({ deployment }) => deployment))].filter((id) => !decided.has(id));
}

export function formatPeriods(periods: readonly ListedPeriod[], out: Pick<Output, 'table'>): string {
  return out.table(
    ['PERIOD', 'SINCE', 'OBJECTS', 'ADDRESS'],
    periods.map(({ name, since, objects, address, isChosen }) => [
      isChosen ? `${name} (chosen)` : name,
      formatTime(since),
      String(objects),
      address,
    ]),
  );
}
