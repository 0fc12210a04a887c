import { type Span, union, within, without } from '../../../core/archive.ts';
import { largest } from '../../../core/compare.ts';
import type { LogId, ServerId } from '../../../core/ids.ts';
import { type Chain, endOfSegment, type Segment } from '../../../core/native/chain.ts';
import { givenTail } from '../../../core/native/reconstruct/segments.ts';
import { ownPart, storedStripes } from '../../../core/native/stripes.ts';
import { valuesIn } from '../../../log/askAll.ts';
import { storesOf } from '../../../log/loglets/kinds.ts';
import { askStates } from '../../../log/loglets/stores.ts';
import { listArchivedNeeds, narrowNeed } from '../../../repository/native/resolve/needs.ts';
import { Resolver } from '../../../repository/native/resolve/resolver.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';

/**
 * Finds the *gaps* of a log: the untrimmed positions that an operator has given up, and that readers cannot
 * get now. A returning disk or a restore fills a gap, although the chain still records the loss. A log without
 * any accepted loss costs no request.
 */
export async function findLogGaps(cluster: Cluster, chain: Chain): Promise<Span[]> {
  const { trimPoint, segments } = chain;
  // A rebuild may have lost the first segments together with every record of them.
  const gaps = without({ from: trimPoint, to: segments[0]?.start ?? trimPoint }, []);
  for (const segment of segments) gaps.push(...(await findSegmentGaps(cluster, chain, segment)));
  return union(gaps);
}

async function findSegmentGaps(cluster: Cluster, chain: Chain, segment: Segment): Promise<Span[]> {
  const { lost = [], archive, loss, nodeset, copies = [], start } = segment;
  const cutOff = (archive && loss?.fencedOutside) ?? [];
  if (lost.length + cutOff.length === 0) return [];
  const to = endOfSegment(segment) ?? lost.at(-1)?.to ?? start;
  const span = { from: largest(start, chain.trimPoint), to };
  const { absent, silent } = await findAbsent(cluster, segment, span);
  const mayReturn = [...nodeset.filter(({ serverId }) => !cutOff.includes(serverId)), ...copies].some(
    ({ serverId, storeId }) => silent.includes(serverId) && !chain.retired.includes(storeId),
  );
  // A restore that cuts off unreachable servers gives up whatever its archive lacks, without listing it.
  const unlisted = cutOff.length > 0 && !mayReturn ? without(span, archive?.spans ?? []) : [];
  const givenUp = absent.flatMap((one) => within(one, [...lost, ...unlisted]));
  const archived = await findArchived(cluster, chain.logId, segment, givenUp);
  return givenUp.flatMap((one) => without(one, archived));
}

/** Finds the parts of a span that no reachable server holds. One missing stripe makes a range absent. */
export async function findAbsent(
  { logServers }: Cluster,
  segment: Segment,
  span: Span,
): Promise<{ readonly absent: Span[]; readonly silent: ServerId[] }> {
  const replies = await askStates(logServers, storesOf(segment, logServers).holders(), segment.logletId);
  const absent = storedStripes(segment.nodeset).flatMap((stripe) => {
    const held = valuesIn(replies)
      .filter((state) => state.stripe?.index === stripe?.index)
      .flatMap((state) => without({ from: state.firstHeld, to: givenTail(state) }, state.corrupt ?? []));
    return without(span, held).flatMap((gap) => ownPart(gap, segment.start, stripe));
  });
  const silent = replies.filter(({ kind }) => kind === 'nothing').map(({ serverId }) => serverId);
  return { absent: union(absent), silent };
}

/** The objects are read, because their damage may be the very reason why these positions were given up. */
async function findArchived(
  { archive }: Cluster,
  logId: LogId,
  segment: Segment,
  spans: readonly Span[],
): Promise<Span[]> {
  if (archive === undefined) return [];
  const resolver = new Resolver(archive);
  const needs = listArchivedNeeds(archive, logId, segment).flatMap((need) => narrowNeed(need, spans));
  const found = await TaskPool.each(needs, 1, async (need) =>
    without(need, (await resolver.verify(need)).holes),
  );
  return found.flat();
}
