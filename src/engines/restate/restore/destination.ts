import { attempt, DrError, ignorePortError, isPortError } from '../../../core/errors.ts';
import type { Target } from '../../../core/restate/restore/target.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import type { Repository } from '../../../repository/repository.ts';
import { readOrigin } from '../../../repository/restate/bases/origins.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { decodeOwner } from '../format/partitionSnapshots.ts';
import { readUnlisted } from '../moments/unlisted.ts';
import { askNodes } from './oldCluster.ts';

interface Use {
  readonly old: FoundSet;
  readonly isCopy: boolean;
  /** Whether to write and delete a test object, if the destination is otherwise usable. */
  readonly testsWriting?: boolean;
}

/**
 * Adds the snapshot destination. A restore replaces its `latest.json` files, so no running cluster may depend
 * on it.
 */
export async function withDestination(context: RestateContext, target: Target, use: Use): Promise<Target> {
  const { partitionSnapshots: destination } = context;
  if (destination === undefined) return target;
  const latest = await Promise.all(
    (use.old.table?.partitions ?? []).map(({ id }) => destination.get(`${id}/latest.json`)),
  );
  const owners = new Set(latest.flatMap((bytes) => (bytes && decodeOwner(bytes)) ?? []));
  const conflicts: string[] = [];
  if (
    use.isCopy &&
    `${destination.url}/`.startsWith(`${context.backups?.repository.url.replace(/\/$/, '')}/`)
  )
    conflicts.push('is a part of the repository');
  for (const owner of owners) {
    const conflict = await describeOwner(context, destination, { owner, isCopy: use.isCopy });
    if (conflict !== undefined) conflicts.push(`holds the snapshots of ${conflict}`);
  }
  const problems = conflicts.map(
    (conflict) =>
      `${destination.url} ${conflict}. Give the new nodes a snapshot destination of their own, ` +
      'and set `partitionSnapshots` to it.',
  );
  if (use.testsWriting && problems.length === 0) problems.push(...(await testWriting(destination)));
  return { ...target, problems: [...target.problems, ...problems], destination: destination.url };
}

/** Describes the cluster whose snapshots are in the destination, unless this restore may replace them. */
async function describeOwner(
  context: RestateContext,
  destination: Repository,
  { owner, isCopy }: { readonly owner: bigint; readonly isCopy: boolean },
): Promise<string | undefined> {
  const { backups } = context;
  if (backups === undefined) return undefined;
  const isOriginal =
    (await backups.list(owner)).length > 0 || (await readOrigin(backups.repository, owner)) !== undefined;
  if (isOriginal && isCopy) return `cluster ${owner}, which is not a copy`;
  if (!isOriginal && (await readUnlisted(destination, owner)) === undefined)
    return `an unknown cluster (fingerprint ${owner})`;
  const found = await askNodes(context, owner);
  return found?.sign === 'answers' ? `a cluster that is still running at ${found.address}` : undefined;
}

const TEST_KEY = 'vlog-dr/write-test';

async function testWriting(destination: Repository): Promise<string[]> {
  const refusal = await attempt(() => destination.put(TEST_KEY, Uint8Array.of(0)), 'denied');
  if (isPortError(refusal))
    return [
      `The restore copies the snapshots into ${destination.url}, but may not write there ` +
        `(${refusal.detail}). Give \`partitionSnapshots\` credentials that can write.`,
    ];
  await ignorePortError(() => destination.delete(TEST_KEY));
  return [];
}

/** A node answers queries a moment after it has joined. */
const REPORTING = { forMs: 60_000, everyMs: 250 };

/**
 * Nodes that were configured like the original's would write their snapshots into its destination. They
 * report their settings only after they have joined, so this is checked before their partitions start.
 */
export async function assertOwnDestination(
  { cluster, clock }: RestateContext,
  { destination, nodes }: { readonly destination?: string; readonly nodes: readonly unknown[] },
): Promise<void> {
  const locate = (url: string): string => url.replace(/^\w+:\/\/([^/]*@)?|\/*(\?.*)?$/g, '');
  const isComplete = (urls: readonly unknown[]): boolean => urls.length >= nodes.length;
  const found = await pollUntil(clock, REPORTING, () => cluster.snapshotDestinations(), isComplete);
  const foreign = found
    .flatMap((url) => url ?? [])
    .find((url) => destination === undefined || locate(url) !== locate(destination));
  if (isComplete(found) && foreign === undefined) return;
  const problem =
    foreign === undefined
      ? 'Some nodes of the copy do not report their snapshot destination'
      : `A node of the copy has the snapshot destination ${locate(foreign)}`;
  const fix =
    destination === undefined
      ? 'Remove `worker.snapshots.destination` from'
      : `Set \`worker.snapshots.destination = "${destination}"\` in`;
  throw new DrError('E_CONFIG', {
    message: `${problem}, which may be that of the original cluster. No partition was started.`,
    hint: `${fix} Restate’s configuration, restart the nodes, and resume the run.`,
  });
}
