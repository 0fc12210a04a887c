import { isNewCluster } from '../../core/native/lineage/history.ts';
import { DAY_MS } from '../../core/quantities.ts';
import { listOf, momentText } from '../../core/text.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { unlessSigned } from '../signed/keyless.ts';
import { Bases } from './bases/bases.ts';
import { type Branch, isRenamed, listAncestry, readClusterName } from './bases/branches.ts';
import { readPromotion } from './bases/promotions.ts';
import { findLastBackup } from './records/pruneBranches.ts';
import type { SetBackups } from './registerSets.ts';

/** The clusters that came after a given one, according to the repository. */
export interface Lineage {
  /** The last of the clusters that have replaced the given one in turn, or that cluster itself. */
  readonly current: bigint;
  /** Whether a standby has replaced the given cluster, which then must never run again. */
  readonly isPromoted: boolean;
  /** Clusters that share its history and have later data than `current`, but have not replaced it. */
  readonly withLaterData: readonly bigint[];
  /**
   * Clusters that were restored from the given one, and ran beside `current` until about the end of its data.
   * In the repository, a rehearsal looks like a replacement that the old cluster has outlived.
   */
  readonly otherCandidates: readonly bigint[];
  /**
   * The clusters before `current` that may still be production, oldest first. In the repository, a rehearsal during
   * which production was down looks like a replacement.
   */
  readonly inDoubt: readonly bigint[];
}

interface Member extends Branch {
  readonly name: string | undefined;
  /** The fingerprints of this cluster and of all that came before it. */
  readonly ancestry: readonly bigint[];
  readonly lastBackupAt: number;
  /** The same time, or 0 if the cluster has no base and therefore no data of its own. */
  readonly lastDataAt: number;
  readonly promotedSuccessor: string | undefined;
}

const PARALLEL_REQUESTS = 8;
/** A lost production is restored within this time, so a cluster whose data ends earlier was given up. */
const GIVEN_UP_MS = DAY_MS;

/**
 * Follows restores and promotions forwards. A cluster that was backed up after a restore has kept running, so
 * that restore made a copy and not a replacement. So does a restore under another name. If several clusters have
 * replaced the same one, the sequence of replacements with the latest data counts, because the others were abandoned.
 */
export async function findLineage(backups: SetBackups, given: bigint): Promise<Lineage> {
  const related = await readRelated(backups, given);
  const start = related.find(({ fingerprint }) => fingerprint === given);
  if (start === undefined)
    return { current: given, isPromoted: false, withLaterData: [], otherCandidates: [], inDoubt: [] };
  const sequence = followReplacements(related, [start]);
  const withLaterData = related.filter(
    ({ fingerprint, name, lastDataAt }) =>
      !start.ancestry.includes(fingerprint) &&
      !isRenamed(start.name, name) &&
      lastDataAt > findLastData(sequence),
  );
  const replacedAt = sequence.slice(1).at(-1)?.origin?.restoredAt ?? 0;
  const competingFrom = Math.max(replacedAt, findLastData(sequence) - GIVEN_UP_MS);
  const otherCandidates = listDescendants(related, start).filter(
    (one) => !sequence.includes(one) && one.lastDataAt > competingFrom,
  );
  // A cluster behind a damaged origin may have replaced the given one.
  otherCandidates.push(
    ...withLaterData.filter(({ ancestry }) => !ancestry.some((one) => start.ancestry.includes(one))),
  );
  return {
    current: sequence.at(-1)?.fingerprint ?? given,
    isPromoted: sequence.length > 1 && start.promotedSuccessor !== undefined,
    withLaterData: withLaterData.map(({ fingerprint }) => fingerprint),
    otherCandidates: otherCandidates.map(({ fingerprint }) => fingerprint),
    inDoubt: listInDoubt(sequence, () => true),
  };
}

/** Without a configuration that names one of them, a replacement that has run for a week was no rehearsal. */
export async function listRecentlyReplaced(backups: SetBackups, current: bigint): Promise<bigint[]> {
  const sequence = await readAncestry(backups, current);
  const lastDataAt = findLastData(sequence);
  return listInDoubt(sequence, ({ origin }) => isNewCluster(origin?.restoredAt, lastDataAt));
}

/**
 * Lists the earlier clusters that kept running beside a restored one, until about the end of its data. The restore may have been
 * a rehearsal, which has written its fingerprint into production's only configuration.
 */
export async function listRunningBeside(backups: SetBackups, restored: bigint): Promise<bigint[]> {
  const earlier = await readAncestry(backups, restored);
  const last = earlier.pop();
  if (last?.origin === undefined) return [];
  const competingFrom = Math.max(last.origin.restoredAt, last.lastDataAt - GIVEN_UP_MS);
  return earlier
    .filter(({ name, promotedSuccessor }) => promotedSuccessor === undefined && !isRenamed(name, last.name))
    .filter(({ lastDataAt }) => lastDataAt > competingFrom)
    .map(({ fingerprint }) => fingerprint);
}

/** Reads a restored cluster and those before it, oldest first. Returns none for a cluster that was not restored. */
async function readAncestry(backups: SetBackups, given: bigint): Promise<Member[]> {
  const ancestry = await listAncestry(backups.repository, given);
  if (ancestry.length === 1) return [];
  return await TaskPool.each([...ancestry.entries()].toReversed(), PARALLEL_REQUESTS, ([index, one]) =>
    readMember(backups, [one, ...ancestry.slice(index + 1)]),
  );
}

/**
 * Lists the clusters of a sequence of replacements whose successor may have been a rehearsal. A promotion is none. The choice
 * does not matter unless both the cluster and a later one have data.
 */
function listInDoubt(sequence: readonly Member[], mayBeRehearsal: (successor: Member) => boolean): bigint[] {
  return sequence.flatMap((one, index) => {
    const later = sequence.slice(index + 1);
    const [successor] = later;
    if (successor === undefined || one.promotedSuccessor === String(successor.fingerprint)) return [];
    return one.lastDataAt > 0 && findLastData(later) > 0 && mayBeRehearsal(successor) ? one.fingerprint : [];
  });
}

/**
 * Finds the newest cluster that was restored in place of the given one and may still serve. Either it was
 * backed up after `activeSince`, or it has replaced the given cluster.
 */
export async function findActiveReplacement(
  backups: SetBackups,
  given: bigint,
  activeSince: number,
): Promise<bigint | undefined> {
  const related = await readRelated(backups, given);
  const start = related.find(({ fingerprint }) => fingerprint === given);
  if (start === undefined) return undefined;
  const sequence = followReplacements(related, [start]);
  return listDescendants(related, start)
    .filter((one) => sequence.includes(one) || one.lastBackupAt > activeSince)
    .toSorted((a, b) => b.lastBackupAt - a.lastBackupAt)[0]?.fingerprint;
}

/** Describes a cluster by its name, its origin and its last backup, so that an operator can recognize it. */
export async function describeCluster(backups: SetBackups, fingerprint: bigint): Promise<string> {
  const { name, origin, lastBackupAt } = await readMember(
    backups,
    await listAncestry(backups.repository, fingerprint),
  );
  const facts = listOf(
    name !== undefined && `named ${name}`,
    origin !== undefined &&
      `restored at ${momentText(origin.restoredAt)} from the state of cluster ${origin.source.fingerprint} ` +
        `at ${momentText(origin.source.at)}`,
    lastBackupAt === 0 ? 'never backed up' : `backed up until ${momentText(lastBackupAt)}`,
  );
  return `${fingerprint} (${facts.join(', ')})`;
}

/** Lists the clusters that restores and promotions have made from this one, except for renamed copies. */
function listDescendants(related: readonly Member[], ancestor: Member): Member[] {
  return related.filter(
    (one) =>
      one !== ancestor && one.ancestry.includes(ancestor.fingerprint) && !isRenamed(ancestor.name, one.name),
  );
}

function followReplacements(related: readonly Member[], sequence: readonly Member[]): readonly Member[] {
  const last = sequence.at(-1);
  const sequences = related
    .filter((one) => last !== undefined && !sequence.includes(one) && hasReplaced(one, last))
    .toSorted((a, b) => b.lastBackupAt - a.lastBackupAt)
    .map((next) => followReplacements(related, [...sequence, next]));
  const lastData = (one: readonly Member[]): number => findLastData(one.slice(sequence.length));
  return sequences.toSorted((a, b) => lastData(b) - lastData(a))[0] ?? sequence;
}

function hasReplaced({ fingerprint, name, origin }: Member, earlier: Member): boolean {
  if (origin?.replaces !== String(earlier.fingerprint)) return false;
  if (earlier.promotedSuccessor === String(fingerprint)) return true;
  return !isRenamed(earlier.name, name) && earlier.lastBackupAt <= origin.restoredAt;
}

function findLastData(sequence: readonly Member[]): number {
  return Math.max(0, ...sequence.map(({ lastDataAt }) => lastDataAt));
}

/**
 * Reads the clusters that have the same first ancestor as the given one, or whose first ancestor is unknown.
 * Returns none if all of them are its ancestors, which is the usual case.
 */
async function readRelated(backups: SetBackups, given: bigint): Promise<Member[]> {
  const { repository } = backups;
  const others = (await unlessSigned(backups.clusters())).filter((one) => one !== given);
  if (others.length === 0) return [];
  const own = await listAncestry(repository, given);
  const isOwn = (wanted: bigint): boolean => own.some(({ fingerprint }) => fingerprint === wanted);
  const ancestries = await TaskPool.each(
    others.filter((one) => !isOwn(one)),
    PARALLEL_REQUESTS,
    (one) => listAncestry(repository, one),
  );
  const connected = ancestries.filter((ancestry) =>
    ancestry.some(({ fingerprint, damage }) => isOwn(fingerprint) || damage !== undefined),
  );
  if (connected.length === 0) return [];
  const branches = new Map<bigint, [Branch, ...Branch[]]>();
  for (const ancestry of [own, ...connected])
    for (const [index, branch] of ancestry.entries())
      branches.set(branch.fingerprint, [branch, ...ancestry.slice(index + 1)]);
  return await TaskPool.each([...branches.values()], PARALLEL_REQUESTS, (one) => readMember(backups, one));
}

async function readMember(backups: SetBackups, ancestry: readonly [Branch, ...Branch[]]): Promise<Member> {
  const { repository } = backups;
  const [branch] = ancestry;
  const bases = await new Bases(repository, branch.fingerprint).list();
  const lastBackupAt = (await findLastBackup(backups, branch, bases)) ?? 0;
  return {
    ...branch,
    name: await readClusterName(backups, branch.fingerprint),
    ancestry: ancestry.map(({ fingerprint }) => fingerprint),
    lastBackupAt,
    lastDataAt: bases.length === 0 ? 0 : lastBackupAt,
    promotedSuccessor: (await readPromotion(repository, branch.fingerprint))?.successor,
  };
}
