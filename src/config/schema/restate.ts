import { z } from 'zod';
import type { Frozen } from '../../core/codec/common.ts';
import { parseDuration, SECOND_MS } from '../../core/quantities.ts';
import { etcdMetaStoreSchema } from './metaStore.ts';
import { processControlSchema, sshWord, unitName } from './processControl.ts';
import { repositorySchema } from './repository.ts';
import { LOCAL_RUN_DIR, name, PLAYBOOKS, path, STATE_DIR, timeoutsSchema, url } from './values.ts';

/**
 * A Restate cluster. Its logs are not configured here, because vlog-dr reads their settings from the nodes.
 */
export const restateConfigSchema = z.strictObject({
  driver: z.literal('restate'),
  cluster: z.strictObject({
    name: name.describe("The cluster name in Restate's configuration."),
    fingerprint: z
      .string()
      .regex(/^[1-9][0-9]{0,19}$/, 'a whole number in quotes')
      .exactOptional()
      .describe(
        "Restate's id of the cluster, which `init` records. A cluster with another fingerprint is refused.",
      ),
  }),
  addresses: z
    .array(url)
    .min(1)
    .max(64)
    .describe(
      'Fabric addresses (port 5122 by default) of any nodes: `http://…`, `https://…` or `unix:/path`.',
    ),
  dial: z
    .record(z.string(), z.string())
    .exactOptional()
    .describe(
      'Maps an advertised fabric, ' +
        'admin or ingress address to the address that this machine dials instead, such as a port-forward.',
    ),
  metaStore: z
    .discriminatedUnion(
      'kind',
      [
        z.strictObject({ kind: z.enum(['builtin', 'object-store']) }),
        etcdMetaStoreSchema.omit({ prefix: true }),
      ],
      'builtin, etcd or object-store',
    )
    .exactOptional()
    .describe("The metadata store that `metadata-client` in Restate's configuration names."),
  nodes: z
    .array(
      z.strictObject({
        name,
        address: url.describe('The fabric address that the node advertises.'),
        dataDir: path
          .exactOptional()
          .describe("The node's `base-dir`, or the subdirectory with the node's name."),
        configFile: path.exactOptional().describe('The configuration file of the node.'),
        container: name
          .exactOptional()
          .describe('The Docker container, if its name differs from that of the node.'),
        pod: name.exactOptional().describe('The Kubernetes pod, if its name differs from that of the node.'),
        unit: unitName
          .exactOptional()
          .describe('The systemd unit, if it differs from `processControl.unit`.'),
        host: sshWord
          .exactOptional()
          .describe('The host name or alias for ssh and hooks. Default: the host in `address`.'),
      }),
    )
    .max(1_000)
    .exactOptional()
    .describe('The nodes, for recoveries that stop them or read their directories.'),
  localRunDir: path.exactOptional().describe(LOCAL_RUN_DIR),
  processControl: processControlSchema
    .exactOptional()
    .describe('How the nodes are stopped and started. Default: print the commands for systemd.'),
  repository: repositorySchema.omit({ compression: true }).exactOptional().describe('The backup repository.'),
  partitionSnapshots: repositorySchema
    .pick({ url: true, endpoint: true, region: true, pathStyle: true, caFile: true, credentials: true })
    .exactOptional()
    .describe(
      "The same location as Restate's `worker.snapshots.destination`. Required for restore points if that is set.",
    ),
  snapshotCache: z
    .string()
    .regex(/^s3:\/\/[^/]/, 's3://bucket/prefix')
    .exactOptional()
    .describe(
      'An `s3://` URL on the store of `partitionSnapshots`. It holds an unencrypted copy of the newest ' +
        'snapshots, from which a restore is faster.',
    ),
  recoveryTimeObjective: z
    .string()
    .refine((text) => (parseDuration(text) ?? 0) >= SECOND_MS, 'a duration of at least 1s, such as 5m')
    .exactOptional()
    .describe(
      'How long a restore from the repository may take, such as `5m`. The follower takes bases to meet it.',
    ),
  standby: path
    .exactOptional()
    .describe(
      'The configuration file of a warm standby, which `guide` offers to promote if this cluster is lost.',
    ),
  timeouts: timeoutsSchema.pick({ requestMs: true }).exactOptional().describe('Timeouts in milliseconds.'),
  stateDir: path.exactOptional().describe(STATE_DIR),
  caFile: path.exactOptional().describe('The CA certificates with which to verify nodes that use TLS.'),
  certFile: path.exactOptional().describe('The client certificate.'),
  keyFile: path.exactOptional().describe('The private key of the client certificate.'),
  playbooks: path.exactOptional().describe(PLAYBOOKS),
});

export type RestateConfigInput = Frozen<z.infer<typeof restateConfigSchema>>;
