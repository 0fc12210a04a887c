import { z } from 'zod';
import { positionSchema } from '../../core/codec/common.ts';

const memberState = z.enum(['running', 'paused', 'stopped']);
const member = z.object({
  id: z.string(),
  url: z.string(),
  state: memberState,
  /** `null` when it is not running. */
  pid: z.number().nullable(),
  dataDir: z.string(),
});

/** `sandbox up` and `sandbox status`. */
export const sandboxStatusSchema = z.object({
  dir: z.string(),
  config: z.string(),
  clusterId: z.string(),
  logServers: z.array(member),
  metaStore: z.object({
    kind: z.string(),
    endpoints: z.array(z.string()),
    pids: z.array(z.number()),
    dataDirs: z.array(z.string()),
    members: z.array(member),
  }),
  /** The ensemble for ZooKeeper loglets, if the sandbox has one. */
  zookeeper: z.object({ url: z.string(), members: z.array(member) }).exactOptional(),
  repository: z.string().nullable(),
  logs: z.array(z.string()),
  /** Present only for a Restate cluster. */
  restate: z
    .object({ ingress: z.array(z.string()), admin: z.array(z.string()), counters: member })
    .exactOptional(),
});
export type SandboxStatus = z.infer<typeof sandboxStatusSchema>;
export type MemberStatus = z.infer<typeof member>;

/** `sandbox kill`, `pause`, `resume`, `wipe`, `start`, `replace`, `down`. */
export const sandboxVerbSchema = z.object({
  dir: z.string(),
  members: z.array(z.object({ id: z.string(), was: memberState, state: memberState })),
});
export type VerbResult = z.infer<typeof sandboxVerbSchema>;

export const sandboxLoseMetaStoreSchema = z.object({
  dir: z.string(),
  lost: z.array(z.string()),
  kept: z.array(z.string()),
  startedEmpty: z.array(z.string()),
});
export type LostMetaStore = z.infer<typeof sandboxLoseMetaStoreSchema>;

export const sandboxLoadSchema = z.object({
  dir: z.string(),
  logId: z.string(),
  /** The number of entries that were submitted, which is the sum of the next three fields. */
  entries: z.number(),
  acknowledged: z.number(),
  /** Entries that are certainly not in the log. */
  failed: z.number(),
  /** Entries that may or may not be in the log. */
  unknown: z.number(),
  reconfigurations: z.number(),
  first: positionSchema.nullable(),
  last: positionSchema.nullable(),
  ackedFile: z.string(),
  elapsedMs: z.number(),
});
export type LoadSummary = Omit<z.infer<typeof sandboxLoadSchema>, 'dir'>;

export const sandboxCopyMetaStoreSchema = z.object({
  dir: z.string(),
  copy: z.string(),
  /** If the copy is served: its address, and a configuration file that uses it as the control plane. */
  url: z.string().exactOptional(),
  config: z.string().exactOptional(),
});
export type CopiedMetaStore = z.infer<typeof sandboxCopyMetaStoreSchema>;

export const sandboxCorruptSchema = z.object({
  dir: z.string(),
  server: z.string(),
  logId: z.string(),
  positions: z.array(positionSchema),
});
export type Corrupted = z.infer<typeof sandboxCorruptSchema>;

export const sandboxStrandSchema = z.object({
  dir: z.string(),
  logId: z.string(),
  /** The sealed loglet, which is still the last one in the chain. */
  sealed: z.string(),
  /** The successor, which was provisioned but is in no chain. */
  orphan: z.string().nullable(),
});
export type Stranded = Omit<z.infer<typeof sandboxStrandSchema>, 'dir'>;

const port = z.number().int().min(1).max(65_535);
const id = z.string().regex(/^[a-z][a-z0-9-]{0,31}$/);
const zooKeeperMember = z.strictObject({ id, port, peerPort: port, electionPort: port });
export type ZooKeeperMember = z.infer<typeof zooKeeperMember>;

/**
 * `sandbox.json`, which lists the members of a sandbox. `up` and `replace` write it. Running processes are
 * recorded in separate files.
 */
export const sandboxStateSchema = z.strictObject({
  schemaVersion: z.literal(1),
  name: z.string(),
  clusterId: z.uuid(),
  logServers: z.array(z.strictObject({ id, port, location: z.string() })).min(1),
  metaStore: z.discriminatedUnion('kind', [
    z.strictObject({ kind: z.literal('file'), members: z.array(z.strictObject({ id, port })).length(1) }),
    z.strictObject({
      kind: z.literal('etcd'),
      members: z.array(z.strictObject({ id, port, peerPort: port })).min(1),
    }),
    z.strictObject({ kind: z.literal('zookeeper'), members: z.array(zooKeeperMember).min(1) }),
    /** Restate only. The store runs on the regular nodes, or on dedicated nodes that hold nothing else. */
    z.strictObject({ kind: z.literal('builtin'), members: z.array(z.strictObject({ id, port })) }),
  ]),
  /** The ensemble for ZooKeeper loglets. It is never the ensemble of the MetaStore. */
  zookeeper: z.strictObject({ members: z.array(zooKeeperMember).min(1) }).exactOptional(),
  repository: z.string().exactOptional(),
  /**
   * Restate only: how to reach an S3 repository. The configuration is written again when a node is replaced.
   */
  s3: z
    .object({
      endpoint: z.string().exactOptional(),
      region: z.string().exactOptional(),
      pathStyle: z.boolean().exactOptional(),
    })
    .exactOptional(),
  logs: z.array(z.string()),
  /** The options that the sandbox was created with. */
  madeWith: z.record(z.string(), z.string()).exactOptional(),
  /**
   * Present for a Restate cluster. Its LogServers are nodes with additional ports, and the counters service
   * is deployed on it.
   */
  restate: z
    .strictObject({
      nodes: z.array(z.strictObject({ id, adminPort: port, ingressPort: port })).min(1),
      counters: z.strictObject({ id, port }),
    })
    .exactOptional(),
});
export type SandboxState = z.infer<typeof sandboxStateSchema>;

/** `counters.json`: the outcomes that the load of a Restate sandbox received, by counter. */
export const countersSchema = z.record(
  z.string(),
  z.strictObject({
    /** Additions that were acknowledged. */
    acknowledged: z.number().int().min(0),
    /** Additions that may or may not have been done. */
    unknown: z.number().int().min(0),
  }),
);
export type Counters = z.infer<typeof countersSchema>;
