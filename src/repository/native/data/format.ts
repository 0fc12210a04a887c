import { z } from 'zod';
import { coverageOf, type DataObject, type Span } from '../../../core/archive.ts';
import type { Decoded } from '../../../core/codec/chain.ts';
import {
  clusterIdSchema,
  digestSchema,
  logIdSchema,
  logletIdSchema,
  positionSchema,
  spanSchema,
} from '../../../core/codec/common.ts';
import {
  logletId as asLogletId,
  type ClusterId,
  type LogId,
  type LogletId,
  MAX_POSITION,
  type Position,
} from '../../../core/ids.ts';
import type { LogletLocation } from '../../../core/native/inheritance.ts';
import type { LogletRef } from '../location.ts';
import { decodeSigned, padded, withDigest } from '../snapshots/format.ts';

/**
 * The manifest of a complete segment, as its key describes it. The keys alone show how far a log is backed
 * up.
 */
export interface SegmentRef {
  readonly index: number;
  readonly logletId: LogletId;
  /** The first position held: the segment's start, or the trim point when it was backed up. */
  readonly from: Position;
  readonly end: Position;
  readonly digest: string;
}

const POSITION_DIGITS = 19;
const INDEX_DIGITS = 10;
const SIZE_DIGITS = 10;

export const allDataPrefix = (cluster: ClusterId) => `clusters/${cluster}/data/`;
export const dataPrefix = (cluster: ClusterId, log: LogId) => `${allDataPrefix(cluster)}${log}/`;
export const segmentsPrefix = (cluster: ClusterId, log: LogId) => `${dataPrefix(cluster, log)}segments/`;
export const objectsPrefix = (cluster: ClusterId, log: LogId, loglet: LogletId) =>
  `${dataPrefix(cluster, log)}objects/${loglet}/`;

export function objectKey(cluster: ClusterId, log: LogId, loglet: LogletId, object: DataObject): string {
  const { from, to, sizeBytes, sha256 } = object;
  const start = objectsPrefix(cluster, log, loglet) + spanName({ from, to });
  // A string that is built by concatenation retains all of its pieces, and a command may hold a key for every object.
  return [start, padded(sizeBytes, SIZE_DIGITS), `${sha256}.entries`].join('-');
}

export function locateObject({ clusterId, logId, logletId }: LogletLocation, object: DataObject): string {
  return objectKey(clusterId, logId, logletId, object);
}

/** The range of the keys of the objects that begin within a span. */
export function objectsStartingIn(
  cluster: ClusterId,
  { logId, logletId }: LogletRef,
  { from, to }: Span,
): { readonly after: string; readonly before: string } {
  const prefix = objectsPrefix(cluster, logId, logletId);
  return { after: prefix + padded(from, POSITION_DIGITS), before: prefix + padded(to, POSITION_DIGITS) };
}

/** Returns `undefined` unless the key is among the objects of a loglet. */
export function logletOfKey(key: string): LogletRef | undefined {
  const [, log, loglet] = /\/data\/([^/]+)\/objects\/([0-9A-Z]{26})\//.exec(key) ?? [];
  return loglet === undefined ? undefined : { logId: log as LogId, logletId: loglet as LogletId };
}

/** Returns `undefined` if the key is not that of a data object. */
export function objectOfKey(key: string): DataObject | undefined {
  const match = /\/(\d{19})-(\d{19})-(\d{10})-([0-9a-f]{64})\.entries$/.exec(key);
  if (match === null) return undefined;
  const [, from = '', to = '', sizeBytes = '', sha256 = ''] = match;
  const object = { from: BigInt(from), to: BigInt(to), sizeBytes: Number(sizeBytes), sha256 };
  return object.from < object.to ? object : undefined;
}

export function segmentKey(cluster: ClusterId, log: LogId, ref: SegmentRef): string {
  const { index, logletId, from, end, digest } = ref;
  const name = `${padded(index, INDEX_DIGITS)}-${logletId}-${spanName({ from, to: end })}-${digest}`;
  return `${segmentsPrefix(cluster, log)}${name}.json`;
}

export function segmentOfKey(key: string): SegmentRef | undefined {
  const match = /\/segments\/(\d{10})-([0-9A-Z]{26})-(\d{19})-(\d{19})-([0-9a-f]{64})\.json$/.exec(key);
  if (match === null) return undefined;
  const [, index = '', loglet = '', from = '', end = '', digest = ''] = match;
  return { index: Number(index), logletId: asLogletId(loglet), from: BigInt(from), end: BigInt(end), digest };
}

/**
 * The key of a manifest for part of a segment: the part that a restore found, or that a restore point needs.
 */
export function partKey(cluster: ClusterId, log: LogId, loglet: LogletId, digest: string): string {
  return `${dataPrefix(cluster, log)}parts/${loglet}-${digest}.json`;
}

/**
 * An empty object under this suffix marks an object or a manifest as *set aside*: its entries are no longer
 * those of the log. The object itself stays, because an older restore point may name it.
 */
export const SET_ASIDE = '.set-aside';

/** This marker sorts after all objects of a loglet, so a listing of only the newest ones finds it too. */
export const someSetAsideKey = (cluster: ClusterId, log: LogId, loglet: LogletId) =>
  `${objectsPrefix(cluster, log, loglet)}some${SET_ASIDE}`;

/** Removes the markers from a listing, and the keys that they mark. */
export function withoutSetAside(keys: readonly string[]): string[] {
  const markers = new Set(keys.filter((key) => key.endsWith(SET_ASIDE)));
  return keys.filter((key) => !markers.has(key) && !markers.has(`${key}${SET_ASIDE}`));
}

function spanName({ from, to }: Span): string {
  return `${padded(from, POSITION_DIGITS)}-${padded(to, POSITION_DIGITS)}`;
}

/** A key under a log's data prefix, with its parsed meaning. */
export type NamedData = { readonly key: string } & DataName;

type DataName =
  | { readonly kind: 'object'; readonly logletId: LogletId; readonly object: DataObject }
  | { readonly kind: 'segment'; readonly logletId: LogletId; readonly ref: SegmentRef }
  | { readonly kind: 'part'; readonly logletId: LogletId; readonly digest: string };

export function objectsIn(names: readonly NamedData[] = []): DataObject[] {
  return names.flatMap((named) => (named.kind === 'object' ? named.object : []));
}

export interface ManifestRef {
  readonly key: string;
  readonly digest: string;
}

export function toManifestRef(named: NamedData): ManifestRef | undefined {
  if (named.kind === 'object') return undefined;
  return { key: named.key, digest: named.kind === 'segment' ? named.ref.digest : named.digest };
}

export function dataOfKey(key: string): NamedData | undefined {
  const object = objectOfKey(key);
  const loglet = /\/objects\/([0-9A-Z]{26})\/[^/]+$/.exec(key)?.[1];
  if (object !== undefined && loglet !== undefined)
    return { key, kind: 'object', logletId: asLogletId(loglet), object };
  const ref = segmentOfKey(key);
  if (ref !== undefined) return { key, kind: 'segment', logletId: ref.logletId, ref };
  const [, part, digest] = /\/parts\/([0-9A-Z]{26})-([0-9a-f]{64})\.json$/.exec(key) ?? [];
  if (part === undefined || digest === undefined) return undefined;
  return { key, kind: 'part', logletId: asLogletId(part), digest };
}

/**
 * Lists the objects that hold an ended segment. It is written after them, once the end is final. It contains
 * no author and no timestamp, so every backup of the same objects writes the same bytes.
 */
const dataManifestSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('data'),
  clusterId: clusterIdSchema,
  logId: logIdSchema,
  logletId: logletIdSchema,
  index: z.number().int().min(0),
  start: positionSchema,
  end: positionSchema,
  /**
   * The parts of [start, end) that are stored. They cover less if the log was already trimmed or a loss was
   * accepted.
   */
  spans: z.array(spanSchema),
  /**
   * Sorted by `from`. The last object may extend beyond the end, but only its entries below the end are used.
   */
  objects: z.array(spanSchema.extend({ sizeBytes: z.number().int().min(1), sha256: digestSchema })),
  digest: digestSchema,
});

export type DataManifest = z.infer<typeof dataManifestSchema>;

export type ManifestBounds = Pick<DataManifest, 'index' | 'logletId' | 'start' | 'end'>;
export type ManifestContents = { readonly spans: readonly Span[]; readonly objects: readonly DataObject[] };

export function describeManifest(
  clusterId: ClusterId,
  logId: LogId,
  { index, logletId, start, end }: ManifestBounds,
  held: ManifestContents,
): DataManifest {
  return withDigest({
    schemaVersion: 1 as const,
    kind: 'data' as const,
    clusterId,
    logId,
    logletId,
    index,
    start,
    end,
    spans: held.spans.map(({ from, to }) => ({ from, to })),
    objects: held.objects.map(({ from, to, sizeBytes, sha256 }) => ({ from, to, sizeBytes, sha256 })),
  });
}

/**
 * The manifest of a page depends only on the names of its objects. It states no end, so a prune of 0.6.0 does not
 * take it for the manifest of an expired point.
 */
export function describePage(
  clusterId: ClusterId,
  { logId, logletId }: LogletRef,
  span: Span,
  objects: readonly DataObject[],
): DataManifest {
  return describeManifest(
    clusterId,
    logId,
    { index: 0, logletId, start: 0n, end: MAX_POSITION },
    { spans: [span], objects },
  );
}

export function isPage({ end }: DataManifest): boolean {
  return end === MAX_POSITION;
}

export function decodeDataManifest(bytes: Uint8Array): Decoded<DataManifest> {
  const decoded = decodeSigned(dataManifestSchema, bytes);
  if (!decoded.ok) return decoded;
  const { objects, spans, start, end } = decoded.value;
  const isWhole = spans.every(
    (span) => span.from >= start && span.to <= end && coverageOf(objects, span).gaps.length === 0,
  );
  return isWhole
    ? decoded
    : { ok: false, problem: 'Its list of objects does not match its range of positions.' };
}

/** Whether `other` is what a repair stores if it cannot overwrite `damaged`: the same contents under another name. */
export function isTwin(damaged: NamedData, other: NamedData): boolean {
  if (damaged.logletId !== other.logletId || damaged.key === other.key) return false;
  if (damaged.kind === 'segment' && other.kind === 'segment')
    return damaged.ref.from === other.ref.from && damaged.ref.end === other.ref.end;
  if (damaged.kind !== 'object' || other.kind !== 'object') return false;
  const [a, b] = [damaged.object, other.object];
  return a.from === b.from && a.to === b.to && a.sizeBytes < b.sizeBytes;
}

/** A manifest that covers its whole segment gets a key that says so. Any other gets a part key. */
export function manifestKey(
  cluster: ClusterId,
  manifest: Pick<DataManifest, 'logId' | 'logletId' | 'index' | 'end' | 'digest'> & {
    readonly spans: readonly Span[];
  },
): string {
  const { logId, logletId, index, end, spans, digest } = manifest;
  const [first] = spans;
  const isWhole = spans.length === 1 && first?.to === end;
  return isWhole
    ? segmentKey(cluster, logId, { index, logletId, from: first.from, end, digest })
    : partKey(cluster, logId, logletId, digest);
}
