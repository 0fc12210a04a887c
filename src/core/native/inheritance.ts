import { z } from 'zod';
import type { DataObject } from '../archive.ts';
import {
  clusterIdSchema,
  digestSchema,
  type Frozen,
  logIdSchema,
  logletIdSchema,
  spanSchema,
} from '../codec/common.ts';
import type { ClusterId, LogId, LogletId } from '../ids.ts';

export interface LogletLocation {
  readonly clusterId: ClusterId;
  readonly logId: LogId;
  readonly logletId: LogletId;
}

/** The digests only select among the objects of one loglet. A read still checks the whole digest in the name. */
export const INHERITED_DIGITS = 16;

export const inheritanceSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('inheritance'),
  /** The restored loglet. */
  heir: z.strictObject({ clusterId: clusterIdSchema, logId: logIdSchema, logletId: logletIdSchema }),
  source: clusterIdSchema,
  loglets: z.array(
    spanSchema.extend({ logletId: logletIdSchema, objects: z.array(z.string().length(INHERITED_DIGITS)) }),
  ),
  digest: digestSchema,
});
export type InheritanceRecord = Frozen<z.infer<typeof inheritanceSchema>>;

/** The data objects of another cluster that count as the backup of a restored loglet (protocol §10). */
export class Inheritance {
  readonly restored: LogletLocation;
  readonly source: ClusterId;
  readonly loglets: InheritanceRecord['loglets'];
  readonly #holders = new Map<string, LogletId>();

  constructor({ heir, source, loglets }: InheritanceRecord) {
    this.restored = heir;
    this.source = source;
    this.loglets = loglets;
    for (const { logletId, objects } of loglets)
      for (const digest of objects) this.#holders.set(digest, logletId);
  }

  /** Returns the loglet from which an object is inherited. That loglet may have inherited it too. */
  findHolder({ sha256 }: DataObject): LogletLocation | undefined {
    const logletId = this.#holders.get(sha256.slice(0, INHERITED_DIGITS));
    return logletId && { clusterId: this.source, logId: this.restored.logId, logletId };
  }
}
