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
