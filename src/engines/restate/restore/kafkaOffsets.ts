import type { Span } from '../../../core/archive.ts';
import { largest, smallest } from '../../../core/compare.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import { OffsetLedger } from '../../../core/restate/application/offsetLedger.ts';
import type { Subscription } from '../../../core/restate/application/subscriptions.ts';
import { type ArchivedRecord, findExtent } from '../../../core/restate/restore/history.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { ArchiveDamage } from '../../../repository/restate/records/historyReader.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { formatProducerId } from '../format/producers.ts';
import { computeProducerId, decodeKafkaEvent, listSubscriptions } from '../format/subscriptions.ts';
import { toMilliseconds } from '../moments/scan.ts';
import { readRecords, type Source, toDamage } from '../moments/source.ts';
import { readSnapshotOffsets } from './snapshotOffsets.ts';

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
  let hasRecords = 'base' in records;
  await TaskPool.each(cut.logs, LOGS_AT_A_TIME, async ({ logId: id, end }) => {
    const logId = Number(id);
    // The events of damaged records count as a gap, or are found in the restored state.
    for await (const batch of readSpan(records, logId, { from: end - WINDOW, to: end + WINDOW }))
      for (const record of batch) {
        hasRecords = true;
        const event = decodeKafkaEvent(record.body);
        if (event === undefined) continue;
        if (record.lsn < end) ledger.addRestored(logId, event, toMilliseconds(record));
        else ledger.addLost(logId, event);
      }
  });
  const subscriptions = stored.map(({ subscription }) => subscription);
  if ('base' in records) await addSnapshots(ledger, subscriptions, records, cut);
  return subscriptions.map((subscription) => ({
    pausedAt: cut.at,
    ...ledger.describePause(subscription, hasRecords),
  }));
}

/** If the records begin shortly before the cut, only the snapshots show whether their first event has overtaken another. */
async function addSnapshots(
  ledger: OffsetLedger,
  subscriptions: readonly Subscription[],
  source: Source,
  cut: Ends,
): Promise<void> {
  const reachesBase = cut.logs.every(({ logId, end }) =>
    source.base.logs.some((log) => log.logId === Number(logId) && end - WINDOW <= log.from),
  );
  if (!reachesBase || subscriptions.every(({ id }) => ledger.listUnsettled(id).length === 0)) return;
  const { offsets } = await readSnapshotOffsets(source);
  for (const subscription of subscriptions)
    for (const partition of ledger.listUnsettled(subscription.id)) {
      const offset = offsets.get(formatProducerId(await computeProducerId(subscription, partition)));
      if (offset !== undefined) ledger.addEarlier({ subscription: subscription.id, partition, offset });
    }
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
