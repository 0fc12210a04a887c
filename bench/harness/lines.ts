import type { Line } from './benchmark.ts';
import type { Measured } from './measure.ts';

/** A figure whose median must not exceed `limit`, which has the figure's unit. */
export function atMost(what: string, ours: Measured, limit: number): Line {
  const says = `≤ ${limit.toLocaleString('en')} ${ours.unit}`;
  return { what, ours, goal: { says, met: ours.median <= limit } };
}

export function atLeast(what: string, ours: Measured, limit: number): Line {
  const says = `≥ ${limit.toLocaleString('en')} ${ours.unit}`;
  return { what, ours, goal: { says, met: ours.median >= limit } };
}

/** A figure beside that of a peer. `limit` applies to the ratio of their medians. */
export function compare(
  what: string,
  ours: Measured,
  [name, measured]: readonly [name: string, measured: Measured],
  limit?: { readonly most: number } | { readonly least: number },
): Line {
  const ratio = ours.median / measured.median;
  const line = { what, ours, peer: { name, measured }, ratio };
  if (limit === undefined) return line;
  return 'most' in limit
    ? { ...line, goal: { says: `≤ ${limit.most} ×`, met: ratio <= limit.most } }
    : { ...line, goal: { says: `≥ ${limit.least} ×`, met: ratio >= limit.least } };
}

export function asDetail(line: Line): Line {
  return { ...line, isDetail: true };
}
