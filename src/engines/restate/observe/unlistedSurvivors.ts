import { listAnswered, type NodeEvidence } from '../../../core/restate/evidence.ts';
import { listUnlisted } from '../../../core/restate/nodes/unlistedNodes.ts';
import { type FoundSet, newestCopy } from '../../../core/restate/sets.ts';
import { NODES } from '../../../core/restate/values.ts';
import type { RestateContext } from '../context.ts';
import { cachedNodes } from './identity.ts';

interface Found {
  readonly nodes: readonly NodeEvidence[];
  readonly sets: readonly FoundSet[];
  readonly fingerprint: bigint | undefined;
}

/**
 * Returns the addresses of running nodes that only the store or a backup names. Such a node may have the only copy of
 * some records. The nodes that a cache names have been asked already.
 */
export async function findUnlistedSurvivors(
  { cluster, processControl, name }: RestateContext,
  { nodes, sets, fingerprint }: Found,
): Promise<string[]> {
  const newest = newestCopy(NODES, sets)?.set.nodes;
  if (newest === undefined || newest.fingerprint !== fingerprint) return [];
  if (nodes.some((node) => cachedNodes(node)?.version === newest.version)) return [];
  const advertised = listAnswered(nodes).flatMap(({ ident }) => ident.advertised?.fabric ?? []);
  const asked = [...nodes.map(({ address }) => address), ...advertised];
  const known = [...processControl.locations, ...asked.map((address) => ({ name: address, address }))];
  const unlisted = listUnlisted(newest, known);
  const replies = await Promise.all(unlisted.map(({ address }) => cluster.observeNode(address)));
  const members = replies.filter((node) => (cachedNodes(node)?.fingerprint ?? fingerprint) === fingerprint);
  return listAnswered(members).flatMap(({ address, ident }) => (ident.clusterName === name ? address : []));
}
