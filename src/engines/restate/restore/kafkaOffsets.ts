import type { Span } from '../../../core/archive.ts';
import { largest, smallest } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import {
  lowestOffsets,
  OffsetLedger,
  type Offsets,
  type Subscription,
} from '../../../core/restate/application/subscriptions.ts';
import { type ArchivedRecord, findExtent } from '../../../core/restate/restore/history.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { ArchiveDamage } from '../../../repository/restate/records/historyReader.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateContext } from '../context.ts';
import { computeProducerId, decodeKafkaEvent, listSubscriptions } from '../format/subscriptions.ts';
import { toMilliseconds } from '../moments/scan.ts';
import { readRecords, type Source, toDamage } from '../moments/source.ts';

/** Finds the offsets from which the Kafka subscriptions of a cluster that went back in time must continue. */

export interface Ends {
  readonly at: number;
  readonly logs: readonly { readonly logId: number | string; readonly end: bigint }[];
}

/** A promotion has only an archive, and a restore point may have only a base. */
export type Records = Source | Pick<Source, 'archive'>;

/** This many records of each log are read on either side of the cut. */
export const WINDOW = 100_000n;
const LOGS_AT_A_TIME = 4;

/**
 * Lists the subscriptions in these registers, with the offsets that the records around the cut show. Returns
 * `undefined` if the deployments are in an encoding that this tool cannot read.
 */
export async function planSubscriptions(
  registers: RegisterSet,
  records: Records,
  cut: Ends,
): Promise<Subscription[] | undefined> {
  const register = registers.get(SCHEMA);
  const stored = register === undefined ? [] : listSubscriptions(register.bytes);
  if (stored === undefined || stored.length === 0) return stored && [];
  const ledger = new OffsetLedger(cut.at);
  await TaskPool.each(cut.logs, LOGS_AT_A_TIME, async ({ logId: id, end }) => {
    const logId = Number(id);
    // The events of damaged records count as a gap, or are found in the restored state.
    for await (const batch of readSpan(records, logId, { from: end - WINDOW, to: end + WINDOW }))
      for (const record of batch) {
        const event = decodeKafkaEvent(record.body);
        if (event === undefined) continue;
        if (record.lsn < end) ledger.addRestored(logId, event, toMilliseconds(record));
        else ledger.addLost(logId, event);
      }
  });
  // A subscription that was still paused at the cut keeps the time and the offsets that it has.
  return stored.map(({ subscription }) => ({
    pausedAt: cut.at,
    ...subscription,
    offsets: lowestOffsets([...subscription.offsets, ...ledger.findOffsets(subscription.id)]),
  }));
}

/** Yields the records of a span that the base or the archive holds. It continues after a damaged object. */
export async function* readSpan(
  records: Records,
  logId: number,
  { from, to }: Span,
  onDamage: () => void = () => {},
): AsyncIterable<readonly ArchivedRecord[]> {
  const log = 'base' in records ? records.base.logs.find((one) => one.logId === logId) : undefined;
  if (!('base' in records) || log?.records === undefined)
    return yield* readArchive(records, logId, { from, to }, onDamage);
  yield* readArchive(records, logId, { from, to: smallest(to, log.from) }, onDamage);
  try {
    for await (const batch of readRecords(records, log, log.end, largest(from, log.from)))
      yield batch.filter(({ lsn }) => lsn < to);
  } catch (error) {
    toDamage(error);
    onDamage();
  }
  yield* readArchive(records, logId, { from: largest(from, log.end), to }, onDamage);
}

async function* readArchive(
  { archive }: Records,
  logId: number,
  span: Span,
  onDamage: () => void,
): AsyncIterable<readonly ArchivedRecord[]> {
  const extent = archive && findExtent(archive.history, logId);
  if (archive === undefined || extent === undefined) return;
  const to = smallest(span.to, extent.next);
  for (let from = largest(span.from, extent.from); from < to; )
    try {
      return yield* archive.read(logId, { from, to });
    } catch (error) {
      if (!(error instanceof ArchiveDamage)) throw error;
      onDamage();
      const next = error.damage.records?.to ?? to;
      from = next > from ? next : to;
    }
}

/** The search for a topic's partitions ends after this many in a row from which no event was received. */
const BLANKS = 16;
const CALLS_AT_A_TIME = 16;

/**
 * Returns the offset after the highest that the cluster has received, for each Kafka partition of which it has an
 * event. `knownPartitions` are partitions that are known to exist. Throws `PortError` if a leader does not answer.
 */
export async function readNextOffsets(
  context: RestateContext,
  subscription: Subscription,
  knownPartitions: readonly number[],
): Promise<Offsets> {
  const leaders = await findLeaders(context);
  const offsets: Offsets[number][] = [];
  const last = (): number => Math.max(-1, ...knownPartitions, ...offsets.map(({ partition }) => partition));
  for (let partition = 0; partition <= last() + BLANKS; partition += 1) {
    const producer = await computeProducerId(subscription, partition);
    const received = await TaskPool.each(leaders, CALLS_AT_A_TIME, ({ address, partitionId }) =>
      context.cluster.records.askLastReceived(address, partitionId, producer),
    );
    const highest = received.reduce<bigint>((most, one) => largest(most, one ?? -1n), -1n);
    if (highest >= 0n) offsets.push({ partition, offset: highest + 1n });
  }
  return offsets;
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
