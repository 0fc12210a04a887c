import { z } from 'zod';
import { metaStoreHealthSchema } from '../../core/codec/chain.ts';
import { type Frozen, generationSchema, logIdSchema, positionSchema } from '../../core/codec/common.ts';
import type { NextCommand } from '../../core/commandLine.ts';
import { type Cause, causeSchema, findingSchema, type ReportedFinding } from '../../core/findings/causes.ts';

/** As its engine names it: Restate has names of its own for nodes and loglets. */
const logletName = z.string();
const serverName = z.string();
const interval = z.object({ from: positionSchema, to: positionSchema.exactOptional() });

const assessedSegmentSchema = z.object({
  index: z.number(),
  logletId: logletName,
  start: positionSchema,
  /** Exclusive; `null` while it is active. */
  end: positionSchema.nullable(),
  state: z.enum(['active', 'sealed', 'lost', 'trimmed', 'archived']),
  durability: z.string().nullable(),
  nodeset: z.array(serverName),
  /** Members that answer with the very store that the nodeset names. */
  responders: z.array(serverName),
  /** Servers that answer with a copy which was made after the end. They count for no quorum. */
  laterCopies: z.array(serverName).exactOptional(),
  sealable: z.boolean(),
  /** 0: not sealable now. `null`: no loss can make it so. */
  lossesUntilUnsealable: z.number().nullable(),
  underReplicated: z.boolean(),
  /** Positions that no server that answers holds. */
  missing: z.array(interval),
});

const backupSchema = z.object({
  lastVersion: z.number().nullable(),
  /** Versions of the register that are not in the repository. */
  behind: z.number().nullable(),
  ageSeconds: z.number().nullable(),
  /** Restate only: when the newest backup was taken, in milliseconds since 1970. */
  last: z.number().nullable().exactOptional(),
});

const assessedLogSchema = z.object({
  logId: logIdSchema,
  /** `register`: as it is. `evidence`: the MetaStore does not say; this is what servers and backups give. */
  chainFrom: z.enum(['register', 'evidence']),
  /** Of the register; without one, the highest that any evidence names. */
  version: z.number(),
  trimPoint: positionSchema,
  tail: positionSchema.nullable(),
  /** `acknowledged`: its sequencer said so. `lowerBound`: everything below it is determined. */
  tailKind: z.enum(['acknowledged', 'lowerBound', 'unknown']),
  /** Where the log would go on if it were sealed now; `null` while it takes appends, and when it cannot be sealed. */
  tailIfSealed: positionSchema.nullable(),
  segments: z.array(assessedSegmentSchema),
  writable: z.boolean(),
  /** The server with the sequencer of the last loglet; `null` when nobody tells. */
  sequencer: serverName.nullable(),
  /** What is in the way of appends; `appends` when nothing is. */
  taking: z.string(),
  /** Single losses, each of which would make the last loglet unsealable. */
  unsealableAfterLossOf: z.object({ servers: z.array(serverName), zones: z.array(z.string()) }),
  /** With those servers that answer now. */
  loss: z.object({
    lost: z.array(interval),
    possiblyLost: z.array(interval),
    unknownOutcomeResolved: z.array(interval),
  }),
  /** What a rebuild would find if the MetaStore were lost at this moment. */
  ifMetaStoreLost: z.object({
    verdict: z.enum(['proven', 'unproven', 'contradiction']),
    problems: z.array(z.string()),
    wouldSettle: z.array(z.array(serverName)),
  }),
  /** Restate only: the verdict on the chain, from all evidence including the MetaStore. */
  verdict: z.enum(['proven', 'unproven', 'contradiction']).exactOptional(),
  /** Restate only: whether the last loglet can be sealed. `with risk`: only by counting nodes that lost data. */
  sealable: z.enum(['yes', 'with risk', 'no']).exactOptional(),
  backup: backupSchema,
  /** How far its entries are in the repository, as names there tell; `null`: nothing of them, or it does not answer. */
  data: z.object({ upTo: positionSchema, whole: z.number() }).nullable(),
});

const restateNodeSchema = z.object({
  /** `N3`, as Restate's own tools take it; `null` when nothing that is left tells it. */
  id: z.string().nullable(),
  address: z.string(),
  storage: z.string().nullable(),
  /** Versions of the registers that it has in its memory: what a lost MetaStore is rebuilt from. */
  remembers: z.record(z.string(), z.number()),
  /** Present if the node is unreachable from this machine and yet takes part in the cluster: how that is known. */
  signOfLife: z.string().exactOptional(),
  /** Present if the node rejected our credentials, or the TLS handshake failed. */
  accessFailure: z.enum(['credentials', 'tls']).exactOptional(),
  /** Present if its log-server has stopped storing records after a write error. */
  isStorageFailed: z.literal(true).exactOptional(),
});

/** What only Restate has: a part of its state, fed by one log. */
const partitionSchema = z.object({
  id: z.number(),
  leader: z.string().nullable(),
  replicas: z.array(z.string()),
  broken: z.array(z.string()),
  /** How many replicas keep up with the log or advance, and how many should. Absent if the log takes no records. */
  working: z.object({ replicas: z.number(), wanted: z.number() }).exactOptional(),
  /** Whether it answered a call, as a client makes it; absent where it was not called: the MetaStore is lost. */
  answers: z.enum(['yes', 'no', 'unknown']).exactOptional(),
  detail: z.string().exactOptional(),
  /** Highest LSN that a snapshot repository has; `null`: none. */
  archivedLsn: z.string().nullable(),
});

/** What `assess` found, for every engine. */
export const assessmentSchema = z.object({
  cluster: z.object({
    id: z.string(),
    name: z.string(),
    engine: z.enum(['native', 'restate']),
    /** `null` when no server tells it, and for engines that have none. */
    generation: generationSchema.nullable(),
  }),
  takenAt: z.number(),
  metaStore: z.object({
    kind: z.string(),
    /** `lost` also when it answers and has lost the chain of a log. */
    ...metaStoreHealthSchema.shape,
    problem: z.string().nullable(),
    /** Of Restate: the version of each register; empty when none can be read. */
    registers: z.record(z.string(), z.number()).exactOptional(),
  }),
  logServers: z.array(
    z.object({
      id: serverName,
      /** `foreign`: a server of another cluster answers. `waiting`: a Restate node that has not joined its cluster. */
      state: z.enum(['ok', 'unreachable', 'stale', 'foreign', 'unadmitted', 'retired', 'waiting']),
      location: z.string(),
      generation: generationSchema.nullable(),
      detail: z.string().exactOptional(),
      node: restateNodeSchema.exactOptional(),
    }),
  ),
  logs: z.array(assessedLogSchema),
  partitions: z.array(partitionSchema).exactOptional(),
  /** Restate only: whether its partitions have a snapshot repository. */
  snapshotRepository: z.enum(['configured', 'none', 'unknown']).exactOptional(),
  /** Of the log whose backup lies farthest behind. */
  backup: backupSchema,
  /** The newest one in the repository; absent where there is none. */
  restorePoint: z
    .object({ id: z.string(), name: z.string().exactOptional(), ageSeconds: z.number() })
    .exactOptional(),
  findings: z.array(findingSchema),
  /** The findings by cause, worst first: what people are shown. */
  causes: z.array(causeSchema),
  /** The command to type now; `null` when none helps. */
  next: z.object({ command: z.string(), playbook: z.string().nullable(), because: z.string() }).nullable(),
  /** `unreachable`: nothing answers, so nothing is known. */
  verdict: z.enum(['ok', 'attention', 'unreachable']),
});

export interface Assessment
  extends Omit<Frozen<z.infer<typeof assessmentSchema>>, 'findings' | 'causes' | 'next'> {
  readonly findings: readonly ReportedFinding[];
  readonly causes: readonly Cause[];
  readonly next: {
    readonly command: NextCommand;
    readonly playbook: string | null;
    readonly because: string;
  } | null;
}
export type AssessedLog = Assessment['logs'][number];
export type AssessedServer = Assessment['logServers'][number];
export type { ReportedFinding };
