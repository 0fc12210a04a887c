import { z } from 'zod';
import { type Frozen, generationSchema } from '../../../core/codec/common.ts';
import { DrError, isPortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { archiveReportSchema, logRangeSchema } from '../../../core/restate/restore/archiveReport.ts';
import { testRestoreSchema } from '../../../core/testRestore.ts';
import type { SnapshotDocument } from '../../../repository/native/snapshots/format.ts';
import { registersBackupSchema } from '../restateReports.ts';

/** The follower's status of one log. */
export interface LogStatus {
  readonly logId: LogId;
  /**
   * The newest snapshot known to be in the repository. Only one per log stays in memory, however many are
   * written.
   */
  held?: SnapshotDocument | undefined;
  /** The version of the register when it was last read. */
  registerVersion?: number | undefined;
  behind: number;
  /** The time at which the backup fell behind, in milliseconds since 1970. */
  behindSince?: number | undefined;
  /** The number of snapshots that this follower wrote, including lower versions. */
  snapshots: number;
  bytes: number;
  gaps: number;
  reconstructed: number;
  failures: number;
  /**
   * The number of server losses that makes the last loglet unsealable. `null` if no loss can, absent if not
   * assessed.
   */
  margin?: number | null;
  /** The verdict of a rebuild if the MetaStore were lost now. */
  verdict?: 'proven' | 'unproven' | 'contradiction';
}

export function newLogStatus(logId: LogId): LogStatus {
  return { logId, behind: 0, snapshots: 0, bytes: 0, gaps: 0, reconstructed: 0, failures: 0 };
}

/**
 * Checks whether an error may clear by itself: a component failed or returned bad data. Any other error is a
 * bug.
 */
export function mayHeal(error: unknown): error is Error {
  if (isPortError(error)) return true;
  return (
    error instanceof DrError &&
    ['E_BAD_SNAPSHOT', 'E_REPOSITORY_UNSAFE', 'E_UNKNOWN_VERSION'].includes(error.code)
  );
}

/** The events that `backup --follow` prints, one document per line. */
const logId = z.string();

/** These names are permanent, because alert rules use them. */
export const ALARM_KINDS = [
  /** The register is empty, and the repository knows a chain. */
  'lost',
  /** The register is older than the repository. */
  'backwards',
  /** The register's chain differs from the repository's, or does not continue it. */
  'diverged',
  /** A recovery closed the generation that the register still has. */
  'fenced',
  /** A version is no longer available, or was already marked as a gap. */
  'gap',
  /** Snapshots cannot be written to the repository. */
  'repositoryFailing',
  /** The repository lacks a guarantee that recovery relies on. */
  'repositoryUnsafe',
  /** A write-once document was written twice. */
  'twoWriters',
  'metaStoreFailing',
  'metaStoreDegraded',
  /** The cluster that responds is not the configured one. */
  'wrongCluster',
  /** No restore point could be made when one was due. */
  'restorePointFailing',
  /** Records were trimmed or lost before they were archived. It clears when a later moment can be restored. */
  'archiveGap',
  /** The archive is more than a minute behind the cluster. */
  'archiveBehind',
  /** Records cannot be read from the cluster or written to the repository. */
  'archiveFailing',
  /** Restate: no base could be taken when one was due. */
  'baseFailing',
  /** Restate: a restore is expected to take longer than the recovery time objective. */
  'restoreTooSlow',
  /** A log has lost records that were archived, as after a volume was replaced by an older copy. */
  'rolledBack',
  /** This machine's clock differs from that of Restate's nodes, or of a native cluster's repository. */
  'clockSkew',
  /** An object that the newest snapshot, restore point or moment needs is missing or damaged. */
  'backupDamaged',
  /** An object that only older backups need is missing or damaged. It is reported once. */
  'olderBackupDamaged',
  /** The background check of the repository fails. */
  'verifyFailing',
  /** The last test restore failed. */
  'testRestoreFailing',
  /** The Object Lock of an object that the newest backup needs cannot be extended. */
  'lockFailing',
  /** Restate: a standby was promoted in place of this cluster, so the follower has stopped writing. */
  'replaced',
  /** `assess` reports a critical finding, or fails. */
  'criticalFinding',
  /** The configuration file has changed, but the follower cannot use it. */
  'configNotLoaded',
  /** The cluster differs from the configuration file. */
  'configOutdated',
] as const;
export type AlarmKind = (typeof ALARM_KINDS)[number];

/** These alarms say nothing about the backups, so they affect neither `/health` nor the exit code. */
export const NOT_ABOUT_BACKUPS: readonly AlarmKind[] = [
  'criticalFinding',
  'configNotLoaded',
  'configOutdated',
];

const alarm = {
  kind: z.enum(ALARM_KINDS),
  logId: logId.nullable(),
  /** With `criticalFinding`: the code of the finding. */
  finding: z.string().exactOptional(),
  message: z.string(),
};

export const followEventSchema = z.discriminatedUnion('event', [
  z.object({
    event: z.literal('started'),
    repository: z.string(),
    repositoryId: z.string().nullable(),
    guarantees: z.object({
      createIfAbsent: z.boolean(),
      readAfterWrite: z.boolean(),
      listAfterWrite: z.boolean(),
    }),
    /** The missing guarantees, as full sentences. */
    problems: z.array(z.string()),
    /** Where to scrape; `null` without `--metrics-port`. */
    metrics: z.string().nullable(),
  }),
  /** The follower has switched to an edited configuration. */
  z.object({ event: z.literal('reloaded'), file: z.string() }),
  z.object({ event: z.literal('following'), logId, from: z.number().nullable() }),
  z.object({
    event: z.literal('snapshot'),
    logId,
    generation: generationSchema,
    version: z.number(),
    /** `there` means that another writer had already written it. */
    outcome: z.enum(['written', 'there']),
    /** The lower versions that were missing and have now been written. */
    added: z.array(z.number()),
    /**
     * The added versions that the MetaStore no longer had, and that were reconstructed from the LogServers.
     */
    reconstructed: z.array(z.number()),
    /** The lower versions that are no longer available. */
    gaps: z.array(z.number()),
  }),
  /** Restate only: a backup of all registers, taken after any of them changed. */
  z.object({ event: z.literal('registers'), ...registersBackupSchema.shape }),
  z.object({
    event: z.literal('restorePoint'),
    id: z.string(),
    at: z.number(),
    pauseMs: z.number(),
    tries: z.number(),
    /** The older points that were deleted afterwards. */
    deleted: z.array(z.string()),
  }),
  /** Restate only: records are archived into this history from now on. */
  z.object({
    event: z.literal('history'),
    number: z.number(),
    /** False if the follower continues an existing history. */
    isNew: z.boolean(),
    reason: archiveReportSchema.shape.histories.element.shape.reason,
    gaps: z.array(logRangeSchema),
  }),
  /** Restate only: a base was taken, and `deleted` objects that nothing needs were removed. */
  z.object({
    event: z.literal('base'),
    id: z.string(),
    at: z.number(),
    history: z.number(),
    deleted: z.number(),
  }),
  /** With `--test-restore`: a test has ended. */
  z.object({ event: z.literal('testRestore'), ...testRestoreSchema.shape }),
  z.object({ event: z.literal('alarm'), ...alarm }),
  z.object({ event: z.literal('cleared'), ...alarm }),
  z.object({
    event: z.literal('ended'),
    ok: z.boolean(),
    logs: z.number(),
    snapshots: z.number(),
    gaps: z.number(),
    failures: z.number(),
    alarms: z.array(z.object(alarm)),
  }),
]);

export type FollowEvent = Frozen<z.output<typeof followEventSchema>>;

export interface FollowOptions {
  /** The interval for checking the registers and discovering new logs. */
  readonly checkMs: number;
  /** How often the whole cluster is assessed; 0: never. */
  readonly assessMs: number;
  /** Reads every snapshot back after it was written. */
  readonly verifyAfterUpload: boolean;
}

export const FOLLOW_DEFAULTS: FollowOptions = { checkMs: 1_000, assessMs: 60_000, verifyAfterUpload: true };
