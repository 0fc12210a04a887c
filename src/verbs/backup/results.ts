import { z } from 'zod';
import { logRangeSchema } from '../../core/restate/archiveReport.ts';
import { logDataBackupSchema } from '../../engines/native/backupData.ts';
import { registersBackupSchema } from '../../engines/restate/backup/registerSets.ts';

export const backupResultSchema = z.object({
  ok: z.boolean(),
  repository: z.string(),
  /** `null` for Restate, where nothing depends on the repository's identity. */
  repositoryId: z.string().nullable(),
  logs: z.array(
    z.object({
      logId: z.string(),
      /** `refused`: nothing was written for this log, and `problem` says why. */
      outcome: z.enum(['written', 'there', 'refused']),
      version: z.number(),
      /** The lower versions that were missing and have now been written. */
      added: z.array(z.number()),
      /** The lower versions that are no longer available. */
      gaps: z.array(z.number()),
      problem: z.object({ code: z.string(), message: z.string() }).exactOptional(),
    }),
  ),
  config: z.enum(['saved', 'there', 'none']),
  /** With `--data`. */
  data: z.array(logDataBackupSchema).exactOptional(),
  /** Restate only: the backup of the registers, which holds the chains of all `logs`. */
  registers: registersBackupSchema.exactOptional(),
  /** Restate only, with `--data`. */
  records: z
    .object({
      history: z.number(),
      /** All records that were committed before this time are archived. */
      completeUntil: z.number(),
      logs: z.array(logRangeSchema),
      sentRecords: z.number(),
      sentBytes: z.number(),
      /** The records that were trimmed or lost since the previous backup. */
      gaps: z.array(logRangeSchema),
      /** The newest base that the records continue. Without one, they cannot be restored. */
      base: z.object({ id: z.string(), at: z.number() }).nullable(),
      /** Why no new base was taken although one was due. */
      problem: z.string().exactOptional(),
    })
    .exactOptional(),
});

export type BackupResult = z.output<typeof backupResultSchema>;
