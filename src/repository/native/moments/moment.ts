import { z } from 'zod';
import { type Span, without } from '../../../core/archive.ts';
import {
  type Frozen,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  pointIdSchema,
  positionSchema,
  spanSchema,
  versionSchema,
} from '../../../core/codec/common.ts';
import { ascending, largest, smallest, sumBy } from '../../../core/compare.ts';
import type { LogId, Position } from '../../../core/ids.ts';

/**
 * The number of a loglet's objects that were set aside when its entries were read. If the number has changed
 * since then, the repository holds other entries at the same positions. Absent means 0.
 */
export const setAsideSchema = z.number().int().min(1).exactOptional();

const layoutSchema = z.strictObject({
  logId: logIdSchema,
  /** The trim point before the moment. */
  from: positionSchema,
  gaps: z.array(spanSchema).exactOptional(),
  chain: z.strictObject({ generation: generationSchema, version: versionSchema }),
  segments: z.array(
    z.strictObject({
      logletId: logletIdSchema,
      index: z.number().int().min(0),
      start: positionSchema,
      setAside: setAsideSchema,
    }),
  ),
});

/** Everything about a log at a moment except its end. Appends do not change it. */
export type LogLayout = Frozen<z.infer<typeof layoutSchema>>;

/** A moment as it is stored: only what differs from the previous moment of its period. */
export const momentChangeSchema = z.strictObject({
  id: pointIdSchema,
  at: z.number().int().min(0),
  pauseMs: z.number().min(0),
  layouts: z.array(layoutSchema),
  ends: z.array(z.strictObject({ logId: logIdSchema, end: positionSchema })),
  /** The logs that may lack entries. Every incomplete moment repeats the whole list. */
  incomplete: z.array(logIdSchema).min(1).exactOptional(),
});
export type MomentChange = Frozen<z.infer<typeof momentChangeSchema>>;

export interface MomentLog {
  readonly layout: LogLayout;
  /** The entries before this position belong to the moment. */
  readonly end: Position;
}

/** A consistent state of all logs except the `incomplete` ones, with every entry that was acknowledged before `at`. */
export interface Moment extends Pick<MomentChange, 'id' | 'at' | 'pauseMs' | 'incomplete'> {
  readonly logs: ReadonlyMap<LogId, MomentLog>;
}

/** Layouts are compared by identity, so a writer should reuse those that have not changed. */
export function diffMoments(previous: Moment | undefined, { logs, ...head }: Moment): MomentChange {
  const layouts: LogLayout[] = [];
  const ends: MomentChange['ends'][number][] = [];
  for (const [logId, { layout, end }] of logs) {
    const before = previous?.logs.get(logId);
    if (before?.layout !== layout) layouts.push(layout);
    if (before?.layout !== layout || before.end !== end) ends.push({ logId, end });
  }
  return { ...head, layouts, ends };
}

/** Returns the last of a period's moments, or `undefined` if there are none. */
export function replayMoments(changes: readonly MomentChange[]): Moment | undefined {
  const layouts = new Map<LogId, LogLayout>();
  const logs = new Map<LogId, MomentLog>();
  for (const change of changes) {
    for (const layout of change.layouts) layouts.set(layout.logId, layout);
    for (const { logId, end } of change.ends) {
      const layout = layouts.get(logId);
      if (layout !== undefined) logs.set(logId, { layout, end });
    }
  }
  const last = changes.at(-1);
  if (last === undefined) return undefined;
  const { id, at, pauseMs, incomplete } = last;
  return { id, at, pauseMs, logs, ...(incomplete && { incomplete }) };
}

/** Returns each layout of these moments with the highest end that it has in any of them. */
export function listLongestLogs(changes: readonly MomentChange[]): MomentLog[] {
  const layouts = new Map<LogId, LogLayout>();
  const ends = new Map<LogLayout, Position>();
  for (const change of changes) {
    for (const layout of change.layouts) layouts.set(layout.logId, layout);
    for (const { logId, end } of change.ends) {
      const layout = layouts.get(logId);
      if (layout !== undefined && end > (ends.get(layout) ?? 0n)) ends.set(layout, end);
    }
  }
  return [...ends].map(([layout, end]) => ({ layout, end }));
}

/** Lists the positions that a moment needs of each loglet. */
export function listNeededSpans({ layout, end }: MomentLog): (LogLayout['segments'][number] & Span)[] {
  const { segments, from, gaps = [] } = layout;
  return segments.flatMap((segment, index) => {
    // An incomplete log may end before its last segment.
    const to = smallest(segments[index + 1]?.start ?? end, end);
    const whole = { from: largest(segment.start, from), to };
    return without(whole, gaps).map((span) => ({ ...segment, ...span }));
  });
}

/**
 * Orders the moments of different followers without a clock. The logs' ends only grow, unless a recovery
 * intervenes, and each recovery raises one of the first two numbers.
 */
export type Rank = readonly [generations: bigint, segments: bigint, entries: bigint];

/** A new segment must outweigh the objects that were set aside in its predecessor. */
const SEGMENT_WEIGHT = 2 ** 20;

export function rankMoment(moment: Pick<Moment, 'logs'> | undefined): Rank {
  const logs = [...(moment?.logs.values() ?? [])];
  const countSegments = ({ layout }: MomentLog): number => {
    const { index = 0, setAside = 0 } = layout.segments.at(-1) ?? {};
    return index * SEGMENT_WEIGHT + setAside;
  };
  return [
    BigInt(sumBy(logs, ({ layout }) => layout.chain.generation.number)),
    BigInt(sumBy(logs, countSegments)),
    logs.reduce((sum, { end }) => sum + end, 0n),
  ];
}

export function compareRanks(a: Rank, b: Rank): number {
  return ascending(a[0], b[0]) || ascending(a[1], b[1]) || ascending(a[2], b[2]);
}
