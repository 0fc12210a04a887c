import { listed } from '../../text.ts';
import { type FoundSet, newestCopy, withholdsPartitions } from '../sets.ts';
import { CHAINS, contradiction, PARTITIONS, type Problem } from '../values.ts';

/**
 * A running node accepts any later version of a register that it finds in its store, even one that another cluster has
 * written there. Once that store has been emptied, only a backup can show that the node's copy is not its cluster's.
 */

export interface CachedAndBackedUp {
  readonly cached: FoundSet;
  readonly backedUp: FoundSet;
}

/** Returns the two sets to compare, if the store lacks the register and a node has a later one than any backup. */
export function findCachedAfterBackup(key: string, sets: readonly FoundSet[]): CachedAndBackedUp | undefined {
  const newestOf = (wanted: FoundSet['source']) =>
    newestCopy(
      key,
      sets.filter(({ source }) => source === wanted),
    );
  const [stored, cached, backedUp] = [newestOf('store'), newestOf('cache'), newestOf('backup')];
  if (stored || !cached || !backedUp || cached.value.version <= backedUp.value.version) return undefined;
  return { cached: cached.set, backedUp: backedUp.set };
}

/** A cluster keeps its number of partitions, and the index of a log's last segment never falls. */
export function findForeignLogs(sets: readonly FoundSet[]): Problem[] {
  const difference = comparePartitions(sets) ?? compareChains(sets);
  if (difference === undefined) return [];
  return [
    contradiction(
      `${difference} The nodes have probably read the metadata of another cluster that used their store, and may ` +
        'have written at wrong positions. Stop them, and restore a moment before that onto empty nodes.',
    ),
  ];
}

function comparePartitions(sets: readonly FoundSet[]): string | undefined {
  const pair = findCachedAfterBackup(PARTITIONS, sets);
  if (!pair || withholdsPartitions(pair.cached.table) || withholdsPartitions(pair.backedUp.table))
    return undefined;
  const [now, before] = [pair.cached, pair.backedUp].map(({ table }) => table?.partitions.length);
  if (now === before) return undefined;
  return `There are ${now} partitions in ${pair.cached.name}, but ${before} in ${pair.backedUp.name}.`;
}

function compareChains(sets: readonly FoundSet[]): string | undefined {
  const pair = findCachedAfterBackup(CHAINS, sets);
  if (pair === undefined) return undefined;
  const { cached, backedUp } = pair;
  for (const [logId, segments] of backedUp.chains?.logs ?? []) {
    const [now, before] = [cached.chains?.logs.get(logId)?.at(-1), segments.at(-1)];
    if (now && before && now.index < before.index)
      return `Log ${logId} ends with segment ${now.index} in ${cached.name}, but had reached segment ${before.index} in ${backedUp.name}.`;
  }
  return undefined;
}

interface Registered {
  readonly id: string;
  readonly address: string;
}

/**
 * Returns the addresses of the `later` deployments if they have replaced all of the backup's. Releases can do that too,
 * so only the operator knows whose they are.
 */
export function listUnrelated(
  backedUp: readonly Registered[] = [],
  later: readonly Registered[] = [],
): string[] | undefined {
  const isRelated = later.some(({ id }) => backedUp.some((one) => one.id === id));
  if (isRelated || backedUp.length === 0 || later.length === 0) return undefined;
  return [...new Set(later.map(({ address }) => address))];
}

export function describeUnrelated(addresses: readonly string[]): string {
  return (
    `The deployments at ${listed(addresses)} have replaced all of the backup's. If another cluster has used this ` +
    'metadata store, they may be that cluster’s, and calls would go to its services.'
  );
}
