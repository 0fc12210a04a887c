import { shellText } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { attempt, ignorePortError, isPortError, RepositoryFull } from '../../core/errors.ts';
import { clusterId } from '../../core/ids.ts';
import { DAY_MS, HOUR_MS } from '../../core/quantities.ts';
import type { MetaStore } from '../../log/metaStore.ts';
import { readRestoreState } from '../../log/restoreState.ts';
import { listOrigins } from '../../repository/native/lineage/origins.ts';
import type { Repository } from '../../repository/repository.ts';
import { listAncestry } from '../../repository/restate/bases/branches.ts';
import { listRetainedBranches } from '../../repository/restate/records/pruneBranches.ts';
import { RecordArchive } from '../../repository/restate/records/recordArchive.ts';
import type { SetBackups } from '../../repository/restate/registerSets.ts';
import { RestorePoints } from '../../repository/restorePoints.ts';
import {
  isFingerprint,
  listRetentionKeys,
  type RetentionPolicy,
  readRetention,
  type StoredRetention,
  updateRetention,
} from '../../repository/retentionPolicy.ts';
import { unlessSigned } from '../../repository/signed/keyless.ts';
import { Semaphore } from '../../system/concurrency.ts';
import type { Clock, Reporter } from '../../system/ports.ts';
import type { Limits } from '../common/follow/points.ts';
import { describeArchive } from '../restate/archive/summary.ts';
import { publishOrigins } from '../restate/moments/unlisted.ts';

const DEFAULTS = { keepPoints: 100, keepPointsForMs: 7 * DAY_MS } as const;
/**
 * How late a follower with the default retention may delete a backup: one interval between bases, and a
 * restart.
 */
const LATE_MS = 2 * HOUR_MS;

export type FollowerPolicy = Pick<RetentionPolicy, 'keepPoints' | 'keepPointsForMs'>;

interface FollowerRetentionOptions {
  readonly repository: Repository;
  /** Present for a Restate cluster. */
  readonly backups?: SetBackups | undefined;
  /** Restate's snapshot destination, where a restore with read-only keys leaves the origin of its cluster. */
  readonly partitionSnapshots?: Repository | undefined;
  /** A native cluster's MetaStore, where a restore with read-only access leaves its only record. */
  readonly metaStore?: MetaStore | undefined;
  readonly clock: Pick<Clock, 'now'>;
  readonly reporter: Pick<Reporter, 'note' | 'warn'>;
  /** The days of `repository.retention`. */
  readonly lockedDays?: number | undefined;
  /** The interval of `--restore-points`. */
  readonly pointsEveryMs?: number | undefined;
}

/**
 * Decides how long a follower keeps backups. The retention is stored in the repository, so a follower that is
 * started without options continues with the retention of the one before it.
 */
export class FollowerRetention {
  readonly #deps: FollowerRetentionOptions;
  readonly #options: FollowerPolicy;
  /** The policy that this follower last used for each cluster. */
  readonly #known = new Map<string, FollowerPolicy>();
  readonly #turns = new Semaphore(1);

  /** `options` holds the values that the operator gave explicitly. */
  constructor(deps: FollowerRetentionOptions, options: FollowerPolicy) {
    this.#deps = deps;
    this.#options = options;
  }

  /** Reads the stored retention. The first call for a cluster also stores this follower's options. */
  read(cluster: string): Promise<Limits> {
    return this.#turns.take(async () => {
      const { repository, backups, partitionSnapshots } = this.#deps;
      // Without its origin, a restored cluster would store the default instead of inheriting its retention.
      if (partitionSnapshots !== undefined && !this.#known.has(cluster))
        await publishOrigins(partitionSnapshots, repository);
      const branches = backups && (await listRetainedBranches(backups, BigInt(cluster)));
      const clusters = branches?.map(({ fingerprint }) => String(fingerprint)) ?? [cluster];
      const { keepPoints = Infinity, keepPointsForMs = Infinity } = await this.#settle(cluster, clusters);
      // Another follower may have stored a shorter retention since this one was started.
      return {
        keep: Math.max(keepPoints, this.#options.keepPoints ?? 0),
        keepMs: Math.max(keepPointsForMs, this.#options.keepPointsForMs ?? 0),
        clusters,
      };
    });
  }

  async #settle(cluster: string, clusters: readonly string[]): Promise<FollowerPolicy> {
    const { repository, reporter } = this.#deps;
    const owners = await listRetentionOwners(repository, cluster);
    const known = this.#known.get(cluster);
    const found = await readRetention(repository, owners);
    const stored = known === undefined ? await this.#withInherited(cluster, found) : found;
    const asked = known === undefined ? this.#options : {};
    // Only the first call chooses defaults. Later calls store the policy again if its object was lost or
    // damaged.
    const fallback =
      known ??
      (stored.damage === undefined
        ? await this.#findSafeDefaults(clusters, { ...stored.policy, ...asked })
        : {});
    const policy = await updateRetention(repository, owners, (own) => ({
      ...fallback,
      ...stored.policy,
      ...own,
      ...asked,
    }));
    const { keepPoints, keepPointsForMs } = policy;
    this.#known.set(cluster, omitUndefined({ keepPoints, keepPointsForMs }));
    if (known !== undefined) return policy;
    if (stored.damage !== undefined)
      reporter.warn(`Cannot read the stored retention ${stored.damage.key}. ${stored.damage.problem}`);
    this.#announce(stored.policy, policy);
    return policy;
  }

  /**
   * The repository may not know the origin of a restored cluster yet, so the MetaStore is asked before a default is
   * chosen. If it fails, nothing is stored. A prune may already have stored its own options.
   */
  async #withInherited(cluster: string, own: StoredRetention): Promise<StoredRetention> {
    const { repository, metaStore } = this.#deps;
    const isSet = own.policy.keepPoints !== undefined || own.policy.keepPointsForMs !== undefined;
    if (metaStore === undefined || isSet || own.damage !== undefined) return own;
    const restore = await readRestoreState({ metaStore, clusterId: clusterId(cluster) });
    if (restore === undefined) return own;
    // The account may be limited to this cluster's objects.
    const inherited = await ignorePortError(() => readStoredRetention(repository, restore.source), 'denied');
    return { ...inherited, policy: { ...inherited?.policy, ...own.policy } };
  }

  /**
   * Earlier releases did not store their retention. If the repository holds more than a default would have
   * kept, the retention was longer, and that default is left out.
   */
  async #findSafeDefaults(clusters: readonly string[], given: FollowerPolicy): Promise<FollowerPolicy> {
    const { repository, clock, lockedDays, pointsEveryMs = 0 } = this.#deps;
    if (given.keepPoints !== undefined && given.keepPointsForMs !== undefined) return {};
    const { keepPoints, keepPointsForMs } = { ...DEFAULTS, ...given };
    const lockedMs = lockedDays === undefined ? 0 : (lockedDays + 1) * DAY_MS;
    const expiry = clock.now() - Math.max(keepPointsForMs, lockedMs) - pointsEveryMs - LATE_MS;
    const points = (await unlessSigned(new RestorePoints(repository).list())).filter(
      ({ cluster, name }) => clusters.includes(cluster) && name === undefined,
    );
    // A follower creates a point before it deletes the oldest, so one more than the limit may exist.
    if (points.slice(0, -keepPoints - 1).some(({ at }) => at < expiry)) return {};
    const hasOlderMoments =
      given.keepPointsForMs === undefined && (await this.#findOldestMoment(clusters)) < expiry;
    return hasOlderMoments ? { keepPoints: DEFAULTS.keepPoints } : DEFAULTS;
  }

  async #findOldestMoment(clusters: readonly string[]): Promise<number> {
    const { repository, backups } = this.#deps;
    let oldest = Infinity;
    for (const fingerprint of backups === undefined ? [] : clusters.map(BigInt)) {
      const { restorable = [] } = (await describeArchive(new RecordArchive(repository, fingerprint))) ?? {};
      oldest = Math.min(oldest, ...restorable.map(({ from }) => from));
    }
    return oldest;
  }

  #announce(before: FollowerPolicy, after: FollowerPolicy): void {
    const { reporter, pointsEveryMs } = this.#deps;
    const missing = [
      ...(after.keepPointsForMs === undefined ? ['--retention'] : []),
      ...(after.keepPoints === undefined && pointsEveryMs !== undefined ? ['--keep-points'] : []),
    ];
    const isShorter = (['keepPoints', 'keepPointsForMs'] as const).some(
      (name) => (after[name] ?? Infinity) < (before[name] ?? 0),
    );
    if (missing.length > 0)
      reporter.warn(
        'The retention of the existing backups is unknown, and the default could delete some of them, ' +
          `so they are kept. Start the follower once with ${missing.join(' and ')} to store a retention.`,
      );
    else if (isShorter)
      reporter.warn(
        `The stored retention was shortened from ${describeRetention(before)} to ` +
          `${describeRetention(after)}.`,
      );
    else reporter.note(`The stored retention is ${describeRetention(after)}.`);
  }
}

/** Lists a cluster, followed by those whose retention it inherits if it has stored none. */
async function listRetentionOwners(repository: Repository, cluster: string): Promise<[string, ...string[]]> {
  if (isFingerprint(cluster)) {
    const ancestry = await listAncestry(repository, BigInt(cluster));
    return [cluster, ...ancestry.slice(1).map(({ fingerprint }) => String(fingerprint))];
  }
  // Looking for an origin can take a request for each log.
  if ((await listRetentionKeys(repository, cluster)).length > 0) return [cluster];
  // The account may be limited to this cluster's objects.
  const origins = await ignorePortError(() => listOrigins(repository, clusterId(cluster)), 'denied');
  return [cluster, ...(origins ?? []).map(({ source }) => source)];
}

/** Formats a follower's retention as the options that set it. */
export function describeRetention({ keepPoints, keepPointsForMs }: FollowerPolicy): string {
  return [
    ...(keepPointsForMs === undefined ? [] : [`--retention ${shellText([formatDuration(keepPointsForMs)])}`]),
    ...(keepPoints === undefined ? [] : [`--keep-points ${shellText([String(keepPoints)])}`]),
  ].join(' ');
}

const UNITS = [
  ['d', DAY_MS],
  ['h', HOUR_MS],
  ['m', 60_000],
] as const;

/** Uses the largest unit that divides the duration, so that the text is exact and options accept it. */
export function formatDuration(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, length]) => ms % length === 0) ?? ['s', 1_000];
  return `${ms / unitMs}${unit}`;
}

const SNAPSHOTS_KEPT = 100;

export interface PruneOptions {
  readonly keep?: number | undefined;
  readonly keepMs?: number | undefined;
}

/** The snapshots, or Restate's register sets, that a prune keeps. One is kept if either rule keeps it. */
export interface PruneRetention {
  readonly keep: number;
  readonly keepMs: number;
  /** The options that the operator gave, if any. */
  readonly asked?: PruneOptions;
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
  reporter: Pick<Reporter, 'warn'>,
  repository: Repository,
  cluster: string,
  { keep, keepMs }: PruneOptions,
): Promise<PruneRetention> {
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
      `These options may delete backups that the stored retention keeps (${describeRetention(policy)}).`,
    );
  return {
    keep: keep ?? SNAPSHOTS_KEPT,
    keepMs: keepMs ?? 0,
    asked: { keep, keepMs },
    store: async () => {
      // Replacing a damaged policy would hide that the follower's retention is unknown.
      if (damage !== undefined) return;
      const asked = omitUndefined({ keepSnapshots: keep, keepSnapshotsForMs: keepMs });
      const stored = await attempt(() =>
        updateRetention(repository, owners, (own) => ({ ...own, ...asked })),
      );
      // An account that only prunes may lack the permission to write, or the signing key. And only a prune can
      // make room in a full repository.
      if (isPortError(stored) && stored.failure !== 'denied' && !(stored instanceof RepositoryFull))
        throw stored;
      if (isPortError(stored)) reporter.warn(`The retention was not stored: ${stored.message}`);
    },
  };
}
