import { DrError } from '../../../core/errors.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Repository } from '../../repository.ts';
import { unlessSigned } from '../../signed/keyless.ts';
import type { SetBackups } from '../registerSets.ts';
import { type Origin, originKey, readOrigin } from './origins.ts';

/**
 * The backups that one cluster wrote under one fingerprint. A restore gives the cluster a new fingerprint,
 * and so begins a new branch.
 */
export interface Branch {
  readonly fingerprint: bigint;
  /** Absent for the first branch, and if the origin is damaged. */
  readonly origin?: Origin;
  /** Present if the origin cannot be read, so that the branch before this one is unknown. */
  readonly damage?: { readonly key: string; readonly problem: string };
}

const PARALLEL_REQUESTS = 8;

/** Lists a branch, then the one that it replaced, and so on. A damaged origin ends the list. */
export async function listAncestry(repository: Repository, newest: bigint): Promise<[Branch, ...Branch[]]> {
  const ancestry: [Branch, ...Branch[]] = [await readBranch(repository, newest)];
  for (;;) {
    const replaces = ancestry.at(-1)?.origin?.replaces;
    if (replaces === undefined || ancestry.some(({ fingerprint }) => fingerprint === BigInt(replaces)))
      return ancestry;
    ancestry.push(await readBranch(repository, BigInt(replaces)));
  }
}

/**
 * Lists the ancestry of a branch, oldest first, followed by the other branches that restores have made from
 * any of them. The latter belong to other configurations, such as that of a staging cluster.
 */
export async function listRelatedBranches(backups: SetBackups, current: bigint): Promise<Branch[]> {
  const related = (await listAncestry(backups.repository, current)).toReversed();
  const isMember = (fingerprint: string | bigint): boolean =>
    related.some((branch) => branch.fingerprint === BigInt(fingerprint));
  const fingerprints = (await unlessSigned(backups.clusters())).filter(
    (fingerprint) => !isMember(fingerprint),
  );
  const others = await TaskPool.each(fingerprints, PARALLEL_REQUESTS, (fingerprint) =>
    readBranch(backups.repository, fingerprint),
  );
  for (;;) {
    const child = others.find(
      ({ fingerprint, origin }) =>
        !isMember(fingerprint) && origin !== undefined && isMember(origin.replaces),
    );
    if (child === undefined) return related;
    related.push(child);
  }
}

/** Finds the branch that has replaced all others in the repository, if there is one. */
export async function findOnlyTip(backups: SetBackups): Promise<bigint | undefined> {
  const fingerprints = await backups.clusters();
  for (const candidate of fingerprints) {
    const ancestry = await listAncestry(backups.repository, candidate);
    if (fingerprints.every((one) => ancestry.some(({ fingerprint }) => fingerprint === one)))
      return candidate;
  }
  return undefined;
}

/** Returns `undefined` if the cluster has no intact backup of its registers. */
export async function readClusterName(backups: SetBackups, fingerprint: bigint): Promise<string | undefined> {
  for (const ref of (await backups.list(fingerprint)).toReversed()) {
    const item = await backups.read(ref);
    if ('document' in item) return item.document.cluster.name;
  }
  return undefined;
}

/** A restore under another cluster name makes a copy, even without `--as-copy`. */
export function isRenamed(source: string | undefined, restored: string | undefined): boolean {
  return source !== undefined && restored !== undefined && source !== restored;
}

async function readBranch(repository: Repository, fingerprint: bigint): Promise<Branch> {
  try {
    const origin = await readOrigin(repository, fingerprint);
    return { fingerprint, ...(origin && { origin }) };
  } catch (error) {
    if (!(error instanceof DrError) || error.code !== 'E_BAD_SNAPSHOT') throw error;
    const problem = 'The backups from before this restore cannot be found without it.';
    return { fingerprint, damage: { key: originKey(fingerprint), problem } };
  }
}
