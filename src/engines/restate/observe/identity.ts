import { grouped } from '../../../core/compare.ts';
import { refusal } from '../../../core/errors.ts';
import type { NodeEvidence, NodeSettings } from '../../../core/restate/evidence.ts';
import { sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
import { type ClusterNode, NODES, type NodesConfiguration } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../cluster.ts';
import { decodedOrUndefined, decodeNodes } from '../format/decode.ts';

/** The nodes configuration that a node has cached, which identifies the cluster that it has joined. */
export function cachedNodes({ answer }: NodeEvidence): NodesConfiguration | undefined {
  return answer.kind === 'answered' ? decodedOrUndefined(answer.caches.get(NODES), decodeNodes) : undefined;
}

/**
 * Refuses to continue if the addresses lead to several clusters: a read could then go to one of them, and a
 * write to another.
 */
export function assertOneRestateCluster(observed: readonly NodeEvidence[]): void {
  const clusters = grouped(observed, (node) => cachedNodes(node)?.fingerprint || undefined);
  if (clusters.size < 2) return;
  const sides = [...clusters].map(
    ([fingerprint, own]) => `fingerprint ${fingerprint} at ${own.map(({ address }) => address).join(', ')}`,
  );
  throw refusal('E_WRONG_CLUSTER', {
    message: `The addresses lead to ${clusters.size} different clusters: ${sides.join('; ')}.`,
    hint:
      'Stop the nodes of the cluster that you do not want to keep. ' +
      '`vlog-dr assess` shows which one the configuration names.',
  });
}

/**
 * Queries the addresses at which the nodes look for their metadata store, except those that are already
 * known. If one of them belongs to another cluster, a node that restarts may join that cluster.
 */
export async function checkMetadataAddresses(
  cluster: RestateCluster,
  known: {
    readonly observed: readonly NodeEvidence[];
    readonly nodes: readonly ClusterNode[];
    readonly settings: readonly NodeSettings[];
  },
): Promise<NodeEvidence[]> {
  const addresses = known.settings.flatMap(({ nodeId, metadataAddresses = [] }) => {
    const own = known.nodes.find(({ id }) => id === nodeId)?.address ?? '';
    // A loopback address in the settings of a remote node means that node's machine, not this one.
    return metadataAddresses.filter(
      (address) => /^https?:/.test(address) && (!isLoopback(address) || isLoopback(own)),
    );
  });
  const asked = [...known.observed, ...known.nodes];
  const others = [...new Set(addresses)].filter(
    (address) => !asked.some((one) => sameAddress(one.address, address)),
  );
  return await Promise.all(
    others.filter((address) => URL.canParse(address)).map((address) => cluster.observeNode(address)),
  );
}

function isLoopback(address: string): boolean {
  return /^https?:\/\/(localhost|127\.[\d.]+|0\.0\.0\.0|\[::1?\])(:|\/|$)/.test(address);
}
