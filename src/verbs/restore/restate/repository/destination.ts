import { attempt, ignorePortError, isPortError } from '../../../../core/errors.ts';
import type { FoundSet } from '../../../../core/restate/sets.ts';
import type { RestateContext } from '../../../../engines/restate/context.ts';
import { decodeOwner } from '../../../../engines/restate/format/partitionSnapshots.ts';
import { askNodes } from '../../../../engines/restate/load/oldCluster.ts';
import { readUnlisted } from '../../../../engines/restate/moments/unlisted.ts';
import type { Repository } from '../../../../repository/repository.ts';
import { readOrigin } from '../../../../repository/restate/bases/origins.ts';
import type { Target } from './plan.ts';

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
export async function withDestination(deps: RestateContext, target: Target, use: Use): Promise<Target> {
  const { partitionSnapshots: destination } = deps;
  if (destination === undefined) return target;
  const latest = await Promise.all(
    (use.old.table?.partitions ?? []).map(({ id }) => destination.get(`${id}/latest.json`)),
  );
  const owners = new Set(latest.flatMap((bytes) => (bytes && decodeOwner(bytes)) ?? []));
  const conflicts: string[] = [];
  if (use.isCopy && `${destination.url}/`.startsWith(`${deps.backups?.repository.url.replace(/\/$/, '')}/`))
    conflicts.push('is a part of the repository');
  for (const owner of owners) {
    const conflict = await describeOwner(deps, destination, { owner, isCopy: use.isCopy });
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
  deps: RestateContext,
  destination: Repository,
  { owner, isCopy }: { readonly owner: bigint; readonly isCopy: boolean },
): Promise<string | undefined> {
  const { backups } = deps;
  if (backups === undefined) return undefined;
  const isOriginal =
    (await backups.list(owner)).length > 0 || (await readOrigin(backups.repository, owner)) !== undefined;
  if (isOriginal && isCopy) return `cluster ${owner}, which is not a copy`;
  if (!isOriginal && (await readUnlisted(destination, owner)) === undefined)
    return `an unknown cluster (fingerprint ${owner})`;
  const found = await askNodes(deps, owner);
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
