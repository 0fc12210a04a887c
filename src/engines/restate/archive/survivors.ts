import { sumBy } from '../../../core/compare.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { BackedUpRestate } from '../context.ts';
import { keepEnd } from './archiver.ts';
import { ClusterWatch } from './clusterWatch.ts';
import { RoundReader } from './roundReader.ts';

/**
 * Archives the acknowledged records that the surviving nodes of a lost majority hold beyond the archive's end, up
 * to the first hole in each log. Returns their number.
 *
 * Unlike an `Archiver`, it never begins a history, because no base could follow. Nor does it claim a later time,
 * because the lost nodes may have had more. A restore of `latest` uses as many of these records as it can prove.
 */
export async function archiveSurvivors(context: BackedUpRestate): Promise<number> {
  const view = { ...(await new ClusterWatch(context).poll()), isFinal: true } as const;
  const archive = new RecordArchive(context.repository, view.nodes.fingerprint);
  const newest = (await archive.listNumbers()).at(-1);
  const writer = newest === undefined ? undefined : await archive.resume(newest, context.random.ulid());
  if (writer === undefined) return 0;
  const reader = new RoundReader(context);
  let count = 0;
  for (;;) {
    context.signal?.throwIfAborted();
    const outcomes = await reader.read(view, writer.history.logs, async () => true);
    if (outcomes.some(({ kind }) => kind === 'diverged')) break;
    const reads = outcomes.filter((outcome) => outcome.kind === 'read');
    const runs = reads.flatMap(({ run }) => run ?? []);
    if (runs.length === 0 && !reads.some(({ hasMore }) => hasMore)) break;
    await writer.append(runs, { ...keepEnd(writer.history), logs: reads.map(({ extent }) => extent) });
    count += sumBy(runs, ({ from, to }) => Number(to - from));
  }
  // Only a later batch can show that the last one is missing.
  if (count > 0) await writer.append([], { logs: [] });
  return count;
}
