import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import { openForAppending } from '../../../../system/durableFile.ts';
import { readBytes } from '../../../../system/input.ts';
import type { LogTail } from '../../admin.ts';
import { frame, RECORD } from '../identity.ts';
import { bytesIn, decodeFields, encodeInteger, type Fields, integerIn, listFields } from '../protobuf.ts';

/**
 * etcd flushes an entry before the write is acknowledged, but records its commit only with a later entry. A forced
 * start drops the entries after the recorded commit, so it would usually lose the last write before a crash.
 */

interface RaftState {
  readonly term: bigint;
  readonly vote: bigint;
  readonly commit: bigint;
}

interface TailEntry {
  readonly index: bigint;
  readonly term: bigint;
  readonly record: Buffer;
}

const NORMAL_ENTRY = 0n;

/**
 * Marks the last entries of a copied data directory as committed, as the member would if it were elected. Entries
 * that change the members or a register are emptied, because a rebuild takes a survivor's registers as evidence.
 * A damaged log is left for etcd to report.
 */
export async function commitTail(
  dataDir: string,
  isRegisterKey: (key: string) => boolean,
): Promise<LogTail | undefined> {
  let state: RaftState | undefined;
  const tail: TailEntry[] = [];
  let lastCommitted: TailEntry | undefined;
  const onRecord = (type: bigint, data: Buffer): void => {
    if (type !== RECORD.entry && type !== RECORD.state) return;
    const fields = decodeFields(data);
    const [first, second, third] = [integerIn(fields, 1), integerIn(fields, 2), integerIn(fields, 3)];
    if (type === RECORD.state) {
      state = { term: first, vote: second, commit: third };
      const kept = tail.findIndex(({ index }) => index > third);
      lastCommitted = tail.splice(0, kept < 0 ? tail.length : kept).at(-1) ?? lastCommitted;
      return;
    }
    // A new leader overwrites the entries that it does not have.
    while ((tail.at(-1)?.index ?? 0n) >= third) tail.pop();
    tail.push({ index: third, term: second, record: data });
  };
  let end: (LogEnd & { readonly path: string }) | undefined;
  // The tail may have begun before the last file.
  for (const path of (await listLogFiles(dataDir)).slice(-2)) {
    const found = readRecords(await readBytes(path), onRecord);
    if (found === undefined) return undefined;
    end = { ...found, path };
  }
  if (end === undefined || state === undefined) return undefined;
  const { vote, commit } = state;
  const entries = tail[0]?.index === commit + 1n ? tail : [];
  const last = entries.at(-1);
  if (last === undefined) return { unconfirmed: 0, term: Number(lastCommitted?.term ?? state.term) };
  const raised = [last.term > state.term ? last.term : state.term, vote, last.index];
  // An entry that is appended again replaces the earlier one with its index.
  const records = entries.map(({ index, term, record }): [bigint, Buffer] => [
    RECORD.entry,
    isForeign(record, isRegisterKey) ? record : encodeIntegers([NORMAL_ENTRY, term, index]),
  ]);
  await appendRecords(end, [...records, [RECORD.state, encodeIntegers(raised)]]);
  return { unconfirmed: entries.length, term: Number(last.term) };
}

function encodeIntegers(values: readonly bigint[]): Buffer {
  return Buffer.concat(values.map((one, at) => encodeInteger(at + 1, one)));
}

function isForeign(entry: Buffer, isRegisterKey: (key: string) => boolean): boolean {
  const fields = decodeFields(entry);
  if (integerIn(fields, 1) !== NORMAL_ENTRY) return false;
  const request = tryDecode(bytesIn(fields, 4));
  const keys = [REQUEST.put, REQUEST.deletion].map((one) => readKey(bytesIn(request, one)));
  return ![...keys, ...listWrittenKeys(bytesIn(request, REQUEST.transaction))].some(isRegisterKey);
}

/** The field numbers in `InternalRaftRequest`, `TxnRequest` and `RequestOp`. */
const REQUEST = { put: 4, deletion: 5, transaction: 6 } as const;
const BRANCHES = [2, 3];
const WRITES = [2, 3];

function listWrittenKeys(transaction: Buffer): string[] {
  return tryList(transaction).flatMap(([number, operation]) =>
    BRANCHES.includes(number) && typeof operation === 'object'
      ? WRITES.map((one) => readKey(bytesIn(tryDecode(operation), one)))
      : [],
  );
}

function readKey(write: Buffer): string {
  return bytesIn(tryDecode(write), 1).toString();
}

async function appendRecords(
  { path, offset, checksum }: LogEnd & { readonly path: string },
  records: readonly [type: bigint, data: Buffer][],
): Promise<void> {
  let sum = checksum;
  const frames = records.map(([type, data]) => {
    sum = crc32c(data, sum);
    return frame(type, sum, data);
  });
  const file = await openForAppending(path);
  try {
    await file.truncate(offset);
    await file.appendFile(Buffer.concat(frames));
  } finally {
    await file.close();
  }
}

/** Returns the paths in the order in which the files were written. */
export async function listLogFiles(dataDir: string): Promise<string[]> {
  const dir = join(dataDir, 'member', 'wal');
  const names = (await readdir(dir).catch(() => [])).filter((name) => name.endsWith('.wal'));
  return names.sort().map((name) => join(dir, name));
}

interface LogEnd {
  readonly offset: number;
  /** It covers the data of all records so far. */
  readonly checksum: number;
}

/** Returns `undefined` if anything but a torn record and the file's preallocated zeros follows the intact records. */
function readRecords(file: Buffer, onRecord: (type: bigint, data: Buffer) => void): LogEnd | undefined {
  let [offset, checksum] = [0, 0];
  while (offset + 8 <= file.length) {
    const length = file.readUInt32LE(offset);
    const next = offset + 8 + 8 * Math.ceil(length / 8);
    const record = tryDecode(file.subarray(offset + 8, offset + 8 + length));
    const [type, stated, data] = [integerIn(record, 1), Number(integerIn(record, 2)), bytesIn(record, 3)];
    const expected = type === RECORD.checksum ? stated : crc32c(data, checksum);
    if (type === 0n || next > file.length || stated !== expected) {
      const rest = file.subarray(next);
      const isTorn = next <= file.length && rest.equals(Buffer.alloc(rest.length));
      return isTorn ? { offset, checksum } : undefined;
    }
    onRecord(type, data);
    [offset, checksum] = [next, expected];
  }
  return { offset, checksum };
}

function tryDecode(message: Buffer): Fields {
  return new Map(tryList(message));
}

/** A torn record or a request of the v2 API is no message of the expected type. */
function tryList(message: Buffer): ReturnType<typeof listFields> {
  try {
    return listFields(message);
  } catch {
    return [];
  }
}
