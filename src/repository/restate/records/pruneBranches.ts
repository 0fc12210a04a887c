import { mapAhead } from '../../../system/concurrency.ts';
import { KnownDamage } from '../../checks/knownDamage.ts';
import { extendByGaps, findRetentionClock } from '../../retentionPolicy.ts';
import { type BaseRef, Bases } from '../bases/bases.ts';
import { type Branch, isRenamed, listAncestry, readClusterName } from '../bases/branches.ts';
import type { SetBackups } from '../registerSets.ts';
import { ArchiveCheck } from './check.ts';
import { readBaseTimes } from './moments.ts';
import type { OutlineCache } from './outlines.ts';
import { type ArchivePrune, applyArchivePrune, planArchivePrune } from './prune.ts';
import { RecordArchive } from './recordArchive.ts';

const BASES_AHEAD = 8;

/**
 * A moment is kept if either `keepMs` or `keepBases` keeps it. Counts and ages apply to all branches
 * together.
 */
export interface BranchesPolicy {
  /** The length of the time range that stays restorable. It ends at the newest base. */
  readonly keepMs: number;
  /** The moments from this many of the newest bases on stay restorable. */
  readonly keepBases?: number | undefined;
  /** Without it, all register sets are kept. */
  readonly sets?: { readonly keep: number; readonly keepMs: number } | undefined;
  /** True for the follower's prune, which no operator confirms. See `extendByGaps`. */
  readonly isUnattended?: boolean;
  /** This machine's time. */
  readonly now: number;
  /** The days of `repository.retention`. */
  readonly lockedDays?: number | undefined;
  readonly outlines?: OutlineCache;
}

export interface BranchPrune {
  readonly archive: RecordArchive;
  readonly plan: ArchivePrune;
}

export interface BranchesPrune {
  /** The current branch comes first. */
  readonly branches: readonly BranchPrune[];
  /** The time from which ages were counted. */
  readonly countedFrom: number;
  /** The reasons why expired objects may remain, as full sentences. */
  readonly skipped: readonly string[];
}

/** A branch to which the retention of the current branch applies. */
export interface RetainedBranch extends Branch {
  readonly bases: readonly BaseRef[];
  /**
   * The time between the branch's last backup and the restore that replaced it. It is 0 for the current
   * branch.
   */
  readonly outageMs: number;
}

/**
 * Lists the current branch and those that it has replaced, newest first. The list ends before a branch that
 * has another name, or was backed up after the restore. Such a cluster was only copied, and has its own
 * retention.
 */
export async function listRetainedBranches(backups: SetBackups, current: bigint): Promise<RetainedBranch[]> {
  const { repository } = backups;
  const retained: RetainedBranch[] = [];
  const ancestry = await listAncestry(repository, current);
  const name = ancestry.length > 1 ? await readClusterName(backups, current) : undefined;
  for (const branch of ancestry) {
    if (retained.length > 0 && isRenamed(await readClusterName(backups, branch.fingerprint), name)) break;
    const bases = await new Bases(repository, branch.fingerprint).list();
    const replacedAt = retained.at(-1)?.origin?.restoredAt;
    const outageMs =
      replacedAt === undefined
        ? 0
        : replacedAt - ((await findLastBackup(backups, branch, bases)) ?? replacedAt);
    if (outageMs < 0) break;
    retained.push({ ...branch, bases, outageMs });
  }
  return retained;
}

export async function findLastBackup(
  backups: SetBackups,
  { fingerprint }: Branch,
  bases: readonly BaseRef[],
): Promise<number | undefined> {
  const { histories } = await new RecordArchive(backups.repository, fingerprint).summarize();
  const set = (await backups.list(fingerprint)).findLast(({ source }) => source === 'store');
  const times = [histories.at(-1)?.completeUntil, bases.at(-1)?.at, set?.takenAt];
  const known = times.filter((time) => time !== undefined);
  return known.length === 0 ? undefined : Math.max(...known);
}

/** Plans a prune of a cluster's whole history without changing anything. */
export async function planBranchesPrune(
  backups: SetBackups,
  current: bigint,
  policy: BranchesPolicy,
): Promise<BranchesPrune> {
  const { repository } = backups;
  const { now, lockedDays, keepBases, sets } = policy;
  const retained = await listRetainedBranches(backups, current);
  const bases = retained.toReversed().flatMap((branch) => branch.bases);
  const countedFrom = await findRetentionClock(
    repository,
    bases.length > 0
      ? bases
      : (await backups.list(current)).map(({ key, takenAt }) => ({ key, at: takenAt })),
    now,
  );
  const times = bases.map(({ at }) => ({ from: at, until: at }));
  const extend = (ms: number): number =>
    policy.isUnattended ? extendByGaps(times, { now, keepMs: ms }) : ms;
  const keepMs = extend(policy.keepMs);
  const byCount =
    keepBases === undefined ? now : ((await listMoments(backups, retained)).at(-keepBases) ?? 0);
  const rangeStart = Math.min(byCount, keepMs === 0 ? now : countedFrom - keepMs);
  const branches: BranchPrune[] = [];
  let [isSuperseded, newerSets, hasNewerStoreSet] = [false, 0, false];
  for (const { fingerprint, outageMs } of retained) {
    const archive = new RecordArchive(repository, fingerprint);
    if (branches.length > 0 && (await archive.listNumbers()).length > 0)
      isSuperseded ||= await isAnyRestorableBy(branches, rangeStart);
    // An outage does not age the backups. Otherwise the first prune after a late restore would delete the
    // whole branch, just when the operator may find that another moment was the right one.
    const before = (ms: number): number => (ms === 0 ? now : Math.max(0, countedFrom - outageMs - ms));
    const plan = await planArchivePrune(archive, {
      keepFrom: Math.min(byCount, before(keepMs)),
      now,
      lockedDays,
      isSuperseded,
      outlines: policy.outlines,
      sets: sets && {
        backups,
        keep: Math.max(0, sets.keep - newerSets),
        keepFrom: before(extend(sets.keepMs)),
        isSuperseded: hasNewerStoreSet,
      },
    });
    branches.push({ archive, plan });
    if (branches.length === retained.length) break;
    const refs = await backups.list(fingerprint);
    const newestStoreSet = refs.findLast(({ source }) => source === 'store');
    newerSets += refs.length;
    hasNewerStoreSet ||= newestStoreSet !== undefined && 'document' in (await backups.read(newestStoreSet));
  }
  const damage = retained.flatMap(({ damage }) => damage ?? []);
  const skipped = [
    ...branches.flatMap(({ plan }) => [plan.skipped ?? [], plan.chunksSkipped ?? []].flat()),
    ...damage.map(({ key }) => `${key} is damaged, so the backups from before that restore were not found.`),
  ];
  return { branches, countedFrom, skipped };
}

/** Lists the first moment of each intact base, ascending. A base's key may hold the time of a wrong clock. */
async function listMoments(
  { repository }: SetBackups,
  branches: readonly RetainedBranch[],
): Promise<number[]> {
  const moments: number[] = [];
  for (const { fingerprint, bases } of branches) {
    const store = new Bases(repository, fingerprint);
    for await (const item of mapAhead(bases, BASES_AHEAD, (ref) => store.read(ref)))
      if ('base' in item) moments.push(readBaseTimes(item.base).moment);
  }
  return moments.sort((a, b) => a - b);
}

/**
 * An earlier branch may expire completely only if a later one can restore a moment up to the start of the
 * retained range, with the objects that exist now.
 */
async function isAnyRestorableBy(later: readonly BranchPrune[], at: number): Promise<boolean> {
  for (const { archive } of later) {
    const damage = await KnownDamage.read(archive.repository, archive.fingerprint);
    const { restorable } = await new ArchiveCheck(damage, archive.fingerprint).run();
    if (restorable.some(({ from }) => from <= at)) return true;
  }
  return false;
}

/** Returns the deleted keys of each branch. */
export async function applyBranchesPrune({ branches }: BranchesPrune): Promise<string[][]> {
  const deleted: string[][] = [];
  for (const { archive, plan } of branches) deleted.push(await applyArchivePrune(archive, plan));
  return deleted;
}

export function listPrunedKeys({ archive, plan }: BranchPrune): string[] {
  const bases = new Bases(archive.repository, archive.fingerprint);
  return [
    ...plan.bases.map(({ key }) => key),
    ...plan.orphans.map((digest) => bases.chunkKey(digest)),
    ...plan.histories.flatMap(({ keys, isExpired, number }) => [
      ...keys,
      ...(isExpired ? [archive.keys(number).checkpoint(0)] : []),
    ]),
    ...plan.sets,
  ];
}
