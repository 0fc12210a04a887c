import { DrError } from '../../core/errors.ts';
import { toLogRange } from '../../core/restate/archiveReport.ts';
import { archiveNow } from '../../engines/restate/archive/archiveNow.ts';
import { repairArchive } from '../../engines/restate/archive/repairArchive.ts';
import { takeContinuedBase } from '../../engines/restate/backup/continuedBase.ts';
import type { BackedUpRestate } from '../../engines/restate/context.ts';
import { KnownDamage } from '../../repository/checks/knownDamage.ts';
import type { BaseRef } from '../../repository/restate/bases/bases.ts';
import { ArchiveCheck, findUsableBase } from '../../repository/restate/records/check.ts';
import { RecordArchive } from '../../repository/restate/records/recordArchive.ts';
import type { BackupResult } from './results.ts';

/** How old the newest base may be before another is taken. It bounds the records that a restore replays. */
export const BASE_EVERY_MS = 3_600_000;

/**
 * `backup --data` on Restate: archives the records up to the current tails, and takes a base unless a recent
 * one is intact.
 */
export async function backupRecords(
  deps: BackedUpRestate,
  { stopFollowing }: { readonly stopFollowing: boolean },
): Promise<NonNullable<BackupResult['records']>> {
  const stage = deps.reporter.stage('archiving the records');
  let last = await archiveNow(deps, (count) => stage.update(`${count} records`));
  const { archive, isNewHistory } = last;
  let { records, storedBytes } = last;
  stage.done(`${records} records`);
  let base: Pick<BaseRef, 'id' | 'at'> | undefined;
  let problem: string | undefined;
  const damage = await KnownDamage.read(archive.repository, archive.fingerprint);
  const intact = new RecordArchive(damage.intact, archive.fingerprint);
  try {
    const check = new ArchiveCheck(damage, archive.fingerprint, { checksEveryBase: true });
    await repairArchive(deps, intact, await check.runTwiceIfDamaged());
    base = await findUsableBase(intact, last.history);
    if (base === undefined || Math.abs((last.history.completeUntil ?? 0) - base.at) > BASE_EVERY_MS)
      base = await takeContinuedBase(
        { ...deps, repository: damage.intact },
        { id: deps.random.ulid(), history: last.history.number },
        async (at) => {
          last = await archiveNow({ ...deps, notBefore: at });
          records += last.records;
          storedBytes += last.storedBytes;
          return last.history;
        },
      );
    if ((await findUsableBase(intact, last.history)) === undefined) {
      base = undefined;
      problem =
        'The base needs archived records that are lost, and that the cluster has trimmed. ' +
        'Run `vlog-dr backups verify`.';
    }
  } catch (error) {
    if (!(error instanceof DrError) || error.code === 'E_INTERRUPTED') throw error;
    problem = [error.message, error.hint].join(' ').trim();
  }
  if (stopFollowing) await archive.stopFollowing(deps.random.ulid());
  const { number, start, completeUntil = start.at, logs } = last.history;
  return {
    history: number,
    completeUntil,
    logs: logs.map(({ logId, from, next }) => toLogRange({ logId, from, to: next })),
    sentRecords: records,
    sentBytes: storedBytes,
    gaps: isNewHistory ? start.gaps.map(toLogRange) : [],
    base: base === undefined ? null : { id: base.id, at: base.at },
    ...(problem !== undefined && { problem }),
  };
}
