import { ascending, largest, smallest } from '../../compare.ts';
import { listOf } from '../../text.ts';
import { type Fingerprint, formatReceived, type Received, toRun } from './receivedEvents.ts';
import { lowestOffsets, type Offsets, type Subscription } from './subscriptions.ts';

export interface KafkaEvent {
  readonly subscription: string;
  readonly partition: number;
  readonly offset: bigint;
  /** Absent for an event of the ingestion API. */
  readonly fingerprint?: Fingerprint;
}

/** An event is assumed to reach its log within this time of the events that follow it in Kafka. */
export const IN_FLIGHT_MS = 60_000;

/** The fingerprints are stored with the deployments, so a topic with many partitions keeps fewer of each. */
const KEPT = { ofTopic: 2_048, most: 128, fewest: 2 };

interface Stream {
  /** The highest offset before the cut in each log. */
  readonly highest: Map<number, bigint>;
  /** The offsets of the events shortly before the cut, and the highest offset of the earlier ones. */
  readonly recent: Set<bigint>;
  settled?: bigint;
  firstLost?: bigint;
  /** The records give no offset. */
  isInDoubt?: boolean;
  /** Those of all recent events, and of the last earlier ones. */
  readonly fingerprints: Map<bigint, Fingerprint>;
}

/**
 * Finds the first event that a cut lacks. One Kafka partition feeds many logs, so the cut may contain an event
 * and lack an earlier one. The records of each log must be added in order.
 */
export class OffsetLedger {
  readonly #at: number;
  readonly #streams = new Map<string, Map<number, Stream>>();

  constructor(at: number) {
    this.#at = at;
  }

  addRestored(logId: number, event: KafkaEvent, createdAt: number): void {
    const { offset, fingerprint } = event;
    const stream = this.#open(event);
    stream.highest.set(logId, largest(offset, stream.highest.get(logId) ?? offset));
    if (createdAt > this.#at - IN_FLIGHT_MS) stream.recent.add(offset);
    else stream.settled = largest(offset, stream.settled ?? offset);
    if (fingerprint !== undefined) stream.fingerprints.set(offset, fingerprint);
    if (stream.fingerprints.size > 2 * stream.recent.size + 8 * KEPT.most) forgetEarlier(stream);
  }

  addLost(logId: number, event: KafkaEvent): void {
    const { offset } = event;
    const stream = this.#open(event);
    const isDuplicate = offset <= (stream.highest.get(logId) ?? -1n);
    if (!isDuplicate) stream.firstLost = smallest(offset, stream.firstLost ?? offset);
  }

  /** Lists the partitions whose records do not reach back far enough to show an event that the first of them has overtaken. */
  listUnsettled(subscription: string): number[] {
    return this.#list(subscription).flatMap(([partition, { recent, settled }]) =>
      settled === undefined && recent.size > 0 ? partition : [],
    );
  }

  /** Adds the highest offset that the cluster had received before the records begin. */
  addEarlier(event: KafkaEvent): void {
    const stream = this.#open(event);
    if ([...stream.recent].every((offset) => offset > event.offset)) stream.settled ??= event.offset;
  }

  /**
   * For logs that were cut at different moments. Without an event from long before the cut, the lowest known one may have
   * overtaken others, or may be the first that the subscription has delivered. Only offset 0 leaves no such doubt.
   */
  doubtUnsettled(subscription: string): void {
    for (const [, stream] of this.#list(subscription))
      stream.isInDoubt = stream.settled === undefined && !stream.recent.has(0n) && stream.firstLost !== 0n;
  }

  /**
   * Adds the position at the cut. A subscription that was still paused then keeps the offsets and the
   * events that it has. `hasRecords` says that a partition without an event near the cut was idle.
   */
  describePause(subscription: Subscription, hasRecords: boolean): Subscription {
    return {
      ...(hasRecords && { received: formatReceived(this.findReceived(subscription.id)) }),
      ...subscription,
      offsets: lowestOffsets([...subscription.offsets, ...this.findOffsets(subscription.id)]),
    };
  }

  findOffsets(subscription: string): Offsets {
    return lowestOffsets(
      this.#list(subscription).flatMap(([partition, stream]) =>
        stream.isInDoubt
          ? []
          : listOf(findFirstGap(stream), stream.firstLost).map((offset) => ({ partition, offset })),
      ),
    );
  }

  findReceived(subscription: string): Map<number, Received> {
    const streams = new Map(this.#list(subscription));
    const kept = Math.min(KEPT.most, Math.max(KEPT.fewest, Math.floor(KEPT.ofTopic / streams.size)));
    const offsets = new Map(
      this.findOffsets(subscription).map(({ partition, offset }) => [partition, offset]),
    );
    const listed = [...streams].filter(([partition, { isInDoubt }]) => isInDoubt || offsets.has(partition));
    return new Map(
      listed
        .sort(([a], [b]) => a - b)
        .map(([partition, { fingerprints }]) => {
          const [all, wanted] = [sortByOffset(fingerprints.values()), offsets.get(partition) ?? 0n];
          const beforeGap = all.findLastIndex(({ offset }) => offset < wanted);
          const run =
            beforeGap >= 0 && beforeGap < all.length - kept ? toRun(all.slice(beforeGap)) : undefined;
          return [partition, { last: all.slice(-kept), run }];
        }),
    );
  }

  #list(subscription: string): [number, Stream][] {
    return [...(this.#streams.get(subscription) ?? [])];
  }

  #open({ subscription, partition }: KafkaEvent): Stream {
    const streams = this.#streams.get(subscription) ?? new Map<number, Stream>();
    const stream = streams.get(partition) ?? {
      highest: new Map(),
      recent: new Set(),
      fingerprints: new Map(),
    };
    this.#streams.set(subscription, streams.set(partition, stream));
    return stream;
  }
}

function sortByOffset(events: Iterable<Fingerprint>): Fingerprint[] {
  return [...events].sort((a, b) => ascending(a.offset, b.offset));
}

function forgetEarlier({ fingerprints, recent }: Stream): void {
  const earlier = sortByOffset(fingerprints.values()).filter(({ offset }) => !recent.has(offset));
  for (const { offset } of earlier.slice(0, -KEPT.most)) fingerprints.delete(offset);
}

/** A gap may be an event that was never archived. */
function findFirstGap({ recent, settled }: Stream): bigint | undefined {
  if (settled === undefined && recent.size === 0) return undefined;
  let offset = settled === undefined ? [...recent].reduce((a, b) => smallest(a, b)) : settled + 1n;
  while (recent.has(offset)) offset += 1n;
  return offset;
}
