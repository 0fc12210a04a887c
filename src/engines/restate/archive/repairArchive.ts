import { findExtent, type History } from '../../../core/restate/history.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import type { CheckedArchive } from '../../../repository/restate/records/check.ts';
import { encodeRecordObject } from '../../../repository/restate/records/format.ts';
import type { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { Hole } from '../../../repository/restate/records/restorable.ts';
import { encodeRun } from '../../../repository/restate/records/runs.ts';
import type { BackedUpRestate } from '../context.ts';
import { type ClusterView, ClusterWatch } from './clusterWatch.ts';
import { emptyExtent, LogTailer } from './logTailer.ts';
import { recopyChunks } from './recopyChunks.ts';

const CHUNK_BYTES = 4 * 1024 * 1024;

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
    const step = await tailer.readOn(view, emptyExtent(logId, view.logs.get(logId) ?? [], next), CHUNK_BYTES);
    if (step.kind === 'gap' && step.resumesAt > next) {
      isWhole = false;
      next = step.resumesAt;
      continue;
    }
    const records = step.kind === 'read' ? step.records.filter(({ lsn }) => lsn < to) : [];
    if (records.length === 0) return false;
    const run = encodeRun(logId, records);
    const key = archive.keys(history.number).chunk(logId, run);
    await archive.repository.putIfAbsent(key, await encodeRecordObject(key, { runs: [run] }));
    next = run.to;
  }
  return isWhole;
}
