import type { Generation } from '../../../src/core/native/generation.ts';

/** The oracle orders generations itself, so that it cannot share a bug with the code that it checks. */
export function isEarlier(a: Generation, b: Generation): boolean {
  return a.number === b.number ? a.recoveryId < b.recoveryId : a.number < b.number;
}

export function isSame(a: Generation, b: Generation): boolean {
  return a.number === b.number && a.recoveryId === b.recoveryId;
}
