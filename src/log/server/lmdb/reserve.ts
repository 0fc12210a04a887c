import { closeSync, fstatSync, openSync, statfsSync, writeSync } from 'node:fs';
import { sumBy } from '../../../core/compare.ts';
import type { Room } from '../../../core/native/logletState.ts';
import { roomIn } from '../../../system/files.ts';
import { StoreFullError, type Write } from '../store.ts';
import { type FreePages, readFreePages } from './pages.ts';

const PAGE_BYTES = 4096;

/** The most room that some entries can need in the file. */
export interface Need {
  readonly bytes: number;
  /** The room for the largest entry, which must be contiguous. */
  readonly largest: number;
}

export const NO_NEED: Need = { bytes: 0, largest: 0 };

export function addNeeds(a: Need, b: Need): Need {
  return { bytes: a.bytes + b.bytes, largest: Math.max(a.largest, b.largest) };
}

/** A large entry takes whole pages. Small ones share leaves, which stay at least a quarter full. */
export function estimateEntry(payloadBytes: number): number {
  const size = Math.max(256, payloadBytes + 64);
  return Math.min(4 * size, Math.ceil(size / PAGE_BYTES) * PAGE_BYTES);
}

export function estimateNeed(writes: readonly Write[]): Need {
  let bytes = 0;
  let largest = 0;
  let copy: number | undefined;
  for (const write of writes) {
    if (write.write !== 'entry') continue;
    // A copy's entries are adjacent, so they share one fresh leaf.
    if (write.copy !== copy) bytes += PAGE_BYTES;
    copy = write.copy;
    const size = estimateEntry(write.entry.payload.length);
    bytes += size;
    largest = Math.max(largest, size);
  }
  return { bytes, largest };
}

/** Kept free at the end of the file for seals and other small commits. */
const CONTROL_BYTES = 4 * 1024 * 1024;
const GROWTH_BYTES = 8 * 1024 * 1024;
/** The growth for journaled appends. Flushing more zeros at once would block the journal's writes. */
const SMALL_GROWTH_BYTES = 128 * 1024;
const ZEROS = Buffer.alloc(256 * 1024);

/** The room that entries must leave for other commits, both in the free pages and at the end of the file. */
const SPARE_FREE_BYTES = 1024 * 1024;
/** A commit may take the pages for its branches and records from the runs that large entries need. */
const COMMIT_BYTES = 32 * PAGE_BYTES;
/** In a longer list of free pages, LMDB may give up its search for a run, and use the end of the file. */
const SEARCHED_RUNS = 20_000;
/** The free pages are counted again after this many commits, even if the last count still suffices. */
const RECOUNT_COMMITS = 64;

interface FreeCount extends FreePages {
  /** The bytes that are certain to be usable, by the number of pages that each entry may need. */
  readonly usable: Map<number, number>;
  commitsSince: number;
  /** The most that those commits can have taken. */
  spentBytes: number;
}

/**
 * Manages the space in the store's file. The file is extended with zeros *before* entries are written, so a
 * full disk is detected here, when the write is easy to refuse, rather than in the middle of a commit. Part of
 * the space is reserved for seals, and entries cannot use it.
 *
 * The file never shrinks. A trim frees pages inside it, which LMDB uses before the end of the file. If the file
 * cannot grow, entries are therefore still accepted as long as they fit into those pages.
 */
export class Reserve {
  readonly #path: string;
  readonly #file: number;
  /**
   * The entries that were refused last. The store is full until they would fit: a small entry that still fits
   * does not mean that the next large one will.
   */
  #refused: Need | undefined;
  #canGrow = true;
  /** The file is at least this large. */
  #knownSize = 0;
  #free: FreeCount | undefined;

  constructor(path: string) {
    this.#path = path;
    // Open in append mode: LMDB also grows the file, and our zeros must never overwrite one of its pages.
    this.#file = openSync(path, 'a+');
  }

  /** Makes room besides `usedBytes`. Throws `StoreFullError` if it cannot, and no data is lost in that case. */
  makeRoom(usedBytes: number, need: Need): void {
    const failure = this.#findRoom(usedBytes, need, GROWTH_BYTES);
    if (failure === undefined) return;
    this.#refused = need;
    throw new StoreFullError(`no room for ${need.bytes} bytes: ${failure.message}`);
  }

  /** Like `makeRoom`, but the file grows in small steps, and a failure does not mark the store as full. */
  tryMakeRoom(usedBytes: number, need: Need): boolean {
    return this.#findRoom(usedBytes, need, SMALL_GROWTH_BYTES) === undefined;
  }

  /** Must be called after each commit, with the estimated size of its entries. */
  committed(entryBytes: number): void {
    if (this.#free === undefined) return;
    this.#free.commitsSince += 1;
    this.#free.spentBytes += entryBytes + COMMIT_BYTES;
  }

  room(usedBytes: number): Room | undefined {
    // Try again for a full store. Nothing else would try, because a full store is given no new loglets.
    if (this.#refused !== undefined) {
      const hasRoom =
        this.#fitsFreePages(usedBytes, this.#refused) ||
        this.tryMakeRoom(usedBytes, { ...this.#refused, bytes: GROWTH_BYTES });
      if (!hasRoom) return 'none';
      this.#refused = undefined;
    }
    const { bavail, blocks, bsize } = statfsSync(this.#path);
    const disk = { free: bavail * bsize, all: blocks * bsize };
    if (roomIn(disk) === undefined) return undefined;
    // Never report `none` here: entries are accepted as long as the file has room, however full the disk is.
    return roomIn({ ...disk, free: disk.free + countUsable(this.#countFree(1), 1) }) && 'little';
  }

  close(): void {
    closeSync(this.#file);
  }

  /** Returns the reason if there is no room. */
  #findRoom(usedBytes: number, need: Need, spareBytes: number): Error | undefined {
    const needed = usedBytes + need.bytes + CONTROL_BYTES;
    if (this.#knownSize >= needed) return undefined;
    if (!this.#canGrow && this.#fitsFreePages(usedBytes, need)) return undefined;
    if (this.#size() >= needed) return undefined;
    try {
      this.#grow(needed + (this.#refused === undefined ? spareBytes : GROWTH_BYTES));
      this.#canGrow = true;
      this.#refused = undefined;
      return undefined;
    } catch (error) {
      this.#canGrow = false;
      // The file may have grown enough before the write failed.
      return this.#size() >= needed || this.#fitsFreePages(usedBytes, need) ? undefined : (error as Error);
    }
  }

  #fitsFreePages(usedBytes: number, { bytes, largest }: Need): boolean {
    const fits = (free: FreeCount): boolean => {
      const pages = Math.ceil(largest / free.pageBytes);
      // If LMDB finds no run for a large entry, it uses the end of the file, which must never run out.
      const atRisk = free.runs.length > SEARCHED_RUNS ? bytes : Math.min(bytes, CONTROL_BYTES / 2);
      if (pages > 1 && usedBytes + atRisk + SPARE_FREE_BYTES > this.#knownSize) return false;
      const wanted = bytes + free.spentBytes + COMMIT_BYTES;
      return countUsable(free, pages) >= wanted && countUsable(free, 1) >= wanted + SPARE_FREE_BYTES;
    };
    return fits(this.#countFree(RECOUNT_COMMITS)) || fits(this.#countFree(1));
  }

  /** Reuses the last count if fewer than this many commits have followed it. */
  #countFree(commits: number): FreeCount {
    if (this.#free === undefined || this.#free.commitsSince >= commits)
      this.#free = { ...readFreePages(this.#file), usable: new Map(), commitsSince: 0, spentBytes: 0 };
    return this.#free;
  }

  #size(): number {
    this.#knownSize = fstatSync(this.#file).size;
    return this.#knownSize;
  }

  #grow(target: number): void {
    for (let missing = target - this.#size(); missing > 0; ) {
      missing -= writeSync(this.#file, ZEROS, 0, Math.min(missing, ZEROS.length));
    }
  }
}

/** At worst, the rest of each run is one page too short for the next entry. */
function countUsable({ runs, pageBytes, usable }: FreeCount, entryPages: number): number {
  const bytes = usable.get(entryPages) ?? pageBytes * sumBy(runs, (run) => Math.max(0, run - entryPages + 1));
  usable.set(entryPages, bytes);
  return bytes;
}
