import { type ArchivedRecord, findExtent, type History } from '../../src/core/restate/restore/history.ts';
import type { Repository } from '../../src/repository/repository.ts';
import type { HistoryReader } from '../../src/repository/restate/records/historyReader.ts';
import type { HistoryWriter } from '../../src/repository/restate/records/historyWriter.ts';
import { encodeRun } from '../../src/repository/restate/records/runs.ts';

/** A record that was created `lsn` milliseconds after 1970. */
export function sampleRecord(logId: number, lsn: bigint): ArchivedRecord {
  return {
    lsn,
    createdAt: lsn * 1_000_000n,
    keys: Buffer.from([logId]),
    body: Buffer.from(`${logId}:${lsn}`),
  };
}

export function sampleRecords(logId: number, from: bigint, to: bigint): ArchivedRecord[] {
  return Array.from({ length: Number(to - from) }, (_, index) => sampleRecord(logId, from + BigInt(index)));
}

export function emptyHistory(number = 1, at = 0): History {
  return { number, start: { at, reason: 'first', gaps: [] }, logs: [] };
}

/**
 * Appends sample records to logs 0 and 1, up to the LSN `next`, and declares the history complete until that
 * time.
 */
export async function appendUpTo(writer: HistoryWriter, next: bigint): Promise<void> {
  const logs = [0, 1].map((logId) => ({ logId, from: 1n, next }));
  const runs = logs.map(({ logId }) =>
    encodeRun(logId, sampleRecords(logId, findExtent(writer.history, logId)?.next ?? 1n, next)),
  );
  await writer.append(runs, { completeUntil: Number(next), logs });
}

/** Reads a range of a log, by default all of it. */
export async function readAll(
  reader: HistoryReader,
  logId: number,
  span?: { readonly from: bigint; readonly to: bigint },
): Promise<ArchivedRecord[]> {
  const { from = 1n, next = 1n } = findExtent(reader.history, logId) ?? {};
  const all: ArchivedRecord[] = [];
  for await (const records of reader.read(logId, span ?? { from, to: next })) all.push(...records);
  return all;
}

export async function keysWith(repository: Repository, part: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of repository.list('')) if (key.includes(part)) keys.push(key);
  return keys;
}
