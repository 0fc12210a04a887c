import { logsIn, type SetBackupDeps, saveSet, takeSet } from '../../engines/restate/backup/registerSets.ts';
import type { BackupResult } from './results.ts';

/** Takes one backup of all of the cluster's registers. Idempotent: an unchanged set is not stored again. */
export async function backupSet(deps: SetBackupDeps): Promise<BackupResult> {
  const taken = await takeSet(deps.cluster, deps.expected);
  const registers = await saveSet(deps, taken);
  const { outcome, source } = registers;
  return {
    ok: source === 'store',
    repository: deps.backups.repository.url,
    repositoryId: null,
    config: 'none',
    registers,
    logs: logsIn(taken.set).map((log) => ({ ...log, outcome, added: [], gaps: [] })),
  };
}
