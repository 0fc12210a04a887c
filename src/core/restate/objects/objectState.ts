import { createHash } from 'node:crypto';
import { ascending } from '../../compare.ts';

/**
 * One virtual object or workflow of a service. Objects with the same key in different scopes are unrelated.
 */
export interface ObjectId {
  readonly key: string;
  readonly scope?: string;
}

/**
 * The values of one object, by name. Restate does not distinguish an empty object from one that never
 * existed.
 */
export type ObjectState = ReadonlyMap<string, Uint8Array>;

export const NO_STATE: ObjectState = new Map();

/** The objects of one service that have state, by label. */
export type ServiceState = ReadonlyMap<string, { readonly id: ObjectId; readonly state: ObjectState }>;

export function toObjectId(key: string, scope: unknown): ObjectId {
  return typeof scope === 'string' ? { key, scope } : { key };
}

/** The word that stands for every object in a consent. No label equals it. */
export const ALL_OBJECTS = 'all';

/**
 * Returns a unique name for an object: `KEY` or `SCOPE/KEY`, percent-encoded as in an ingress URL. Callers
 * choose the keys, so a raw key may contain spaces, line breaks or a terminal's escape sequences. A label
 * contains none, and can be pasted into a shell.
 */
export function labelObject({ key, scope }: ObjectId): string {
  if (scope !== undefined) return `${encodeName(scope)}/${encodeName(key)}`;
  if (key === ALL_OBJECTS) return '%61ll';
  return key === '' ? '""' : encodeName(key);
}

/** Also encodes the characters that a shell interprets, and the dash with which a flag would begin. */
function encodeName(name: string): string {
  return encodeURIComponent(name).replace(
    /^-|[!'()*~]/g,
    (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

/** The inverse of `labelObject`. Returns `undefined` if the text cannot be a label. */
export function parseLabel(label: string): ObjectId | undefined {
  if (label === '""') return { key: '' };
  try {
    const [key = '', scope, ...more] = label.split('/').map(decodeURIComponent).reverse();
    return more.length === 0 ? toObjectId(key, scope) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Computes the version with which Restate makes a write of an object's state conditional. It is a SHA-256
 * over the entries in the byte order of their names, so two states have the same version only if they are
 * equal.
 */
export function hashState(state: ObjectState): string {
  const entries = [...state].map(([name, value]) => ({ name: Buffer.from(name), value }));
  const hash = createHash('sha256');
  for (const [index, { name, value }] of entries.sort((a, b) => Buffer.compare(a.name, b.name)).entries()) {
    const position = Buffer.alloc(8);
    position.writeBigUInt64BE(BigInt(index));
    for (const part of [position, Uint8Array.of(1), name, Uint8Array.of(2), value, Uint8Array.of(3)])
      hash.update(part);
  }
  return hash.digest('base64url');
}

/** A value that differs between two states. `undefined` means that the state has no such value. */
export interface ValueDifference {
  readonly name: string;
  readonly from: Uint8Array | undefined;
  readonly to: Uint8Array | undefined;
}

export function diffValues(from: ObjectState, to: ObjectState): ValueDifference[] {
  return [...new Set([...from.keys(), ...to.keys()])]
    .sort(ascending)
    .map((name) => ({ name, from: from.get(name), to: to.get(name) }))
    .filter(
      (one) => one.from === undefined || one.to === undefined || Buffer.compare(one.from, one.to) !== 0,
    );
}

export interface ObjectDifference {
  readonly id: ObjectId;
  readonly from: ObjectState;
  readonly to: ObjectState;
}

/** Lists the objects whose state differs, ordered by label. */
export function diffObjects(from: ServiceState, to: ServiceState): ObjectDifference[] {
  return [...new Map([...from, ...to])]
    .sort(([a], [b]) => ascending(a, b))
    .map(([label, { id }]) => ({ id, from: findState(from, label), to: findState(to, label) }))
    .filter((one) => diffValues(one.from, one.to).length > 0);
}

export function findState(objects: ServiceState, label: string): ObjectState {
  return objects.get(label)?.state ?? NO_STATE;
}

const MOST_LISTED = 10;

export function listObjects(objects: readonly ObjectId[]): string {
  const listed = objects.slice(0, MOST_LISTED).map(labelObject).join(', ');
  return objects.length > MOST_LISTED ? `${listed}, and ${objects.length - MOST_LISTED} more` : listed;
}
