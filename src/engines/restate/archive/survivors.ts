import { largest, sumBy } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import { nextToAsk, splitLogletId } from '../../../core/restate/logs/loglets.ts';
import type { StoredRecord } from '../../../core/restate/logs/records.ts';
import type { StoredLoglet } from '../../../core/restate/rebuild/setEvidence.ts';
import { findExtent, type LogExtent } from '../../../core/restate/restore/history.ts';
import {
  canArchive,
  judgeSurvivingLog,
  type SurvivingLog,
  type Survivors,
} from '../../../core/restate/restore/survivingRecords.ts';
import { isReplicated, type Segment } from '../../../core/restate/values.ts';
import type { HistoryWriter } from '../../../repository/restate/records/historyWriter.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { BackedUpRestate } from '../context.ts';
import type { LogletReader } from '../observe/observeLogs.ts';
import { keepEnd } from './archiver.ts';
import { RoundReader } from './roundReader.ts';

const DIGESTS_AT_A_TIME = 8;
/** A log-server scans the whole range of a digest. */
const COMPARED_RECORDS = 100_000n;

/**
 * Finds the records that the survivors hold beyond the archive's end in each log. A log-server reports them even
 * while its node waits for a metadata store. Throws `PortError` if a survivor does not answer.
 */
export async function surveySurvivors(
  cluster: LogletReader,
  { logs, reachable, knowledge }: Survivors,
  archivedTo: ReadonlyMap<number, bigint>,
): Promise<SurvivingLog[]> {
  const firstOffsets = new Map<bigint, bigint>();
  for (const [logId, segments] of logs) {
    const from = archivedTo.get(logId) ?? 1n;
    const loglets = segments.filter(isReplicated);
    for (const [index, { logletId, base }] of loglets.entries())
      if ((loglets[index + 1]?.base ?? Infinity) > from)
        firstOffsets.set(logletId, largest(from - base + 1n, 1n));
  }
  const answers = await Promise.all(
    [...reachable.values()].map((address) => listCopies(cluster, address, firstOffsets)),
  );
  const all = answers.flat();
  return [...logs].map(([logId, segments]) => {
    const copies = all.filter(({ logletId }) => splitLogletId(logletId).logId === logId);
    return judgeSurvivingLog({ logId, segments, from: archivedTo.get(logId) ?? 1n, copies }, knowledge);
  });
}

/** Lists one node's records of these loglets from the given offsets on, and its copies of all later loglets. */
async function listCopies(
  cluster: LogletReader,
  address: string,
  firstOffsets: ReadonlyMap<bigint, bigint>,
): Promise<StoredLoglet[]> {
  const copies: StoredLoglet[] = [];
  for (;;) {
    const asked = new Set(copies.map(({ logletId }) => logletId));
    const wanted = nextToAsk(asked, copies, [...firstOffsets.keys()]);
    if (wanted.length === 0) break;
    copies.push(...(await cluster.copies(address, wanted)));
  }
  return await TaskPool.each(copies, DIGESTS_AT_A_TIME, async (copy) => {
    const { logletId, localTail } = copy;
    const first = firstOffsets.get(logletId) ?? localTail;
    if (first >= localTail) return copy;
    const ranges = await cluster.digest(address, { logletId, from: first, to: localTail - 1n });
    const existing = ranges.filter(({ state }) => state === 'exists');
    return { ...copy, held: existing.map(({ from, to }) => ({ from, to: to + 1n })) };
  });
}

export interface ArchivedSurvivors {
  readonly count: number;
  /** The records that the survivors held beyond the archive before. */
  readonly logs: readonly SurvivingLog[];
  /** The logs that did not reach their planned end, because a record was not served or contradicts the archive. */
  readonly unfinished: readonly SurvivingLog[];
}

/**
 * Appends the survivors' records to the archive, as far as `judgeSurvivingLog` allows. They must have joined a
 * metadata store, but need not know the chains.
 *
 * Unlike an `Archiver`, it never begins a history, because no base could follow. Nor does it claim a later time,
 * because the lost nodes may have had more. A restore of `latest` uses as many of these records as it can prove.
 */
export async function archiveSurvivors(
  context: BackedUpRestate,
  survivors: Survivors,
): Promise<ArchivedSurvivors> {
  const writer = await resumeArchive(context, survivors.nodes.fingerprint);
  const listEnds = () => new Map(writer.history.logs.map(({ logId, next }) => [logId, next]));
  const logs = await surveySurvivors(context.cluster, survivors, listEnds());
  const wanted = logs.filter(canArchive);
  if (await contradictsArchive(context, survivors, wanted)) return { count: 0, logs, unfinished: wanted };
  const chains = new Map(wanted.map(({ logId, to }) => [logId, endAt(survivors.logs.get(logId) ?? [], to)]));
  const view = { revision: 0, nodes: survivors.nodes, reachable: survivors.reachable, logs: chains };
  const reader = new RoundReader(context);
  let count = 0;
  for (;;) {
    context.signal?.throwIfAborted();
    const extents = writer.history.logs.filter(({ logId }) => chains.has(logId)).map(withoutLastTime);
    const outcomes = await reader.read(view, extents, async () => true);
    if (outcomes.some(({ kind }) => kind === 'diverged')) break;
    const reads = outcomes.filter((outcome) => outcome.kind === 'read');
    const runs = reads.flatMap(({ run }) => run ?? []);
    if (runs.length === 0 && !reads.some(({ hasMore }) => hasMore)) break;
    const extended = reads.flatMap(({ run, extent }) => (run === undefined ? [] : extent));
    await writer.append(runs, { ...keepEnd(writer.history), logs: extended });
    count += sumBy(runs, ({ from, to }) => Number(to - from));
  }
  // Only a later batch can show that the last one is missing.
  if (count > 0) await writer.append([], { logs: [] });
  const ends = listEnds();
  return { count, logs, unfinished: wanted.filter(({ logId, to }) => (ends.get(logId) ?? 1n) < to) };
}

/**
 * Two restores of the same volumes have the same segments but different records. A follower distinguishes them by the
 * last archived record, which a survivor may have missed. This compares the newest archived record that one holds.
 */
async function contradictsArchive(
  { cluster, repository }: BackedUpRestate,
  { nodes, logs, reachable }: Survivors,
  wanted: readonly SurvivingLog[],
): Promise<boolean> {
  const archive = await new RecordArchive(repository, nodes.fingerprint).openNewest();
  const verdicts = await TaskPool.each(wanted, DIGESTS_AT_A_TIME, async ({ logId, from: next }) => {
    const extent = archive && findExtent(archive.history, logId);
    const loglet = logs.get(logId)?.findLast(({ base }) => base < next);
    if (extent === undefined || loglet?.kind !== 'replicated') return false;
    const { logletId, base } = loglet;
    const first = [base, extent.from, next - COMPARED_RECORDS].reduce(largest);
    if (first >= next) return false;
    for (const address of reachable.values()) {
      const held = await readNewestHeld(cluster, address, {
        logletId,
        from: first - base + 1n,
        to: next - base,
      });
      if (held === undefined) continue;
      const lsn = base + held.offset - 1n;
      const archivedAt =
        lsn === next - 1n ? extent.last?.createdAt : await archive?.readCreationTime(logId, lsn);
      if (archivedAt !== undefined && archivedAt !== held.createdAtNs) return true;
    }
    return false;
  });
  return verdicts.includes(true);
}

/** Without that time, the reader does not wait for a copy of the last archived record. */
function withoutLastTime({ last, ...extent }: LogExtent): LogExtent {
  if (last === undefined) return extent;
  return { ...extent, last: { segmentIndex: last.segmentIndex, segmentBase: last.segmentBase } };
}

/** Returns the last record that a node holds in a range of offsets. Throws `PortError` if it does not serve it. */
export async function readNewestHeld(
  cluster: BackedUpRestate['cluster'],
  address: string,
  range: { readonly logletId: bigint; readonly from: bigint; readonly to: bigint },
): Promise<StoredRecord | undefined> {
  const last = (await cluster.digest(address, range)).findLast(({ state }) => state === 'exists')?.to;
  if (last === undefined) return undefined;
  const { records } = await cluster.records.read(address, { ...range, from: last, to: last });
  if (records[0] !== undefined) return records[0];
  throw new PortError('unavailable', {
    subject: address,
    message: 'it lists a record that it does not return',
  });
}

/** Throws unless this machine can add to the archive. It writes a batch without records. */
export async function proveArchiveWritable(context: BackedUpRestate, fingerprint: bigint): Promise<void> {
  await (await resumeArchive(context, fingerprint)).append([], { logs: [] });
}

async function resumeArchive(
  { repository, random }: BackedUpRestate,
  fingerprint: bigint,
): Promise<HistoryWriter> {
  const archive = new RecordArchive(repository, fingerprint);
  const newest = (await archive.listNumbers()).at(-1);
  const writer = newest === undefined ? undefined : await archive.resume(newest, random.ulid());
  if (writer !== undefined) return writer;
  throw new PortError('notFound', { subject: repository.url, message: 'it has no archive to continue' });
}

/** The chain with a seal at this LSN. It only limits the reading, and is never written to a register. */
function endAt(segments: readonly Segment[], end: bigint): Segment[] {
  const kept = segments.filter(({ base }) => base < end);
  return [...kept, { kind: 'sealed', index: (kept.at(-1)?.index ?? 0) + 1, base: end, permanent: false }];
}
