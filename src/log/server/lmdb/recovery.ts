import { ignoreCorruption } from '../../../core/errors.ts';
import type { LogletId } from '../../../core/ids.ts';
import { nextOwn } from '../../../core/native/stripes.ts';
import { type LogletRecord, paged } from '../store.ts';
import { Backlog, type Commit, decodeCommit, decodeEpoch } from './backlog.ts';
import { newerJournal } from './errors.ts';
import { type JournalMark, JournalReader, SECTORS } from './journalFile.ts';
import { readEpoch, readOwner } from './owner.ts';
import { type Databases, LmdbView } from './records.ts';

/** The changes that the LMDB file lacks, because a process ended without its last checkpoint. */
export interface JournalRecovery {
  readonly backlog: Backlog;
  /** Why the journal could not be read to its end. */
  readonly damage?: string;
}

/**
 * Reads the journal of a store, and writes nothing.
 *
 * A journal holds only changes to open copies. If it is damaged, missing or outdated, those copies become
 * partial, because a store that reported too low a tail could make a seal cut off acknowledged entries.
 * Everything else is complete in the LMDB file.
 *
 * If the journal is newer than the LMDB file, that file may lack anything, so this throws `E_CORRUPT`.
 */
export function recoverJournal(databases: Databases, dataDir: string): JournalRecovery {
  const { journal: mark } = readOwner(databases);
  const journal = new JournalReader(dataDir);
  const { records, damage } = mark === undefined ? { records: [] } : journal.replay(mark);
  if (isNewer(journal, mark, readEpoch(databases))) throw newerJournal(dataDir);
  const view = new LmdbView(databases);
  const backlog = new Backlog();
  for (const record of records)
    if (!addIfContinuous(decodeCommit(record), backlog, view)) throw newerJournal(dataDir);
  if (damage === undefined) return { backlog };
  backlog.add({ bytes: Buffer.alloc(0), loglets: listOpenCopies(backlog, view).map(toPartial) });
  return { backlog, damage };
}

function isNewer(journal: JournalReader, mark: JournalMark | undefined, epoch: number): boolean {
  return [...journal.beginnings()].some(({ id, start, bytes }) => {
    const written = decodeEpoch(bytes);
    if (written > epoch) return true;
    if (mark === undefined) return false;
    // Without an epoch, the journal of another run may be the newer one.
    if (id !== mark.id) return written === 0;
    // The writer laps a mark only after LMDB has moved that mark.
    return start >= mark.from - 1 + SECTORS;
  });
}

/**
 * Adds a commit, and returns whether it continues every copy where the store had left it. This detects a newer
 * journal even if it has no epochs.
 */
function addIfContinuous(commit: Commit, backlog: Backlog, view: LmdbView): boolean {
  const previous = new Map(commit.loglets.map(({ logletId }) => [logletId, backlog.loglet(logletId)]));
  backlog.add(commit);
  return commit.loglets.every((record) => {
    const { logletId, copy, start, stripe } = record;
    const found = ignoreCorruption(() => ({ held: previous.get(logletId) ?? view.storedLoglet(logletId) }));
    // The journal's record replaces a damaged one.
    if (found === undefined) return true;
    const { held } = found;
    if (held?.copy !== copy || held.sealed || held.firstHeld !== record.firstHeld) return false;
    const next = stripe === undefined ? held.localTail : nextOwn(held.localTail, start, stripe);
    return next >= record.localTail || backlog.entry(copy, next) !== undefined;
  });
}

function listOpenCopies(backlog: Backlog, view: LmdbView): LogletRecord[] {
  return [...paged<LogletId>((page) => view.logletIds(page))]
    .flatMap((id) => backlog.loglet(id) ?? ignoreCorruption(() => view.storedLoglet(id)) ?? [])
    .filter(({ sealed }) => !sealed);
}

/** A partial copy accepts no more entries, because it may already have acknowledged others at its tail. */
function toPartial(record: LogletRecord): LogletRecord {
  return { ...record, sealed: true, tailAtSeal: record.localTail, partial: true };
}
