import { ascending, largest, smallest, sumBy } from '../../../core/compare.ts';
import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
import type { TimedSpan } from './keys.ts';

/**
 * Consecutive records of one log in their stored encoding, which needs far less memory than one object per
 * record. Each record is `u64 creation time · u32 length of the keys · u32 length of the body · keys · body`,
 * big-endian.
 */
export interface Run extends TimedSpan {
  readonly logId: number;
  readonly bytes: Buffer;
}

const RECORD_HEAD_BYTES = 16;

/** `records` must be consecutive, and there must be at least one. */
export function encodeRun(logId: number, records: readonly ArchivedRecord[]): Run {
  const [first] = records;
  if (first === undefined || records.some(({ lsn }, index) => lsn !== first.lsn + BigInt(index)))
    throw new RangeError(`the records of log ${logId} are not consecutive`);
  const size = sumBy(records, ({ keys, body }) => RECORD_HEAD_BYTES + keys.length + body.length);
  const bytes = Buffer.allocUnsafeSlow(size);
  let [at, oldest, newest] = [0, first.createdAt, first.createdAt];
  for (const { createdAt, keys, body } of records) {
    at = bytes.writeBigUInt64BE(createdAt, at);
    at = bytes.writeUInt32BE(keys.length, at);
    at = bytes.writeUInt32BE(body.length, at);
    bytes.set(keys, at);
    bytes.set(body, at + keys.length);
    at += keys.length + body.length;
    oldest = smallest(oldest, createdAt);
    newest = largest(newest, createdAt);
  }
  return { logId, from: first.lsn, to: first.lsn + BigInt(records.length), oldest, newest, bytes };
}

/** Throws `RangeError` unless the bytes hold exactly the run's records. */
export function decodeRun({ from, to, bytes }: RunSlice): ArchivedRecord[] {
  const records: ArchivedRecord[] = [];
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let at = 0;
  for (let lsn = from; lsn < to; lsn += 1n) {
    const keysAt = at + RECORD_HEAD_BYTES;
    const bodyAt = keysAt + view.getUint32(at + 8);
    const end = bodyAt + view.getUint32(at + 12);
    const createdAt = view.getBigUint64(at);
    records.push({ lsn, createdAt, keys: bytes.subarray(keysAt, bodyAt), body: bytes.subarray(bodyAt, end) });
    at = end;
  }
  if (at !== bytes.length) throw new RangeError('its records do not have the stated length');
  return records;
}

export type RunSlice = Pick<Run, 'from' | 'to' | 'bytes'>;

/**
 * Splits a run into slices of at most `mostBytes`, without decoding or copying its records. A larger record
 * is alone. Throws `RangeError` unless the bytes hold exactly the run's records.
 */
export function sliceRun({ from, to, bytes }: RunSlice, mostBytes: number): RunSlice[] {
  const slices: RunSlice[] = [];
  const count = Number(to - from);
  let [first, start, at] = [from, 0, 0];
  for (let index = 0; index < count; index += 1) {
    const end = at + RECORD_HEAD_BYTES + bytes.readUInt32BE(at + 8) + bytes.readUInt32BE(at + 12);
    if (at > start && end - start > mostBytes) {
      const next = from + BigInt(index);
      slices.push({ from: first, to: next, bytes: bytes.subarray(start, at) });
      [first, start] = [next, at];
    }
    at = end;
  }
  if (at !== bytes.length) throw new RangeError('its records do not have the stated length');
  return [...slices, { from: first, to, bytes: bytes.subarray(start) }];
}

/**
 * Returns the runs of one log that continue without a hole from the LSN `from`. Runs may overlap, because two
 * followers archive the same records; the result does not.
 */
export function continueFrom(runs: readonly Run[], from: bigint): Run[] {
  const continued: Run[] = [];
  let next = from;
  for (const run of runs.toSorted((a, b) => ascending(a.from, b.from))) {
    if (run.from > next) break;
    if (run.to <= next) continue;
    continued.push(
      run.from === next ? run : encodeRun(run.logId, decodeRun(run).slice(Number(next - run.from))),
    );
    next = run.to;
  }
  return continued;
}

/** Joins one or more consecutive spans into a single span. */
export function joinSpans(spans: readonly TimedSpan[]): TimedSpan {
  return spans.reduce((all, span) => ({
    from: all.from,
    to: largest(all.to, span.to),
    oldest: smallest(all.oldest, span.oldest),
    newest: largest(all.newest, span.newest),
  }));
}
