import type { Cli } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { omitUndefined } from '../../core/compare.ts';
import { attempt, isPortError } from '../../core/errors.ts';
import { DAY_MS } from '../../core/quantities.ts';
import { listOf, momentText } from '../../core/text.ts';
import { describeRetention, formatDuration, listRetentionOwners } from '../../engines/retention.ts';
import type { Repository } from '../../repository/repository.ts';
import {
  type RetentionPolicy,
  readRetention,
  type StoredRetention,
  updateRetention,
} from '../../repository/retentionPolicy.ts';

const SNAPSHOTS_KEPT = 100;

/** The snapshots, or Restate's register sets, that a prune keeps. One is kept if either rule keeps it. */
export interface PruneRetention {
  readonly keep: number;
  readonly keepMs: number;
  /** The options that the operator gave, if any. */
  readonly asked?: { readonly keep?: number; readonly keepMs?: number };
  /** Why nothing may be deleted. */
  readonly skipped?: string;
  /** Stores the options, so that a later prune without options deletes no more than this one. */
  store(): Promise<void>;
}

export async function readStoredRetention(repository: Repository, cluster: string): Promise<StoredRetention> {
  return await readRetention(repository, await listRetentionOwners(repository, cluster));
}

/**
 * Explicit options decide alone. Without any, the longest of the default and the stored retentions applies.
 */
export async function choosePruneRetention(
  { reporter }: Pick<Cli, 'reporter'>,
  repository: Repository,
  cluster: string,
  options: Options<'backups prune'>,
): Promise<PruneRetention> {
  const keep = options.count('keep', 1);
  const keepMs = options.duration('olderThan', { bare: DAY_MS, least: 0 });
  const owners = await listRetentionOwners(repository, cluster);
  const { policy, damage } = await readRetention(repository, owners);
  if (keep === undefined && keepMs === undefined)
    return {
      keep: Math.max(SNAPSHOTS_KEPT, policy.keepSnapshots ?? 0),
      keepMs: Math.max(policy.keepSnapshotsForMs ?? 0, policy.keepPointsForMs ?? 0),
      ...(damage && {
        skipped:
          `The stored retention ${damage.key} is damaged. ` +
          'Pass --keep or --older-than to prune without it.',
      }),
      store: async () => {},
    };
  if ((keepMs ?? 0) < (policy.keepPointsForMs ?? 0))
    reporter.warn(
      `These options may delete backups that the follower's retention keeps (${describeRetention(policy)}).`,
    );
  return {
    keep: keep ?? SNAPSHOTS_KEPT,
    keepMs: keepMs ?? 0,
    asked: omitUndefined({ keep, keepMs }),
    store: async () => {
      // Replacing a damaged policy would hide that the follower's retention is unknown.
      if (damage !== undefined) return;
      const asked = omitUndefined({ keepSnapshots: keep, keepSnapshotsForMs: keepMs });
      const stored = await attempt(
        () => updateRetention(repository, owners, (own) => ({ ...own, ...asked })),
        'denied',
      );
      // An account that only prunes may lack the permission to write, or the signing key.
      if (isPortError(stored)) reporter.warn(`The retention was not stored: ${stored.message}`);
    },
  };
}

/** The lines that `backups list` prints about the stored retention. */
export function retentionText({ policy, damage }: StoredRetention): string[] {
  if (damage !== undefined) return [`DAMAGED ${damage.key}: ${damage.problem} The retention is unknown.`];
  const [follower, prune] = [describeRetention(policy), describePruneRetention(policy)];
  return listOf(
    follower !== '' && `Retention of the follower: ${follower}`,
    prune !== '' && `Retention of a prune without options: at least ${prune}`,
  );
}

function describePruneRetention({ keepSnapshots, keepSnapshotsForMs }: RetentionPolicy): string {
  return [
    ...(keepSnapshots === undefined ? [] : [`${keepSnapshots} snapshots`]),
    ...(keepSnapshotsForMs === undefined ? [] : [formatDuration(keepSnapshotsForMs)]),
  ].join(' and ');
}

/** Explains why a prune deletes less than this machine's clock suggests. */
export function countedFromText(countedFrom: number, now: number): string[] {
  return now - countedFrom < DAY_MS
    ? []
    : [`Ages are counted from the newest backup, which was taken at ${momentText(countedFrom)}.`];
}
