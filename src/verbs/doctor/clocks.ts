import { z } from 'zod';
import type { ClockReading } from '../../system/ports.ts';

/**
 * The protocol does not depend on clocks. Skew still matters, because operators compare logs and snapshots by time, and
 * S3 and certificate checks are strict about it.
 */
const SKEW_MS = 5_000;
/** S3 rejects requests from a client whose clock is off by more than this. */
const REFUSED_MS = 15 * 60_000;

/**
 * Reports clock skew. If all other clocks agree and this machine's differs, this machine's clock is reported as wrong.
 */
export function clockChecks(readings: readonly ClockReading[]): DoctorCheck[] {
  const skewed = readings.filter(({ aheadMs }) => Math.abs(aheadMs) > SKEW_MS);
  if (readings.length === 0) return [];
  if (skewed.length === 0) {
    const detail = `${readings.length} clocks agree with this machine's`;
    return [{ check: 'Clocks', state: 'ok', detail }];
  }
  const all = readings.map(({ aheadMs }) => aheadMs).sort((a, b) => a - b);
  const middle = all[Math.floor(all.length / 2)] ?? 0;
  const isOurs = all.length > 1 && all.every((one) => Math.abs(one - middle) <= SKEW_MS);
  if (isOurs)
    return [{ check: 'Clock of this machine', state: 'warning', detail: oursText(all.length, -middle) }];
  return skewed.map(({ of, aheadMs }) => ({
    check: `Clock of ${of}`,
    state: 'warning',
    detail: `${apart(aheadMs)} this machine's`,
  }));
}

function oursText(count: number, aheadMs: number): string {
  const strict =
    Math.abs(aheadMs) > REFUSED_MS
      ? ' S3 may refuse requests, and certificates may appear expired or not yet valid.'
      : '';
  return `it is ${apart(aheadMs)} all ${count} other clocks; correct it.${strict}`;
}

function apart(aheadMs: number): string {
  const seconds = Math.round(Math.abs(aheadMs) / 1000);
  return `${seconds} s ${aheadMs > 0 ? 'ahead of' : 'behind'}`;
}

export const doctorResultSchema = z.object({
  ok: z.boolean(),
  checks: z.array(
    z.object({
      check: z.string(),
      /** Set for the checks that other checks or the exit code depend on. */
      part: z.enum(['server', 'repository']).exactOptional(),
      /** `failed`: the problem prevents a recovery. `warning`: it will prevent one later, or makes one harder. */
      state: z.enum(['ok', 'warning', 'failed']),
      detail: z.string(),
    }),
  ),
});
export type DoctorResult = z.output<typeof doctorResultSchema>;
export type DoctorCheck = DoctorResult['checks'][number];

export const initResultSchema = z.object({
  file: z.string(),
  cluster: z.object({ id: z.string(), name: z.string() }),
  logServers: z.array(z.object({ id: z.string(), url: z.string(), location: z.string() })),
});
