import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import type { StoreInUse, StoreMismatch } from '../../core/restate/nodes/storeInUse.ts';
import type { Repository } from '../repository.ts';
import { CheckResults } from './documents.ts';

const locationSchema = z.object({
  kind: z.enum(['builtin', 'etcd', 'object-store']),
  endpoints: z.array(z.string()),
});
const mismatchSchema = z.object({ store: locationSchema, configured: locationSchema }).nullable();

function openMismatches(repository: Repository, fingerprint: bigint): CheckResults<StoreMismatch | null> {
  return new CheckResults<StoreMismatch | null>(repository, fingerprint, 'store-mismatch', mismatchSchema);
}

/** Returns `undefined` unless Restate's nodes used another store than the configured one when they last reported it. */
export async function readStoreMismatch(
  repository: Repository,
  fingerprint: bigint,
): Promise<StoreMismatch | undefined> {
  return (await openMismatches(repository, fingerprint).newest()) ?? undefined;
}

/** Writes only when a mismatch begins, changes or ends. Nodes that are unreachable or disagree change nothing. */
export async function recordStoreInUse(
  repository: Repository,
  fingerprint: bigint,
  { inUse, now }: { readonly inUse: StoreInUse; readonly now: number },
): Promise<void> {
  if (inUse.is === 'unknown' || inUse.is === 'several') return;
  const current = inUse.is === 'other' ? { store: inUse.store, configured: inUse.configured } : undefined;
  if (isDeepStrictEqual(current, await readStoreMismatch(repository, fingerprint))) return;
  await openMismatches(repository, fingerprint).add(current ?? null, now);
}
