import { findExtent, type History } from '../../../core/restate/restore/history.ts';
import { toArray } from '../../../system/concurrency.ts';
import { type ObjectProblem, toMissing } from '../../checks/problem.ts';
import { type BaseRef, Bases } from '../bases/bases.ts';
import { historiesPrefix } from './keys.ts';
import { loadHistory } from './load.ts';
import type { RecordArchive } from './recordArchive.ts';

/**
 * A hole shows itself by the records that follow it, but an archive whose last objects are unusable merely seems
 * to end early. This module decides whether the readable end is the real one.
 */
export interface ArchiveEnd {
  /** The newest history, as far as it is readable. */
  readonly history: History | undefined;
  /** The objects which show that the archive may go further. */
  readonly beyond: readonly ObjectProblem[];
}

export async function findArchiveEnd(archive: RecordArchive): Promise<ArchiveEnd> {
  const { repository, fingerprint } = archive;
  const bases = new Bases(repository, fingerprint);
  // A base is written after its records, so it is listed before them.
  const newestBase = (await bases.list()).at(-1);
  const number = (await archive.listNumbers()).at(-1);
  const loaded =
    number === undefined ? undefined : await loadHistory(repository, archive.keys(number), 'summary');
  const { history, checkpoint = 0, unreadableEnd = [] } = loaded ?? {};
  if (unreadableEnd.length > 0) return { history, beyond: unreadableEnd };
  const readableUntil = Math.max(history?.completeUntil ?? 0, newestBase?.at ?? 0);
  const [untrusted] = [
    ...(await listUntrustedRecords(archive, number, checkpoint)),
    ...(await bases.listUntrusted()).filter(({ at }) => at > readableUntil).map(({ key }) => key),
  ];
  if (untrusted !== undefined) return { history, beyond: [toUntrusted(untrusted)] };
  const isCutOff = newestBase !== undefined && (await isBeyondArchive(bases, newestBase, history));
  const problem = 'The archived records end before this base, so the later ones were deleted.';
  return { history, beyond: isCutOff ? [toMissing(newestBase.key, problem)] : [] };
}

export function toUntrusted(key: string): ObjectProblem {
  return {
    key,
    state: 'damaged',
    problem: 'It may belong to a later backup, but no trusted key has signed it.',
  };
}

/** Lists the untrusted batches from a checkpoint on, and the untrusted starts of later histories. */
async function listUntrustedRecords(
  archive: RecordArchive,
  history: number | undefined,
  checkpoint: number,
): Promise<string[]> {
  const { signed } = archive.repository;
  if (signed === undefined) return [];
  const starts = historiesPrefix(archive.fingerprint);
  if (history === undefined) return await toArray(signed.listUntrusted(starts));
  const keys = archive.keys(history);
  return [
    ...(await toArray(signed.listUntrusted(keys.batches, { after: keys.batchesAfter(checkpoint) }))),
    ...(await toArray(signed.listUntrusted(starts, { after: keys.checkpoint(0) }))),
  ];
}

/** A base that names a history was written only after that history had reached its end. */
async function isBeyondArchive(bases: Bases, ref: BaseRef, history: History | undefined): Promise<boolean> {
  const item = await bases.read(ref);
  if (!('base' in item) || item.base.history === undefined) return false;
  if (item.base.history !== history?.number) return item.base.history > (history?.number ?? -1);
  return item.base.logs.some(({ logId, end }) => end > (findExtent(history, logId)?.next ?? 1n));
}
