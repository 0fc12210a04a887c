import { randomInt } from 'node:crypto';
import { constants, write } from 'node:fs';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { crc32c } from '../../../core/codec/common.ts';
import { isFileError, move, succeeds, syncDirectory } from '../../../system/durableFile.ts';
import { readBytesSync } from '../../../system/input.ts';

/**
 * The journal is a ring of sectors. Sectors are numbered without end, and sector n is at index n mod
 * `SECTORS`. A record fills whole sectors, and each of them repeats the record's head (big-endian):
 *
 *   sector   u32 CRC-32C of the rest · u48 journal id · u48 the record's first sector · u32 its length · data
 *
 * A disk writes a sector completely or not at all. After a power failure, every sector therefore passes its
 * checksum, although some may still belong to an older record. This distinguishes an interrupted write, which
 * was never acknowledged, from damage to the last record, which may have been.
 */
const SECTOR_BYTES = 512;
const HEAD_BYTES = 20;
const DATA_BYTES = SECTOR_BYTES - HEAD_BYTES;
export const SECTORS = 16_384;
export const JOURNAL_BYTES = SECTORS * SECTOR_BYTES;
/**
 * A new journal is written in pieces of this size. Linux may cache a large write as a single unit (a folio),
 * which makes every later flush of a few sectors slower.
 */
const PIECE_BYTES = 64 * 1024;

/** Names the records that a store needs besides its LMDB file: those of journal `id`, from this sector on. */
export interface JournalMark {
  readonly id: number;
  readonly from: number;
}

interface Head {
  readonly id: number;
  readonly start: number;
  readonly length: number;
}

const writeAt = promisify(write);

export function countSectors(recordBytes: number): number {
  return Math.max(1, Math.ceil(recordBytes / DATA_BYTES));
}

export function journalPath(dataDir: string): string {
  return join(dataDir, 'append.journal');
}

/** Ignores failures, because a journal that no mark names is never replayed. */
export async function removeJournal(dataDir: string): Promise<void> {
  await succeeds(unlink(journalPath(dataDir)));
}

/** Moves a damaged journal out of the way. It is not deleted, because some of its records may be intact. */
export async function setJournalAside(dataDir: string): Promise<void> {
  await succeeds(move(journalPath(dataDir), `${journalPath(dataDir)}.damaged`));
}

/** Writes the journal of one process. The caller must not let it overwrite the sector before the mark. */
export class JournalWriter {
  readonly #file: FileHandle;
  readonly #id: number;
  /** Sector 0 holds an empty record, so that every mark has a record before it. */
  #next = 1;

  private constructor(file: FileHandle, id: number) {
    this.#file = file;
    this.#id = id;
  }

  /** Writes the whole file, so that a later write allocates nothing and needs to flush no metadata. */
  static async create(dataDir: string): Promise<JournalWriter> {
    const path = journalPath(dataDir);
    const file = await open(path, 'wx', 0o600);
    try {
      const id = randomInt(2 ** 47);
      const piece = Buffer.alloc(PIECE_BYTES, toSectors(id, 0, Buffer.alloc(0)));
      for (let at = 0; at < JOURNAL_BYTES; at += PIECE_BYTES) await file.writeFile(piece);
      await file.sync();
      await syncDirectory(dataDir);
      return new JournalWriter(await open(path, constants.O_WRONLY | constants.O_DSYNC), id);
    } catch (error) {
      await removeJournal(dataDir);
      throw error;
    } finally {
      await file.close();
    }
  }

  /** The mark of a store whose LMDB file holds every record that has been appended so far. */
  get end(): JournalMark {
    return { id: this.#id, from: this.#next };
  }

  /** Resolves once the record is durable. Only one call may be in progress. */
  async append(record: Buffer): Promise<void> {
    const sectors = toSectors(this.#id, this.#next, record);
    for (let done = 0; done < sectors.length; ) {
      const at = (toOffset(this.#next) + done) % JOURNAL_BYTES;
      const length = Math.min(sectors.length - done, JOURNAL_BYTES - at);
      done += (await writeAt(this.#file.fd, sectors, done, length, at)).bytesWritten;
    }
    // Only Linux is known to flush the disk's cache for O_DSYNC.
    if (process.platform !== 'linux') await this.#file.datasync();
    this.#next += countSectors(record.length);
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

function toOffset(sector: number): number {
  return (sector % SECTORS) * SECTOR_BYTES;
}

function toSectors(id: number, start: number, record: Buffer): Buffer {
  const sectors = Buffer.allocUnsafe(countSectors(record.length) * SECTOR_BYTES).fill(0);
  for (let at = 0, from = 0; at < sectors.length; at += SECTOR_BYTES, from += DATA_BYTES) {
    sectors.writeUIntBE(id, at + 4, 6);
    sectors.writeUIntBE(start, at + 10, 6);
    sectors.writeUInt32BE(record.length, at + 16);
    record.copy(sectors, at + HEAD_BYTES, from, from + DATA_BYTES);
    sectors.writeUInt32BE(crc32c(sectors.subarray(at + 4, at + SECTOR_BYTES)), at);
  }
  return sectors;
}

/** The records from a mark on, up to the first that is incomplete or unreadable. */
export interface Replay {
  readonly records: readonly Buffer[];
  /** Set if acknowledged records may follow that cannot be read. It completes the sentence "The journal …". */
  readonly damage?: string;
}

/** The contents of a journal file, which may be damaged, truncated or missing. */
export class JournalReader {
  readonly #file = Buffer.alloc(JOURNAL_BYTES);
  readonly #heads: (Head | undefined)[];
  readonly #unreadable: string | undefined;

  /** Throws if the file may be intact although it cannot be read now, for example without permission. */
  constructor(dataDir: string) {
    try {
      readBytesSync(journalPath(dataDir)).copy(this.#file);
    } catch (error) {
      if (!isFileError(error, 'ENOENT', 'EISDIR', 'EIO')) throw error;
      this.#unreadable = error.code === 'ENOENT' ? 'is missing' : `cannot be read (${error.code})`;
    }
    const length = this.#unreadable === undefined ? SECTORS : 0;
    this.#heads = Array.from({ length }, (_, sector) => decodeHead(this.#sectorAt(sector)));
  }

  /** The beginning of every record whose first sector is intact, whichever journal it belongs to. */
  *beginnings(): Iterable<{ readonly id: number; readonly start: number; readonly bytes: Buffer }> {
    for (const [index, head] of this.#heads.entries())
      if (head !== undefined && head.length > 0 && head.start % SECTORS === index)
        yield { id: head.id, start: head.start, bytes: this.#sectorAt(index).subarray(HEAD_BYTES) };
  }

  replay({ id, from }: JournalMark): Replay {
    const records: Buffer[] = [];
    const damaged = (damage: string): Replay => ({ records, damage });
    if (this.#unreadable !== undefined) return damaged(this.#unreadable);
    let next = from;
    for (;;) {
      const first = this.#headAt(next);
      if (first === undefined) return damaged(`is damaged at byte ${toOffset(next)}`);
      if (first.id !== id) return damaged('belongs to another store or to another run of this server');
      if (first.start !== next) break;
      const sectors = Array.from({ length: countSectors(first.length) }, (_, index) => next + index);
      const broken = sectors.find((sector) => this.#headAt(sector)?.id !== id);
      if (broken !== undefined) return damaged(`is damaged at byte ${toOffset(broken)}`);
      if (sectors.some((sector) => this.#headAt(sector)?.start !== next)) break;
      const parts = sectors.map((sector) => this.#sectorAt(sector).subarray(HEAD_BYTES));
      records.push(Buffer.concat(parts, first.length));
      next += sectors.length;
    }
    // A record is written only after the previous one is durable, so only the last can be incomplete.
    if (this.#heads.some((head) => head !== undefined && head.start > next))
      return damaged(`has lost the record at byte ${toOffset(next)}`);
    if (records.length > 0) return { records };
    // Without a record at the mark, only the record before it shows that the journal ever reached the mark.
    const previous = this.#headAt(from - 1);
    if (previous?.id !== id) return damaged(`is damaged at byte ${toOffset(from - 1)}`);
    if (previous.start + countSectors(previous.length) !== from) return damaged('is older than data.mdb');
    return { records };
  }

  #sectorAt(sector: number): Buffer {
    return this.#file.subarray(toOffset(sector), toOffset(sector) + SECTOR_BYTES);
  }

  #headAt(sector: number): Head | undefined {
    this.#heads[sector % SECTORS] ??= correctOneBit(this.#sectorAt(sector));
    return this.#heads[sector % SECTORS];
  }
}

/**
 * Restores a sector in which one bit is wrong. Two valid sectors differ in at least six bits, so damage to
 * two, three or four bits is never mistaken for this case. Arbitrary damage is, once in a million times.
 */
function correctOneBit(sector: Buffer): Head | undefined {
  const flip = (bit: number): number =>
    sector.writeUInt8(sector.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3);
  for (let bit = 0; bit < SECTOR_BYTES * 8; bit += 1) {
    flip(bit);
    const head = decodeHead(sector);
    if (head !== undefined) return head;
    flip(bit);
  }
  return undefined;
}

function decodeHead(sector: Buffer): Head | undefined {
  if (crc32c(sector.subarray(4)) !== sector.readUInt32BE(0)) return undefined;
  return { id: sector.readUIntBE(4, 6), start: sector.readUIntBE(10, 6), length: sector.readUInt32BE(16) };
}
