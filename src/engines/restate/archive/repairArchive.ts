import { sha256 } from '../../../core/canonical.ts';
import { ignorePortError } from '../../../core/errors.ts';
import { type ArchivedRecord, findExtent, type History } from '../../../core/restate/restore/history.ts';
import { listed, type Repository } from '../../../repository/repository.ts';
import { type BaseRef, Bases } from '../../../repository/restate/bases/bases.ts';
import { type BaseFile, CHUNK_BYTES } from '../../../repository/restate/bases/format.ts';
import type { CheckedArchive } from '../../../repository/restate/records/check.ts';
import { encodeRecordObject } from '../../../repository/restate/records/format.ts';
import type { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { Hole } from '../../../repository/restate/records/restorable.ts';
import { encodeRun } from '../../../repository/restate/records/runs.ts';
import type { BackedUpRestate } from '../context.ts';
import { type ClusterView, ClusterWatch } from './clusterWatch.ts';
import { emptyExtent, LogTailer } from './logTailer.ts';

const READ_BYTES = 4 * 1024 * 1024;

/**
 * Replaces the lost chunks of snapshots and records, as far as Restate still has their content. Returns the
 * keys of the problems that are solved.
 */
export async function repairArchive(
  context: BackedUpRestate,
  archive: RecordArchive,
  { histories, holes, incompleteBases }: CheckedArchive,
): Promise<Set<string>> {
  const { partitionSnapshots: source, signal } = context;
  const bases = new Bases(archive.repository, archive.fingerprint);
  const solved = new Set(source && (await recopyChunks({ source, signal }, bases, incompleteBases)));
  // Only the records of the newest history can still be in the cluster.
  const history = histories.at(-1);
  const own = (history && holes.get(history.number)) ?? [];
  if (history === undefined || own.length === 0) return solved;
  const view = await new ClusterWatch(context).poll();
  if (view.nodes.fingerprint !== archive.fingerprint) return solved;
  for (const hole of own)
    if (await refill(context, view, { archive, history, hole })) solved.add(hole.problem.key);
  return solved;
}

/** Archives the records of a hole that the cluster has not trimmed, and returns whether those were all. */
async function refill(
  context: BackedUpRestate,
  view: ClusterView,
  { archive, history, hole }: { archive: RecordArchive; history: History; hole: Hole },
): Promise<boolean> {
  const { logId, to } = hole;
  const tailer = new LogTailer(context, logId);
  const archived = findExtent(history, logId);
  // After a recovery, the log may have other records at the same LSNs.
  const continued = archived && (await tailer.readOn(view, archived, 1));
  if (continued?.kind !== 'read' || continued.obstacle !== undefined) return false;
  let isWhole = true;
  for (let next = hole.from; next < to; ) {
    context.signal?.throwIfAborted();
    const step = await tailer.readOn(view, emptyExtent(logId, view.logs.get(logId) ?? [], next), READ_BYTES);
    if (step.kind === 'gap' && step.resumesAt > next) {
      isWhole = false;
      next = step.resumesAt;
      continue;
    }
    const records = step.kind === 'read' ? step.records.filter(({ lsn }) => lsn < to) : [];
    if (records.length === 0) return false;
    if (!(await storeRecords(archive, history, logId, records))) isWhole = false;
    next = (records.at(-1)?.lsn ?? to) + 1n;
  }
  return isWhole;
}

/**
 * If a damaged chunk has the name and cannot be overwritten, the two halves of the records get other names. Returns
 * false for a single record, which has only one name.
 */
async function storeRecords(
  archive: RecordArchive,
  history: History,
  logId: number,
  records: readonly ArchivedRecord[],
): Promise<boolean> {
  const run = encodeRun(logId, records);
  const key = archive.keys(history.number).chunk(logId, run);
  const bytes = await encodeRecordObject(key, { runs: [run] });
  if (await ignorePortError(() => archive.repository.putIfAbsent(key, bytes), 'corrupt')) return true;
  if (records.length === 1) return false;
  const half = Math.ceil(records.length / 2);
  const hasFirst = await storeRecords(archive, history, logId, records.slice(0, half));
  return (await storeRecords(archive, history, logId, records.slice(half))) && hasFirst;
}

/**
 * Copies the lost chunks of bases again, from the snapshots that Restate still retains. This must come before
 * a new base is taken, because each new snapshot makes Restate delete an old one. Returns the keys of the
 * copied chunks.
 */
async function recopyChunks(
  { source, signal }: { readonly source: Repository; readonly signal?: AbortSignal | undefined },
  bases: Bases,
  refs: readonly BaseRef[],
): Promise<string[]> {
  if (refs.length === 0) return [];
  const stored = await bases.storedChunks();
  const retained = await listed(source, '', (key) => key);
  const copied: string[] = [];
  for (const ref of refs) {
    const item = await bases.read(ref);
    for (const { snapshot } of 'base' in item ? item.base.logs : []) {
      const own = snapshot === undefined ? [] : retained.filter((key) => key.includes(snapshot.id));
      for (const file of snapshot?.files ?? []) {
        const key = own.find((one) => one.endsWith(`/${file.name}`));
        for (const [index, digest] of file.chunks.entries()) {
          if (key === undefined || stored.has(digest)) continue;
          signal?.throwIfAborted();
          const bytes = await readChunk(source, key, file, index);
          if (bytes === undefined || sha256(bytes) !== digest) continue;
          if (!(await bases.writeChunk(bytes, digest))) continue;
          stored.add(digest);
          copied.push(bases.chunkKey(digest));
        }
      }
    }
  }
  return copied;
}

async function readChunk(
  source: Repository,
  key: string,
  file: BaseFile,
  index: number,
): Promise<Uint8Array | undefined> {
  const from = index * CHUNK_BYTES;
  const length = Math.min(CHUNK_BYTES, file.bytes - from);
  if (file.bytes > CHUNK_BYTES && source.getRange !== undefined)
    return await source.getRange(key, { from, length });
  return (await source.get(key))?.subarray(from, from + length);
}
