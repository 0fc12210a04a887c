import type { Requirements } from '../../../core/restate/nodes/compatibility.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { COMPRESSED_BILROST } from '../format/schemaRegister.ts';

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
