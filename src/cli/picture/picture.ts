import { without } from '../../core/archive.ts';
import { largest } from '../../core/compare.ts';
import type { Interval, Position } from '../../core/ids.ts';

/**
 * What a part of a picture stands for, with the words that its legend uses. If two parts share a spot, the
 * later mark in this table is drawn, so that a small loss is never hidden by the intact entries around it.
 */
export const MARKS = {
  copy: 'copy',
  backedUp: 'backed up',
  unavailableCopy: 'copy not available',
  unknown: 'unknown',
  unreadable: 'only on unavailable copies',
  lost: 'lost',
} as const;

export type Mark = keyof typeof MARKS;

/** A part without an end continues past the last known position. */
export interface Part extends Interval {
  readonly mark: Mark;
}

export interface Row {
  readonly label: string;
  readonly parts: readonly Part[];
}

export interface PictureSegment {
  readonly index: number;
  readonly start: Position;
  readonly end?: Position | null | undefined;
  readonly nodeset: readonly string[];
  /** The reachable servers that have a copy. */
  readonly holders: readonly string[];
}

/** The facts about one log that a picture shows. */
export interface ChainFacts {
  readonly segments: readonly PictureSegment[];
  readonly trimPoint: Position;
  readonly tail: Position | undefined;
  readonly isWritable: boolean;
  readonly lost: readonly Interval[];
  /**
   * Positions that only unavailable copies can hold. An interval without an end may hold no entries at all.
   */
  readonly possiblyLost: readonly Interval[];
  readonly backup?: { readonly label: string; readonly upTo: Position } | undefined;
}

/** A log on a linear scale of positions. The terminal and the HTML report draw the same picture. */
export interface Picture {
  readonly from: Position;
  /** The highest known position. It is the tail only if `isTailKnown` is set. */
  readonly to: Position;
  readonly isTailKnown: boolean;
  readonly isWritable: boolean;
  readonly segments: readonly Pick<PictureSegment, 'index' | 'start'>[];
  readonly rows: readonly Row[];
}

/** Returns `undefined` if no segment of the log is known. */
export function chainPicture(facts: ChainFacts): Picture | undefined {
  const { trimPoint, tail, backup } = facts;
  const segments = facts.segments.filter(
    ({ end }, index, all) => index === all.length - 1 || (end ?? trimPoint + 1n) > trimPoint,
  );
  const [first] = segments;
  const last = segments.at(-1);
  if (first === undefined || last === undefined) return undefined;
  const losses: Part[] = [
    ...facts.lost.map((interval): Part => ({ ...interval, mark: 'lost' })),
    ...facts.possiblyLost.map(
      (interval): Part => ({ ...interval, mark: interval.to === undefined ? 'unknown' : 'unreadable' }),
    ),
  ];
  const from = largest(first.start, trimPoint);
  const ends = [tail ?? from, last.end ?? last.start, ...losses.map((part) => part.to ?? part.from)];
  const rows = serverRows(segments, losses);
  if (backup !== undefined && backup.upTo > from)
    rows.push({ label: backup.label, parts: [{ from, to: backup.upTo, mark: 'backedUp' }] });
  if (losses.length > 0) rows.push({ label: 'missing', parts: losses });
  return {
    from,
    to: ends.reduce(largest, from),
    isTailKnown: tail !== undefined && !losses.some(({ to }) => to === undefined),
    isWritable: facts.isWritable,
    segments,
    rows,
  };
}

/** One row for each server that has or should have a copy. Adjacent parts with the same mark are merged. */
function serverRows(segments: readonly PictureSegment[], losses: readonly Part[]): Row[] {
  const gaps = losses.flatMap(({ from, to }) => (to === undefined ? [] : [{ from, to }]));
  const rows = new Map<string, Part[]>();
  for (const { start, end, nodeset, holders } of segments)
    for (const server of new Set([...nodeset, ...holders])) {
      const parts = rows.get(server) ?? [];
      rows.set(server, parts);
      const whole: Interval = { from: start, ...(typeof end === 'bigint' && { to: end }) };
      if (!holders.includes(server)) extend(parts, { ...whole, mark: 'unavailableCopy' });
      // A reachable server cannot hold the positions that are missing everywhere.
      else for (const piece of remaining(whole, gaps)) extend(parts, { ...piece, mark: 'copy' });
    }
  return [...rows]
    .sort(([one], [other]) => one.localeCompare(other, 'en', { numeric: true }))
    .map(([label, parts]) => ({ label, parts }));
}

const OPEN_END = 1n << 64n;

function remaining({ from, to = OPEN_END }: Interval, gaps: readonly Required<Interval>[]): Interval[] {
  return without({ from, to }, gaps).map((piece) => (piece.to === OPEN_END ? { from: piece.from } : piece));
}

function extend(parts: Part[], part: Part): void {
  const previous = parts.at(-1);
  if (previous?.mark === part.mark && previous.to === part.from)
    parts[parts.length - 1] = { ...part, from: previous.from };
  else parts.push(part);
}

/** The place of a position on the picture's scale, from 0 to 1. */
export function fractionOf({ from, to }: Picture, position: Position): number {
  if (position <= from) return 0;
  return position >= to ? 1 : Number(position - from) / Number(to - from);
}

/** The marks that occur in a picture, in the order of the legend. */
export function marksIn({ rows }: Pick<Picture, 'rows'>): Mark[] {
  const used = new Set(rows.flatMap(({ parts }) => parts.map(({ mark }) => mark)));
  return (Object.keys(MARKS) as Mark[]).filter((mark) => used.has(mark));
}
