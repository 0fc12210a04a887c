import type { Difference } from '../../../core/findings/differences.ts';
import { listAnswered } from '../../../core/restate/evidence.ts';
import {
  describeStore,
  isUncorrected,
  type StoreInUse,
  type StoreLocation,
} from '../../../core/restate/nodes/storeInUse.ts';
import {
  adviseListing,
  lacksMetadataServers,
  listUnlisted,
  NO_METADATA_SERVERS,
} from '../../../core/restate/nodes/unlistedNodes.ts';
import type { NodesConfiguration } from '../../../core/restate/values.ts';
import { inflect, listed, listOf } from '../../../core/text.ts';
import { readStoreMismatch } from '../../../repository/checks/storeMismatch.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import type { RestateConnection } from '../connection.ts';
import { orUnreadable, readBackedUp, readNewestRegisters } from './backedUp.ts';
import { splitAnswers } from './discovery.ts';

/**
 * Restate's part of the comparison of the configuration with the cluster: the store that the nodes use, and the nodes
 * that `nodes` lacks. An address that is no longer used, and a node or a store of another cluster, have findings of
 * their own.
 */

type Compared = Pick<RestateConnection, 'cluster' | 'clock' | 'name' | 'fingerprint' | 'backups'> & {
  readonly config: Pick<RestateConnection['config'], 'metaStore' | 'nodes'>;
};

export interface RestateComparison {
  readonly differences: readonly Difference[];
  /** False if no node has said which store it uses. A difference may then have gone unnoticed. */
  readonly isComplete: boolean;
  readonly inUse: StoreInUse;
}

/** Changes nothing. Leaves out the parts that take longer than `patienceMs`. */
export async function compareRestate(connection: Compared, patienceMs: number): Promise<RestateComparison> {
  const { cluster, clock, config } = connection;
  const { metaStore } = config;
  const limit = <T>(work: Promise<T>) =>
    patienceMs === Infinity ? work : waitAtMost(clock, patienceMs, work);
  const [inUse = { is: 'unknown' } as const, members] = await Promise.all([
    limit(cluster.locateStore()),
    limit(observeMembers(connection)),
  ]);
  const recorded = inUse.is === 'unknown' ? await limit(recallMismatch(connection)) : undefined;
  // The roles are only a substitute for the settings, which a node reports once it has joined.
  const isNotBuiltIn =
    inUse.is === 'unknown' &&
    recorded === undefined &&
    metaStore.kind === 'builtin' &&
    members !== undefined &&
    lacksMetadataServers(listAnswered(members.observed), members.nodes);
  return {
    differences: listOf<Difference>(
      describeStoreInUse(inUse) ?? recorded,
      isNotBuiltIn && { subject: 'store', message: NO_METADATA_SERVERS },
      members && compareNodes(members.nodes, config.nodes),
    ),
    isComplete: inUse.is !== 'unknown' && members !== undefined,
    inUse,
  };
}

/** The subject of `--accept-unproven` with which the operator states that the nodes use the configured store again. */
export const CONFIGURED_STORE = 'metastore';

/** Returns the mismatch that a backup has recorded, for the time when no node can say which store it uses. */
export async function recallMismatch(connection: Compared): Promise<Difference | undefined> {
  const { backups, config } = connection;
  if (backups === undefined) return undefined;
  const { value: earlier } = await orUnreadable(async () => {
    const fingerprint = connection.fingerprint ?? (await readBackedUp(connection))?.fingerprint;
    return fingerprint === undefined ? undefined : await readStoreMismatch(backups.repository, fingerprint);
  });
  if (earlier === undefined) return undefined;
  const { metaStore } = config;
  const configured = {
    kind: metaStore.kind,
    endpoints: metaStore.kind === 'etcd' ? metaStore.endpoints : [],
  };
  if (!isUncorrected(earlier, configured)) return undefined;
  const message =
    `When a backup last asked the nodes, they kept their metadata in ${describeStore(earlier.store)}, but the ` +
    `configuration names ${describeStore(configured)}. ${adviseNaming(earlier.store)} If you have since changed ` +
    '`metadata-client` in the settings of the nodes, name that store instead. If they now use the configured ' +
    `store, run \`vlog-dr rebuild-metastore --accept-unproven ${CONFIGURED_STORE}\`.`;
  return { subject: 'store', message, isRecorded: true };
}

function describeStoreInUse(inUse: StoreInUse): Difference | undefined {
  if (inUse.is === 'several') {
    const message =
      `The nodes use different metadata stores: ${listed(inUse.stores.map(describeStore))}. The backups have only one ` +
      'of them. Give all nodes the same `metadata-client`, restart them, and name that store in `metaStore`.';
    return { subject: 'store', message };
  }
  if (inUse.is !== 'other') return undefined;
  const message =
    `The nodes keep their metadata in ${describeStore(inUse.store)}, but the configuration names ` +
    `${describeStore(inUse.configured)}. vlog-dr can reach the right store only while a node is running. ` +
    adviseNaming(inUse.store);
  return { subject: 'store', message };
}

function adviseNaming({ kind, endpoints }: StoreLocation): string {
  const keys = listOf(
    `kind: ${kind}`,
    kind === 'etcd' && `endpoints: [${endpoints.map((one) => `"${one}"`).join(', ')}]`,
  );
  return listOf(
    `Set \`metaStore: {${keys.join(', ')}}\`.`,
    kind === 'etcd' && 'Use the addresses and the credentials with which this machine reaches that etcd.',
  ).join(' ');
}

/** Returns `undefined` unless a cache or a backup has the nodes configuration of the configured cluster. */
async function observeMembers(connection: Compared) {
  const { cluster, name, fingerprint } = connection;
  const observed = await cluster.observe();
  const nodes = splitAnswers(observed).nodes ?? (await readBackedUpNodes(connection));
  const isOwn = nodes?.clusterName === name && nodes.fingerprint === (fingerprint ?? nodes.fingerprint);
  return isOwn ? { observed, nodes } : undefined;
}

function compareNodes(
  nodes: NodesConfiguration,
  configured: Compared['config']['nodes'],
): Difference | undefined {
  const unlisted = listUnlisted(nodes, configured);
  if (unlisted.length === 0) return undefined;
  const [is, it] = [inflect(unlisted.length, 'is', 'are'), inflect(unlisted.length, 'it', 'them')];
  const message =
    `${listed(unlisted.map(({ name }) => name))} ${is} part of the cluster, but not of \`nodes\` in the ` +
    `configuration, so a recovery could not restart ${it}. ${adviseListing(unlisted)}`;
  return { subject: 'nodes', message };
}

async function readBackedUpNodes({
  backups,
  fingerprint,
}: Compared): Promise<NodesConfiguration | undefined> {
  if (backups === undefined || fingerprint === undefined) return undefined;
  return (await orUnreadable(() => readNewestRegisters(backups, fingerprint))).value?.nodes;
}
