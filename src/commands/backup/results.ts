import { z } from 'zod';
import { registersBackupSchema } from '../../engines/common/restateReports.ts';
import { recordedMomentSchema } from '../../engines/native/archive/recordMoment.ts';
import { chainsBackupSchema } from '../../engines/native/backup/backupChains.ts';
import { logDataBackupSchema } from '../../engines/native/backup/backupData.ts';
import { recordsBackupSchema } from '../../engines/restate/backup/backupRecords.ts';

export const backupResultSchema = chainsBackupSchema.extend({
  /** Native only, and absent with `--no-data`. */
  data: z.array(logDataBackupSchema).exactOptional(),
  /** Native only: the consistent state of all logs that ends the backup. Absent with `--no-data` and `--log`. */
  moment: recordedMomentSchema.exactOptional(),
  /** With `--as-production`: the clusters that became copies, and those that this one now replaces. */
  production: z
    .object({ copies: z.array(z.string()).readonly(), replaced: z.array(z.string()).readonly() })
    .exactOptional(),
  /** Restate only: the backup of the registers, which holds the chains of all `logs`. */
  registers: registersBackupSchema.exactOptional(),
  /** Restate only, and absent with `--no-data`. */
  records: recordsBackupSchema.exactOptional(),
});

export type BackupResult = z.output<typeof backupResultSchema>;
