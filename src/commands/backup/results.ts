import { z } from 'zod';
import { registersBackupSchema } from '../../engines/common/restateReports.ts';
import { chainsBackupSchema } from '../../engines/native/backup/backupChains.ts';
import { logDataBackupSchema } from '../../engines/native/backup/backupData.ts';
import { recordsBackupSchema } from '../../engines/restate/backup/backupRecords.ts';

export const backupResultSchema = chainsBackupSchema.extend({
  /** With `--data`. */
  data: z.array(logDataBackupSchema).exactOptional(),
  /** With `--as-production`: the clusters that became copies, and those that this one now replaces. */
  production: z
    .object({ copies: z.array(z.string()).readonly(), replaced: z.array(z.string()).readonly() })
    .exactOptional(),
  /** Restate only: the backup of the registers, which holds the chains of all `logs`. */
  registers: registersBackupSchema.exactOptional(),
  /** Restate only, with `--data`. */
  records: recordsBackupSchema.exactOptional(),
});

export type BackupResult = z.output<typeof backupResultSchema>;
