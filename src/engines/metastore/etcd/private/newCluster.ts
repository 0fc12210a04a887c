import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { PortError } from '../../../../core/errors.ts';
import { plural } from '../../../../core/text.ts';
import { exists, makeDirectory, orMissing } from '../../../../system/durableFile.ts';
import { replaceFile } from '../../../../system/files.ts';
import { readText } from '../../../../system/input.ts';
import { assertCarriedOver, nameKeys } from '../../privateRestore.ts';
import { compareDatabases, databaseFile, markCompacted } from './database.ts';
import { type NewMember, type PrivateContext, withIsolated } from './server.ts';
import { restoreSnapshot, saveSnapshot } from './snapshots.ts';

export const SAVED = 'recovered.db';

const REVISION_ORIGIN_MS = Date.UTC(2020, 0, 1);
const REVISIONS_PER_MS = 10n;
/** The amount by which etcd's recovery guide raises the revision. */
const REVISION_MARGIN = 1_000_000_000n;

/**
 * Chooses a revision above every revision that a client of the old cluster may have seen. A fixed margin is not
 * enough, because the survivor may be missing, or older than an earlier recovery. The revision therefore follows
 * the clock, at 10,000 per second, which is more than a cluster writes on average.
 */
export function chooseRevision(nowMs: number, survivor: bigint): bigint {
  const elapsedMs = BigInt(Math.max(0, Math.floor(nowMs - REVISION_ORIGIN_MS)));
  const byClock = REVISION_MARGIN + elapsedMs * REVISIONS_PER_MS;
  return byClock > survivor ? byClock : survivor + REVISION_MARGIN;
}

interface ClusterRequest extends Omit<NewMember, 'dataDir'> {
  /** The directory of the run. */
  readonly dir: string;
  /** The survivor's snapshot. Without one, the cluster starts empty. */
  readonly snapshot: string | undefined;
  /** The survivor's keys that may be missing from the result. */
  readonly removedKeys?: readonly string[];
}

/**
 * Creates a new cluster in a private etcd, lets `use` write to it, saves it, and compares the saved file with the
 * survivor. A resumed run continues with the same data.
 */
export async function createCluster<T>(
  context: PrivateContext,
  { dir, snapshot, removedKeys = [], ...identity }: ClusterRequest,
  use: (clientUrl: string) => Promise<T>,
): Promise<{ value: T; clusterId: string; savedAs: string; keys: number }> {
  const member = { ...identity, dataDir: join(dir, 'isolated') };
  const savedAs = join(dir, SAVED);
  await makeDirectory(dir);
  await restoreOnce(context, member, snapshot);
  const raised = await raiseRevisionOnce(context, member);
  const created = await withIsolated(context, member, async (etcd) => {
    const { clusterId, revision } = await etcd.status();
    if (revision < raised)
      throw new PortError('unavailable', {
        subject: 'etcd on a copy',
        message: `it started at revision ${revision} instead of ${raised}. No member was changed`,
        isTransient: false,
      });
    const value = await use(etcd.clientUrl);
    await saveSnapshot(context, etcd.clientUrl, savedAs);
    return { value, clusterId, savedAs };
  });
  return {
    ...created,
    keys: snapshot === undefined ? 0 : await compare(context, snapshot, savedAs, removedKeys),
  };
}

/**
 * The marker protects the run's later writes from a second restore. Without the marker, the restore may be
 * incomplete and is repeated.
 */
async function restoreOnce(context: PrivateContext, member: NewMember, snapshot?: string): Promise<void> {
  const marker = `${member.dataDir}.made`;
  if (await exists(marker)) return;
  if (snapshot === undefined) await rm(member.dataDir, { recursive: true, force: true });
  else await restoreSnapshot(context, snapshot, member);
  await replaceFile(marker, '');
}

/**
 * A watcher resumes after the last revision that it saw. If the new cluster reused that revision, the watcher
 * would silently skip writes. A compacted revision cancels the watch instead, and the client reads its keys again.
 */
async function raiseRevisionOnce(context: PrivateContext, member: NewMember): Promise<bigint> {
  const marker = `${member.dataDir}.raised`;
  const earlier = await readText(marker).catch(orMissing);
  if (earlier !== undefined) return BigInt(earlier);
  const current = await withIsolated(context, member, async (etcd) => {
    await etcd.unblock();
    const revision = await etcd.compact();
    // This frees the space of the history, so that a survivor that was full fits its quota again.
    await etcd.defragment();
    return revision;
  });
  const raised = chooseRevision(context.clock.now(), current);
  await markCompacted(databaseFile(member.dataDir), raised);
  await replaceFile(marker, String(raised));
  return raised;
}

/** Returns the number of intact keys. */
async function compare(
  { reporter }: PrivateContext,
  snapshot: string,
  saved: string,
  removedKeys: readonly string[],
): Promise<number> {
  const { keys, differing: changed, expired } = await compareDatabases(snapshot, saved);
  const differing = changed.filter((key) => !removedKeys.includes(key));
  // A later run would otherwise find the faulty file, and prefer it for its newer registers.
  if (differing.length > 0) await rm(saved);
  assertCarriedOver('etcd', differing);
  if (expired.length > 0)
    reporter.warn(
      `${plural(expired.length, 'key')} with a lease expired during the restore: ${nameKeys(expired)}.`,
    );
  return keys - expired.length;
}
