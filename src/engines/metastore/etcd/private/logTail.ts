import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import { openForAppending } from '../../../../system/durableFile.ts';
import { readBytes } from '../../../../system/input.ts';
import type { LogTail } from '../../admin.ts';
import { frame, RECORD } from '../identity.ts';
import { bytesIn, decodeFields, encodeInteger, type Fields, integerIn } from '../protobuf.ts';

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
  readonly isForeign: boolean;
}

const NORMAL_ENTRY = 0n;

/**
 * Marks the last entries of a copied data directory as committed, as the member would if it were elected.
 * It stops before a change of the members, and before an entry that contains `registerMark`: a rebuild
 * takes a survivor's registers as evidence, so they must have been committed. A damaged log is left for etcd to report.
 */
export async function commitTail(dataDir: string, registerMark: string): Promise<LogTail | undefined> {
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
    const isForeign = first === NORMAL_ENTRY && !bytesIn(fields, 4).includes(registerMark);
    tail.push({ index: third, term: second, isForeign });
  };
  let end: (LogEnd & { readonly path: string }) | undefined;
  // The tail may have begun before the last file.
  for (const path of (await listLogFiles(dataDir)).slice(-2)) {
    const found = readRecords(await readBytes(path), onRecord);
    if (found === undefined) return undefined;
    end = { ...found, path };
  }
  if (end === undefined || state === undefined) return undefined;
  const { term, vote, commit } = state;
  const barrier = tail.findIndex(
    (entry, at) => !entry.isForeign || entry.term > term || entry.index !== commit + BigInt(at + 1),
  );
  const count = barrier < 0 ? tail.length : barrier;
  const result = { unconfirmed: count, term: Number((tail[count - 1] ?? lastCommitted)?.term ?? term) };
  if (count === 0) return result;
  const raised = Buffer.concat(
    [term, vote, commit + BigInt(count)].map((one, at) => encodeInteger(at + 1, one)),
  );
  const file = await openForAppending(end.path);
  try {
    await file.truncate(end.offset);
    await file.appendFile(frame(RECORD.state, crc32c(raised, end.checksum), raised));
  } finally {
    await file.close();
  }
  return result;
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

function tryDecode(record: Buffer): Fields {
  try {
    return decodeFields(record);
  } catch {
    return new Map();
  }
}
