import { listed } from '../../text.ts';
import type { NodeIdent } from '../evidence.ts';
import { sameAddress } from '../rebuild/setEvidence.ts';
import type { ClusterNode, NodesConfiguration } from '../values.ts';

/** Compares the nodes that the evidence names with those that the configuration lists. */

type Located = Pick<ClusterNode, 'name' | 'address'>;

/**
 * The members that `known` has under neither their name nor their address. A node that was given up is no member.
 * If `known` has none of them, it is empty or describes another site, such as the new nodes for a restore.
 */
export function listUnlisted({ nodes }: NodesConfiguration, known: readonly Located[]): ClusterNode[] {
  const unlisted = nodes.filter(({ name, address }) =>
    known.every((one) => one.name !== name && !sameAddress(one.address, address)),
  );
  if (unlisted.length === nodes.length) return [];
  return unlisted.filter(({ storageState }) => storageState !== 'disabled');
}

export function adviseListing(nodes: readonly Located[]): string {
  const items = nodes.map(
    ({ name, address }) => `\`- {name: ${name}, address: "${address.replace(/\/+$/, '')}"}\``,
  );
  return `Add ${listed(items)} to \`nodes\`, with the \`dataDir\`.`;
}

/**
 * Whether the cluster cannot have a built-in store, because none of its nodes has the role for one. A node that does
 * not answer counts with its roles in the newest nodes configuration.
 */
export function lacksMetadataServers(
  observed: readonly { readonly address: string; readonly ident?: NodeIdent }[],
  newest: NodesConfiguration | undefined,
): boolean {
  const answering = observed.flatMap(({ address, ident }) =>
    ident ? { addresses: [address, ident.advertised?.fabric ?? address], roles: ident.roles } : [],
  );
  const silent = (newest?.nodes ?? []).filter(({ address }) =>
    answering.every(({ addresses }) => addresses.every((one) => !sameAddress(one, address))),
  );
  // If no member answers, the configuration may describe the new nodes for a restore.
  if (silent.length === (newest?.nodes.length ?? 0)) return false;
  return [...answering, ...silent].every(({ roles }) => !roles.includes('metadata-server'));
}

export const NO_METADATA_SERVERS =
  'The configuration names the built-in metadata store, but no node has the role `metadata-server`. ' +
  'If `metadata-client` in the settings of the nodes names another store, set ' +
  '`metaStore: {kind: etcd, endpoints: ["http://HOST:2379"]}` or `metaStore: {kind: object-store}` to match it. ' +
  'Otherwise start a node with that role.';
