import { z } from 'zod';
import type { Frozen } from '../../codec/common.ts';
import { sumBy } from '../../compare.ts';
import { durationText } from '../../text.ts';

/** The time of a restore from the repository is the sum of these parts. */
export const RESTORE_PARTS = ['fixed', 'snapshots', 'records'] as const;
export type RestorePart = (typeof RESTORE_PARTS)[number];

export interface RestoreRates {
  readonly fixedMs: number;
  readonly bytesPerSecond: number;
  readonly recordsPerSecond: number;
}

/** These apply to each part that no restore of the cluster has measured. */
export const BUILT_IN_RATES: RestoreRates = {
  fixedMs: 10_000,
  bytesPerSecond: 100_000_000,
  recordsPerSecond: 20_000,
};

export interface RestoreSize {
  readonly snapshotBytes: number;
  /** The records after the snapshots. */
  readonly records: number;
}

/** Below these sizes, the variation of the fixed part hides the rate. */
const MEASURABLE: RestoreSize = { snapshotBytes: 200_000_000, records: 50_000 };
/** A restore measures a rate only if that part makes up at least this share of it. */
const LEAST_SHARE = 0.25;
const FIT_ROUNDS = 50;

export const restoreMeasurementSchema = z.object({
  source: z.enum(['restore', 'test']),
  /** By the clock of the machine that restored. No estimate depends on it. */
  at: z.number().int().min(0),
  /** From the start of planning until every partition answered, without the wait for a confirmation. */
  durationMs: z.number().int().min(1),
  snapshotBytes: z.number().int().min(0),
  records: z.number().int().min(0),
});
export type RestoreMeasurement = Frozen<z.infer<typeof restoreMeasurementSchema>>;

export interface FittedRates {
  readonly rates: RestoreRates;
  /** The other parts have the built-in rates. */
  readonly measured: readonly RestorePart[];
}

function splitTime(rates: RestoreRates, size: RestoreSize): Record<RestorePart, number> {
  return {
    fixed: rates.fixedMs,
    snapshots: (1_000 * size.snapshotBytes) / rates.bytesPerSecond,
    records: (1_000 * size.records) / rates.recordsPerSecond,
  };
}

export function estimateRestoreMs(rates: RestoreRates, size: RestoreSize): number {
  const { fixed, snapshots, records } = splitTime(rates, size);
  return Math.round(fixed + snapshots + records);
}

/** The parts that a restore of this size can measure. The main one comes first. */
export function listMeasurableParts(size: RestoreSize): [RestorePart, ...RestorePart[]] {
  const weights = {
    snapshots: size.snapshotBytes / MEASURABLE.snapshotBytes,
    records: size.records / MEASURABLE.records,
  };
  const least = Math.max(1, LEAST_SHARE * (weights.snapshots + weights.records));
  const [main, ...others] = (['snapshots', 'records'] as const)
    .filter((part) => weights[part] >= least)
    .sort((a, b) => weights[b] - weights[a]);
  return [main ?? 'fixed', ...others];
}

/**
 * Finds the rates that reproduce these restores, each of which must have a different main part. The steps of
 * a restore overlap, so only its total time is used: each restore in turn scales its own parts to the time
 * that the other parts leave unexplained (Gauss-Seidel iteration).
 */
export function fitRates(measurements: readonly RestoreMeasurement[]): FittedRates {
  const mains = measurements.map((one) => listMeasurableParts(one)[0]);
  const factors = new Map<RestorePart, number>();
  const factor = (part: RestorePart): number => factors.get(part) ?? 1;
  for (let round = 0; round < FIT_ROUNDS; round += 1)
    for (const one of measurements) {
      const own = listMeasurableParts(one).filter((part, index) => index === 0 || !mains.includes(part));
      const builtIn = splitTime(BUILT_IN_RATES, one);
      const otherMs = sumBy(RESTORE_PARTS, (part) => (own.includes(part) ? 0 : builtIn[part] * factor(part)));
      const ownMs = one.durationMs - otherMs;
      const scale = ownMs / sumBy(own, (part) => builtIn[part]);
      for (const part of own)
        if (ownMs >= LEAST_SHARE * one.durationMs) factors.set(part, scale);
        else factors.delete(part);
    }
  return {
    rates: {
      fixedMs: BUILT_IN_RATES.fixedMs * factor('fixed'),
      bytesPerSecond: BUILT_IN_RATES.bytesPerSecond / factor('snapshots'),
      recordsPerSecond: BUILT_IN_RATES.recordsPerSecond / factor('records'),
    },
    measured: RESTORE_PARTS.filter((part) => factors.has(part)),
  };
}

const PART_NAMES = { fixed: 'the start-up', snapshots: 'snapshots', records: 'records' } as const;

export function describeRates(measured: readonly RestorePart[]): string {
  const assumed = RESTORE_PARTS.filter((part) => !measured.includes(part)).map((part) => PART_NAMES[part]);
  if (assumed.length === 0) return 'The estimate uses measured rates.';
  const scope = measured.length === 0 ? '' : ` for ${assumed.join(' and for ')}`;
  return `The estimate uses built-in rates${scope}, which were not measured here.`;
}

export interface RestoreEstimate extends Pick<FittedRates, 'measured'> {
  readonly expectedMs: number;
  /** The time with snapshots of the same size and no records. `null` if the base has no snapshots. */
  readonly freshBaseMs: number | null;
}

export function describeMissedObjective(estimate: RestoreEstimate, objectiveMs: number): string {
  return (
    `A restore is expected to take ${durationText(estimate.expectedMs)}, but the recovery time objective ` +
    `is ${durationText(objectiveMs)}. ${describeRates(estimate.measured)} ${advise(estimate, objectiveMs)}`
  );
}

function advise({ freshBaseMs }: RestoreEstimate, objectiveMs: number): string {
  if (freshBaseMs === null)
    return 'The base has no snapshots, so a restore replays every record. Set `partitionSnapshots`.';
  const needs = `need ${durationText(freshBaseMs)}`;
  return freshBaseMs >= objectiveMs
    ? `Even a new base would ${needs}. Raise \`recoveryTimeObjective\`, or run a warm standby.`
    : `A new base would ${needs}. A follower that was started with this objective takes one.`;
}
