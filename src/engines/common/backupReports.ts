import { z } from 'zod';
import { generationSchema, positionSchema } from '../../core/codec/common.ts';
import { chainChangeSchema } from '../../core/native/chainDiff.ts';
import { archiveReportSchema } from '../../core/restate/restore/archiveReport.ts';
import { retentionPolicySchema } from '../../repository/retentionPolicy.ts';
import { branchReportSchema, registersBackupSchema } from './restateReports.ts';

/**
 * Results of `backups …`, as printed. An `id` names one snapshot: `<log>:<generation>-<recovery>:<version>`.
 */
const snapshot = {
  id: z.string(),
  logId: z.string(),
  generation: generationSchema,
  version: z.number(),
};

/** A native cluster whose restore point a later cluster was restored from. */
const sourceReportSchema = z.object({
  clusterId: z.string(),
  /** The point that was restored. */
  point: z.object({ id: z.string(), at: z.number() }),
  restorePoints: z.number(),
});

export type SourceReport = z.output<typeof sourceReportSchema>;

const branchListSchema = z.object({
  repository: z.string(),
  /** Identifies a Restate cluster. */
  fingerprint: z.string().exactOptional(),
  snapshots: z.array(
    z.object({
      id: z.string(),
      /** The log whose chain the snapshot holds. Absent for Restate, where one snapshot holds all chains. */
      logId: z.string().exactOptional(),
      generation: generationSchema.exactOptional(),
      version: z.number().exactOptional(),
      state: z.enum(['sound', 'damaged']),
      takenAt: z.number().exactOptional(),
      writtenBy: z.string().exactOptional(),
      segments: z.number().exactOptional(),
      trimPoint: positionSchema.exactOptional(),
      sizeBytes: z.number().exactOptional(),
      /** Restate only: the version of each register in the snapshot. */
      registers: z.record(z.string(), z.number()).exactOptional(),
      source: registersBackupSchema.shape.source.exactOptional(),
      problem: z.string().exactOptional(),
    }),
  ),
  /** Generations that a recovery closed. */
  fences: z.array(z.object({ ...snapshot, recovery: generationSchema })),
  /** When the cluster's configuration was saved last. */
  configSavedAt: z.number().nullable(),
  /** Only if entries or records were archived. */
  archive: archiveReportSchema.exactOptional(),
});

export const backupsListResultSchema = branchListSchema.extend({
  /** The retention that the repository stores for this cluster. */
  retention: retentionPolicySchema.exactOptional(),
  /** Native only: the clusters that this one was restored from, newest first. */
  sources: z
    .array(
      sourceReportSchema.extend({
        snapshots: branchListSchema.shape.snapshots,
        archive: branchListSchema.shape.archive,
      }),
    )
    .exactOptional(),
  /**
   * Restate only: the cluster's whole history, oldest first. The fields above describe the current branch.
   */
  branches: z
    .array(branchListSchema.pick({ snapshots: true, archive: true }).extend(branchReportSchema.shape))
    .exactOptional(),
});

/** `document` is the stored object itself: see the format of snapshots. */
export const backupsShowResultSchema = z.object({
  ...snapshot,
  repository: z.string(),
  document: z.record(z.string(), z.unknown()),
});

export const backupsDiffResultSchema = z.object({
  repository: z.string(),
  from: z.string(),
  to: z.string(),
  changes: z.array(chainChangeSchema),
});

const pruned = {
  /** The ids of the bases, and the numbers of the current branch's whole histories, that are deleted. */
  bases: z.array(z.string()),
  histories: z.array(z.number()),
  /**
   * The keys of the objects. The snapshot files of the bases are included only once they have been deleted.
   */
  deleted: z.array(z.string()),
};

/** The clusters for whose backups a prune keeps objects that have otherwise expired. */
const neededBySchema = z.array(z.object({ clusterId: z.string(), objects: z.number() })).exactOptional();

export const backupsPruneResultSchema = z.object({
  applied: z.boolean(),
  repository: z.string(),
  logs: z.array(
    z.object({
      logId: z.string(),
      kept: z.number(),
      /** Oldest first, so that an interrupted prune leaves no hole. */
      deleted: z.array(z.string()),
      /** Why nothing of this log is deleted. */
      skipped: z.string().exactOptional(),
      /** With `--data`: why only snapshots of this log are deleted. */
      dataSkipped: z.string().exactOptional(),
      /** With `--data`: objects and manifests that no kept chain needs. */
      data: z.array(z.string()).exactOptional(),
    }),
  ),
  neededBy: neededBySchema,
  /** Native only, with `--data`: the keys of expired moments, and of batches that data objects have replaced. */
  archive: z.array(z.string()).exactOptional(),
  /** Native only: the clusters from which this one descends, with the keys of their expired points and entries. */
  sources: z
    .array(
      z.object({
        clusterId: z.string(),
        deleted: z.array(z.string()),
        keptBecause: z.string().exactOptional(),
        /** The number of objects that stay, because the backups of a later cluster include them. */
        inherited: z.number().exactOptional(),
        neededBy: neededBySchema,
      }),
    )
    .exactOptional(),
  /** Restate only; `logs` is then empty. */
  restate: z
    .object({
      ...pruned,
      /** Why expired objects remain. */
      skipped: z.string().exactOptional(),
      /** The same lists for each branch, oldest first. */
      branches: z.array(branchReportSchema.extend(pruned)).exactOptional(),
    })
    .exactOptional(),
});

export type BackupsListResult = z.output<typeof backupsListResultSchema>;
export type BackupsShowResult = z.output<typeof backupsShowResultSchema>;
export type BackupsDiffResult = z.output<typeof backupsDiffResultSchema>;
export type BackupsPruneResult = z.output<typeof backupsPruneResultSchema>;
const historyProblemSchema = z.object({
  kind: z.enum([
    'damaged',
    'linkBroken',
    'hole',
    'pastFence',
    'openingMissing',
    'rewritten',
    'differs',
    'data',
  ]),
  id: z.string(),
  message: z.string(),
});

const archiveVerdictSchema = archiveReportSchema.omit({ histories: true }).extend({
  registerSets: z.number(),
  /** The damaged register sets of a branch that a later, intact one has replaced. They do not fail the check. */
  superseded: z.array(z.object({ key: z.string(), problem: z.string() })).exactOptional(),
});

/** How much `backups verify` read of a log's entries. */
const dataVerdictSchema = z.object({
  manifests: z.number(),
  objects: z.number(),
  bytes: z.number(),
});

const clusterVerdictSchema = z.object({
  ok: z.boolean(),
  repository: z.string(),
  logs: z.array(
    z.object({
      logId: z.string(),
      snapshots: z.number(),
      /** The number of versions that were no longer available when their snapshots were due. */
      gaps: z.number(),
      newest: z.string().nullable(),
      /**
       * How the newest snapshot compares with the register. It is `unknown` if the MetaStore is unreachable.
       */
      register: z.enum(['same', 'behind', 'lost', 'backwards', 'differs', 'unknown']),
      problems: z.array(historyProblemSchema),
      /** Absent with `--no-data`. */
      data: dataVerdictSchema.exactOptional(),
    }),
  ),
});

export const backupsVerifyResultSchema = clusterVerdictSchema.extend({
  /** Present with `--no-data`. Then `ok` does not say whether the entries can be restored. */
  isDataUnread: z.literal(true).exactOptional(),
  /** Native only, and only if entries were archived. */
  archive: archiveReportSchema.exactOptional(),
  /** Native only: damaged restore points and origins, and the backups of related clusters that no trusted key has signed. */
  problems: z.array(z.string()).exactOptional(),
  /** Native only: the clusters that this one was restored from, newest first. */
  sources: z
    .array(
      sourceReportSchema.extend({
        logs: clusterVerdictSchema.shape.logs,
        archive: archiveReportSchema.exactOptional(),
      }),
    )
    .exactOptional(),
  /**
   * Restate only; `logs` is then empty. `restorable` leaves out the moments that need a damaged or missing
   * object.
   */
  restate: archiveVerdictSchema
    .extend({
      /**
       * Oldest first. Outside this list, `restorable` describes the current branch, and the other fields all
       * of them.
       */
      branches: z.array(archiveVerdictSchema.extend(branchReportSchema.shape)).exactOptional(),
    })
    .exactOptional(),
});

export type BackupsVerifyResult = z.output<typeof backupsVerifyResultSchema>;

export type HistoryProblem = z.output<typeof historyProblemSchema>;

export type LogVerdict = BackupsVerifyResult['logs'][number];
