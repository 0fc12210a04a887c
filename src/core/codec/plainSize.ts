import { sumBy } from '../compare.ts';
import type { Chain, Segment } from '../native/chain.ts';
import { toJson } from './common.ts';

/** The smallest and largest JSON size of a segment's keys, ids and positions, which every segment has. */
const FIXED_BYTES = { least: 128, most: 448 };

/** Whether the chain's JSON is at most `bytes` long. A chain that is far from that size is not serialized. */
export function isPlainWithin(chain: Chain, bytes: number): boolean {
  if (chain.segments.length * FIXED_BYTES.least > bytes) return false;
  const most = mostSegmentBytes(chain.segments) + jsonBytes({ ...chain, segments: [] });
  return most <= bytes || jsonBytes(chain) <= bytes;
}

/** An upper bound on the JSON size of segments. */
export function mostSegmentBytes(segments: readonly Segment[]): number {
  return sumBy(segments, mostBytes);
}

export function jsonBytes(value: object): number {
  return Buffer.byteLength(toJson(value));
}

function mostBytes({ nodeset, durability, copies, loss, lost, archive, sequencer }: Segment): number {
  let sum = FIXED_BYTES.most + sharedBytes(nodeset) + sharedBytes(durability);
  if ((copies ?? loss ?? lost ?? archive ?? sequencer?.stripes) === undefined) return sum;
  for (const value of [copies, loss, lost, archive, sequencer?.stripes])
    if (value !== undefined) sum += sharedBytes(value);
  return sum;
}

/** Segments share a few nodesets and policies, so each is measured once. */
const sizes = new WeakMap<object, number>();

function sharedBytes(value: object): number {
  const known = sizes.get(value);
  if (known !== undefined) return known;
  const bytes = jsonBytes(value);
  sizes.set(value, bytes);
  return bytes;
}
