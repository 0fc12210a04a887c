import { z } from 'zod';
import { type Databases, decodeRecord, encodeRecord, KEYS } from './records.ts';

/**
 * The process that has a store open, and the journal that the store needs. The mark is in this record because
 * every release reads it first and rejects unknown members. A release without journals therefore refuses the
 * store, instead of serving it without its newest entries.
 */
const ownerSchema = z.strictObject({
  owner: z.string().optional(),
  journal: z.strictObject({ id: z.number().int(), from: z.number().int().min(1) }).optional(),
});
export type OwnerRecord = z.infer<typeof ownerSchema>;

export function readOwner({ records }: Databases): OwnerRecord {
  const stored = records.getBinary(KEYS.owner);
  return stored === undefined ? {} : decodeRecord(KEYS.owner, stored, ownerSchema);
}

const epochSchema = z.strictObject({ epoch: z.number().int().min(1) });

/**
 * The epoch counts the commits that bypassed the journal while it was in use. Each journal record carries the
 * epoch in which it was written, and is meaningless to an LMDB file that has not reached that epoch.
 */
export function readEpoch({ records }: Databases): number {
  const stored = records.getBinary(KEYS.epoch);
  return stored === undefined ? 0 : decodeRecord(KEYS.epoch, stored, epochSchema).epoch;
}

/** Replaces the owner if it is still `from`, and keeps the journal's mark. Returns whether it did. */
export function swapOwner(databases: Databases, from: string | undefined, to: string | undefined): boolean {
  return databases.root.transactionSync(() => {
    const { owner, journal } = readOwner(databases);
    if (owner !== from) return false;
    if (to === undefined && journal === undefined) databases.records.removeSync(KEYS.owner);
    else databases.records.putSync(KEYS.owner, encodeRecord({ owner: to, journal }));
    return true;
  });
}
