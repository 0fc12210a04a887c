import type { z } from 'zod';
import type { Frozen, generationSchema } from '../codec/common.ts';
import { recoveryId } from '../ids.ts';

/** Identifies the recovery under which a cluster runs. */
export type Generation = Frozen<z.infer<typeof generationSchema>>;

/** The generation of a cluster that was never recovered. */
export const FIRST_GENERATION: Generation = {
  number: 1,
  recoveryId: recoveryId('00000000000000000000000000'),
};

/**
 * How far a generation may be ahead of a server's own. Each recovery raises the number by one, so no cluster
 * reaches this bound. Without it, one bad call could take the highest possible number, and no later recovery
 * could raise a fence.
 */
export const MOST_AHEAD = 2 ** 30;

/** Negative, zero or positive, as for `Array.prototype.sort`. */
export function compareGenerations(a: Generation, b: Generation): number {
  if (a.number !== b.number) return a.number - b.number;
  if (a.recoveryId === b.recoveryId) return 0;
  return a.recoveryId < b.recoveryId ? -1 : 1;
}

export function sameGeneration(a: Generation, b: Generation): boolean {
  return compareGenerations(a, b) === 0;
}

/** The greatest of those given, or `undefined` for none. */
export function greatestGeneration(all: Iterable<Generation>): Generation | undefined {
  let greatest: Generation | undefined;
  for (const one of all) {
    if (greatest === undefined || compareGenerations(one, greatest) > 0) greatest = one;
  }
  return greatest;
}

/** Formats a generation for display: `2/01JD…`, or `1` for a cluster that was never recovered. */
export function describeGeneration(generation: Generation): string {
  if (sameGeneration(generation, FIRST_GENERATION)) return String(generation.number);
  return `${generation.number}/${generation.recoveryId}`;
}

/** Identifies a value of a register by its place in the register's history. */
export interface RegisterMoment {
  readonly generation: Generation;
  readonly version: number;
}

/**
 * Orders two values of a register. The result is negative if `a` is earlier, zero if they are equal, and
 * positive if `a` is later.
 */
export function compareMoments(a: RegisterMoment, b: RegisterMoment): number {
  return compareGenerations(a.generation, b.generation) || a.version - b.version;
}
