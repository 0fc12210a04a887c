import { grouped } from '../../compare.ts';
import type { RegisterSet } from '../../registerSet.ts';
import { listed, listOf } from '../../text.ts';
import type { NodeSettings, StoreKind } from '../evidence.ts';
import { CHAINS, type NodesConfiguration, PARTITIONS, SCHEMA } from '../values.ts';

/** Decides which metadata store the nodes use, and whose registers that store holds. */

export interface StoreLocation {
  readonly kind: StoreKind;
  /** The client addresses. Empty unless the store is an etcd. */
  readonly endpoints: readonly string[];
}

/** The nodes use `store`, while the configuration names `configured`. */
export interface StoreMismatch {
  readonly store: StoreLocation;
  readonly configured: StoreLocation;
}

/**
 * - `configured`: the nodes use the store that the configuration names.
 * - `other`: they use `store` instead.
 * - `several`: they disagree, as they do in the middle of a migration.
 * - `unknown`: no node of the cluster has reported its settings.
 */
export type StoreInUse =
  | { readonly is: 'configured' | 'unknown' }
  | ({ readonly is: 'other' } & StoreMismatch)
  | { readonly is: 'several'; readonly stores: readonly StoreLocation[] };

/** Judges by the settings alone, so an `other` etcd may be the configured one under other names. */
export function compareSettings(configured: StoreLocation, settings: readonly NodeSettings[]): StoreInUse {
  const stores = [...grouped(settings, ({ store }) => store)].map(([kind, nodes]) => ({
    kind,
    endpoints: [...new Set(nodes.flatMap(({ etcd }) => etcd))].sort(),
  }));
  const [store] = stores;
  if (store === undefined) return { is: 'unknown' };
  if (stores.length > 1) return { is: 'several', stores };
  return isSameStore(store, configured) ? { is: 'configured' } : { is: 'other', store, configured };
}

/** A configuration that has changed since then was corrected, or names a store to which the operator is moving. */
export function isUncorrected(earlier: StoreMismatch, configured: StoreLocation): boolean {
  return isSameStore(earlier.configured, configured) && !isSameStore(earlier.store, configured);
}

function isSameStore(store: StoreLocation, other: StoreLocation): boolean {
  return (
    store.kind === other.kind &&
    (store.kind !== 'etcd' || store.endpoints.some((one) => other.endpoints.some(hasHostOf(one))))
  );
}

/** Restate's settings usually name no scheme. */
function hasHostOf(address: string): (other: string) => boolean {
  const hostOf = (url: string): string => url.replace(/^\w+:\/\/|\/+$/g, '');
  return (other) => hostOf(other) === hostOf(address);
}

/** Versions of the nodes configuration. They are 0 if the store is empty, and `undefined` if it cannot be read. */
export interface NodesVersions {
  readonly cached: number;
  readonly throughNodes: number | undefined;
  /** It is read last, so it cannot be behind the other two if the nodes use this etcd. */
  readonly configured: number | undefined;
}

/**
 * Whether the nodes' etcd differs from the configured one, given that they have no address in common. A node must
 * restart to use another store, and a restart raises the version only in that store.
 */
export function isAnotherEtcd({ cached, throughNodes, configured }: NodesVersions): boolean {
  if (configured === undefined) return throughNodes !== undefined;
  if (throughNodes !== undefined && throughNodes > 0) return throughNodes > configured;
  return configured > 0 && configured < cached;
}

export function describeStore({ kind, endpoints }: StoreLocation): string {
  if (kind === 'etcd') return `the etcd at ${listed(endpoints)}`;
  return kind === 'builtin' ? 'the built-in store' : 'an object store';
}

/**
 * Returns the nodes configuration in the store if another cluster has provisioned itself there. `cached` has those
 * of the nodes at this cluster's addresses.
 *
 * If these nodes have joined that cluster themselves, the problem is theirs, and not the store's. If no node runs, a
 * store with the configured name may be this cluster's after a restore, so it is reported only if `isNameEnough` is false.
 */
export function findOtherOwner(
  stored: NodesConfiguration | undefined,
  cached: readonly NodesConfiguration[],
  configured: { readonly name: string; readonly fingerprint?: bigint | undefined },
  isNameEnough = true,
): NodesConfiguration | undefined {
  if (stored === undefined || stored.fingerprint === configured.fingerprint) return undefined;
  if (cached.some(({ fingerprint }) => fingerprint === stored.fingerprint)) return undefined;
  // The nodes configuration of an early release has the fingerprint 0 until it is next written.
  const isOwnRunning = cached.some(
    ({ fingerprint }) => fingerprint !== 0n && fingerprint === (configured.fingerprint ?? fingerprint),
  );
  const isDoubted = isOwnRunning || (!isNameEnough && Boolean(configured.fingerprint));
  const isOther = stored.clusterName !== configured.name || (isDoubted && stored.fingerprint !== 0n);
  return isOther ? stored : undefined;
}

export function describeOtherOwner(other: NodesConfiguration, name: string): string {
  const nodes = other.nodes.map((node) => `${node.name} at ${node.address}`);
  return listOf(
    `The metadata store holds the metadata of another cluster: ${other.clusterName}, with the fingerprint ` +
      `${other.fingerprint}${nodes.length > 0 ? ` and ${listed(nodes)}` : ''}.`,
    other.clusterName === name &&
      `If a restore has created that cluster, set \`cluster.fingerprint\` to "${other.fingerprint}", and change nothing else.`,
  ).join(' ');
}

/**
 * Returns the registers that running nodes may have read from the other cluster, or soon will. A node accepts any later
 * version that it finds in its store, because only the nodes configuration names its cluster.
 */
export function listMixedUp(
  other: RegisterSet,
  { cached, backedUp }: { readonly cached: RegisterSet; readonly backedUp: RegisterSet | undefined },
): string[] {
  if (cached.size === 0) return [];
  return [CHAINS, PARTITIONS, SCHEMA].filter((key) => {
    const versionIn = (set: RegisterSet): number => set.get(key)?.version ?? 0;
    // Without a backup, only the first version is sure to be the cluster's own.
    const own = backedUp ? versionIn(backedUp) : Math.min(1, versionIn(cached));
    return versionIn(other) > own && versionIn(other) >= versionIn(cached);
  });
}

export function adviseOnMixedUp(keys: readonly string[]): string {
  const hasLogs = keys.includes(CHAINS) || keys.includes(PARTITIONS);
  return listOf(
    hasLogs
      ? 'The running nodes may have read its chains or partitions, and then write at wrong positions. ' +
          'Stop them before you empty the store, and start them again afterwards.'
      : 'Keep the nodes of this cluster running, and do not reconfigure a log.',
    keys.includes(SCHEMA) &&
      'The nodes may have read its deployments, and then send calls to them. After the rebuild, check ' +
        '`restate deployments list`, and register those of this cluster again with `--force`.',
  ).join(' ');
}

/** vlog-dr never deletes the metadata of another cluster, so these steps are the operator's. */
export const FREE_THE_STORE =
  'Stop the other cluster, and give it a metadata store of its own. If the finding says so, stop your own nodes too. ' +
  'Then empty this store, and keep its old contents for that cluster: start etcd with new data directories at the ' +
  'same addresses, or move the objects out of the bucket. Then start any of your nodes that is stopped, and run `vlog-dr rebuild-metastore --from-loglets`.';
