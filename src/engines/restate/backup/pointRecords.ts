import type { Span } from '../../../core/archive.ts';
import { sha256 } from '../../../core/canonical.ts';
import { largest, smallest } from '../../../core/compare.ts';
import { attempt, isPortError, PortError } from '../../../core/errors.ts';
import type { StoredRecord } from '../../../core/restate/logs/records.ts';
import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
import type { Loglet, Segment } from '../../../core/restate/values.ts';
import { type Bases, unwritableChunk } from '../../../repository/restate/bases/bases.ts';
import type { BaseLog } from '../../../repository/restate/bases/format.ts';
import type { StoredChunks } from '../../../repository/restate/bases/storedChunks.ts';
import { encodeRun } from '../../../repository/restate/records/runs.ts';
import type { RecordAccess } from '../cluster.ts';

/**
 * The records between a restore point's snapshots and the point. They are stored as chunks of the point's
 * base.
 */

export interface RecordTransfer {
  readonly records: RecordAccess;
  /** The address of each reachable log-server, by node id. */
  readonly logServers: ReadonlyMap<number, string>;
  readonly bases: Bases;
  readonly stored: StoredChunks;
  readonly advance: (records: number) => void;
}

type RecordChunk = NonNullable<BaseLog['records']>[number];

const CHUNK_BYTES = 4 * 1024 * 1024;

/**
 * Copies the records of a chain that ends with a seal, from the LSN `from` on. Throws `PortError` if one
 * cannot be read.
 */
export async function copyRecords(
  copying: RecordTransfer,
  { logId, segments, from }: { logId: number; segments: readonly Segment[]; from: bigint },
): Promise<RecordChunk[]> {
  const chunks: RecordChunk[] = [];
  let pending: ArchivedRecord[] = [];
  let [next, size] = [from, 0];
  const flush = async (): Promise<void> => {
    if (pending.length === 0) return;
    chunks.push(...(await storeRecords(copying, logId, pending)));
    copying.advance(pending.length);
    [pending, size] = [[], 0];
  };
  for (const [index, segment] of segments.entries()) {
    const to = segments[index + 1]?.base ?? 0n;
    while (next < to) {
      if (segment.kind !== 'replicated' || next < segment.base) throw unreadable(logId, next);
      const records = await readWindow(copying, segment, { from: next, to });
      if (records.length === 0) throw unreadable(logId, next);
      next += BigInt(records.length);
      for (const record of records) {
        pending.push(record);
        size += record.body.length;
        if (size >= CHUNK_BYTES) await flush();
      }
    }
  }
  if (next < (segments.at(-1)?.base ?? 0n)) throw unreadable(logId, next);
  await flush();
  return chunks;
}

/** If a damaged chunk has the name and cannot be overwritten, the two halves of the records get other names. */
async function storeRecords(
  copying: RecordTransfer,
  logId: number,
  records: readonly ArchivedRecord[],
): Promise<RecordChunk[]> {
  const { from, to, bytes } = encodeRun(logId, records);
  const digest = sha256(bytes);
  if (await copying.stored.store(bytes, digest)) return [{ from, to, digest }];
  if (records.length === 1) throw unwritableChunk(copying.bases, `log ${logId}`);
  const half = Math.ceil(records.length / 2);
  return [
    ...(await storeRecords(copying, logId, records.slice(0, half))),
    ...(await storeRecords(copying, logId, records.slice(half))),
  ];
}

/**
 * Returns consecutive records from the start of the span. A record is only on a write quorum, so the first
 * reply fixes the size of the window, and the other log-servers fill its holes.
 */
async function readWindow(copying: RecordTransfer, loglet: Loglet, span: Span): Promise<ArchivedRecord[]> {
  const { logletId, base, nodeset } = loglet;
  const first = span.from - base + 1n;
  const found = new Map<bigint, StoredRecord>();
  let [next, last] = [first, span.to - base];
  for (const address of nodeset.flatMap((id) => copying.logServers.get(id) ?? [])) {
    for (let from = next; from <= last; ) {
      const batch = await attempt(() => copying.records.read(address, { logletId, from, to: last }));
      if (isPortError(batch) || batch.records.length === 0) break;
      if (found.size === 0) last = smallest(last, batch.next - 1n);
      for (const record of batch.records) found.set(record.offset, record);
      while (found.has(next)) next += 1n;
      from = largest(largest(batch.next, next), from + 1n);
    }
  }
  return [...found.values()]
    .filter(({ offset }) => offset < next)
    .sort((a, b) => Number(a.offset - b.offset))
    .map(({ offset, createdAtNs, keys, body }) => ({
      lsn: base + offset - 1n,
      createdAt: createdAtNs,
      keys,
      body,
    }));
}

function unreadable(logId: number, lsn: bigint): PortError {
  return new PortError('notFound', {
    subject: `restate log ${logId}`,
    message: `no log-server returned record ${lsn}`,
  });
}
