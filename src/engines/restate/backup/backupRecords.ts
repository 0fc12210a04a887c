import { z } from 'zod';
import { DrError } from '../../../core/errors.ts';
import { logRangeSchema, toLogRange } from '../../../core/restate/restore/archiveReport.ts';
import { plural } from '../../../core/text.ts';
import { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import { recordIfDamaged } from '../../../repository/checks/reportDamage.ts';
import { type BaseRef, Bases } from '../../../repository/restate/bases/bases.ts';
import { listFiles } from '../../../repository/restate/bases/format.ts';
import { StoredChunks } from '../../../repository/restate/bases/storedChunks.ts';
import { ArchiveCheck, findUsableBase } from '../../../repository/restate/records/check.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { archiveNow } from '../archive/archiveNow.ts';
import { repairArchive } from '../archive/repairArchive.ts';
import type { BackedUpRestate } from '../context.ts';
import { takeContinuedBase } from './base.ts';

export const recordsBackupSchema = z.object({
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
});
export type RecordsBackup = z.output<typeof recordsBackupSchema>;

/** How old the newest base may be before another is taken. It bounds the records that a restore replays. */
export const BASE_EVERY_MS = 3_600_000;

/**
 * `backup` on Restate: archives the records up to the current tails, and takes a base unless a recent
 * one is intact.
 */
export async function backupRecords(
  context: BackedUpRestate,
  { stopFollowing }: { readonly stopFollowing: boolean },
): Promise<RecordsBackup> {
  const stage = context.reporter.stage('archiving the records');
  let last = await archiveNow(context, (count) => stage.update(plural(count, 'record')));
  const { archive, isNewHistory } = last;
  let { records, storedBytes } = last;
  stage.done(plural(records, 'record'));
  let base: Pick<BaseRef, 'id' | 'at'> | undefined;
  let problem: string | undefined;
  await recordIfDamaged(context.clock, archive.repository, await listSuspects(archive));
  const damage = await KnownDamage.read(archive.repository, archive.fingerprint);
  const intact = new RecordArchive(damage.intact, archive.fingerprint);
  try {
    const check = new ArchiveCheck(damage, archive.fingerprint, { depth: 'bases' });
    await repairArchive(context, intact, await check.runTwiceIfDamaged());
    base = await findUsableBase(intact, last.history);
    if (base === undefined || Math.abs((last.history.completeUntil ?? 0) - base.at) > BASE_EVERY_MS)
      base = await takeContinuedBase(
        { ...context, repository: damage.intact },
        { id: context.random.ulid(), history: last.history.number },
        async (at) => {
          last = await archiveNow({ ...context, notBefore: at });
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
  if (stopFollowing) await archive.stopFollowing(context.random.ulid());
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

/** A backup may keep the newest base instead of taking one, so it lists the chunks of that base that have a wrong size. */
async function listSuspects({ repository, fingerprint }: RecordArchive): Promise<string[]> {
  const bases = new Bases(repository, fingerprint);
  const newest = (await bases.list()).at(-1);
  const item = newest && (await bases.read(newest));
  if (item === undefined || 'problem' in item) return [];
  const stored = await StoredChunks.list(bases);
  return listFiles(item.base).flatMap((file) => stored.listSuspects(file));
}
