// The padding need not be durable, because it is added again at every start.
import { appendFileSync, closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs';

/** Reads the parts of an LMDB file that the library does not expose. The layout is that of 64-bit machines. */

/** An LMDB file starts with two meta pages that have this layout. Commits write them alternately. */
const MAGIC = 0xbeefc0de;
const AT = {
  magic: 24,
  pageBytes: 48,
  freeRoot: 88,
  root: 136,
  lastPage: 144,
  commit: 152,
  end: 160,
} as const;
const NO_PAGE = 2n ** 64n - 1n;

/** A commit may count pages that it never writes, but they never add up to this many bytes. */
const UNWRITTEN_BYTES = 16 * 1024 * 1024;

/**
 * Checks the file before LMDB memory-maps it. A file of another type, or a truncated one, would kill the
 * process with a signal and no error message.
 */
export function assertLmdb(path: string): void {
  if (!existsSync(path)) return;
  const file = openSync(path, 'r');
  try {
    const { size } = fstatSync(file);
    // The file is new.
    if (size === 0) return;
    const first = readHead(file, 0);
    if (first === undefined) throw new Error(`${path} is not an LMDB file`);
    const pageBytes = first.readUInt32LE(AT.pageBytes);
    const second = readHead(file, pageBytes);
    const newest = second && commitOf(second) > commitOf(first) ? second : first;
    const endOf = (page: bigint) => (page === NO_PAGE ? 0 : (Number(page) + 1) * pageBytes);
    const needed = Math.max(...[AT.freeRoot, AT.root].map((at) => endOf(newest.readBigUInt64LE(at))));
    const missing = endOf(newest.readBigUInt64LE(AT.lastPage)) - size;
    if (second === undefined || needed > size || missing > UNWRITTEN_BYTES)
      throw new Error(`${path} is truncated: only ${size} bytes remain`);
    // An intact file can lack a few trailing pages that a commit counted but did not need, so pad it with
    // zeros. If the pages were needed, LMDB reports them as damaged. Only append, because another process may
    // have the file open and extend it.
    if (missing > 0) appendFileSync(path, Buffer.alloc(missing));
  } finally {
    closeSync(file);
  }
}

function readHead(file: number, at: number): Buffer | undefined {
  const head = Buffer.alloc(AT.end);
  const isWhole = readSync(file, head, 0, head.length, at) === head.length;
  return isWhole && head.readUInt32LE(AT.magic) === MAGIC ? head : undefined;
}

function commitOf(head: Buffer): bigint {
  return head.readBigUInt64LE(AT.commit);
}

/** The number of the newest commit, or 0 if the file has none. */
export function readCommit(path: string): bigint {
  const file = openSync(path, 'r');
  try {
    const newest = readNewestHead(file);
    return newest === undefined ? 0n : commitOf(newest);
  } finally {
    closeSync(file);
  }
}

function readNewestHead(file: number): Buffer | undefined {
  const first = readHead(file, 0);
  const second = first && readHead(file, first.readUInt32LE(AT.pageBytes));
  return first && second && commitOf(second) > commitOf(first) ? second : first;
}

/** A page has a head, and then the offsets of its nodes. A node has a head, a key and a value. */
const PAGE = { flags: 18, offsetBytes: 20, body: 24, isBranch: 1 } as const;
const NODE = { flags: 4, keyBytes: 6, key: 8, isLarge: 1 } as const;

/** The free pages of a file, as the lengths of their contiguous runs. */
export interface FreePages {
  readonly pageBytes: number;
  readonly runs: readonly number[];
}

/** Lists the pages that the next commit can reuse. It cannot reuse those that the newest commit has freed. */
export function readFreePages(file: number): FreePages {
  const head = readNewestHead(file);
  if (head === undefined) throw new Error('the data file has no meta page');
  const pageBytes = head.readUInt32LE(AT.pageBytes);
  const read = (page: number, length: number): Buffer => {
    const bytes = Buffer.alloc(length);
    readSync(file, bytes, 0, length, page * pageBytes);
    return bytes;
  };
  const spans: Span[] = [];
  const root = head.readBigUInt64LE(AT.freeRoot);
  // The iterator of a set also visits the pages that are added on the way, and visits none of them twice.
  const pages = new Set(root === NO_PAGE ? [] : [Number(root)]);
  for (const number of pages) {
    const page = read(number, pageBytes);
    for (let at = 0; at < page.readUInt16LE(PAGE.offsetBytes); at += 2) {
      const node = page.subarray(PAGE.body + page.readUInt16LE(PAGE.body + at));
      if (page.readUInt16LE(PAGE.flags) & PAGE.isBranch) pages.add(node.readUIntLE(0, 6));
      // The key is the commit that freed the pages.
      else if (node.readBigUInt64LE(NODE.key) < commitOf(head)) addSpans(spans, readValue(node, read));
    }
  }
  return { pageBytes, runs: measureRuns(spans) };
}

interface Span {
  readonly from: number;
  readonly to: number;
}

function readValue(node: Buffer, read: (page: number, length: number) => Buffer): Buffer {
  const value = node.subarray(NODE.key + node.readUInt16LE(NODE.keyBytes));
  if (!(node.readUInt16LE(NODE.flags) & NODE.isLarge)) return value;
  return read(value.readUIntLE(0, 6), PAGE.body + node.readUInt32LE(0)).subarray(PAGE.body);
}

/** A list starts with its length. An item is 0, a page, or a negated length that precedes a first page. */
function addSpans(spans: Span[], list: Buffer): void {
  const itemAt = (index: number): number => list.readIntLE(8 * index, 6);
  for (let index = 1; index <= itemAt(0); index += 1) {
    const length = itemAt(index) < 0 ? -itemAt(index) : 1;
    if (itemAt(index) < 0) index += 1;
    const from = index <= itemAt(0) ? itemAt(index) : 0;
    if (from > 0) spans.push({ from, to: from + length });
  }
}

function measureRuns(spans: Span[]): number[] {
  const runs: number[] = [];
  let end = -1;
  for (const { from, to } of spans.sort((a, b) => a.from - b.from)) {
    runs.push(from > end ? to - from : (runs.pop() ?? 0) + Math.max(0, to - end));
    end = Math.max(end, to);
  }
  return runs;
}
