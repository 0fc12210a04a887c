import { z } from 'zod';
import type { Frozen } from '../../core/codec/common.ts';
import {
  ensembleSchema,
  etcdMetaStoreSchema,
  fileMetaStoreSchema,
  zooKeeperMetaStoreSchema,
} from './metaStore.ts';
import { repositorySchema } from './repository.ts';
import { count, name, PLAYBOOKS, path, STATE_DIR, timeoutsSchema, url } from './values.ts';

/** YAML reads an unquoted `{zone: 2, node: 3}` as a mapping. */
const copiesByScope = z.partialRecord(z.enum(['node', 'zone', 'region']), z.number().int());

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
      'file, etcd or zookeeper',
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
    .union([z.string(), copiesByScope], 'a policy such as all, majority or {zone: 2, node: 3}')
    .exactOptional()
    .describe(
      'The copies that an entry needs before it is acknowledged: `all`, `majority`, `count:K`, ' +
        '`spread:zone=Z,copies=K`, `any-of:a+b,a+c`, `{zone: Z, node: K}`. Default: `all`.',
    ),
  nodesetSize: count
    .exactOptional()
    .describe('The number of servers of each loglet. Default: 5, or all servers if there are fewer.'),
  minNodesetSize: count
    .exactOptional()
    .describe(
      'The smallest number of servers that a new loglet may have. A higher value lets a recovery ' +
        'prove more. Default: a majority of all servers, at most `nodesetSize`.',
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
      'The numbers of simultaneous losses that must not cost an acknowledged entry. ' +
        'Weaker policies are refused.',
    ),
  timeouts: timeoutsSchema.exactOptional().describe('Timeouts in milliseconds.'),
  stateDir: path.exactOptional().describe(STATE_DIR),
  chainCacheDir: path
    .exactOptional()
    .describe(
      'The directory for cached chains, which allow appends while the MetaStore is down. ' +
        'Default: inside `stateDir`.',
    ),
  tokenFile: path.exactOptional().describe('The file with the bearer token for the servers.'),
  caFile: path.exactOptional().describe('The CA certificates with which to verify the servers.'),
  certFile: path.exactOptional().describe('A client certificate to use instead of a token.'),
  keyFile: path.exactOptional().describe('The private key of that certificate.'),
  playbooks: path.exactOptional().describe(PLAYBOOKS),
});

export type ClusterConfigInput = Frozen<z.infer<typeof clusterConfigSchema>>;
