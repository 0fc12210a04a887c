import { z } from 'zod';
import type { Frozen } from '../../core/codec/common.ts';
import { findZooKeeperUrlProblem } from '../../log/zookeeper/address.ts';
import { memberControlSchema, sshWord, unitName } from './processControl.ts';
import { LOCAL_RUN_DIR, name, path, url } from './values.ts';

// These are functions because the JSON Schema would refer to a shared value instead of describing it in
// place.
const tlsFiles = () => ({
  caFile: path.exactOptional().describe('The CA certificates with which to verify the members.'),
  certFile: path.exactOptional().describe('The client certificate.'),
  keyFile: path.exactOptional().describe('The private key of the client certificate.'),
});
const memberPlace = () => ({
  dataDir: path.exactOptional().describe('The data directory on the machine of that member.'),
  location: z.string().min(1).exactOptional().describe('The location of the member, as `region/zone/rack`.'),
  host: sshWord
    .exactOptional()
    .describe("The host name or alias for ssh and hooks. Default: the host in the member's address."),
  unit: unitName.exactOptional().describe('The systemd unit, if it differs from `processControl.unit`.'),
  container: name
    .exactOptional()
    .describe('The Docker container, if its name differs from that of the member.'),
  pod: name.exactOptional().describe('The Kubernetes pod, if its name differs from that of the member.'),
});
const sizeLimit = () => z.number().int().min(65_536).max(1_073_741_824).exactOptional();

export const fileMetaStoreSchema = z.strictObject({
  kind: z.literal('file'),
  dir: path.exactOptional().describe('The directory of the registers. Set either this or `endpoints`.'),
  endpoints: z
    .array(url)
    .length(1)
    .exactOptional()
    .describe('The address of the `serve metastore` process, as a list of one.'),
});

export const etcdMetaStoreSchema = z.strictObject({
  kind: z.literal('etcd'),
  endpoints: z.array(url).min(1).max(64).describe('The client addresses of the etcd members.'),
  prefix: z
    .string()
    .max(512)
    .regex(/^(\/[^/\s]+)+$/, '/name, /name/name …, without a trailing slash')
    .exactOptional()
    .describe('The prefix of all keys. Default: `/vlog-dr/<cluster id>`.'),
  ...tlsFiles(),
  username: z.string().min(1).exactOptional().describe('The etcd user.'),
  passwordFile: path.exactOptional().describe('The file with the password of that user.'),
  maxRequestBytes: sizeLimit().describe("The value of etcd's `--max-request-bytes`, if it is not 1.5 MiB."),
  members: z
    .array(
      z.strictObject({
        name,
        clientUrl: url,
        peerUrl: url,
        ...memberPlace(),
        walDir: path.exactOptional().describe("The member's `--wal-dir`, if it has one."),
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
            'The TLS files of a member with https addresses. ' +
              'If a CA is given, the member requires client certificates.',
          ),
      }),
    )
    .max(64)
    .exactOptional()
    .describe('For `force-new-cluster`: the members, in the order in which to add them.'),
  processControl: memberControlSchema(),
  localRunDir: path.exactOptional().describe(LOCAL_RUN_DIR),
});

export type EtcdConfigInput = Frozen<z.infer<typeof etcdMetaStoreSchema>>;

export const zooKeeperMetaStoreSchema = z.strictObject({
  kind: z.literal('zookeeper'),
  url: z
    .string()
    .max(4_096)
    .refine((text) => findZooKeeperUrlProblem(text) === undefined, 'zk://host:port,host:port/path')
    .describe(
      'All members of the ensemble, as `zk://host:port,host:port/path`, or `zks://…` for TLS. ' +
        'Default path: `/vlog-dr/<cluster id>`.',
    ),
  ...tlsFiles(),
  username: z
    .string()
    .regex(/^[^:]+$/, 'a name without a colon')
    .exactOptional()
    .describe('The user for digest authentication.'),
  passwordFile: path.exactOptional().describe('The file with the password of that user.'),
  digestAlgorithm: z
    .enum(['SHA1', 'SHA-256', 'SHA3-256'])
    .exactOptional()
    .describe(
      "The servers' `DigestAuthenticationProvider.digestAlg`, if it is not SHA1. `force-new-cluster` needs it only if no data survives.",
    ),
  maxBufferBytes: sizeLimit().describe("The servers' `jute.maxbuffer`, if it is not 1 MiB."),
  members: z
    .array(
      z.strictObject({
        name,
        address: z.string().min(1).describe('The `host:port` of the member, as in `url`.'),
        ...memberPlace(),
        configFile: path
          .exactOptional()
          .describe("The member's `zoo.cfg`. Default: `/etc/zookeeper/conf/zoo.cfg`."),
        dataLogDir: path
          .exactOptional()
          .describe("The member's `dataLogDir`, if it cannot be read from `configFile`."),
        myid: z
          .number()
          .int()
          .min(1)
          .max(255)
          .exactOptional()
          .describe('The server id of the member, if it cannot be read from `configFile`.'),
      }),
    )
    .max(64)
    .exactOptional()
    .describe('For `force-new-cluster` and `place`: details of the members in `url`.'),
  processControl: memberControlSchema(),
  localRunDir: path.exactOptional().describe(LOCAL_RUN_DIR),
});

export type ZooKeeperConfigInput = Frozen<z.infer<typeof zooKeeperMetaStoreSchema>>;

export const ensembleSchema = z.strictObject({
  id: name.exactOptional().describe('The name by which commands refer to the ensemble. Default: `zk`.'),
  url: z
    .string()
    .describe(
      'Every member, and optionally a znode: `zk://host:2181,host:2181/path`, or `zks://…` for TLS. ' +
        'Default path: `/vlog-dr/<cluster id>`.',
    ),
  ...tlsFiles(),
  username: z.string().min(1).exactOptional().describe('The user for digest authentication.'),
  passwordFile: path.exactOptional().describe('The file with the password of that user.'),
});
