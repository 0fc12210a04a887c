import { DrError, isPortError } from '../../../core/errors.ts';
import { type Chain, chainProblems, lastSegment } from '../../../core/native/chain.ts';
import { showsUnsealed } from '../../../log/client/finality.ts';
import { replaceChain } from '../../../log/client/reconfigure/install.ts';
import { reconfigure } from '../../../log/client/reconfigure/reconfigure.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import { type Cluster, logContext } from '../cluster.ts';

/**
 * Gives the log a last loglet that accepts appends. If it runs again after a crash, or races with a faster
 * client, it completes the existing work. Too few live servers is not a failure, because the log is still
 * restored and readable.
 */
export async function extendLog(
  cluster: Cluster,
  into: MetaStore,
  chain: Chain,
): Promise<{ chain: Chain; writable: boolean }> {
  const sealed = lastSegment(chain).logletId;
  // Intermediate chains are not cached on disk. `releaseLog` caches the final one.
  const { chainCache: _, ...uncached } = cluster;
  const ctx = logContext(uncached, chain.logId, into);
  await ctx.view.learn(chain);
  try {
    const extended = await reconfigure(ctx, { suspect: sealed, isEndDecided: true });
    return { chain: extended.chain, writable: true };
  } catch (error) {
    if (!(error instanceof DrError) || !PLACE_MISSING.has(error.code)) throw error;
    cluster.reporter.warn(`Log ${chain.logId} is restored but does not accept appends yet: ${error.message}`);
    return { chain: (await into.get(chain.logId)) ?? chain, writable: false };
  }
}

const PLACE_MISSING: ReadonlySet<string> = new Set([
  'E_NO_ADMISSIBLE_NODESET',
  'E_UNREACHABLE',
  'E_REPOSITORY_UNAVAILABLE',
  'E_REPOSITORY_UNSAFE',
  'E_WRONG_REPOSITORY',
]);

/**
 * Reads the register back, and only then unfreezes trimming and collection. While the chain was in doubt,
 * deleting loglets that it does not list would have made a mistake permanent.
 */
export async function releaseLog(cluster: Cluster, into: MetaStore, expected: Chain): Promise<Chain> {
  const ctx = logContext(cluster, expected.logId, into);
  for (let round = 0; round < RELEASE_ROUNDS; round += 1) {
    const held = assertHolds(expected, await into.get(expected.logId));
    if (held.frozen !== true) return held;
    const { frozen: _, ...rest } = held;
    const thawed: Chain = { ...rest, version: held.version + 1 };
    const effect = 'Trimming and garbage collection remain frozen.';
    const { current } = await replaceChain(ctx, { from: held, to: thawed, effect });
    await ctx.view.learn(current);
    if (current.frozen === true) continue;
    await snapshotChain(cluster, current, { before: held });
    return current;
  }
  throw new DrError('E_REGISTER_TAKEN', {
    message:
      `The register of log ${expected.logId} kept changing while it was being unfrozen. ` +
      'Trimming and garbage collection remain frozen.',
  });
}

/** The limit on lost races against clients that are already extending the log. */
const RELEASE_ROUNDS = 8;

function assertHolds(expected: Chain, held: Chain | undefined): Chain {
  const isThere = expected.segments.every(
    (segment, index) => held?.segments[index]?.logletId === segment.logletId,
  );
  const problems = held === undefined ? ['The register is empty.'] : chainProblems(held);
  if (held !== undefined && isThere && held.version >= expected.version && problems.length === 0) return held;
  throw new DrError('E_REGISTER_TAKEN', {
    message:
      `The register of log ${expected.logId} does not hold the chain that was installed: ` +
      `it has version ${held?.version ?? 'none'} instead of ${expected.version}. ` +
      `${problems.join(' ')} Trimming and garbage collection remain frozen.`,
  });
}

/**
 * Writes a snapshot of the chain. With `isAwaited`, an activation depends on the snapshot, so it must
 * succeed. Otherwise a failure is only a warning, because a repository that was lost together with the
 * MetaStore would leave the registers half restored. The next client that extends the chain writes the
 * snapshot first. `before` is the chain that this one replaced.
 */
export async function snapshotChain(
  cluster: Cluster,
  chain: Chain,
  { before, isAwaited = false }: { readonly before?: Chain; readonly isAwaited?: boolean } = {},
): Promise<void> {
  if (cluster.snapshots === undefined) return;
  try {
    await cluster.snapshots.ensureSnapshot(chain, {
      lower: async (version) => (version === before?.version ? before : undefined),
    });
  } catch (error) {
    const mayFail = isPortError(error) || (error instanceof DrError && !OVERTAKEN.has(error.code));
    if (!mayFail || isAwaited) throw error;
    cluster.reporter.warn(
      `Version ${chain.version} of log ${chain.logId} is not in the repository: ${error.message}.`,
    );
  }
}

/**
 * These codes mean that the repository holds another recovery's documents. That is not a repository failure,
 * and is never ignored.
 */
const OVERTAKEN: ReadonlySet<string> = new Set(['E_FENCED', 'E_CONTRADICTION']);

/** Whether the last loglet was never activated, and may not be activated until the repository lists it. */
export async function awaitsSnapshot(cluster: Cluster, chain: Chain): Promise<boolean> {
  return lastSegment(chain).snapshotRequired === true && !(await isWritable(cluster, chain));
}

/** Whether the servers that answer show that the last loglet accepts appends. */
export async function isWritable(cluster: Cluster, chain: Chain): Promise<boolean> {
  const last = lastSegment(chain);
  const { copies } = await storesOf(last, cluster.logServers).states();
  return showsUnsealed(
    last,
    copies.filter((copy) => copy.state.activatedAt !== undefined),
  );
}
