import { findExtent, type History } from '../../core/restate/history.ts';
import { encodeRecordObject } from '../../repository/restateRecords/format.ts';
import type { RecordArchive } from '../../repository/restateRecords/RecordArchive.ts';
import type { Hole } from '../../repository/restateRecords/restorable.ts';
import { encodeRun } from '../../repository/restateRecords/runs.ts';
import type { ArchiverDeps } from './archive/Archiver.ts';
import { type ClusterView, ClusterWatch } from './archive/ClusterWatch.ts';
import { emptyExtent, LogTailer } from './archive/LogTailer.ts';

type RefillDeps = Pick<ArchiverDeps, 'cluster' | 'clock' | 'expected'> & {
  readonly signal?: AbortSignal | undefined;
};

const CHUNK_BYTES = 4 * 1024 * 1024;

/**
 * Archives the records of lost chunks again, as far as the cluster has not trimmed them. Returns the holes that are
 * not completely filled.
 */
export async function refillHoles(
  deps: RefillDeps,
  archive: RecordArchive,
  history: History,
  holes: readonly Hole[],
): Promise<Hole[]> {
  if (holes.length === 0) return [];
  const view = await new ClusterWatch(deps).poll();
  if (view.nodes.fingerprint !== archive.fingerprint) return [...holes];
  const left: Hole[] = [];
  for (const hole of holes) if (!(await refill(deps, view, { archive, history, hole }))) left.push(hole);
  return left;
}

async function refill(
  deps: RefillDeps,
  view: ClusterView,
  { archive, history, hole }: { archive: RecordArchive; history: History; hole: Hole },
): Promise<boolean> {
  const { logId, to } = hole;
  const tailer = new LogTailer(deps, logId);
  const archived = findExtent(history, logId);
  // After a recovery, the log may have other records at the same LSNs.
  const continued = archived && (await tailer.readOn(view, archived, 1));
  if (continued?.kind !== 'read' || continued.obstacle !== undefined) return false;
  let isWhole = true;
  for (let next = hole.from; next < to; ) {
    deps.signal?.throwIfAborted();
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
