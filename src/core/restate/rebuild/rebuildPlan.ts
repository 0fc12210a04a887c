import { z } from 'zod';
import {
  digestSchema,
  type Frozen,
  intervalSchema,
  logIdSchema,
  positionSchema,
  serverIdSchema,
  spanSchema,
  verdictSchema,
} from '../../codec/common.ts';
import { applicationLossSchema } from '../application/application.ts';
import { STORE_KINDS } from '../evidence.ts';
import { CHAINS } from '../values.ts';
import { UNKNOWN_CODES } from './unknown.ts';

export const registerVersionSchema = z.number().int().min(0).max(0xffff_ffff);
const segmentSchema = z.strictObject({
  index: z.number().int().min(0),
  /** In the format that Restate prints, such as `1_0`. */
  logletId: z.string(),
  start: positionSchema,
  end: positionSchema.exactOptional(),
  kind: z.string(),
  nodeset: z.array(serverIdSchema),
  replication: z.string().exactOptional(),
  sealedOn: z.array(serverIdSchema),
  responders: z.array(serverIdSchema),
  evidence: z.array(z.string()),
});

const logletSpanSchema = z.strictObject({ logletId: z.string(), ...spanSchema.shape });

export const restateLogSchema = z.strictObject({
  logId: logIdSchema,
  verdict: verdictSchema,
  /** The version of the register that holds the chains of all logs. */
  version: registerVersionSchema,
  segments: z.array(segmentSchema),
  lastSegment: z.enum(['active', 'sealed', 'undecided', 'sealed in the chain', 'unknown']),
  /** The number of segments that were found on the log-servers but in no register. */
  completed: z.number().int().min(0),
  dropped: z.array(z.strictObject({ logletId: z.string(), because: z.enum(['empty', 'trimmed']) })),
  loss: z.strictObject({
    lost: z.array(intervalSchema),
    /** Records at the end of the log that were stored but perhaps never acknowledged. They are kept. */
    possiblyLost: z.array(intervalSchema),
    application: applicationLossSchema.exactOptional(),
  }),
  /**
   * The LSNs [from, to) that are copied from this history of the record archive into a new loglet, and so are
   * not lost. `surviving` lists the records on the surviving nodes that are copied after them, as offsets of their
   * loglets.
   */
  archived: z
    .strictObject({
      logletId: z.string(),
      history: z.number().int(),
      ...spanSchema.shape,
      surviving: z.array(logletSpanSchema).exactOptional(),
    })
    .exactOptional(),
  /**
   * The loglet of filler records in a shortened log. The fillers use up the sequence numbers that other
   * partitions have already seen.
   */
  fillers: z.strictObject({ logletId: z.string(), count: positionSchema }).exactOptional(),
  /** The loglets whose start or end is a guess, because the evidence does not decide it. */
  undecided: z.array(z.string()).min(1).exactOptional(),
  /** The last records, as offsets, if too few nodes have them. They are copied while no partition runs. */
  toCopy: logletSpanSchema.exactOptional(),
  /** The records of earlier segments that older disks lack. They are copied along with any last records. */
  earlierToCopy: z.array(logletSpanSchema).exactOptional(),
  problems: z.array(z.string()),
  wouldSettle: z.array(z.array(serverIdSchema)),
  orphans: z.array(z.never()),
});

export type RestateLogPlan = Frozen<z.infer<typeof restateLogSchema>>;
/**
 * One register as it will be after the rebuild. The plan omits its bytes, because they may contain the
 * secrets of services.
 */
export const plannedRegisterSchema = z.strictObject({
  key: z.string(),
  from: z.string(),
  action: z.enum(['keep', 'write']),
  version: registerVersionSchema,
  /** SHA-256 of the value's bytes. */
  digest: digestSchema,
  /** The version that the store holds now, or `null` if it has none. */
  before: registerVersionSchema.nullable(),
});

export type PlannedRegister = Frozen<z.infer<typeof plannedRegisterSchema>>;

export const plannedStoreSchema = z.strictObject({
  kind: z.enum(STORE_KINDS),
  /** `lost`: the store cannot be read at all, and a new one is created. */
  state: z.enum(['serves', 'empty', 'lost']),
  detail: z.string().exactOptional(),
});

export const plannedNodeSchema = z.strictObject({
  id: serverIdSchema.exactOptional(),
  name: z.string(),
  address: z.string(),
  state: z.string(),
  /** The node is stopped, its part of the lost store is moved aside, and it is started again. */
  setAside: z.boolean(),
  /**
   * The node is restarted, for example because it leads a partition that skips its records. A new leader
   * then takes a later epoch.
   */
  restart: z.literal(true).exactOptional(),
  /** The node has lost its records, so Restate will stop it. */
  emptied: z.literal(true).exactOptional(),
});
export type PlannedNode = Frozen<z.infer<typeof plannedNodeSchema>>;

/** A fact that the surviving evidence does not contain; see `Unknown`. */
export const unknownSchema = z.strictObject({
  code: z.enum(UNKNOWN_CODES),
  guess: z.string().exactOptional(),
  what: z.string(),
  consequence: z.string(),
  supply: z.string(),
  guessed: z.boolean(),
  mayBeMissing: z.literal(true).exactOptional(),
});

export const frozenElectionsSchema = z.array(
  z.strictObject({ partitionId: z.number().int().min(0), reason: z.string() }),
);

/** The parts of a plan that say what a rebuild writes, and on which nodes. */
export interface SetRebuild {
  readonly store: Frozen<z.infer<typeof plannedStoreSchema>>;
  readonly registers: readonly PlannedRegister[];
  readonly logs: readonly RestateLogPlan[];
  readonly nodes: readonly PlannedNode[];
  readonly guessedFeatures?: readonly string[];
  readonly stated: { readonly plannedAt?: number };
}

export const logTailSchema = z.object({
  logId: logIdSchema,
  tail: positionSchema.exactOptional(),
  writable: z.boolean(),
  /** Present if `writable` is false only because the check could not be made. */
  isUnknown: z.literal(true).exactOptional(),
  detail: z.string().exactOptional(),
});

export type LogTail = Frozen<z.infer<typeof logTailSchema>>;

export const restateLogResultSchema = z
  .object({
    logId: logIdSchema,
    verdict: verdictSchema,
    version: registerVersionSchema,
    segments: z.number(),
  })
  .extend(logTailSchema.shape);

export type RestateLogResult = Frozen<z.infer<typeof restateLogResultSchema>>;

export function hasFillers({ logs }: { readonly logs: readonly { readonly fillers?: object }[] }): boolean {
  return logs.some(({ fillers }) => fillers !== undefined);
}

/** The version that the register with all chains will have. */
export function chainsVersion({ registers }: Pick<SetRebuild, 'registers'>): number {
  return registers.find(({ key }) => key === CHAINS)?.version ?? 0;
}

/** The nodes that answered when the plan was made. */
export function liveNodes({ nodes }: Pick<SetRebuild, 'nodes'>): PlannedNode[] {
  return nodes.filter(({ state }) => state !== 'silent');
}

/** The nodes that a run can wait for. */
export function joiningNodes(plan: Pick<SetRebuild, 'nodes'>): PlannedNode[] {
  return liveNodes(plan).filter(({ emptied }) => !emptied);
}

/** A lost built-in store is replaced by provisioning a new one. */
export function isProvisioned({ store }: Pick<SetRebuild, 'store'>): boolean {
  return store.kind === 'builtin' && store.state === 'lost';
}
