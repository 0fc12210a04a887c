import type { DataObject, Span } from '../../../core/archive.ts';
import { coverageOf, within, without } from '../../../core/archive.ts';
import { ascending, largest, smallest } from '../../../core/compare.ts';
import type { LogletLocation } from '../../../core/native/inheritance.ts';
import { locateObject } from '../data/format.ts';
/** A range of positions, and the object from which it is read. */
export interface Piece extends Span {
  readonly holder: LogletLocation;
  readonly object: DataObject;
  readonly key: string;
  /** The object itself is lost. Other objects have its entries, and reproduce its digest. */
  readonly isAssembled?: true;
}

/** Collects the pieces of a span, from one place after another. */
export class Cover {
  /** The positions that have no piece yet. */
  gaps: readonly Span[];
  readonly #pieces: Piece[] = [];

  constructor({ from, to }: Span) {
    this.gaps = from < to ? [{ from, to }] : [];
  }

  get isComplete(): boolean {
    return this.gaps.length === 0;
  }

  /** Ascending. */
  get pieces(): Piece[] {
    return this.#pieces.toSorted((a, b) => ascending(a.from, b.from));
  }

  lacks(span: Span): boolean {
    return this.gaps.some(({ from, to }) => from < span.to && span.from < to);
  }

  /** Takes the missing positions from as few of these objects as possible. `limit` restricts those positions. */
  add(holder: LogletLocation, objects: readonly DataObject[], limit?: Span): void {
    const wanted = limit === undefined ? this.gaps : within(limit, this.gaps);
    this.#take(wanted.flatMap((span) => toPieces(holder, objects, span)));
  }

  addAssembled(holder: LogletLocation, object: DataObject): void {
    const pieces = this.gaps.flatMap((gap) => toPieces(holder, [object], gap));
    this.#take(pieces.map((piece) => ({ ...piece, isAssembled: true })));
  }

  /** Counts positions as held, although they get no piece. */
  skip(spans: readonly Span[]): void {
    this.gaps = this.gaps.flatMap((gap) => without(gap, spans));
  }

  #take(pieces: readonly Piece[]): void {
    for (const piece of pieces) this.#pieces.push(piece);
    this.skip(pieces);
  }
}

function toPieces(holder: LogletLocation, objects: readonly DataObject[], span: Span): Piece[] {
  const { used } = coverageOf(objects, span);
  return used.map((object, index) => ({
    from: largest(object.from, used[index - 1]?.to ?? span.from),
    to: smallest(object.to, span.to),
    holder,
    object,
    key: locateObject(holder, object),
  }));
}
