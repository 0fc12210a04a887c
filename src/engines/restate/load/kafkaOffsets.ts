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
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateContext } from '../context.ts';
import { computeProducerId, decodeKafkaEvent, listSubscriptions } from '../format/subscriptions.ts';
import { toMilliseconds } from '../moments/scan.ts';
import { readRecords, type Source, toDamage } from '../moments/source.ts';

/** Finds the offsets from which the Kafka subscriptions of a cluster that went back in time must continue. */

interface Ends {
  readonly at: number;
  readonly logs: readonly { readonly logId: number | string; readonly end: bigint }[];
}

/** A promotion has only an archive, and a restore point may have only a base. */
type Records = Source | Pick<Source, 'archive'>;

/** This many records of each log are read on either side of the cut. */
const WINDOW = 100_000n;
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
    for await (const batch of readAround(records, logId, end))
      for (const record of batch) {
        const event = decodeKafkaEvent(record.body);
        if (event === undefined) continue;
        if (record.lsn < end) ledger.addRestored(logId, event, toMilliseconds(record));
        else ledger.addLost(logId, event);
      }
  });
  // A subscription that was still paused at the cut keeps the offsets that it has.
  return stored.map(({ subscription }) => ({
    ...subscription,
    offsets: lowestOffsets([...subscription.offsets, ...ledger.findOffsets(subscription.id)]),
  }));
}

/** Damaged records are left out. Their events then count as a gap, or are found in the restored state. */
async function* readAround(
  records: Records,
  logId: number,
  end: bigint,
): AsyncIterable<readonly ArchivedRecord[]> {
  const { archive } = records;
  const extent = archive && findExtent(archive.history, logId);
  const log = 'base' in records ? records.base.logs.find((one) => one.logId === logId) : undefined;
  const readArchive = (from: bigint, to: bigint) => {
    const span = extent && { from: largest(from, extent.from), to: smallest(to, extent.next) };
    return archive && span && span.from < span.to ? archive.read(logId, span) : [];
  };
  const start = end - WINDOW;
  const replayedFrom = largest(start, log?.from ?? start);
  const parts = [
    readArchive(start, replayedFrom),
    log && 'base' in records ? readRecords(records, log, end, replayedFrom) : readArchive(replayedFrom, end),
    readArchive(end, end + WINDOW),
  ];
  for (const part of parts)
    try {
      yield* part;
    } catch (error) {
      toDamage(error);
    }
}

/** The search for a topic's partitions ends after this many in a row from which no event was received. */
const BLANKS = 16;
const CALLS_AT_A_TIME = 16;

/**
 * Adds the offsets of the Kafka partitions that had no event near the cut. It asks every leader for the last
 * event that it has received, so the subscription must have been paused since the cut. `knownPartitions` are
 * partitions that are known to exist. Throws `PortError` if a leader does not answer.
 */
export async function completeOffsets(
  context: RestateContext,
  subscription: Subscription,
  knownPartitions: readonly number[],
): Promise<Offsets> {
  const leaders = await findLeaders(context);
  const offsets = [...subscription.offsets];
  const last = (): number => Math.max(-1, ...knownPartitions, ...offsets.map(({ partition }) => partition));
  for (let partition = 0; partition <= last() + BLANKS; partition += 1) {
    if (offsets.some((one) => one.partition === partition)) continue;
    const producer = await computeProducerId(subscription, partition);
    const received = await TaskPool.each(leaders, CALLS_AT_A_TIME, ({ address, partitionId }) =>
      context.cluster.records.askLastReceived(address, partitionId, producer),
    );
    const highest = received.reduce<bigint>((most, one) => largest(most, one ?? -1n), -1n);
    if (highest >= 0n) offsets.push({ partition, offset: highest + 1n });
  }
  return lowestOffsets(offsets);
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
