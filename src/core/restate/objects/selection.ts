import { z } from 'zod';
import {
  type Frozen,
  fingerprintSchema,
  logIdSchema,
  pointIdSchema,
  positionSchema,
} from '../../codec/common.ts';
import { sumBy } from '../../compare.ts';
import { recordRefSchema, type Services } from '../application/services.ts';
import type { Replication } from '../values.ts';

const timeSchema = z.number().int().min(0);

/** The branch and the base from which a moment is restored, as plans store them. */
export const selectedSourceSchema = z.strictObject({
  repository: z.string(),
  /** The cluster whose data is restored. */
  fingerprint: fingerprintSchema,
  base: z.strictObject({ id: pointIdSchema, at: timeSchema }),
  /** The history of the record archive that continues the base. */
  history: z.number().int().min(0).exactOptional(),
  /** The records with the deployments and rules of the cut, if they are later than those of the base. */
  registerRecords: z.array(recordRefSchema).exactOptional(),
});

/** The cut: the records of each log that are restored. */
export const selectedLogsSchema = z.array(
  z.strictObject({
    logId: logIdSchema,
    /** The records [from, end) are applied on top of the snapshot. */
    from: positionSchema,
    end: positionSchema,
    snapshotBytes: z.number().int().min(0),
    /**
     * Present for an unproven cut: how many sequence numbers the partition uses up before it sends a new
     * message.
     */
    fillers: z.strictObject({ count: positionSchema }).exactOptional(),
  }),
);

/** The data of one moment, all of which was found in the repository. */
export interface Selection {
  readonly at: number;
  /** Absent if the cut is not proven to be consistent. */
  readonly proof?: 'barrier' | 'messages';
  /** For an unproven cut, the latest earlier moment that is proven. */
  readonly nearestProven?: number;
  readonly point?: { readonly id: string; readonly name?: string };
  readonly source: Frozen<z.infer<typeof selectedSourceSchema>>;
  readonly logs: Frozen<z.infer<typeof selectedLogsSchema>>;
  readonly services: Services;
  /** See `Restorable`. */
  readonly assumesIdleFrom?: number;
  readonly assumesClockAhead?: boolean;
  /** The logs whose snapshots may be from before a rollback. */
  readonly uncheckedSnapshots?: readonly number[];
  /** The replication of the old cluster's logs. */
  readonly replication: Replication;
  /** Damaged objects that the restore can do without. */
  readonly warnings: readonly string[];
}

export function countRecords(logs: readonly { readonly from: bigint; readonly end: bigint }[]): number {
  return sumBy(logs, ({ from, end }) => Number(end - from));
}
