import { z } from 'zod';
import { memberConfigSchema } from '../../../config/members.ts';
import type { Frozen } from '../../../core/codec/common.ts';
import { memberHostSchema } from '../admin.ts';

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
  problems: z.array(z.string()),
};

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
