import { byPlace, type DataObject, OBJECT_BYTES, type Span } from '../archive.ts';

export interface MergeLimits {
  /** An object of this size is never merged, because that would upload most entries of a busy log twice. */
  readonly smallBytes: number;
  readonly fewestMerged: number;
}

export const MERGE_LIMITS: MergeLimits = { smallBytes: 256 * 1024, fewestMerged: 32 };
const MOST_MERGED = 1_000;
/**
 * The result of a merge is at least this many times as large as its first object. An entry of a quiet log is
 * therefore rewritten a few times, instead of in every merge.
 */
const GROWTH = 5;

/** Chooses the spans of a loglet whose small objects should become one object. */
export class MergePlanner {
  readonly #limits: MergeLimits;
  readonly #spans: Span[] = [];
  #small: DataObject[] = [];
  #bytes = 0;

  constructor(limits: MergeLimits) {
    this.#limits = limits;
  }

  /** Takes the objects of a `Coverage`, in order. */
  add(object: DataObject): void {
    const isSmall = object.sizeBytes < this.#limits.smallBytes;
    const followsGap = object.from > (this.#small.at(-1)?.to ?? object.from);
    if (!isSmall || followsGap) this.finish();
    if (!isSmall) return;
    this.#small.push(object);
    this.#bytes += object.sizeBytes;
    if (this.#bytes >= OBJECT_BYTES || this.#small.length === MOST_MERGED) this.finish();
  }

  /** Ends the current sequence of small objects, and returns all spans so far. */
  finish(): readonly Span[] {
    const { fewestMerged } = this.#limits;
    const to = this.#small.at(-1)?.to ?? 0n;
    for (const { from, sizeBytes } of this.#small.slice(0, 1 - fewestMerged)) {
      if (this.#bytes >= sizeBytes * Math.min(GROWTH, fewestMerged - 1)) {
        this.#spans.push({ from, to });
        break;
      }
      this.#bytes -= sizeBytes;
    }
    this.#small = [];
    this.#bytes = 0;
    return this.#spans;
  }
}

/** Whether `outer` has all positions of `inner`, and more. */
export function encloses(outer: Span, inner: Span): boolean {
  return outer.from <= inner.from && inner.to <= outer.to && outer.to - outer.from > inner.to - inner.from;
}

/** Maps each object that another one encloses to such an object, which is not enclosed itself. */
export function findSuperseded(objects: readonly DataObject[]): Map<DataObject, DataObject> {
  const superseded = new Map<DataObject, DataObject>();
  let outer: DataObject | undefined;
  for (const object of objects.toSorted(byPlace)) {
    if (outer !== undefined && encloses(outer, object)) superseded.set(object, outer);
    else outer = object;
  }
  return superseded;
}
