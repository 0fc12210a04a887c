import type { Span } from '../../../core/archive.ts';
import { ascending, largest, least, omitUndefined } from '../../../core/compare.ts';
import { OffsetLedger } from '../../../core/restate/application/offsetLedger.ts';
import type { FoundProducers, ProducedEvent, Producer } from '../../../core/restate/application/producers.ts';
import type { Subscription } from '../../../core/restate/application/subscriptions.ts';
import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { decodeProducedEvent, formatProducerId } from '../format/producers.ts';
import { computeProducerId } from '../format/subscriptions.ts';
import { toMilliseconds } from '../moments/scan.ts';
import { SnapshotDamage } from '../moments/source.ts';
import { type Ends, type Records, readSpan, WINDOW } from './kafkaOffsets.ts';
import { holdsAll, type LaterRecords } from './laterRecords.ts';
import { readSnapshotOffsets } from './snapshotOffsets.ts';

const LOGS_AT_A_TIME = 4;
/** A snapshot holds only hashes, which are compared with those of this many partitions of each topic. */
const TOPIC_PARTITIONS = 4_096;
const END_OF_LOG = 1n << 64n;

/**
 * Finds the clients of the ingestion API, and the offsets from which they must continue after a cut. The
 * snapshots show every producer that ever sent an event, so one that was idle before the cut is found too.
 * One that began after the cut is found in the later backups.
 * Restate's own Kafka subscriptions are left out, because they are paused instead.
 * If the restore `loadsBase`, damage to its snapshots throws `SnapshotDamage`, because no consent would help.
 */
export async function findProducers(
  records: Records,
  cut: Ends,
  subscriptions: readonly Subscription[],
  later: LaterRecords,
  { loadsBase = false }: { readonly loadsBase?: boolean } = {},
): Promise<FoundProducers> {
  const logs = cut.logs.map(({ logId: id, end }) => {
    const logId = Number(id);
    const inBase = 'base' in records ? records.base.logs.find((one) => one.logId === logId) : undefined;
    return { logId, end, inBase, from: inBase?.from ?? largest(1n, end - WINDOW) };
  });
  const scan = new EventScan(records, cut.at);
  const stored = 'base' in records ? await readSnapshotOffsets(records) : undefined;
  if (loadsBase && stored?.damage) throw new SnapshotDamage(stored.damage);
  await TaskPool.each(logs, LOGS_AT_A_TIME, (log) =>
    scan.read(log, { from: log.from, to: log.end + WINDOW }),
  );
  const laterIds = await scan.identifyIn(later);
  const ids = new Set([...scan.producers.keys(), ...(stored?.offsets.keys() ?? []), ...laterIds]);
  for (const subscription of subscriptions)
    for (let partition = 0; partition < TOPIC_PARTITIONS && ids.size > 0; partition += 1)
      ids.delete(formatProducerId(await computeProducerId(subscription, partition)));
  const histories = records.archive === undefined ? [] : [records.archive.history];
  const isCoveredUpToCut = ({ logId, inBase, from, end }: (typeof logs)[number]): boolean =>
    (inBase !== undefined || from === 1n) && holdsAll(histories, inBase, { logId, from, to: end });
  const isComplete =
    scan.isIntact && later.isComplete && stored?.isComplete !== false && logs.every(isCoveredUpToCut);
  // The records before the snapshots name the producers, and show which events were in flight.
  if (ids.size > 0)
    await TaskPool.each(logs, LOGS_AT_A_TIME, (log) =>
      scan.read(log, { from: log.end - WINDOW, to: log.from }),
    );
  // The first event of a new producer gives its offset, and may be far behind the cut.
  if ([...ids].some((id) => !stored?.offsets.has(id) && scan.beganAfterCut(id)))
    await TaskPool.each(logs, LOGS_AT_A_TIME, (log) =>
      scan.read(log, { from: log.end + WINDOW, to: END_OF_LOG }),
    );
  const producers = [...ids].sort(ascending).map((id) => scan.describe(id, stored?.offsets.get(id)));
  return {
    producers: producers.filter(({ subscription }) => subscription === undefined),
    isComplete,
    hasIngestionApi: true,
  };
}

/** Whether the later backups prove that no client of the ingestion API has sent an event since their cut. */
export async function showsNoProducer(later: LaterRecords): Promise<boolean> {
  if (!later.isComplete) return false;
  const scan = new EventScan({ archive: undefined }, 0);
  const ids = [...(await scan.identifyIn(later)), ...scan.producers.keys()];
  return scan.isIntact && ids.every((id) => scan.producers.get(id)?.subscription !== undefined);
}

class EventScan {
  readonly producers = new Map<string, Producer>();
  isIntact = true;
  readonly #records: Records;
  /** A producer is one sequence of offsets, like a topic with one partition. */
  readonly #ledger: OffsetLedger;
  readonly #restored = new Set<string>();

  constructor(records: Records, at: number) {
    this.#records = records;
    this.#ledger = new OffsetLedger(at);
  }

  async read({ logId, end }: { readonly logId: number; readonly end: bigint }, span: Span): Promise<void> {
    await this.#visitEvents(this.#records, logId, span, ({ producer, offset }, record) => {
      const position = { subscription: producer, partition: 0, offset };
      if (record.lsn >= end) this.#ledger.addLost(logId, position);
      else {
        this.#ledger.addRestored(logId, position, toMilliseconds(record));
        this.#restored.add(producer);
      }
    });
  }

  /**
   * Notes the producers in the records, and returns the ids in the snapshots. These backups leave out some
   * events, so an offset from them could be too high.
   */
  async identifyIn({ sources }: LaterRecords): Promise<string[]> {
    const ids: string[] = [];
    for (const { records, logs } of sources) {
      const stored = 'base' in records ? await readSnapshotOffsets(records) : undefined;
      if (stored?.isComplete === false) this.isIntact = false;
      for (const id of stored?.offsets.keys() ?? []) ids.push(id);
      await TaskPool.each(logs, LOGS_AT_A_TIME, ({ logId, from }) =>
        this.#visitEvents(records, logId, { from, to: END_OF_LOG }, () => {}),
      );
    }
    return ids;
  }

  beganAfterCut(id: string): boolean {
    return !this.#restored.has(id) && this.producers.get(id)?.subscription === undefined;
  }

  async #visitEvents(
    records: Records,
    logId: number,
    span: Span,
    visit: (event: ProducedEvent, record: ArchivedRecord) => void,
  ): Promise<void> {
    const onDamage = (): void => {
      this.isIntact = false;
    };
    for await (const batch of readSpan(records, logId, span, onDamage))
      for (const record of batch) {
        const event = decodeProducedEvent(record.body);
        if (event === undefined) continue;
        if (!this.producers.has(event.producer)) this.producers.set(event.producer, event.identify());
        visit(event, record);
      }
  }

  /** The snapshots' highest offset would hide an event in flight, so it never raises the offset that the records give. */
  describe(id: string, inSnapshots: bigint | undefined): Producer {
    if (inSnapshots !== undefined && this.#ledger.listUnsettled(id).length > 0)
      this.#ledger.addEarlier({ subscription: id, partition: 0, offset: inSnapshots });
    const afterSnapshots = inSnapshots === undefined || this.#restored.has(id) ? undefined : inSnapshots + 1n;
    const offset = least(afterSnapshots, this.#ledger.findOffsets(id)[0]?.offset);
    return { ...this.producers.get(id), id, ...omitUndefined({ offset }) };
  }
}
