import { z } from 'zod';
import { chainsBackupSchema } from '../../engines/native/backupChains.ts';
import { logDataBackupSchema } from '../../engines/native/backupData.ts';
import { recordsBackupSchema } from '../../engines/restate/backup/backupRecords.ts';
import { registersBackupSchema } from '../../engines/restate/backup/registerSets.ts';

export const backupResultSchema = chainsBackupSchema.extend({
  /** With `--data`. */
  data: z.array(logDataBackupSchema).exactOptional(),
  /** Restate only: the backup of the registers, which holds the chains of all `logs`. */
  registers: registersBackupSchema.exactOptional(),
  /** Restate only, with `--data`. */
  records: recordsBackupSchema.exactOptional(),
});

export type BackupResult = z.output<typeof backupResultSchema>;
