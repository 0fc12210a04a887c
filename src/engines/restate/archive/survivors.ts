import { largest, sumBy } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import { nextToAsk, splitLogletId } from '../../../core/restate/logs/loglets.ts';
import type { StoredLoglet } from '../../../core/restate/rebuild/setEvidence.ts';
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
  const chains = new Map(wanted.map(({ logId, to }) => [logId, endAt(survivors.logs.get(logId) ?? [], to)]));
  const view = { revision: 0, nodes: survivors.nodes, reachable: survivors.reachable, logs: chains };
  const reader = new RoundReader(context);
  let count = 0;
  for (;;) {
    context.signal?.throwIfAborted();
    const extents = writer.history.logs.filter(({ logId }) => chains.has(logId));
    const outcomes = await reader.read(view, extents, async () => true);
    if (outcomes.some(({ kind }) => kind === 'diverged')) break;
    const reads = outcomes.filter((outcome) => outcome.kind === 'read');
    const runs = reads.flatMap(({ run }) => run ?? []);
    if (runs.length === 0 && !reads.some(({ hasMore }) => hasMore)) break;
    await writer.append(runs, { ...keepEnd(writer.history), logs: reads.map(({ extent }) => extent) });
    count += sumBy(runs, ({ from, to }) => Number(to - from));
  }
  // Only a later batch can show that the last one is missing.
  if (count > 0) await writer.append([], { logs: [] });
  const ends = listEnds();
  return { count, logs, unfinished: wanted.filter(({ logId, to }) => (ends.get(logId) ?? 1n) < to) };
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
