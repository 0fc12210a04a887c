import { z } from 'zod';
import type { Frozen } from '../core/codec/common.ts';
import { findZooKeeperUrlProblem } from '../log/zookeeper/address.ts';

/**
 * The schema of `vlog-dr.yaml`. Unknown keys are rejected, so that a misspelt key is not silently ignored and secrets
 * cannot be put in the file.
 */
const url = z.string().refine((text) => URL.canParse(text), 'expected a URL');
const count = z.number().int().min(1).max(64);
const duration = z.number().int().min(1).max(3_600_000);
const path = z
  .string()
  .min(1)
  .refine((text) => !text.includes('\0'), 'expected a path');
const name = z
  .string()
  .min(1)
  .max(128)
  .regex(/^[A-Za-z0-9][A-Za-z0-9._-]*$/, 'expected letters, digits, dot, dash and underscore');

const unitName = z.string().regex(/^[A-Za-z0-9:_.@-]{1,256}$/, 'expected a systemd unit name');
const recipient = z
  .string()
  .max(4_096)
  .regex(/^age1[a-z0-9]+$/, 'expected an age recipient: age1…');
const publicKey = z.string().regex(/^ed25519:[A-Za-z0-9_-]{43}$/, 'expected ed25519: and 43 characters');

const STATE_DIR = 'The directory for journals, plans and locks. Default: `~/.local/state/vlog-dr/<name>`.';
const PLAYBOOKS = 'A directory with your own playbooks.';
const LOCAL_RUN_DIR =
  'A directory of `<name>.json` files. Set it if all the processes run on this machine and vlog-dr may start and stop them.';

const timeoutsSchema = z.strictObject({
  requestMs: duration.exactOptional().describe('The timeout for one request to a server. Default: 5000.'),
  appendMs: duration
    .exactOptional()
    .describe('The timeout for one append, including any reconfigurations. Default: 15000.'),
  suspectMs: duration
    .exactOptional()
    .describe('How long a server may be unreachable before a client moves the log off it. Default: 3000.'),
});

const fileMetaStoreSchema = z.strictObject({
  kind: z.literal('file'),
  dir: path.exactOptional().describe('The directory of the registers. Set either this or `endpoints`.'),
  endpoints: z
    .array(url)
    .length(1)
    .exactOptional()
    .describe('The address of the `serve metastore` process, as a list of one.'),
});

const etcdMetaStoreSchema = z.strictObject({
  kind: z.literal('etcd'),
  endpoints: z.array(url).min(1).max(64).describe('The client addresses of the etcd members.'),
  prefix: z
    .string()
    .max(512)
    .regex(/^(\/[^/\s]+)+$/, 'expected /name, /name/name …, without a trailing slash')
    .exactOptional()
    .describe('The prefix of all keys. Default: `/vlog-dr/<cluster id>`.'),
  caFile: path.exactOptional().describe('The CA certificates with which to verify the members.'),
  certFile: path.exactOptional().describe('The client certificate.'),
  keyFile: path.exactOptional().describe('The private key of the client certificate.'),
  username: z.string().min(1).exactOptional().describe('The etcd user.'),
  passwordFile: path.exactOptional().describe('The file with the password of that user.'),
  maxRequestBytes: z
    .number()
    .int()
    .min(65_536)
    .max(1_073_741_824)
    .exactOptional()
    .describe("The value of etcd's `--max-request-bytes`, if it is not 1.5 MiB."),
  members: z
    .array(
      z.strictObject({
        name,
        clientUrl: url,
        peerUrl: url,
        dataDir: path.exactOptional().describe('The data directory on the machine of that member.'),
        location: z
          .string()
          .min(1)
          .exactOptional()
          .describe('The location of the member, as `region/zone/rack`.'),
        tls: z
          .strictObject({
            certFile: path,
            keyFile: path,
            caFile: path.exactOptional(),
            peerCertFile: path.exactOptional(),
            peerKeyFile: path.exactOptional(),
            peerCaFile: path.exactOptional(),
          })
          .exactOptional()
          .describe(
            'The TLS files of a member with https addresses. If a CA is given, the member requires client certificates.',
          ),
      }),
    )
    .max(64)
    .exactOptional()
    .describe('For `force-new-cluster`: the members, in the order in which to add them.'),
  localRunDir: path.exactOptional().describe(LOCAL_RUN_DIR),
});
export type EtcdConfigInput = Frozen<z.infer<typeof etcdMetaStoreSchema>>;

const zooKeeperMetaStoreSchema = z.strictObject({
  kind: z.literal('zookeeper'),
  url: z
    .string()
    .max(4_096)
    .refine((text) => findZooKeeperUrlProblem(text) === undefined, 'expected zk://host:port,host:port/path')
    .describe(
      'All members of the ensemble, as `zk://host:port,host:port/path`, or `zks://…` for TLS. Default path: `/vlog-dr/<cluster id>`.',
    ),
  caFile: path.exactOptional().describe('The CA certificates with which to verify the members.'),
  certFile: path.exactOptional().describe('The client certificate.'),
  keyFile: path.exactOptional().describe('The private key of the client certificate.'),
  username: z
    .string()
    .regex(/^[^:]+$/, 'expected a name without a colon')
    .exactOptional()
    .describe('The user for digest authentication.'),
  passwordFile: path.exactOptional().describe('The file with the password of that user.'),
  maxBufferBytes: z
    .number()
    .int()
    .min(65_536)
    .max(1_073_741_824)
    .exactOptional()
    .describe("The servers' `jute.maxbuffer`, if it is not 1 MiB."),
  members: z
    .array(
      z.strictObject({
        name,
        address: z.string().min(1).describe('The `host:port` of the member, as in `url`.'),
        dataDir: path.exactOptional().describe('The data directory on the machine of that member.'),
        location: z
          .string()
          .min(1)
          .exactOptional()
          .describe('The location of the member, as `region/zone/rack`.'),
        configFile: path
          .exactOptional()
          .describe('With `localRunDir`: the `zoo.cfg` with which to start the member.'),
        myid: z
          .number()
          .int()
          .min(1)
          .max(255)
          .exactOptional()
          .describe('With `localRunDir`: the server id of the member.'),
      }),
    )
    .max(64)
    .exactOptional()
    .describe('For `force-new-cluster` and `place`: details of the members in `url`.'),
  localRunDir: path.exactOptional().describe(LOCAL_RUN_DIR),
});
export type ZooKeeperMetaStoreConfig = Frozen<z.infer<typeof zooKeeperMetaStoreSchema>>;

const repositorySchema = z.strictObject({
  url: url.describe(
    '`s3://bucket/prefix`, `gs://bucket/prefix`, `az://container/prefix` or `file:///directory`. It must not contain credentials; see `docs/operations/object-stores.md`.',
  ),
  mode: z
    .enum(['required', 'best-effort', 'off'])
    .exactOptional()
    .describe('Whether a reconfiguration waits for its snapshot. Default: `best-effort`.'),
  endpoint: url
    .exactOptional()
    .describe(
      'The address of an S3-compatible store or of an Azure storage account; not needed for AWS or Google.',
    ),
  region: z.string().min(1).exactOptional().describe('The region of the bucket.'),
  pathStyle: z
    .boolean()
    .exactOptional()
    .describe(
      'Whether to put the bucket in the path instead of the host name. Default: true if `endpoint` is set.',
    ),
  credentials: z
    .strictObject({
      envPrefix: z
        .string()
        .regex(
          /^[A-Za-z][A-Za-z0-9_]{0,62}_$/,
          'expected the beginning of a variable name, such as SNAPSHOTS_',
        )
        .exactOptional()
        .describe(
          'Read the credentials from the usual environment variables with this prefix, such as `SNAPSHOTS_AWS_ACCESS_KEY_ID`.',
        ),
      profile: z
        .string()
        .min(1)
        .exactOptional()
        .describe('For S3: use this profile of the AWS configuration.'),
    })
    .exactOptional()
    .describe("Where this store's credentials come from. Default: the provider's usual sources."),
  encryption: z
    .strictObject({
      algorithm: z.enum(['AES256', 'aws:kms']),
      kmsKeyId: z.string().min(1).exactOptional().describe('The KMS key, for `aws:kms`.'),
    })
    .exactOptional()
    .describe('Server-side encryption of new objects.'),
  retention: z
    .strictObject({
      mode: z.enum(['governance', 'compliance']),
      days: z.number().int().min(1).max(36_500),
    })
    .exactOptional()
    .describe('How long new objects are protected from deletion. Requires a bucket with Object Lock.'),
  keys: z
    .strictObject({
      trusted: z
        .array(publicKey)
        .min(1)
        .max(16)
        .describe('The trusted public keys. Objects that none of them has signed are ignored.'),
      file: path
        .exactOptional()
        .describe('The private key with which this machine signs. Without it, the machine can only read.'),
      recipients: z
        .array(recipient)
        .min(1)
        .max(16)
        .exactOptional()
        .describe(
          'The `age` recipients for which new objects are encrypted. Without them, nothing is encrypted.',
        ),
      identity: path
        .exactOptional()
        .describe(
          'The file with the `age` identity that decrypts the objects. Machines that write need it too.',
        ),
    })
    .exactOptional()
    .describe(
      'The signing and encryption keys, from `vlog-dr keys create`. Without them, the repository is unsigned.',
    ),
});
export type RepositoryConfigInput = Frozen<z.infer<typeof repositorySchema>>;

const ensembleSchema = z.strictObject({
  id: name.exactOptional().describe('The name by which commands refer to the ensemble. Default: `zk`.'),
  url: z
    .string()
    .describe(
      'Every member, and optionally a znode: `zk://host:2181,host:2181/path`, or `zks://…` for TLS. Default path: `/vlog-dr/<cluster id>`.',
    ),
  caFile: path.exactOptional().describe('The CA certificates with which to verify the members.'),
  certFile: path.exactOptional().describe('The client certificate.'),
  keyFile: path.exactOptional().describe('The private key of the client certificate.'),
  username: z.string().min(1).exactOptional().describe('The user for digest authentication.'),
  passwordFile: path.exactOptional().describe('The file with the password of that user.'),
});

export const clusterConfigSchema = z.strictObject({
  driver: z
    .literal('native')
    .exactOptional()
    .describe('The kind of cluster: `native` (default), or `restate` (below).'),
  cluster: z
    .strictObject({
      name: name.describe('The name of the cluster. An operator types it to confirm a plan.'),
      id: z.uuid().describe('The UUID of the cluster. `vlog-dr init --new` generates one.'),
    })
    .describe('The identity of the cluster.'),
  metaStore: z
    .discriminatedUnion(
      'kind',
      [fileMetaStoreSchema, etcdMetaStoreSchema, zooKeeperMetaStoreSchema],
      'expected file, etcd or zookeeper',
    )
    .describe('The MetaStore, which holds the chains.'),
  logServers: z
    .array(
      z.strictObject({
        id: name.describe('The `--server-id` with which the server was formatted.'),
        url: url.describe(
          'The address of the server: `https://…`, `http://…`, or `unix:/path` on this machine.',
        ),
        location: z
          .string()
          .min(1)
          .describe(
            'The location as `region/zone/rack`, which describes the servers that can fail together.',
          ),
      }),
    )
    .min(1)
    .max(10_000)
    .describe('Every LogServer of the cluster. Proofs assume that this list is complete.'),
  zookeeper: ensembleSchema
    .exactOptional()
    .describe('A ZooKeeper ensemble to which `reconfigure --kind zookeeper` can move logs.'),
  repository: repositorySchema.exactOptional().describe('The backup repository.'),
  durability: z
    .string()
    .exactOptional()
    .describe(
      'The copies that an entry needs before it is acknowledged: `all`, `majority`, `count:K`, `spread:zone=Z,copies=K`, `any-of:a+b,a+c`, `{zone: Z, node: K}`. Default: `all`.',
    ),
  nodesetSize: count
    .exactOptional()
    .describe('The number of servers of each loglet. Default: 5, or all servers if there are fewer.'),
  minNodesetSize: count
    .exactOptional()
    .describe(
      'The smallest number of servers that a new loglet may have. A higher value lets a recovery prove more. Default: a majority of all servers, at most `nodesetSize`.',
    ),
  minZones: z
    .number()
    .int()
    .min(0)
    .max(64)
    .exactOptional()
    .describe('The smallest number of zones that a loglet must span. Default: 0.'),
  tolerate: z
    .strictObject({
      region: z.number().int().min(0).max(3).exactOptional(),
      zone: z.number().int().min(0).max(3).exactOptional(),
      server: z.number().int().min(0).max(64).exactOptional(),
    })
    .exactOptional()
    .describe(
      'The numbers of simultaneous losses that must not cost an acknowledged entry. Weaker policies are refused.',
    ),
  timeouts: timeoutsSchema.exactOptional().describe('Timeouts in milliseconds.'),
  stateDir: path.exactOptional().describe(STATE_DIR),
  chainCacheDir: path
    .exactOptional()
    .describe(
      'The directory for cached chains, which allow appends while the MetaStore is down. Default: inside `stateDir`.',
    ),
  tokenFile: path.exactOptional().describe('The file with the bearer token for the servers.'),
  caFile: path.exactOptional().describe('The CA certificates with which to verify the servers.'),
  certFile: path.exactOptional().describe('A client certificate to use instead of a token.'),
  keyFile: path.exactOptional().describe('The private key of that certificate.'),
  playbooks: path.exactOptional().describe(PLAYBOOKS),
});
export type ClusterConfigInput = Frozen<z.infer<typeof clusterConfigSchema>>;

/** ssh substitutes these words into the `ProxyCommand` of its configuration, which a shell runs. */
const sshWord = z.string().regex(/^\w[\w.:@-]{0,254}$/, 'expected letters, digits, and any of . : @ - _');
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
const hook = z.array(path, 'expected a list: the program, then its arguments').min(1);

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
  'expected systemd, docker, kubernetes or hooks',
);

/** A Restate cluster. Its logs are not configured here, because vlog-dr reads their settings from the nodes. */
export const restateConfigSchema = z.strictObject({
  driver: z.literal('restate'),
  cluster: z.strictObject({
    name: name.describe("The cluster name in Restate's configuration."),
    fingerprint: z
      .string()
      .regex(/^[1-9][0-9]{0,19}$/, 'expected a whole number in quotes')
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
      'Maps an advertised fabric, admin or ingress address to the address that this machine dials instead, such as a port-forward.',
    ),
  metaStore: z
    .discriminatedUnion(
      'kind',
      [
        z.strictObject({ kind: z.enum(['builtin', 'object-store']) }),
        etcdMetaStoreSchema.omit({ prefix: true }),
      ],
      'expected builtin, etcd or object-store',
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
  timeouts: timeoutsSchema.pick({ requestMs: true }).exactOptional().describe('Timeouts in milliseconds.'),
  stateDir: path.exactOptional().describe(STATE_DIR),
  caFile: path.exactOptional().describe('The CA certificates with which to verify nodes that use TLS.'),
  certFile: path.exactOptional().describe('The client certificate.'),
  keyFile: path.exactOptional().describe('The private key of the client certificate.'),
  playbooks: path.exactOptional().describe(PLAYBOOKS),
});
export type RestateConfigInput = Frozen<z.infer<typeof restateConfigSchema>>;

/**
 * One file may describe several clusters, and `--cluster` selects one. Only the selected cluster is validated, so an
 * invalid one does not block the others.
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
