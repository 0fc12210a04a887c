import { z } from 'zod';
import type { Frozen } from '../../core/codec/common.ts';
import { parseDuration, SECOND_MS } from '../../core/quantities.ts';
import { etcdMetaStoreSchema } from './metaStore.ts';
import { repositorySchema } from './repository.ts';
import { LOCAL_RUN_DIR, name, PLAYBOOKS, path, STATE_DIR, timeoutsSchema, url } from './values.ts';

const unitName = z.string().regex(/^[A-Za-z0-9:_.@-]{1,256}$/, 'a systemd unit name');

/** ssh substitutes these words into the `ProxyCommand` of its configuration, which a shell runs. */
const sshWord = z.string().regex(/^\w[\w.:@-]{0,254}$/, 'letters, digits, and any of . : @ - _');

const automatic = z
  .boolean()
  .exactOptional()
  .describe('Whether vlog-dr carries out the steps itself, instead of printing commands. Default: false.');

const sudo = z
  .boolean()
  .exactOptional()
  .describe('Whether to run every command with `sudo -n`. Default: false.');

const sshSchema = z.strictObject({
  user: sshWord.exactOptional().describe('The user on the hosts of the nodes.'),
  port: z.number().int().min(1).max(65_535).exactOptional().describe('The port of sshd.'),
  identityFile: path.exactOptional().describe('The private key.'),
  configFile: path.exactOptional().describe('The configuration file of ssh. Default: `~/.ssh/config`.'),
});

const hook = z.array(path, 'a list: the program, then its arguments').min(1);

const processControlSchema = z.discriminatedUnion(
  'kind',
  [
    z.strictObject({
      kind: z.literal('systemd'),
      automatic,
      unit: unitName.exactOptional().describe('The systemd unit. Default: `restate-server`.'),
      userUnit: z.boolean().exactOptional().describe('Whether to use `systemctl --user`. Default: false.'),
      ssh: sshSchema.exactOptional().describe("Settings that override ssh's own configuration."),
      sudo,
    }),
    z.strictObject({
      kind: z.literal('docker'),
      automatic,
      ssh: sshSchema
        .exactOptional()
        .describe("If set, even to `{}`, `docker` runs on each node's host instead of this machine."),
      sudo,
    }),
    z.strictObject({
      kind: z.literal('kubernetes'),
      automatic,
      namespace: name.exactOptional().describe("The namespace of the nodes. Default: the cluster's name."),
      context: path.exactOptional().describe('The kubeconfig context. Default: the current one.'),
      kubeconfig: path.exactOptional().describe('The kubeconfig file. Default: the one that kubectl uses.'),
      portForward: z
        .boolean()
        .exactOptional()
        .describe('Whether to reach the nodes through the API server. Default: false.'),
      operatorNamespace: name
        .exactOptional()
        .describe("Ignored, because Restate's operator is never changed."),
    }),
    z.strictObject({
      kind: z.literal('hooks'),
      status: hook.describe('A command that prints `running`, `stopped` or `unreachable`.'),
      stop: hook.describe('A command that stops the node, so that it stays stopped.'),
      start: hook.describe('A command that starts the node.'),
      shell: hook.describe(
        "A command that runs `sh` with access to the node's directory, and passes on its input.",
      ),
    }),
  ],
  'systemd, docker, kubernetes or hooks',
);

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
  repository: repositorySchema.exactOptional().describe('The backup repository.'),
  partitionSnapshots: repositorySchema
    .pick({ url: true, endpoint: true, region: true, pathStyle: true, credentials: true })
    .exactOptional()
    .describe("The same location as Restate's `worker.snapshots.destination`. Restore points need it."),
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
