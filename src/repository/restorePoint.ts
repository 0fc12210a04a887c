import { z } from 'zod';
import type { Decoded } from '../core/codec/chain.ts';
import {
  clusterIdSchema,
  digestSchema,
  type Frozen,
  fingerprintSchema,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  pointIdSchema,
  positionSchema,
  spanSchema,
  versionSchema,
} from '../core/codec/common.ts';
import { LIMITS } from '../core/limits.ts';
import { decodeSigned } from './native/snapshots/format.ts';
import { registerSchema } from './restate/registerSet.ts';

/** Syncthing adds this to the name of a conflicting copy, and no listing shows such a copy. */
export const SYNC_CONFLICT: RegExp = /\.sync-conflict-\d{8}-\d{6}/;

export const pointNameSchema = z
  .string()
  .max(64)
  .regex(/^[A-Za-z][A-Za-z0-9._-]*$/, 'a letter, then letters, digits, dot, dash and underscore')
  .refine((name) => !SYNC_CONFLICT.test(name), 'a name that no sync tool gives to a conflicting copy');

const head = {
  schemaVersion: z.literal(1),
  kind: z.literal('restore-point'),
  id: pointIdSchema,
  name: pointNameSchema.exactOptional(),
  /** The time at which all logs were seen to be paused, in milliseconds since 1970 by the writer's clock. */
  at: z.number().int().min(0),
  /** The longest time for which a log accepted no appends. */
  pauseMs: z.number().min(0),
  writtenBy: z.string().max(256),
  digest: digestSchema,
};

/** The point includes the entries of this log before `end`. */
const logEnd = { logId: logIdSchema, end: positionSchema };

/**
 * The entries of a native point are in the repository. The manifests list them, and identify each object by
 * its digest.
 */
const nativePointSchema = z.strictObject({
  ...head,
  engine: z.literal('native'),
  cluster: z.strictObject({ name: z.string(), id: clusterIdSchema }),
  logs: z.array(
    z.strictObject({
      ...logEnd,
      /** The trim point at that moment. See also `markDoubtfulLogs`. */
      from: positionSchema,
      /** The positions that the log lacked, because an operator had given them up. Ascending. */
      gaps: z.array(spanSchema).max(LIMITS.corruptPerCopy).exactOptional(),
      /** The chain at that moment. */
      chain: z.strictObject({ generation: generationSchema, version: versionSchema }),
      /** Ascending. Together, the segments and the gaps cover [from, end). */
      segments: z
        .array(
          z.strictObject({
            logletId: logletIdSchema,
            from: positionSchema,
            to: positionSchema,
            manifest: z.strictObject({ key: z.string().max(1024), digest: digestSchema }),
          }),
        )
        .max(LIMITS.segmentsPerChain),
    }),
  ),
});

/** The entries of a Restate point are on the nodes' volumes. The registers describe how they fit together. */
const restatePointSchema = z.strictObject({
  ...head,
  engine: z.literal('restate'),
  cluster: z.strictObject({ name: z.string(), fingerprint: fingerprintSchema }),
  logs: z.array(z.strictObject(logEnd)),
  /** All registers at that moment: chains, nodes, partitions and services. */
  registers: z.record(z.string().min(1).max(512), registerSchema),
  /**
   * Restate's own newest snapshot of each partition that was complete before that moment. Absent if Restate
   * kept none.
   */
  partitionSnapshots: z
    .array(
      z.strictObject({
        partitionId: z.number().int().min(0),
        newest: z.strictObject({ id: z.string(), lsn: positionSchema, path: z.string() }).exactOptional(),
      }),
    )
    .exactOptional(),
  /**
   * The base that holds this point's snapshots and records. It must be kept as long as the point. If it is
   * absent, the point can only be restored from copies of the volumes.
   */
  base: z.strictObject({ id: pointIdSchema, at: z.number().int().min(0) }).exactOptional(),
});

/**
 * One consistent moment of a whole cluster, for either engine. It is written after everything that it needs
 * is durable.
 */
const restorePointSchema = z.discriminatedUnion('engine', [nativePointSchema, restatePointSchema]);

type StoredPoint = Frozen<z.infer<typeof restorePointSchema>>;
type StoredNativePoint = Extract<StoredPoint, { engine: 'native' }>;

type PointLog = StoredNativePoint['logs'][number] & {
  /** The log may have had entries below `from` at that moment. The reader adds this, and it is never stored. */
  readonly mayLackStart?: true;
};

export type NativePoint = Omit<StoredNativePoint, 'logs'> & { readonly logs: readonly PointLog[] };
export type RestatePoint = Extract<StoredPoint, { engine: 'restate' }>;
export type RestorePoint = NativePoint | RestatePoint;

export function decodeRestorePoint(bytes: Uint8Array): Decoded<RestorePoint> {
  const decoded = decodeSigned(restorePointSchema, bytes);
  if (!decoded.ok || decoded.value.engine !== 'native') return decoded;
  return { ...decoded, value: markDoubtfulLogs(decoded.value) };
}

/**
 * Releases up to 0.5.0 began a log after its last gap, and at the trim point that it had after the upload. Their
 * points do not record whether either happened, so only a log that begins at 0 is known to be complete.
 */
function markDoubtfulLogs(point: StoredNativePoint): NativePoint {
  if (!/^vlog-dr 0\.[0-5]\./.test(point.writtenBy)) return point;
  return { ...point, logs: point.logs.map((log) => (log.from > 0n ? { ...log, mayLackStart: true } : log)) };
}
