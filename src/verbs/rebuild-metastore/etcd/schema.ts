import { z } from 'zod';
import type { Frozen } from '../../../core/codec/common.ts';
import { type MemberConfig, memberConfigSchema } from '../../../engines/MetaStoreAdmin.ts';

export const plannedMemberSchema = z.strictObject({
  ...memberConfigSchema.shape,
  state: z.enum(['serves', 'alone', 'silent']),
  /** Of a member of another cluster than the one that serves: it came back, and is not listened to. */
  old: z.boolean(),
  /** Silent because its process has ended, as this machine sees. */
  ended: z.literal(true).exactOptional(),
  clusterId: z.string().exactOptional(),
  memberId: z.string().exactOptional(),
  revision: z.string().exactOptional(),
  detail: z.string().exactOptional(),
  /** The peer URLs of the voting members, from this member's own member list. */
  peers: z.array(z.string()).exactOptional(),
});

/** What survived of a MetaStore, whatever its registers hold. */
export const survivorShape = {
  origin: z.enum(['member', 'data directory', 'snapshot']),
  name: z.string(),
  /** Absent: nothing of it can be used, and `problems` say why. */
  engine: z.enum(['etcd', 'file']).exactOptional(),
  revision: z.string().exactOptional(),
  /** Keys of others in the same etcd: nothing but the chosen survivor knows them. */
  otherKeys: z.number().int().min(0),
  chosen: z.boolean(),
  problems: z.array(z.string()),
};

export const isolatedSchema = z.object({
  value: z.unknown().optional(),
  clusterId: z.string(),
  savedAs: z.string(),
});

export type PlannedRemains = Frozen<z.infer<z.ZodObject<typeof survivorShape>>>;

/** How a MetaStore is made from the remains of one. Native logs and Restate share this part of their plans. */
export interface NewMetaStore {
  readonly start: 'survivor' | 'empty' | 'running';
  readonly token: string;
  readonly members: readonly PlannedMember[];
  readonly survivors: readonly PlannedRemains[];
  readonly first?: MemberConfig;
  readonly serving: readonly MemberConfig[];
  readonly servingClusterId?: string;
  readonly additions: readonly MemberConfig[];
}

export type PlannedMember = Frozen<z.infer<typeof plannedMemberSchema>>;
