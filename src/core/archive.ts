import type { z } from 'zod';
import type { Frozen } from './codec/common.ts';
import type { segmentSchema } from './codec/shapes.ts';
import { ascending } from './compare.ts';
import type { LogId, LogletId, Position } from './ids.ts';

/** Positions [from, to). */
export interface Span {
  readonly from: Position;
  readonly to: Position;
}

/** The repository location from which the entries of an ended segment are read in place. */
export type ArchiveRef = NonNullable<Frozen<z.infer<typeof segmentSchema>>['archive']>;

/**
 * An immutable object with the entries of one loglet at consecutive positions. Its size and digest are
 * those of the uncompressed form.
 */
export interface DataObject extends Span {
  readonly sizeBytes: number;
  readonly sha256: string;
}

/**
 * An object ends after the entry that reaches this size, so two writers of the same entries produce identical
 * bytes.
 */
export const OBJECT_BYTES = 8 * 1024 * 1024;

export interface Coverage {
  /** The fewest objects that cover every available position, in ascending order. */
  readonly used: readonly DataObject[];
  readonly gaps: readonly Span[];
}

/**
 * Computes which parts of a span the objects cover. Objects may overlap, because all copies of an entry are
 * identical.
 */
export function coverageOf(objects: readonly DataObject[], { from, to }: Span): Coverage {
  const sorted = [...objects].sort(byPlace);
  const used: DataObject[] = [];
  const gaps: Span[] = [];
  let next = from;
  let index = 0;
  while (next < to) {
    let best: DataObject | undefined;
    for (let one = sorted[index]; one !== undefined && one.from <= next; one = sorted[index]) {
      if (one.to > next && (best === undefined || one.to > best.to)) best = one;
      index += 1;
    }
    if (best !== undefined) {
      used.push(best);
      next = best.to;
      continue;
    }
    const start = sorted[index]?.from ?? to;
    gaps.push({ from: next, to: start < to ? start : to });
    next = start;
  }
  return { used, gaps };
}

/**
 * Like `coverageOf`, for several ascending spans. One object may hold the end of one span and the start of
 * the next.
 */
export function coverageOfAll(objects: readonly DataObject[], spans: readonly Span[]): Coverage {
  const each = spans.map((span) => coverageOf(objects, span));
  return {
    used: [...new Set(each.flatMap(({ used }) => used))],
    gaps: each.flatMap(({ gaps }) => gaps),
  };
}

/**
 * Orders by start, then longest first. The digest breaks ties, so that every reader chooses the same object.
 */
export function byPlace(a: DataObject, b: DataObject): number {
  return ascending(a.from, b.from) || ascending(b.to, a.to) || ascending(a.sha256, b.sha256);
}

/** Returns the parts of a span that none of `spans` covers. */
export function without({ from, to }: Span, spans: readonly Span[]): Span[] {
  const left: Span[] = [];
  let next = from;
  for (const one of [...spans].sort((a, b) => ascending(a.from, b.from))) {
    if (one.to <= next) continue;
    if (one.from >= to) break;
    if (one.from > next) left.push({ from: next, to: one.from });
    next = one.to;
  }
  if (next < to) left.push({ from: next, to });
  return left;
}

/** Returns the parts of a span that `spans` cover, with adjacent parts merged. */
export function within(span: Span, spans: readonly Span[]): Span[] {
  return without(span, without(span, spans));
}

/** Sorts the spans and merges those that touch or overlap. */
export function union(spans: readonly Span[]): Span[] {
  const to = spans.reduce((most, span) => (span.to > most ? span.to : most), 0n);
  return within({ from: 0n, to }, spans);
}

export function spanAt(position: Position): Span {
  return { from: position, to: position + 1n };
}

export function holds(spans: readonly Span[], position: Position): boolean {
  return spans.some(({ from, to }) => position >= from && position < to);
}

export function positionsIn(spans: readonly Span[]): bigint {
  return spans.reduce((sum, { from, to }) => sum + to - from, 0n);
}

/**
 * Committed entries of a segment that only the repository holds, because the log has assigned their positions
 * again.
 */
export interface DisplacedEntries extends Span {
  readonly logId: LogId;
  readonly logletId: LogletId;
  readonly index: number;
}

/** If the name of an unusable object is unknown, `key` is its folder, whose other objects may be intact. */
export function describeUnusable({ key, state }: { readonly key: string; readonly state: string }): string {
  return key.endsWith('/') ? `An object in ${key} is missing or damaged.` : `${key} is ${state}.`;
}
