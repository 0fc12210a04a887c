import { z } from 'zod';
import { clusterConfigSchema } from './schema/native.ts';
import { restateConfigSchema } from './schema/restate.ts';
import { name } from './schema/values.ts';

// The schema of `vlog-dr.yaml`. Unknown keys are rejected, so that a misspelt key is not silently ignored and
// secrets cannot be put in the file. The message of a check names what was expected, such as "a URL".

/**
 * One file may describe several clusters, and `--cluster` selects one. Only the selected cluster is
 * validated, so an invalid one does not block the others.
 */
export const namedClustersSchema = z.strictObject({
  default: name.exactOptional(),
  clusters: z.record(name, z.unknown()),
});

/** The JSON Schema of a configuration file, for editors. */
export function configJsonSchema(): object {
  const cluster = z.union([clusterConfigSchema, restateConfigSchema]);
  const several = namedClustersSchema.extend({ clusters: z.record(name, cluster) });
  return {
    title: 'vlog-dr.yaml',
    ...z.toJSONSchema(z.union([cluster, several]), { io: 'input', reused: 'ref', unrepresentable: 'any' }),
  };
}
