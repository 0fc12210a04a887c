import { TaskPool } from '../../system/concurrency.ts';
import { unlessSigned } from '../signed/keyless.ts';
import { Bases } from './bases/bases.ts';
import { type Branch, isRenamed, listAncestry, readClusterName } from './bases/branches.ts';
import { readPromotion } from './bases/promotions.ts';
import { findLastBackup } from './records/pruneBranches.ts';
import type { SetBackups } from './registerSets.ts';

/** The clusters that came after a given one, according to the repository. */
export interface Succession {
  /** The last of the clusters that have replaced the given one in turn, or that cluster itself. */
  readonly current: bigint;
  /** Whether a standby has replaced the given cluster, which then must never run again. */
  readonly isPromoted: boolean;
  /** Clusters that share its history and have later data than `current`, but have not replaced it. */
  readonly rivals: readonly bigint[];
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

/**
 * Follows restores and promotions forwards. A cluster that was backed up after a restore has kept running, so
 * that restore made a copy and not a successor. So does a restore under another name. If several clusters have
 * replaced the same one, the line with the latest data counts, because the others were abandoned.
 */
export async function findSuccession(backups: SetBackups, given: bigint): Promise<Succession> {
  const family = await readFamily(backups, given);
  const start = family.find(({ fingerprint }) => fingerprint === given);
  if (start === undefined) return { current: given, isPromoted: false, rivals: [] };
  const line = followLine(family, [start]);
  const rivals = family.filter(
    ({ fingerprint, name, lastDataAt }) =>
      !start.ancestry.includes(fingerprint) &&
      !isRenamed(start.name, name) &&
      lastDataAt > findLastData(line),
  );
  return {
    current: line.at(-1)?.fingerprint ?? given,
    isPromoted: line.length > 1 && start.promotedSuccessor !== undefined,
    rivals: rivals.map(({ fingerprint }) => fingerprint),
  };
}

function followLine(family: readonly Member[], line: readonly Member[]): readonly Member[] {
  const last = line.at(-1);
  const lines = family
    .filter((one) => last !== undefined && !line.includes(one) && hasReplaced(one, last))
    .toSorted((a, b) => b.lastBackupAt - a.lastBackupAt)
    .map((next) => followLine(family, [...line, next]));
  const lastData = (one: readonly Member[]): number => findLastData(one.slice(line.length));
  return lines.toSorted((a, b) => lastData(b) - lastData(a))[0] ?? line;
}

function hasReplaced({ fingerprint, name, origin }: Member, earlier: Member): boolean {
  if (origin?.replaces !== String(earlier.fingerprint)) return false;
  if (earlier.promotedSuccessor === String(fingerprint)) return true;
  return !isRenamed(earlier.name, name) && earlier.lastBackupAt <= origin.restoredAt;
}

function findLastData(line: readonly Member[]): number {
  return Math.max(0, ...line.map(({ lastDataAt }) => lastDataAt));
}

/**
 * Reads the clusters that have the same first ancestor as the given one. Returns none if all of them are its
 * ancestors, which is the usual case.
 */
async function readFamily(backups: SetBackups, given: bigint): Promise<Member[]> {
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
  const related = ancestries.filter((ancestry) => ancestry.some(({ fingerprint }) => isOwn(fingerprint)));
  if (related.length === 0) return [];
  const branches = new Map(
    [own, ...related].flatMap((ancestry) =>
      ancestry.map((branch, index) => [branch.fingerprint, { branch, earlier: ancestry.slice(index) }]),
    ),
  );
  return await TaskPool.each([...branches.values()], PARALLEL_REQUESTS, async ({ branch, earlier }) => {
    const bases = await new Bases(repository, branch.fingerprint).list();
    const lastBackupAt = (await findLastBackup(backups, branch, bases)) ?? 0;
    return {
      ...branch,
      name: await readClusterName(backups, branch.fingerprint),
      ancestry: earlier.map(({ fingerprint }) => fingerprint),
      lastBackupAt,
      lastDataAt: bases.length === 0 ? 0 : lastBackupAt,
      promotedSuccessor: (await readPromotion(repository, branch.fingerprint))?.successor,
    };
  });
}
