import type { Capabilities, Requirements } from '../../../core/restate/compatibility.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { COMPRESSED_BILROST } from '../format/services.ts';

/**
 * Every base holds the nodes configuration, in which Restate records the features and the version of each
 * node.
 */
export function readRequirements({ nodes, registers }: FoundSet): Requirements {
  return {
    versions: [...new Set(nodes?.nodes.flatMap(({ version }) => version ?? []))].sort(),
    features: nodes?.features ?? [],
    hasCompactSchema: registers.get(SCHEMA)?.bytes[0] === COMPRESSED_BILROST,
  };
}

/**
 * Derives a node's capabilities from the enumerations of its gRPC API, which it serves even before it is
 * provisioned.
 */
export async function readCapabilities(
  listEnum: (name: string) => Promise<readonly string[]>,
): Promise<Capabilities> {
  const protocols = await listEnum('common.ProtocolVersion');
  const features = await listEnum('node_ctl_svc.ClusterFeature');
  return {
    protocol: Math.max(0, ...protocols.map((name) => Number(/^V(\d+)$/.exec(name)?.[1] ?? 0))),
    features: features.map((name) => name.toLowerCase().replaceAll('_', '-')),
  };
}
