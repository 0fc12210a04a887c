import { z } from 'zod';
import { type Frozen, positionSchema } from '../../../core/codec/common.ts';
import { ignorePortError } from '../../../core/errors.ts';
import { HOUR_MS } from '../../../core/quantities.ts';
import { CheckResults } from '../../checks/documents.ts';
import type { CheckedArchive } from './check.ts';
import type { RecordArchive } from './recordArchive.ts';

/**
 * The follower's check lists every chunk of records, and saves the result so that `assess` need not list the
 * old chunks again. The result is only a cache. No restore, prune or verification reads it.
 */
const savedListingSchema = z.object({
  /** A copy of the repository may lack chunks that the original has. */
  repository: z.string(),
  listedAt: z.number(),
  /** Chunks held all records [from, to) of these logs. A log with a hole is left out. */
  logs: z.array(
    z.object({ history: z.number(), logId: z.number(), from: positionSchema, to: positionSchema }),
  ),
});

export type SavedListing = Frozen<z.output<typeof savedListingSchema>>;
type ListedLog = SavedListing['logs'][number];

const VALID_MS = HOUR_MS;
const RENEW_MS = 15 * 60_000;
/** A shorter log is listed in one request anyway. */
const CHUNKS_PER_REQUEST = 1_000;

/** Returns nothing if the listing is missing, unreadable, out of date or from another repository. */
export async function readSavedListing(
  archive: RecordArchive,
  now: number,
): Promise<SavedListing | undefined> {
  const saved = await ignorePortError(() => openListings(archive).newest());
  const isOwn = saved !== undefined && saved.repository === archive.repository.url;
  return isOwn && Math.abs(now - saved.listedAt) < VALID_MS ? saved : undefined;
}

/** Replaces the saved listing at intervals, and at once if other logs are intact than it states. */
export async function saveListing(
  archive: RecordArchive,
  checked: Pick<CheckedArchive, 'listings'>,
  listedAt: number,
): Promise<void> {
  const logs = checked.listings
    .filter(({ holes, chunks, isPartial }) => holes.length === 0 && !isPartial && chunks > CHUNKS_PER_REQUEST)
    .map(({ history, log }) => ({ history, logId: log.logId, from: log.from, to: log.next }));
  const listings = openListings(archive);
  const saved = await listings.newest();
  const isSame = nameLogs(saved?.logs ?? []) === nameLogs(logs);
  if (isSame && (logs.length === 0 || Math.abs(listedAt - (saved?.listedAt ?? 0)) < RENEW_MS)) return;
  await listings.add({ repository: archive.repository.url, listedAt, logs }, listedAt);
}

function nameLogs(logs: readonly ListedLog[]): string {
  return logs.map(({ history, logId }) => `${history}/${logId}`).join();
}

function openListings({ repository, fingerprint }: RecordArchive): CheckResults<SavedListing> {
  return new CheckResults<SavedListing>(repository, fingerprint, 'listing', savedListingSchema);
}
