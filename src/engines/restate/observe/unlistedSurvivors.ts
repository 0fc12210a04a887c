import { listAnswered, type NodeEvidence } from '../../../core/restate/evidence.ts';
import { listUnlisted } from '../../../core/restate/nodes/unlistedNodes.ts';
import { sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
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
  const unlisted = listUnlisted(newest, [...processControl.locations, ...listAsked(nodes)]);
  const replies = await Promise.all(unlisted.map(({ address }) => cluster.observeNode(address)));
  const members = replies.filter((node) => (cachedNodes(node)?.fingerprint ?? fingerprint) === fingerprint);
  return listAnswered(members).flatMap(({ address, ident }) => (ident.clusterName === name ? address : []));
}

/**
 * Returns the addresses of configured or remembered nodes that no copy of the nodes configuration names, running or not.
 * They may have joined after the newest backup, unless a running node remembers the cluster.
 */
export async function listLaterNodes(
  { cluster, processControl: { locations } }: RestateContext,
  { nodes, sets }: Found,
): Promise<string[]> {
  if (nodes.some((node) => cachedNodes(node) !== undefined)) return [];
  const members = newestCopy(NODES, sets)?.set.nodes?.nodes ?? [];
  const known = [...listAsked(nodes), ...members];
  const isLater = ({ name, address }: Located): boolean =>
    known.every((one) => one.name !== name && !sameAddress(one.address, address));
  // A list without any known node describes another site, such as the new nodes for a restore.
  if (members.length > 0 && locations.length > 0 && locations.every(isLater)) return [];
  const remembered = ((await cluster.listRemembered?.()) ?? []).map(toLocated);
  return [...locations, ...remembered].filter(isLater).map(({ address }) => address);
}

interface Located {
  readonly name: string;
  readonly address: string;
}

function toLocated(address: string): Located {
  return { name: address, address };
}

function listAsked(nodes: readonly NodeEvidence[]): Located[] {
  const advertised = listAnswered(nodes).flatMap(({ ident }) => ident.advertised?.fabric ?? []);
  return [...nodes.map(({ address }) => address), ...advertised].map(toLocated);
}
