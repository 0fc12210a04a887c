import { randomInt } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { sumBy } from '../../../core/compare.ts';
import type { LogletId, Position } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import { Semaphore } from '../../../system/concurrency.ts';
import { succeeds } from '../../../system/durableFile.ts';
import type { LogletRecord, Write } from '../store.ts';
import { Backlog, encodeCommit, type JournalWrite } from './backlog.ts';
import {
  countSectors,
  type JournalMark,
  JournalWriter,
  removeJournal,
  SECTORS,
  setJournalAside,
} from './journalFile.ts';
import { readEpoch, readOwner } from './owner.ts';
import type { Databases } from './records.ts';
import type { JournalRecovery } from './recovery.ts';
import { addNeeds, estimateNeed, type Need, NO_NEED, type Reserve } from './reserve.ts';
import { LmdbLogStore } from './store.ts';

/** For a larger commit, writing the entries twice costs more than LMDB's second flush. */
const JOURNALED = { payloadBytes: 64 * 1024, writes: 512 };
/** The average sizes of the backlog at which a checkpoint starts. Larger checkpoints would delay appends. */
const CHECKPOINT = { entries: 256, sectors: 1_024 };
const IDLE_MS = 1_000;

interface JournaledOptions {
  readonly dataDir: string;
  readonly owner: string;
  readonly reserve: Reserve;
  readonly release: () => Promise<void>;
}

/** A checkpoint in progress, which applies the older backlog and moves the mark past it. */
interface Checkpoint {
  readonly need: Need;
  readonly mark: JournalMark | undefined;
  readonly done: Promise<void>;
}

/**
 * An LMDB store with a write-ahead journal, so that an append takes one disk flush instead of two.
 *
 *   1. A small commit to open copies is written to the journal, and is then readable from the backlog.
 *   2. A checkpoint copies the backlog to LMDB and then moves the mark, while appends continue.
 *   3. Any other commit, such as a seal or a fence, is part of a checkpoint. It is therefore never durable
 *      without the appends before it, and no journal record from before it is ever replayed over it. It
 *      also starts a new epoch, so that no journal record from after it is ever replayed without it.
 *
 * The journal is written only while LMDB holds a mark. An idle or closed store has none, so its LMDB file is
 * complete by itself.
 */
export class JournaledStore extends LmdbLogStore {
  readonly #options: JournaledOptions;
  readonly #turn = new Semaphore(1);
  readonly #idleCheck = setInterval(() => this.#checkIdle(), IDLE_MS).unref();
  #journal: JournalWriter | undefined;
  #mayCreateJournal = true;
  /** The mark that is durable in LMDB. */
  #mark: JournalMark | undefined;
  #epoch = 0;
  #backlog = new Backlog();
  /** The backlog that the checkpoint applies. It is empty between checkpoints. */
  #older = new Backlog();
  /** The room in the LMDB file that is promised to the backlog. */
  #promised = NO_NEED;
  /** A checkpoint that fails stays here, so that its entries remain readable. */
  #checkpoint: Checkpoint | undefined;
  #failure: unknown;
  #wasUsed = false;
  #dueAt = drawCheckpointSize();

  constructor(databases: Databases, options: JournaledOptions) {
    super(databases, options.reserve, options.release);
    this.#options = options;
  }

  /** Applies the backlog of the previous process. This must precede any other use of the store. */
  async recover({ backlog, damage }: JournalRecovery): Promise<void> {
    this.#backlog = backlog;
    this.#mark = readOwner(this.databases).journal;
    this.#epoch = readEpoch(this.databases);
    await this.#clearMark();
    if (damage !== undefined) await setJournalAside(this.#options.dataDir);
    await removeJournal(this.#options.dataDir);
  }

  override storedLoglet(logletId: LogletId): LogletRecord | undefined {
    return this.#backlog.loglet(logletId) ?? this.#unapplied(logletId) ?? super.storedLoglet(logletId);
  }

  override entry(copy: number, position: Position): Entry | undefined {
    return (
      this.#backlog.entry(copy, position) ?? this.#older.entry(copy, position) ?? super.entry(copy, position)
    );
  }

  /**
   * A transaction can become visible before its promise resolves. Its backlog must be ignored from then on,
   * or a reader could see a fence without the seal that was committed with it.
   */
  #unapplied(logletId: LogletId): LogletRecord | undefined {
    const record = this.#older.loglet(logletId);
    if (record === undefined) return undefined;
    return readOwner(this.databases).journal?.from === this.#checkpoint?.mark?.from ? undefined : record;
  }

  override commit(writes: readonly Write[]): Promise<void> {
    return this.#turn.take(async () => {
      if (this.#failure !== undefined) throw this.#failure;
      const need = estimateNeed(writes);
      const isSmall = isJournaled(writes);
      if (need.bytes > 0) await this.#promiseRoom(need, isSmall);
      this.#wasUsed ||= isSmall;
      if (isSmall && (await this.#append(writes, need))) return;
      await this.#checkpoint?.done;
      const needsMark = this.#mark !== undefined || (isSmall && need.bytes > 0);
      await this.#startCheckpoint(needsMark ? (await this.#openJournal())?.end : undefined, writes);
    });
  }

  /** Makes room in the LMDB file now, because a checkpoint cannot refuse entries that were acknowledged. */
  async #promiseRoom(need: Need, isSmall: boolean): Promise<void> {
    const promised = addNeeds(this.#promised, this.#checkpoint?.need ?? NO_NEED);
    if ((promised.bytes > 0 || isSmall) && this.tryMakeRoom(addNeeds(promised, need))) return;
    // The estimate for the backlog is generous, so the entries may fit once it has been applied.
    if (promised.bytes > 0) await this.#clearMark();
    this.makeRoom(need);
  }

  /** Returns false, and writes nothing, if the journal is not in use or has no room. */
  async #append(writes: readonly JournalWrite[], need: Need): Promise<boolean> {
    const journal = this.#journal;
    if (journal === undefined || this.#mark === undefined) return false;
    const commit = encodeCommit(writes, this.#epoch);
    if (journal.end.from + countSectors(commit.bytes.length) - this.#mark.from >= SECTORS) return false;
    await journal.append(commit.bytes);
    this.#backlog.add(commit);
    this.#promised = addNeeds(this.#promised, need);
    const isDue =
      journal.end.from - this.#mark.from >= this.#dueAt.sectors ||
      this.#backlog.entryCount >= this.#dueAt.entries;
    if (isDue && this.#checkpoint === undefined) void this.#startCheckpoint(journal.end, []);
    return true;
  }

  /** Without a journal, as on a full disk, every commit goes to LMDB, which is equally durable. */
  async #openJournal(): Promise<JournalWriter | undefined> {
    if (this.#journal === undefined && this.#mayCreateJournal) {
      this.#mayCreateJournal = false;
      this.#journal = await JournalWriter.create(this.#options.dataDir).catch(() => undefined);
    }
    return this.#journal;
  }

  /** The caller must hold the turn, and no other checkpoint may be in progress. */
  #startCheckpoint(mark: JournalMark | undefined, writes: readonly Write[]): Promise<void> {
    const owner = mark?.from === this.#mark?.from ? undefined : { owner: this.#options.owner, journal: mark };
    const epoch = mark !== undefined && writes.length > 0 ? this.#epoch + 1 : undefined;
    this.#epoch = epoch ?? this.#epoch;
    [this.#older, this.#backlog] = [this.#backlog, this.#older];
    const apply = (): Promise<void> => this.apply(writes, { backlog: this.#older, owner, epoch });
    // The append that has started a checkpoint is answered first.
    const applied = writes.length === 0 ? nextTurn().then(apply) : apply();
    const done = applied.then(() => {
      this.#older.clear();
      this.#mark = mark;
      this.#checkpoint = undefined;
    });
    done.catch((error: unknown) => {
      this.#failure = error;
    });
    this.#checkpoint = { need: this.#promised, mark, done };
    this.#promised = NO_NEED;
    this.#dueAt = drawCheckpointSize();
    return done;
  }

  async #clearMark(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    await this.#checkpoint?.done;
    if (this.#mark !== undefined) await this.#startCheckpoint(undefined, []);
  }

  #checkIdle(): void {
    // The next commit reports a failure.
    if (!this.#wasUsed && this.#mark !== undefined) void succeeds(this.#turn.take(() => this.#clearMark()));
    this.#wasUsed = false;
    this.#mayCreateJournal = true;
  }

  /** If the last checkpoint fails, the journal and its mark remain for the next process. */
  override async close(): Promise<void> {
    clearInterval(this.#idleCheck);
    const isComplete = await succeeds(this.#turn.take(() => this.#clearMark()));
    await this.#journal?.close();
    if (isComplete) await removeJournal(this.#options.dataDir);
    await super.close();
  }
}

/**
 * The replicas of a loglet receive the same entries. With a fixed size, they would all checkpoint during the
 * same append, and no commit quorum could acknowledge it without delay.
 */
function drawCheckpointSize(): typeof CHECKPOINT {
  const factor = randomInt(50, 151) / 100;
  return { entries: factor * CHECKPOINT.entries, sectors: factor * CHECKPOINT.sectors };
}

/**
 * A new copy comes with its descriptor, so a journaled commit never changes which loglets LMDB lists. The commit
 * must include a loglet's record, which carries the epoch.
 */
function isJournaled(writes: readonly Write[]): writes is readonly JournalWrite[] {
  return (
    writes.length <= JOURNALED.writes &&
    writes.some((write) => write.write === 'loglet') &&
    writes.every((write) => write.write === 'entry' || (write.write === 'loglet' && !write.record.sealed)) &&
    sumBy(writes, (write) => (write.write === 'entry' ? write.entry.payload.length : 0)) <=
      JOURNALED.payloadBytes
  );
}
