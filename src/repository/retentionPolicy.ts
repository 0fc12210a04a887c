import { z } from 'zod';
import { canonicalJson } from '../core/canonical.ts';
import { digestSchema, type Frozen } from '../core/codec/common.ts';
import { ignorePortError } from '../core/errors.ts';
import { listGaps } from '../core/moment.ts';
import { DAY_MS } from '../core/quantities.ts';
import { createObject } from './documents.ts';
import { decodeSigned, encodeDocument, padded, withDigest } from './native/snapshots/format.ts';
import { listed, type Repository, readUnlessNewer } from './repository.ts';

/** How long a cluster's backups are kept. A value is absent until a command has set it. */
export const retentionPolicySchema = z.object({
  /** `backup --keep-points`. */
  keepPoints: z.number().int().min(1).exactOptional(),
  /** `backup --retention`, in milliseconds. */
  keepPointsForMs: z.number().int().min(1).exactOptional(),
  /** `backups prune --keep`. */
  keepSnapshots: z.number().int().min(1).exactOptional(),
  /** `backups prune --older-than`, in milliseconds. */
  keepSnapshotsForMs: z.number().int().min(0).exactOptional(),
});

export type RetentionPolicy = Frozen<z.infer<typeof retentionPolicySchema>>;

const documentSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('retention'),
  /** The key of this object, so that an older policy cannot be copied to a newer key. */
  key: z.string(),
  policy: retentionPolicySchema.strict(),
  digest: digestSchema,
});

export interface StoredRetention {
  /** Empty if none is stored, or if it is unreadable. */
  readonly policy: RetentionPolicy;
  /** Present if the stored policy cannot be read. */
  readonly damage?: { readonly key: string; readonly problem: string };
}

const NUMBER_DIGITS = 10;

/** A cluster is named by its id if it is native, and by its fingerprint if it runs Restate. */
export function isFingerprint(cluster: string): boolean {
  return /^\d+$/.test(cluster);
}

function retentionPrefix(cluster: string): string {
  return isFingerprint(cluster) ? `restate-bases/${cluster}/retention/` : `clusters/${cluster}/retention/`;
}

/** Oldest first. Each change is a new object, because Object Lock forbids replacing one. */
export function listRetentionKeys(repository: Repository, cluster: string): Promise<string[]> {
  return listed(repository, retentionPrefix(cluster), (key) =>
    /\/\d{10}\.json$/.test(key) ? key : undefined,
  );
}

/**
 * Reads the policy of the first of these clusters that has one, so that a restored cluster inherits the
 * policy of the cluster that it replaced. It never falls back to an older object, which may hold a shorter
 * retention.
 */
export async function readRetention(
  repository: Repository,
  clusters: readonly string[],
): Promise<StoredRetention> {
  for (const cluster of clusters) {
    const key = (await listRetentionKeys(repository, cluster)).at(-1);
    if (key !== undefined) return await readPolicy(repository, key);
  }
  return { policy: {} };
}

async function readPolicy(repository: Repository, key: string): Promise<StoredRetention> {
  const found = await readUnlessNewer(repository, key, (bytes) => decodeSigned(documentSchema, bytes));
  if (found?.ok && found.value.key === key) return { policy: found.value.policy };
  const problem = found?.ok ? 'Its content does not match its name.' : (found?.problem ?? 'It is missing.');
  return { policy: {}, damage: { key, problem } };
}

/**
 * Stores a changed policy for the first of these clusters, unless the change has no effect. Returns the new
 * policy. An inherited policy is stored too, so that a later change by its source cannot shorten it.
 */
export async function updateRetention(
  repository: Repository,
  clusters: readonly [string, ...string[]],
  change: (policy: RetentionPolicy) => RetentionPolicy,
): Promise<RetentionPolicy> {
  const [own] = clusters;
  for (;;) {
    const keys = await listRetentionKeys(repository, own);
    const stored = await readRetention(repository, clusters);
    const policy = change(stored.policy);
    if (canonicalJson(policy) === canonicalJson(keys.length > 0 ? stored.policy : {})) return policy;
    const number = Number(/(\d+)\.json$/.exec(keys.at(-1) ?? '')?.[1] ?? 0) + 1;
    const key = `${retentionPrefix(own)}${padded(number, NUMBER_DIGITS)}.json`;
    const document = withDigest({ schemaVersion: 1, kind: 'retention', key, policy });
    // Another command has stored a change meanwhile, so this one is applied on top of it.
    if ((await createObject(repository, key, encodeDocument(document))).outcome === 'exists') continue;
    // If the new object were lost, an old one would bring back its own retention.
    for (const old of keys) await ignorePortError(() => repository.delete(old));
    return policy;
  }
}

/**
 * Returns the time from which the ages of these backups are counted: that of the newest one. A clock that is
 * ahead on the pruning machine then deletes nothing extra, and neither does the time that passes after
 * backups have stopped. The store's own date of that backup limits the damage if the clock of its writer was
 * ahead too.
 */
export async function findRetentionClock(
  repository: Repository,
  backups: readonly { readonly key: string; readonly at: number }[],
  now: number,
): Promise<number> {
  const newest = backups.toSorted((a, b) => a.at - b.at).findLast(({ at }) => at <= now);
  if (newest === undefined) return now;
  return Math.min(newest.at, (await repository.storedAt?.(newest.key)) ?? Infinity);
}

/**
 * Lengthens a follower's retention, so that a gap between two backups counts as at most `longestGapMs`. A directory has
 * no clock of its own, so a clock that has jumped ahead looks like a long outage, and would otherwise expire all real
 * backups at once. The ranges must be ascending.
 */
export function extendByGaps(
  ranges: readonly { readonly from: number; readonly until: number }[],
  { now, keepMs }: { readonly now: number; readonly keepMs: number },
  longestGapMs = DAY_MS,
): number {
  const past = ranges.filter(({ from }) => from <= now);
  const newestAt = Math.min(now, past.at(-1)?.until ?? now);
  return listGaps(past).reduceRight(
    (kept, { from, to }) => (newestAt - to < kept ? kept + Math.max(0, to - from - longestGapMs) : kept),
    keepMs,
  );
}
