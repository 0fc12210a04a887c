import { listVersions } from '../../core/registerSet.ts';
import { describeArchive } from '../../engines/restate/archive/summary.ts';
import {
  logsIn,
  type SetBackupDeps,
  saveSet,
  takeSet,
  theOnlyCluster,
} from '../../engines/restate/backup.ts';
import { idOf } from '../../repository/registerSets.ts';
import { RecordArchive } from '../../repository/restateRecords/RecordArchive.ts';
import { mapAhead } from '../../system/concurrency.ts';
import type { BackupResult, BackupsListResult } from './results.ts';

/** The number of backups that a listing reads concurrently. */
const SETS_AHEAD = 16;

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

/** Lists the backups oldest first, including damaged ones. */
export async function listSets(
  { backups, expected }: SetBackupDeps,
  now: number,
): Promise<BackupsListResult> {
  const fingerprint = expected.fingerprint ?? (await theOnlyCluster(backups));
  const snapshots: BackupsListResult['snapshots'] = [];
  for await (const item of mapAhead(await backups.list(fingerprint), SETS_AHEAD, (ref) =>
    backups.read(ref),
  )) {
    const { ref } = item;
    const head = { id: idOf(ref.key), takenAt: ref.takenAt, source: ref.source };
    snapshots.push(
      'problem' in item
        ? { ...head, state: 'damaged', problem: item.problem }
        : { ...head, state: 'sound', registers: listVersions(item.document.set) },
    );
  }
  const archive = await describeArchive(new RecordArchive(backups.repository, fingerprint));
  return {
    repository: backups.repository.url,
    fingerprint: String(fingerprint),
    snapshots,
    fences: [],
    configSavedAt: null,
    ...(archive && { archive: { ...archive, checkedAt: now } }),
  };
}
