import { largest, least } from '../../../core/compare.ts';
import { ignorePortError, PortError } from '../../../core/errors.ts';
import type { ClusterPosition } from '../../../core/restate/application/kafkaPosition.ts';
import { type Fingerprint, parseReceived } from '../../../core/restate/application/receivedEvents.ts';
import type { Subscription } from '../../../core/restate/application/subscriptions.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateContext } from '../context.ts';
import { computeProducerId, decodeJournalEvent, type StoredSubscription } from '../format/subscriptions.ts';

/** Asks a running cluster which events of a paused subscription it has received. */

/** The search for a topic's partitions ends after this many in a row from which no event was received. */
const BLANKS = 16;
const CALLS_AT_A_TIME = 16;

/** `existing` are the partitions that Kafka has. Throws `PortError` if a leader does not answer. */
export async function readPositions(
  context: RestateContext,
  { subscription, callsService }: Pick<StoredSubscription, 'subscription' | 'callsService'>,
  existing: readonly number[],
): Promise<Map<number, ClusterPosition>> {
  const { group, topic, offsets } = subscription;
  const leaders = await findLeaders(context);
  const listNext = async (producer: bigint | string): Promise<bigint[]> => {
    const received = await TaskPool.each(leaders, CALLS_AT_A_TIME, ({ address, partitionId }) =>
      context.cluster.records.askLastReceived(address, partitionId, producer),
    );
    return received.flatMap((offset) => (offset === undefined ? [] : offset + 1n));
  };
  const remembered = parseReceived(subscription.received ?? '');
  const positions = new Map<number, ClusterPosition>();
  const known = [...existing, ...offsets.map(({ partition }) => partition)];
  for (let partition = 0; partition <= Math.max(-1, ...known, ...positions.keys()) + BLANKS; partition += 1) {
    const all = await listNext(await computeProducerId(subscription, partition));
    const planned = offsets.find((one) => one.partition === partition)?.offset;
    const [skippedBelow] =
      callsService && existing.includes(partition) ? await listNext(`${group}-${topic}-${partition}`) : [];
    if (all.length === 0 && planned === undefined && skippedBelow === undefined) continue;
    const next = all.length === 0 ? undefined : all.reduce((a, b) => largest(a, b));
    // A partition that had no event near the cut continues after the last one that was received.
    const wanted = least(planned, next);
    const isIdle = subscription.received !== undefined && !remembered.has(partition);
    const isUnread = next !== undefined && planned === undefined && !isIdle;
    // Each log receives its events in order, so none lacks an event below the lowest of their offsets.
    const safe = isUnread ? all.reduce(least, undefined) : undefined;
    const isUnbounded = isUnread && all.length < leaders.length;
    const { last = [], run } = remembered.get(partition) ?? {};
    positions.set(partition, { last, run, wanted, next, safe, isUnbounded, skippedBelow });
  }
  return await withJournals(context, subscription, positions);
}

async function findLeaders({ cluster }: RestateContext): Promise<{ address: string; partitionId: number }[]> {
  const [observed, replicas = []] = await Promise.all([cluster.observe(), cluster.replicas()]);
  const fail = (message: string): never => {
    throw new PortError('unavailable', { subject: 'restate partitions', message });
  };
  if (replicas.length === 0) fail('the nodes report none');
  return [...new Set(replicas.map(({ partitionId }) => partitionId))].map((partitionId) => {
    const leader = replicas.find((one) => one.partitionId === partitionId && one.leads)?.node.id;
    const node = observed.find(
      ({ answer }) => leader !== undefined && answer.kind === 'answered' && answer.ident.node?.id === leader,
    );
    return { partitionId, address: node?.address ?? fail(`partition ${partitionId} has no leader`) };
  });
}

/**
 * The records around the cut lack the last event of an idle partition, and a single backup has hardly any records. Restate
 * keeps the journals of finished invocations for a day by default, and they begin with the event.
 */
async function withJournals(
  { cluster }: RestateContext,
  { id }: Subscription,
  positions: ReadonlyMap<number, ClusterPosition>,
): Promise<Map<number, ClusterPosition>> {
  const missing = [...positions].flatMap(([partition, { next, last }]) =>
    next === undefined || last.at(-1)?.offset === next - 1n ? [] : { partition, offset: next - 1n },
  );
  const completed = new Map(positions);
  if (missing.length === 0) return completed;
  const offsets = [...new Set(missing.map(({ offset }) => offset))].join('|');
  // Without an answer the cluster remembers fewer events, which can only make a position unknown.
  const rows = await ignorePortError(() =>
    cluster.queryApplication(
      'SELECT entry_json FROM sys_journal WHERE index = 0 AND id IN (SELECT id FROM sys_invocation_status WHERE ' +
        `invoked_by_subscription_id = '${id.replaceAll("'", "''")}') AND entry_json ~ '"kafka.offset","value":"(${offsets})"'`,
    ),
  );
  for (const event of rows?.flatMap(({ entry_json: json }) => decodeJournalEvent(String(json)) ?? []) ?? []) {
    const position = positions.get(event.partition);
    const isMissing = missing.some(
      ({ partition, offset }) => partition === event.partition && offset === event.offset,
    );
    const last: Fingerprint[] = [...(position?.last ?? []), event.fingerprint];
    if (position && isMissing) completed.set(event.partition, { ...position, last, run: undefined });
  }
  return completed;
}
