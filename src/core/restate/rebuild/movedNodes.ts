import type { NodeIdent } from '../evidence.ts';
import type { ClusterNode } from '../values.ts';
import { nodeIdAt, type SetEvidence, sameAddress } from './setEvidence.ts';

/** A node that advertises another address than the one at which the other nodes look for it. */
export interface MovedNode {
  readonly id: number;
  readonly name: string;
  readonly from: string;
  readonly to: string;
  /** Whether the node still runs its part of the built-in metadata store. */
  readonly isStoreMember: boolean;
}

/**
 * A node records its new address when it joins. It cannot join if the built-in store needs that address for a
 * majority, so nodes that move together block each other forever.
 */
export function findMovedNodes(evidence: SetEvidence, nodes: readonly ClusterNode[]): MovedNode[] {
  return evidence.observed.flatMap(({ address, ident }) => {
    const id = nodeIdAt(evidence, nodes, address);
    const node = nodes.find((one) => one.id === id);
    const to = node && newAddress(node, ident);
    if (node === undefined || to === undefined) return [];
    const isStoreMember = ident?.metadataServer === 'MEMBER';
    return [{ id: node.id, name: node.name, from: node.address, to, isStoreMember }];
  });
}

/**
 * Returns the address that a waiting node advertises, if the nodes configuration has another one. The address
 * at which this machine reached the node proves nothing, because it may be a port-forward.
 */
export function newAddress({ address }: ClusterNode, ident: NodeIdent | undefined): string | undefined {
  const advertised = ident?.node === undefined ? ident?.advertised?.fabric : undefined;
  return advertised === undefined || sameAddress(advertised, address) ? undefined : advertised;
}
