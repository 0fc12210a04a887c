import { z } from 'zod';
import { canonicalJson } from '../../../core/canonical.ts';
import {
  clusterIdSchema,
  digestSchema,
  type Frozen,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  pointIdSchema,
  positionSchema,
  versionSchema,
} from '../../../core/codec/common.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import { type ClusterId, type LogId, type LogletId, clusterId as toClusterId } from '../../../core/ids.ts';
import { progressSchema } from '../../../core/native/lineage/lineage.ts';
import { isRestoredFrom } from '../../../core/native/restorePoint.ts';
import { createObject } from '../../documents.ts';
import { listed, type Repository, readUnlessNewer } from '../../repository.ts';
import { type PointRef, RestorePoints } from '../../restorePoints.ts';
import { unlessSigned } from '../../signed/keyless.ts';
import type { LogOfCut } from '../resolve/needs.ts';
import { decodeSigned, documentKey, encodeDocument, padded, withDigest } from '../snapshots/format.ts';
import { examine, refsByLog } from '../snapshots/read.ts';

const originLogSchema = z.strictObject({
  logId: logIdSchema,
  end: positionSchema,
  /** The source's chain and loglets, oldest first. Readers' cursors name them long after the point is pruned. */
  chain: z.strictObject({ generation: generationSchema, version: versionSchema }).exactOptional(),
  loglets: z.array(z.strictObject({ logletId: logletIdSchema, end: positionSchema })).exactOptional(),
});

export type OriginLog = Frozen<z.infer<typeof originLogSchema>>;

export function toOriginLog({ logId, end, chain, segments }: LogOfCut): OriginLog {
  // A gap splits a loglet into several parts, of which the last has the loglet's end.
  const ends = new Map(segments.map(({ logletId, to }) => [logletId, { logletId, end: to }]));
  return { logId, end, chain, loglets: [...ends.values()] };
}

const originSchema = z.strictObject({
  clusterId: clusterIdSchema,
  /** The cluster of the restore point. */
  source: clusterIdSchema,
  /** The id that the configuration had before the restore, if the restore has replaced it. */
  formerId: clusterIdSchema.exactOptional(),
  point: z.strictObject({ id: pointIdSchema, at: z.number() }),
  restoredAt: z.number(),
  /** The end of each log in the point. */
  logs: z.array(originLogSchema),
  /** How far the source was backed up at the restore. */
  sourceHad: z.strictObject({
    pointAt: z.number(),
    logs: z.array(z.strictObject({ logId: logIdSchema, end: positionSchema })).exactOptional(),
  }),
});

/** The purpose of a restore. Releases up to 0.6.0 did not record it. */
const intentSchema = z.strictObject({
  /** The name of the restored cluster. */
  name: z.string(),
  replaces: z.array(progressSchema),
  isFinished: z.boolean(),
});
export type Intent = Frozen<z.infer<typeof intentSchema>>;

/** The restore that created a native cluster. */
export type Origin = Frozen<z.infer<typeof originSchema>> & {
  readonly intent?: Intent;
  /** An earlier record shows that this copy was a replacement. */
  readonly isDemoted?: true;
};
export type RecordedOrigin = Origin & { readonly intent: Intent };

const recordSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('restore'),
  origin: originSchema,
  intent: intentSchema,
  digest: digestSchema,
});

const documentSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('origin'),
  origin: originSchema,
  digest: digestSchema,
});

const originKey = (cluster: ClusterId): string => `clusters/${cluster}/origin.json`;

/**
 * The records of a cluster's restore are beside its restore points, where one short listing finds those of all
 * clusters. They are never changed: the one with the highest number counts.
 */
const RECORD_KEY = /^restore-points\/([0-9a-fA-F-]{36})\/(\d{6})-(begun|copy|replacement)\.restore$/;

export interface RecordRef {
  readonly key: string;
  readonly clusterId: ClusterId;
  readonly number: number;
  readonly kind: string;
}

/** Lists the records of one cluster or of all, the newest of each cluster first. */
export async function listRecords(repository: Repository, cluster?: ClusterId): Promise<RecordRef[]> {
  const refs = await listed(repository, `restore-points/${cluster ? `${cluster}/` : ''}`, (key) => {
    const [, id, number, kind = ''] = RECORD_KEY.exec(key) ?? [];
    return id === undefined ? undefined : { key, clusterId: toClusterId(id), number: Number(number), kind };
  });
  return refs.reverse();
}

/** Whether the records of one cluster show that it was a replacement, and is a copy now. */
export function isDemoted(refs: readonly RecordRef[]): boolean {
  return refs[0]?.kind === 'copy' && refs.some(({ kind }) => kind === 'replacement');
}

/** Returns `undefined` if the record is damaged or gone. */
async function readRecord(repository: Repository, ref: RecordRef): Promise<RecordedOrigin | undefined> {
  const found = await readUnlessNewer(repository, ref.key, (bytes) => decodeSigned(recordSchema, bytes));
  if (!found?.ok || found.value.origin.clusterId !== ref.clusterId) return undefined;
  return { ...found.value.origin, intent: found.value.intent };
}

/**
 * Adds a record, unless the newest one says the same. A finished replacement also gets the origin that 0.6.0
 * reads. A copy does not, because that release could take it for a replacement.
 */
export async function writeOrigin(repository: Repository, recorded: RecordedOrigin): Promise<void> {
  const { clusterId, source, formerId, point, restoredAt, logs, sourceHad, intent } = recorded;
  const origin = { clusterId, source, ...omitUndefined({ formerId }), point, restoredAt, logs, sourceHad };
  const role = intent.replaces.length > 0 ? 'replacement' : 'copy';
  const kind = intent.isFinished ? role : 'begun';
  const [newest] = await listRecords(repository, clusterId);
  const before = newest && (await readRecord(repository, newest));
  if (before?.point.id !== origin.point.id || canonicalJson(before.intent) !== canonicalJson(intent)) {
    const key = `restore-points/${clusterId}/${padded((newest?.number ?? 0) + 1, 6)}-${kind}.restore`;
    await createObject(
      repository,
      key,
      encodeDocument(withDigest({ schemaVersion: 1, kind: 'restore', origin, intent })),
    );
  }
  if (kind !== 'replacement') return;
  const document = withDigest({ schemaVersion: 1, kind: 'origin', origin });
  // Only 0.6.0 needs this document, so a damaged one may stay.
  await ignorePortError(
    () => createObject(repository, originKey(clusterId), encodeDocument(document)),
    'corrupt',
  );
}

/** Returns `undefined` for a cluster that was not restored from this repository. `known` are its records. */
export async function readOrigin(
  repository: Repository,
  clusterId: ClusterId,
  known?: readonly RecordRef[],
): Promise<Origin | undefined> {
  // An application's account may be limited to the objects below `clusters/`.
  const refs = known ?? (await ignorePortError(() => listRecords(repository, clusterId), 'denied')) ?? [];
  for (const ref of refs) {
    const origin = await readRecord(repository, ref);
    if (origin === undefined) continue;
    // If the newest record is damaged, its key still says how the restore ended.
    const kind = refs[0]?.kind;
    const { pointAt: lastAt, logs } = origin.sourceHad;
    const entries = logs?.reduce((sum, { end }) => sum + end, 0n);
    const source = { clusterId: origin.source, lastAt, ...omitUndefined({ entries }) };
    const wasDeclared = kind === 'replacement' && origin.intent.replaces.length === 0;
    const replaces = kind === 'copy' ? [] : wasDeclared ? [source] : origin.intent.replaces;
    const intent = { ...origin.intent, replaces, isFinished: kind !== 'begun' };
    return { ...origin, intent, ...(isDemoted(refs) && { isDemoted: true }) };
  }
  const found = await readUnlessNewer(repository, originKey(clusterId), (bytes) =>
    decodeSigned(documentSchema, bytes),
  );
  if (found?.ok && found.value.origin.clusterId === clusterId) return found.value.origin;
  return await deriveOrigin(repository, clusterId);
}

/** Lists the origin of a cluster, then that of its source, and so on. */
export async function listOrigins(repository: Repository, clusterId: ClusterId): Promise<Origin[]> {
  const origins: Origin[] = [];
  const seen = new Set([clusterId]);
  for (;;) {
    const origin = await readOrigin(repository, origins.at(-1)?.source ?? clusterId);
    if (origin === undefined || seen.has(origin.source)) return origins;
    seen.add(origin.source);
    origins.push(origin);
  }
}

/** Lists the ids that restores have replaced with this one. A server's configuration may still have any of them. */
export async function listFormerIds(repository: Repository, clusterId: ClusterId): Promise<ClusterId[]> {
  const ids = new Set([clusterId]);
  for (const id of ids) {
    const origin = await readOrigin(repository, id);
    if (origin?.formerId !== undefined) ids.add(origin.formerId).add(origin.source);
  }
  return [...ids].slice(1);
}

/**
 * Releases up to 0.5.0 recorded no origin, and neither did 0.6.0 with an account that may only read. The id of a
 * restored loglet is derived from the id of its point, so the oldest chain snapshots show the origin too, until
 * they or the point are pruned.
 */
async function deriveOrigin(repository: Repository, clusterId: ClusterId): Promise<Origin | undefined> {
  const points = new RestorePoints(repository);
  const candidates = (await unlessSigned(points.list())).filter(({ cluster }) => cluster !== clusterId);
  if (candidates.length === 0) return undefined;
  const store = { repository, clusterId };
  for await (const [logId, refs] of refsByLog(store)) {
    const oldest = refs.find(({ version }) => version > 0);
    const bytes =
      oldest && (await ignorePortError(() => repository.get(documentKey(clusterId, oldest)), 'corrupt'));
    const item = oldest && bytes && (await examine(store, oldest, bytes));
    if (item === undefined || 'problem' in item || item.document.kind !== 'snapshot') continue;
    const { chain, takenAt } = item.document;
    const [first] = chain.segments;
    const origin = first && (await inferOrigin(points, { logId, logletId: first.logletId }, candidates));
    if (origin !== undefined)
      return {
        ...origin,
        clusterId,
        restoredAt: takenAt,
        sourceHad: { pointAt: Math.max(takenAt, origin.point.at) },
      };
  }
  return undefined;
}

/**
 * Finds the point from which a loglet was restored, for a restore that has left no record. The loglet's id is derived
 * from the point's id. If the point cannot be read, its key still names the source, and `logs` is empty.
 */
export async function inferOrigin(
  points: RestorePoints,
  { logId, logletId }: { readonly logId: LogId; readonly logletId: LogletId },
  candidates?: readonly PointRef[],
): Promise<Pick<Origin, 'source' | 'point' | 'logs'> | undefined> {
  const refs = candidates ?? (await unlessSigned(points.list()));
  const ref = refs.find(({ id }) => isRestoredFrom(id, logId, logletId));
  if (ref === undefined) return undefined;
  const found = await points.read(ref);
  const logs = 'point' in found && found.point.engine === 'native' ? found.point.logs : [];
  return { source: toClusterId(ref.cluster), point: { id: ref.id, at: ref.at }, logs: logs.map(toOriginLog) };
}
