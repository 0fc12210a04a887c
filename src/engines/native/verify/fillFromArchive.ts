import { holds, type Span } from '../../../core/archive.ts';
import { type Entry, findSegment } from '../../../core/chain.ts';
import { smallest, sumBy } from '../../../core/compare.ts';
import type { LogletId, Position, ServerId } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import type { SegmentRepair } from '../../../core/repair.ts';
import { isOwn, placeholder, storedStripes } from '../../../core/stripes.ts';
import { agreed, askAll } from '../../../log/askAll.ts';
import { readArchived } from '../../../log/loglets/archive.ts';
import { readCopy } from '../../../log/loglets/readCopy.ts';
import { askStates, stopIfFenced } from '../../../log/loglets/stores.ts';
import { reportDamage } from '../../../repository/checks/reportDamage.ts';
import type { LogRepairInput } from './repairInput.ts';

/**
 * Fills all planned copies of a restored segment at once, so that each object is downloaded only once. A server that
 * fails is left behind, and its own step of the repair reports the reason. Returns the number of entries added.
 */
export async function fillFromArchive(
  input: LogRepairInput,
  segment: SegmentRepair,
  progress: (detail: string) => void,
): Promise<number> {
  const { logletId, end, copies, newCopies, index } = segment;
  const { logServers: servers } = input.cluster;
  const { generation } = input.chain;
  const stripes = new Map([
    ...copies.map(({ server, stripe }) => [server, stripe] as const),
    ...newCopies.map(({ to }) => [to.serverId, to.stripe] as const),
  ]);
  const holders = new Set([
    ...stripes.keys(),
    ...[...copies, ...newCopies].flatMap(({ sources }) => sources),
  ]);
  const tails = new Map<ServerId, Position>();
  for (const reply of await askStates(servers, [...holders], logletId))
    if (reply.kind === 'yes') tails.set(reply.serverId, reply.value.localTail);
  const isStriped = [...stripes.values()].some((stripe) => stripe !== undefined);

  let added = 0;
  for (;;) {
    const targets = [...tails].filter(([id]) => stripes.has(id));
    const from = targets.map(([, tail]) => tail).reduce(smallest, end);
    if (from === end) return added;
    // A copy that is further ahead waits until the others have reached it.
    const to = targets.map(([, tail]) => (tail > from ? tail : end)).reduce(smallest, end);
    const ahead = isStriped ? [] : [...tails].filter(([, tail]) => tail > from).map(([id]) => id);
    const copy = await readCopy({ servers, serverIds: ahead, logletId }, { from, to, determined: true });
    const entries =
      copy.read === 'entries' ? copy.entries : await readRestored(input, logletId, { from, to });
    if (entries === undefined) return added;

    const lagging = targets.filter(([, tail]) => tail === from).map(([id]) => id);
    const replies = await askAll(servers, lagging, (server) =>
      server.repair(generation, logletId, toStripe(input, logletId, stripes.get(server.serverId), entries)),
    );
    stopIfFenced(generation, replies);
    for (const reply of replies) {
      if (reply.kind === 'yes') tails.set(reply.serverId, reply.value.localTail);
      else tails.delete(reply.serverId);
    }
    added += entries.length * agreed(replies).size;
    await input.pace.spend(lagging.length * sumBy(entries, ({ payload }) => payload.length));
    input.onRestored?.(input.chain.logId, { from, to: from + BigInt(entries.length) });
    progress(`segment ${index}, position ${from} of ${end}, ${input.pace.rate}`);
  }
}

/** Reads the next entries from the segment's archive, if it has one that holds them. */
export async function readRestored(
  { cluster, chain }: LogRepairInput,
  logletId: LogletId,
  span: Span,
): Promise<readonly Entry[] | undefined> {
  const { archive } = cluster;
  const segment = findSegment(chain, logletId);
  if (archive === undefined || segment?.archive === undefined || !holds(segment.archive.spans, span.from))
    return undefined;
  const onDamage = (key: string, problem: string) =>
    reportDamage(cluster, archive, new Map([[key, problem]]));
  const entries = await readArchived({ archive, logId: chain.logId, onDamage }, segment, span);
  return entries.slice(0, LIMITS.batchEntries);
}

/** Replaces the entries of other stripes with placeholders. */
export function toStripe(
  { chain }: LogRepairInput,
  logletId: LogletId,
  index: number | undefined,
  entries: readonly Entry[],
): readonly Entry[] {
  const segment = findSegment(chain, logletId);
  if (index === undefined || segment === undefined) return entries;
  const stripe = storedStripes(segment.nodeset).find((one) => one?.index === index);
  return entries.map((entry) =>
    isOwn(entry.position, segment.start, stripe) ? entry : placeholder(entry.position),
  );
}
