import { z } from 'zod';
import { metaStoreHealthSchema } from '../codec/chain.ts';
import { type Frozen, generationSchema, logIdSchema, positionSchema } from '../codec/common.ts';
import type { NextCommand } from '../commandLine.ts';
import { incompleteMomentSchema } from '../native/incompleteMoment.ts';
import { archiveReportSchema } from '../restate/restore/archiveReport.ts';
import { RESTORE_PARTS, restoreMeasurementSchema } from '../restate/restore/restoreTime.ts';
import { NODES } from '../restate/values.ts';
import { testRestoreSchema } from '../testRestore.ts';
import { type Cause, causeSchema, findingSchema, type ReportedFinding } from './causes.ts';

/** A plain string, because Restate has its own format for the names of nodes and loglets. */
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
  /** Absent for a native loglet, and if no server has the loglet's descriptor. */
  kind: z.enum(['striped', 'zookeeper']).exactOptional(),
  stripes: z.number().exactOptional(),
  durability: z.string().nullable(),
  nodeset: z.array(serverName),
  /** The members that are reachable with exactly the store that the nodeset names. */
  responders: z.array(serverName),
  /**
   * Reachable servers with a copy that was made after the segment ended. They do not count toward any quorum.
   */
  laterCopies: z.array(serverName).exactOptional(),
  /** The responders whose copy lacks acknowledged entries and does not catch up. */
  shortCopies: z.array(serverName).exactOptional(),
  sealable: z.boolean(),
  /** 0 if the segment is already unsealable. `null` if no loss of servers can make it unsealable. */
  lossesUntilUnsealable: z.number().nullable(),
  underReplicated: z.boolean(),
  /** Positions that no reachable server holds. */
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
  /**
   * `register`: read from the MetaStore. `evidence`: derived from servers and backups, because the MetaStore
   * did not supply it.
   */
  chainFrom: z.enum(['register', 'evidence']),
  /** The register's version or, without a register, the highest version in any evidence. */
  version: z.number(),
  trimPoint: positionSchema,
  tail: positionSchema.nullable(),
  /** `acknowledged`: reported by the sequencer. `lowerBound`: every position below it is committed. */
  tailKind: z.enum(['acknowledged', 'lowerBound', 'unknown']),
  /**
   * The position at which the log would continue if it were sealed now. `null` while it accepts appends, or
   * if it cannot be sealed.
   */
  tailIfSealed: positionSchema.nullable(),
  segments: z.array(assessedSegmentSchema),
  writable: z.boolean(),
  /** The server that runs the sequencer of the last loglet, or `null` if that is unknown. */
  sequencer: serverName.nullable(),
  /** The reason why appends are blocked, or `appends` if they are not. */
  taking: z.string(),
  /** The servers and zones whose loss alone would make the last loglet unsealable. */
  unsealableAfterLossOf: z.object({ servers: z.array(serverName), zones: z.array(z.string()) }),
  /** The loss, judged by the servers that are reachable now. */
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
  /**
   * Restate only: whether the last loglet can be sealed. `with risk`: only by counting nodes that lost data.
   */
  sealable: z.enum(['yes', 'with risk', 'no']).exactOptional(),
  backup: backupSchema,
  /**
   * How much of the log the repository has, judging by object names. `null` if it has no entries or is
   * unreachable.
   */
  data: z.object({ upTo: positionSchema, whole: z.number() }).nullable(),
});

const restateNodeSchema = z.object({
  /** The id that Restate's tools accept, such as `N3`. `null` if no surviving source knows it. */
  id: z.string().nullable(),
  address: z.string(),
  storage: z.string().nullable(),
  /**
   * The versions of the registers that the node has cached. A lost MetaStore is rebuilt from these caches.
   */
  remembers: z.record(z.string(), z.number()),
  /**
   * The evidence that the node takes part in the cluster, if it does so while unreachable from this machine.
   */
  signOfLife: z.string().exactOptional(),
  /** Present if the node rejected our credentials, or the TLS handshake failed. */
  accessFailure: z.enum(['credentials', 'tls', 'reply']).exactOptional(),
  /** Present if its log-server has stopped storing records after a write error. */
  isStorageFailed: z.literal(true).exactOptional(),
});

/** Restate only: a part of the cluster's state, fed by one log. */
const partitionSchema = z.object({
  id: z.number(),
  leader: z.string().nullable(),
  replicas: z.array(z.string()),
  broken: z.array(z.string()),
  /**
   * The number of replicas that keep up with the log or make progress, and the number required. Absent if the
   * log accepts no records.
   */
  working: z.object({ replicas: z.number(), wanted: z.number() }).exactOptional(),
  /**
   * Whether the partition answered a client call. Absent if it was not called because the MetaStore is lost.
   */
  answers: z.enum(['yes', 'no', 'unknown']).exactOptional(),
  detail: z.string().exactOptional(),
  /** The highest LSN in a snapshot repository, or `null` if there is none. */
  archivedLsn: z.string().nullable(),
});

/** The expected time of `restore --to latest --apply`, until every partition answers. */
const restoreTimeSchema = z.object({
  expectedMs: z.number(),
  /** The time with snapshots of the same size and no records. `null` if the base has no snapshots. */
  freshBaseMs: z.number().nullable(),
  objectiveMs: z.number().nullable(),
  base: z.object({ id: z.string(), at: z.number() }),
  snapshotBytes: z.number(),
  /** The archived records after the base's snapshots. */
  records: z.number(),
  rates: z.object({ fixedMs: z.number(), bytesPerSecond: z.number(), recordsPerSecond: z.number() }),
  /** The parts whose rates come from `measurements`. The other parts have built-in rates. */
  measured: z.array(z.enum(RESTORE_PARTS)),
  measurements: z.array(restoreMeasurementSchema),
});

/** What `assess` found, for every engine. */
export const assessmentSchema = z.object({
  cluster: z.object({
    id: z.string(),
    name: z.string(),
    engine: z.enum(['native', 'restate']),
    /** `null` if no server reports it, or if the engine has no generations. */
    generation: generationSchema.nullable(),
  }),
  takenAt: z.number(),
  metaStore: z.object({
    kind: z.string(),
    /** `health` is also `lost` if the MetaStore is reachable but has lost the chain of a log. */
    ...metaStoreHealthSchema.shape,
    /** The MetaStore answers, but cannot be used. `health` is then `lost`, although its data may be intact. */
    isUnusable: z.literal(true).exactOptional(),
    problem: z.string().nullable(),
    /** Restate only: the version of each register. Empty if none can be read. */
    registers: z.record(z.string(), z.number()).exactOptional(),
  }),
  logServers: z.array(
    z.object({
      id: serverName,
      /**
       * `foreign`: a server of another cluster answers. `waiting`: a Restate node that has not joined its
       * cluster.
       */
      state: z.enum(['ok', 'unreachable', 'stale', 'foreign', 'unadmitted', 'retired', 'waiting']),
      /** The server answers, but cannot be used. `state` is then `unreachable`, and `detail` gives the reason. */
      isUnusable: z.literal(true).exactOptional(),
      /** Absent for a LogServer. */
      kind: z.literal('zookeeper').exactOptional(),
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
  /** The backup of the log that is farthest behind. */
  backup: backupSchema,
  /** The newest restore point in the repository, if there is one. */
  restorePoint: z
    .object({
      id: z.string(),
      name: z.string().exactOptional(),
      ageSeconds: z.number(),
      /** A clock was ahead when this or an earlier point was created, so the point's age is unknown. */
      isDatedInFuture: z.boolean().exactOptional(),
      /** When its objects were listed, and those that are unusable. */
      checkedAt: z.number().exactOptional(),
      problems: z.array(z.string()).exactOptional(),
    })
    .exactOptional(),
  /** The newest result that `--test-restore` or `backups test-restore --record` has stored. */
  testRestore: testRestoreSchema.extend({ ageSeconds: z.number() }).exactOptional(),
  /** Native only: the cost of losing every server now. Absent if the repository or every log is unobserved. */
  ifAllLost: z
    .object({
      /** The time of the newest complete moment or restore point. Without one, each log is restored by itself. */
      restorableAt: z.number().nullable(),
      lostEntries: positionSchema,
      /** The logs whose ends are unknown. Only their backed-up entries are counted, so the cost may be higher. */
      unknownLogs: z.array(z.string()).exactOptional(),
      /** The cost with a later, incomplete moment. The objects of that moment have not been checked. */
      newer: incompleteMomentSchema.extend({ lostEntries: positionSchema }).exactOptional(),
    })
    .exactOptional(),
  /** Only if a follower has archived entries. `lagSeconds` is the lag at the time `checkedAt`. */
  archive: archiveReportSchema
    .extend({
      checkedAt: z.number(),
      lagSeconds: z.number(),
    })
    .exactOptional(),
  /** Restate only, and only if the archive has a restorable moment. */
  restoreTime: restoreTimeSchema.exactOptional(),
  /** The newest run of this machine, if it started within a day and can be resumed. */
  unfinishedRun: z
    .object({ runId: z.string(), command: z.string(), state: z.string(), startedAt: z.number() })
    .exactOptional(),
  findings: z.array(findingSchema),
  /** The findings grouped by cause, most severe first. The text report shows these. */
  causes: z.array(causeSchema),
  /** The command to run next, or `null` if none helps. */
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

/** A restarted node may read the nodes configuration from its own disk, but it has no other register. */
export function remembersRegisters({ node }: AssessedServer): boolean {
  return Object.keys(node?.remembers ?? {}).some((key) => key !== NODES);
}
