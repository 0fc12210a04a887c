import { ignoreDrError } from '../../../core/errors.ts';
import type { ClusterSign } from '../../../core/restate/nodes/clusterSigns.ts';
import { isFollowed } from '../../../core/restate/restore/history.ts';
import { NODES } from '../../../core/restate/values.ts';
import { listed } from '../../../repository/repository.ts';
import { readOrigin } from '../../../repository/restate/bases/origins.ts';
import { parseNumberedKey } from '../../../repository/restate/records/keys.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { steadyClock } from '../../../system/ports.ts';
import type { RestateContext } from '../context.ts';
import { decodedOrUndefined, decodeNodes } from '../format/decode.ts';
import { listUnlisted, readUnlisted } from '../moments/unlisted.ts';
import { cachedNodes } from '../observe/identity.ts';

/**
 * Looks for signs that the cluster which a restore replaces still runs. Both would call the same deployments.
 */

/** For each cluster with a follower, a text that changes with every write to its archive. */
export type ArchiveMarks = Readonly<Record<string, string>>;

export interface Search {
  /**
   * The restored cluster and the configured one. The search includes every cluster that restores connect with
   * them.
   */
  readonly fingerprints: readonly bigint[];
  /** The addresses that the restored base lists. */
  readonly addresses: readonly string[];
  /**
   * The addresses of the new nodes. A cluster that they have joined was created by a restore, and has no
   * partitions yet.
   */
  readonly targets: readonly string[];
  /** The marks of an earlier search. An archive that has not changed since then is not watched again. */
  readonly since?: ArchiveMarks | Promise<ArchiveMarks> | undefined;
}

/**
 * A follower of idle logs writes every five seconds. The age of its last object cannot replace this wait: a
 * clock may be wrong, and a replica of the bucket receives objects that are already old.
 */
const WATCH = { polls: 8, everyMs: 1_000 };
/** Planning a restore takes at least this long if the archive has had a follower. */
export const WATCH_MS: number = WATCH.polls * WATCH.everyMs;
const ORIGINS_AT_A_TIME = 8;

export async function findClusterSigns(
  context: RestateContext,
  search: Search,
): Promise<{ readonly signs: readonly ClusterSign[]; readonly marks: ArchiveMarks }> {
  const { backups } = context;
  if (backups === undefined) return { signs: [], marks: {} };
  const targets = await Promise.all(search.targets.map((address) => context.cluster.observeNode(address)));
  const created = targets.map((node) => cachedNodes(node)?.fingerprint);
  const related = (await listRelated(context, backups, search.fingerprints)).filter(
    (one) => !created.includes(one),
  );
  const marks: Record<string, string> = {};
  const signs = await Promise.all(
    related.map(async (fingerprint): Promise<ClusterSign[]> => {
      const known = fingerprint === search.fingerprints[0] ? search.addresses : [];
      const sign = await askNodes(context, fingerprint, known);
      if (sign?.sign === 'answers') return [sign];
      const archive = new RecordArchive(backups.repository, fingerprint);
      const watched = await watchArchive(context, archive, (await search.since)?.[String(fingerprint)]);
      if (watched?.isGrowing) return [{ fingerprint: String(fingerprint), sign: 'archive' }];
      if (watched !== undefined) marks[String(fingerprint)] = watched.mark;
      return sign === undefined ? [] : [sign];
    }),
  );
  return { signs: signs.flat(), marks };
}

/**
 * Watches the archives while the caller does other work, and returns the marks of the quiet ones for a later
 * search. It never rejects: that search watches every other archive itself, and reports the failures.
 */
export async function findQuietArchives(context: RestateContext, signal: AbortSignal): Promise<ArchiveMarks> {
  const { backups, fingerprint: configured } = context;
  if (backups === undefined || configured === undefined) return {};
  const marks: Record<string, string> = {};
  const watch = async (fingerprint: bigint): Promise<void> => {
    const archive = new RecordArchive(backups.repository, fingerprint);
    const watched = await watchArchive(context, archive, undefined, signal);
    if (watched?.isGrowing === false) marks[String(fingerprint)] = watched.mark;
  };
  const watchOthers = async (): Promise<void> => {
    const related = await listRelated(context, backups, [configured]);
    await Promise.allSettled(related.filter((one) => one !== configured).map(watch));
  };
  await Promise.allSettled([watch(configured), watchOthers()]);
  return marks;
}

/** Asks the nodes that the cluster's newest backup lists, and those at `others`. */
export async function askNodes(
  context: RestateContext,
  fingerprint: bigint,
  others: readonly string[] = [],
): Promise<ClusterSign | undefined> {
  const addresses = new Set([...((await findAddresses(context, fingerprint)) ?? []), ...others]);
  const observed = await Promise.all([...addresses].map((address) => context.cluster.observeNode(address)));
  const answering = observed.find((node) => cachedNodes(node)?.fingerprint === fingerprint);
  const found = answering ?? observed.find(({ answer }) => answer.kind === 'silent' && answer.accessFailure);
  const sign = answering ? 'answers' : 'rejects';
  return found && { fingerprint: String(fingerprint), sign, address: found.address };
}

async function findAddresses(
  { backups, partitionSnapshots }: RestateContext,
  fingerprint: bigint,
): Promise<readonly string[] | undefined> {
  for (const ref of (await backups?.list(fingerprint))?.toReversed() ?? []) {
    const item = await backups?.read(ref);
    const nodes = item && 'document' in item && decodedOrUndefined(item.document.set.get(NODES), decodeNodes);
    if (nodes) return nodes.nodes.map(({ address }) => address);
  }
  return partitionSnapshots && (await readUnlisted(partitionSnapshots, fingerprint));
}

/**
 * An outdated configuration names a cluster that was replaced, so origins are followed in both directions.
 */
async function listRelated(
  { partitionSnapshots }: RestateContext,
  backups: SetBackups,
  roots: readonly bigint[],
): Promise<bigint[]> {
  const known = await Promise.all([
    backups.clusters(),
    partitionSnapshots ? listUnlisted(partitionSnapshots) : [],
  ]);
  // The damaged origin of another cluster must not prevent this restore.
  const read = await TaskPool.each([...new Set([...roots, ...known.flat()])], ORIGINS_AT_A_TIME, (one) =>
    ignoreDrError(() => readOrigin(backups.repository, one), 'E_BAD_SNAPSHOT'),
  );
  const origins = read.filter((origin) => origin !== undefined);
  const related = new Set(roots);
  // A set's iterator also visits the elements that are added on the way.
  for (const fingerprint of related)
    for (const origin of origins) {
      const linked = [origin.fingerprint, origin.replaces].map(BigInt);
      if (linked.includes(fingerprint)) for (const other of linked) related.add(other);
    }
  return [...related];
}

/**
 * Returns `undefined` if the archive has no follower. One write may still be under way when a cluster dies,
 * so the archive has to change twice.
 */
async function watchArchive(
  { clock }: RestateContext,
  archive: RecordArchive,
  earlier: string | undefined,
  signal?: AbortSignal,
): Promise<{ readonly mark: string; readonly isGrowing: boolean } | undefined> {
  if (earlier === undefined && (await archive.isEmpty())) return undefined;
  const steady = steadyClock(clock);
  let mark = await readMark(archive);
  let markedAt = steady.now();
  if (earlier === undefined) {
    const { histories } = await archive.summarize();
    if (!histories.some((history) => isFollowed(history, histories))) return undefined;
  }
  if (mark === earlier) return { mark, isGrowing: false };
  let changes = earlier === undefined ? 0 : 1;
  for (let polls = 1; polls <= WATCH.polls && changes < 2; polls += 1) {
    await steady.sleep(Math.max(0, markedAt + polls * WATCH.everyMs - steady.now()), signal);
    const current = await readMark(archive);
    if (current !== mark) [mark, markedAt, changes, polls] = [current, steady.now(), changes + 1, 0];
  }
  return { mark, isGrowing: changes === 2 };
}

async function readMark(archive: RecordArchive): Promise<string> {
  const keys = archive.keys((await archive.listNumbers()).at(-1) ?? 0);
  const checkpoint = (await listed(archive.repository, keys.checkpoints, parseNumberedKey)).at(-1) ?? 0;
  const batches = await listed(archive.repository, keys.batchesAfter(checkpoint), (key) => key);
  return `${keys.number}/${checkpoint}/${batches.length}`;
}
