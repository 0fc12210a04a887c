import { type ClusterNode, toServerId } from './values.ts';

/** Operators know a node by its name. A node that the configuration does not list is shown by its id. */
export function nodeName(nodes: readonly ClusterNode[], id: number): string {
  return nodes.find((node) => node.id === id)?.name ?? toServerId(id);
}
