import { ignorePortError } from '../../core/errors.ts';
import { inflect, plural } from '../../core/text.ts';
import { type ClockReading, MAX_SKEW_MS } from '../../system/ports.ts';
import type { RestateContext } from '../restate/context.ts';
import { type DoctorCheck, passed, warned } from './result.ts';

/** S3 rejects requests from a client whose clock is off by more than this. */
const REFUSED_MS = 15 * 60_000;

/**
 * Reports clock skew. If all other clocks agree and this machine's differs, this machine's clock is reported
 * as wrong. The protocol does not depend on this machine's clock, but operators choose a moment by it, and S3
 * and certificate checks are strict about it.
 */
export function clockChecks(readings: readonly ClockReading[]): DoctorCheck[] {
  const skewed = readings.filter(({ aheadMs }) => Math.abs(aheadMs) > MAX_SKEW_MS);
  if (readings.length === 0) return [];
  if (skewed.length === 0)
    return [
      passed(
        'Clocks',
        `${plural(readings.length, 'clock')} ${inflect(readings.length, 'agrees', 'agree')} with this machine's`,
      ),
    ];
  const all = readings.map(({ aheadMs }) => aheadMs).sort((a, b) => a - b);
  const middle = all[Math.floor(all.length / 2)] ?? 0;
  const isOurs = all.length > 1 && all.every((one) => Math.abs(one - middle) <= MAX_SKEW_MS);
  if (isOurs) return [warned('Clock of this machine', oursText(all.length, -middle))];
  return skewed.map(({ of, aheadMs }) => warned(`Clock of ${of}`, `${apart(aheadMs)} this machine's`));
}

/**
 * Reads the clocks of the Restate nodes at these addresses. Only nodes with the admin role report their time.
 */
export async function readNodeClocks(
  { cluster, clock }: RestateContext,
  addresses: readonly string[],
): Promise<ClockReading[]> {
  const readings = addresses.map(async (address) => {
    const asked = clock.now();
    const at = await ignorePortError(() => cluster.readTime(address));
    // The node read its clock at some time during the call, so a slow reply is not evidence of skew.
    return at === undefined
      ? []
      : [{ of: `node ${address}`, aheadMs: at - Math.min(Math.max(at, asked), clock.now()) }];
  });
  return (await Promise.all(readings)).flat();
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
