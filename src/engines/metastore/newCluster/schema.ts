import { z } from 'zod';
import { memberConfigSchema } from '../../../config/members.ts';
import type { Frozen } from '../../../core/codec/common.ts';
import { listingSchema, memberHostSchema, oldDataSchema } from '../admin.ts';

export const plannedMemberSchema = z.strictObject({
  ...memberConfigSchema.shape,
  state: z.enum(['serves', 'alone', 'silent']),
  /**
   * True if the member belongs to a different cluster than the serving one. It is an old member that came
   * back, and it is ignored.
   */
  old: z.boolean(),
  /** Set if the member is unreachable because its process has exited, as seen from this machine. */
  ended: z.literal(true).exactOptional(),
  /** `false` for a learner. */
  isVoter: z.literal(false).exactOptional(),
  /** Set if the member's data differs from that of the majority. */
  isDiverged: z.literal(true).exactOptional(),
  clusterId: z.string().exactOptional(),
  memberId: z.string().exactOptional(),
  revision: z.string().exactOptional(),
  detail: z.string().exactOptional(),
  /** The peer URLs of the voting members, from this member's own member list. */
  peers: z.array(z.string()).exactOptional(),
});

/** The fields that describe a survivor of a MetaStore, regardless of what its registers hold. */
export const survivorShape = {
  origin: z.enum(['member', 'data directory', 'snapshot']),
  name: z.string(),
  /** Absent if the survivor is unusable; `problems` gives the reason. */
  engine: z.enum(['etcd', 'zookeeper', 'file']).exactOptional(),
  revision: z.string().exactOptional(),
  /**
   * The number of keys that belong to other users of the same etcd. They can be recovered only from the
   * chosen survivor.
   */
  otherKeys: z.number().int().min(0),
  chosen: z.boolean(),
  /** Set if the operator passed it, and it has keys of other applications that the serving cluster lacks. */
  isNotRestored: z.literal(true).exactOptional(),
  problems: z.array(z.string()),
};

/**
 * - `gone`: neither the member nor its host answers.
 * - `not inspected`: the member does not serve, and any data that it has was not read.
 * - `empty`: the member does not serve, and has no keys.
 * - `old data`: the member does not serve, and its data was copied.
 * - `own cluster`: the member serves a cluster that the recovery does not keep.
 * - `learner` and `voter`: the member belongs to the cluster that the recovery keeps.
 */
export const HOST_STATES = [
  'gone',
  'not inspected',
  'empty',
  'old data',
  'own cluster',
  'learner',
  'voter',
] as const;
export type HostState = (typeof HOST_STATES)[number];

const plannedHostSchema = z.strictObject({
  name: z.string(),
  state: z.enum(HOST_STATES),
  /** Set if the serving cluster lists the member, and the plan does not remove it. */
  isListed: z.literal(true).exactOptional(),
  /** Present if the plan replaces or promotes the member. */
  oldData: oldDataSchema.exactOptional(),
  /** Why replacing the member needs `--set-aside`. */
  risk: z.enum(['unread', 'unique keys', 'in use']).exactOptional(),
  otherKeys: z.number().int().exactOptional(),
  /** The number of keys in its own cluster, if they are all vlog-dr's and none is a register. */
  keyCount: z.number().int().exactOptional(),
  /** Why its own cluster could not be the MetaStore even if it had the registers. */
  defect: z.string().exactOptional(),
});
export type PlannedHost = Frozen<z.infer<typeof plannedHostSchema>>;

/** The members that a new MetaStore starts on and grows to. */
export const placementShape = {
  /** Absent if members are already serving. */
  first: memberConfigSchema.exactOptional(),
  /** The members that start together with `first`. Absent if there are none. */
  cofounders: z.array(memberConfigSchema).exactOptional(),
  /** The members of the serving cluster, if there is one. */
  serving: z.array(memberConfigSchema),
  /** The id that the engine gives the serving cluster, if there is one. */
  servingClusterId: z.string().exactOptional(),
  /** The members to add, one at a time. */
  additions: z.array(memberConfigSchema),
  /** The members' hosts. Absent if the members run on this machine, or if all of them serve. */
  hosts: z.array(memberHostSchema).exactOptional(),
  /** Absent only for a MetaStore in files, which has no hosts. Each of the following lists is absent if it is empty. */
  hostStates: z.array(plannedHostSchema).exactOptional(),
  /** The entries that are removed from the serving cluster's member list, before any member is added. */
  removals: z.array(listingSchema).exactOptional(),
  /** The running members in that list that the configuration does not have. */
  unconfigured: z.array(listingSchema).exactOptional(),
  /** The members that are wanted, but that only a later run can add. */
  postponed: z.array(z.string()).exactOptional(),
  /** Data that may exist nowhere else, and that belongs to no configured member. `problem` is a sentence. */
  unread: z
    .array(
      z.strictObject({ name: z.string(), problem: z.string(), isVoter: z.literal(true).exactOptional() }),
    )
    .exactOptional(),
  /** The voters of the lost cluster that any evidence names, and that the configuration lacks. */
  otherVoters: z.array(z.strictObject({ name: z.string(), address: z.string() })).exactOptional(),
  /** Set if the serving cluster has one member, but had several at the last backup. */
  hasShrunk: z.literal(true).exactOptional(),
  /** The members and copies that `--replace` and `--set-aside` name. */
  replace: z.array(z.string()).exactOptional(),
  setAside: z.array(z.string()).exactOptional(),
  /** Sentences about the state that a new cluster would lose or change, apart from the registers. */
  caveats: z.array(z.string()).exactOptional(),
  /** The digests by which a host recognises that the operator has passed a copy of its data. */
  digests: z.array(z.string()).exactOptional(),
};
export type Placement = Frozen<z.infer<z.ZodObject<typeof placementShape>>>;

export type PlannedRemains = Frozen<z.infer<z.ZodObject<typeof survivorShape>>>;

/**
 * How a new MetaStore is created from the remains of the old one. Native and Restate plans share this part.
 */
export interface NewMetaStore extends Placement {
  /** The default is etcd. */
  readonly engine?: 'etcd' | 'zookeeper' | 'file';
  readonly start: 'survivor' | 'empty' | 'running';
  readonly token: string;
  readonly members: readonly PlannedMember[];
  readonly survivors: readonly PlannedRemains[];
}

export type PlannedMember = Frozen<z.infer<typeof plannedMemberSchema>>;
