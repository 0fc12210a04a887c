import { createHash } from 'node:crypto';
import { ascending } from './compare.ts';

/** One versioned register of a third-party engine, with the value exactly as the engine stores it. */
export interface RegisterValue {
  /** The engine's own version of this register; it grows with each write. */
  readonly version: number;
  readonly bytes: Uint8Array;
}

/** The registers of one cluster, keyed by the engine's own names. They are only usable as a set. */
export type RegisterSet = ReadonlyMap<string, RegisterValue>;

/** Compares both the version and the bytes, because two histories can reach the same version. */
export function sameRegister(one: RegisterValue | undefined, other: RegisterValue | undefined): boolean {
  if (one === undefined || other === undefined) return one === other;
  return one.version === other.version && Buffer.compare(one.bytes, other.bytes) === 0;
}

export function sameSet(one: RegisterSet, other: RegisterSet): boolean {
  return one.size === other.size && [...one].every(([key, value]) => sameRegister(value, other.get(key)));
}

/** SHA-256 over names, versions and bytes, in the order of names. */
export function registerSetDigest(set: RegisterSet): string {
  const hash = createHash('sha256');
  for (const [key, { version, bytes }] of [...set].sort(([a], [b]) => ascending(a, b)))
    hash.update(`${key.length}:${key}${version}:${bytes.length}:`).update(bytes);
  return hash.digest('hex');
}

export function listVersions(set: RegisterSet): Record<string, number> {
  return Object.fromEntries([...set].map(([key, { version }]) => [key, version]));
}
