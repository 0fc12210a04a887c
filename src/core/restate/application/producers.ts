import { z } from 'zod';
import { type Frozen, positionSchema } from '../../codec/common.ts';
import { formatTime } from '../../moment.ts';
import { listOf, plural, truncateLines } from '../../text.ts';
import { printable } from '../text.ts';

/**
 * A producer numbers the events that it sends to Restate, and each partition drops every event whose offset is
 * not above the highest that it has received from that producer. If a cluster goes back in time and the
 * producer continues at its own offset, the events in between can never be delivered. A client of the
 * ingestion API is registered nowhere, so only this deduplication data reveals it, and vlog-dr cannot pause it.
 */
export const producerSchema = z.strictObject({
  /** The hash under which Restate deduplicates the events. The other names come from one of the events. */
  id: z.string(),
  /** Restate records it only with `experimental-enable-invocation-source-ingestion`. */
  name: z.string().exactOptional(),
  /** Present if the producer is one of Restate's own Kafka subscriptions. */
  subscription: z.string().exactOptional(),
  topic: z.string().exactOptional(),
  partition: z.string().exactOptional(),
  /** The service and the handler. */
  target: z.string().exactOptional(),
  /** The first event that the cluster may lack. Absent if it is unknown. */
  offset: positionSchema.exactOptional(),
});
export type Producer = Frozen<z.infer<typeof producerSchema>>;

export interface ProducedEvent {
  readonly producer: string;
  readonly offset: bigint;
  /** Decodes the whole record, so call it only once for each producer. */
  identify(): Producer;
}

/** Stands for the producers that an incomplete search may have missed. */
const UNKNOWN_PRODUCER: Producer = { id: 'unknown' };

export interface FoundProducers {
  readonly producers: readonly Producer[];
  /** False if some of the deduplication data could not be read. */
  readonly isComplete: boolean;
  readonly hasIngestionApi?: boolean;
}

export const NO_PRODUCERS: FoundProducers = { producers: [], isComplete: true };

export const PRODUCERS_WOULD_SKIP =
  'Stop the listed producers before you apply this plan. If one reconnects at its own offset, ' +
  'Restate permanently drops the earlier events that the cluster lacks.';

/** An incomplete search does not show that there is no other producer. A long list is cut at its end. */
export function listProducersToRewind({ producers, isComplete }: FoundProducers): readonly Producer[] {
  return isComplete ? producers : [UNKNOWN_PRODUCER, ...producers];
}

export function listProducerAssumptions(
  { hasIngestionApi }: FoundProducers,
  searched: 'backed-up' | 'surviving' = 'backed-up',
): string[] {
  return listOf(
    hasIngestionApi === true &&
      `No client of the ingestion API sent its first event after the last ${searched} record. ` +
        'Such a client cannot be found, so stop it, and rewind it to its beginning.',
  );
}

/** `at` is the moment to which the cluster goes back, if it is known. */
export function describeProducers(
  producers: readonly Producer[] | undefined,
  at: number | undefined,
): string[] {
  if (producers === undefined || producers.length === 0) return [];
  const early = `a minute before ${at === undefined ? 'the loss' : formatTime(at)}`;
  const lines = producers.map(({ id, name = id, subscription, topic, partition, target, offset }) => {
    if (id === UNKNOWN_PRODUCER.id)
      return `  Any unlisted client of the ingestion API, because the search was incomplete: its offset of ${early}`;
    const facts = listOf(
      subscription === undefined ? `Producer ${printable(name)}` : `Subscription ${subscription}`,
      topic !== undefined && `topic ${printable(topic)}`,
      partition !== undefined && `partition ${printable(partition)}`,
      target !== undefined && `to ${printable(target)}`,
    );
    return `  ${facts.join(', ')}: ${offset === undefined ? `its offset of ${early}` : `offset ${offset}`}`;
  });
  return [
    'REWIND these producers before they reconnect. An earlier offset is harmless:',
    ...truncateLines(lines),
  ];
}

/** Sums up what a recovery that rewinds the cluster means for the sources of its events. */
export function describeSourceEffects({
  producers = [],
  subscriptions = [],
}: {
  readonly producers?: readonly unknown[] | undefined;
  readonly subscriptions?: readonly unknown[] | undefined;
}): string[] {
  return listOf(
    subscriptions.length > 0 && `The plan pauses ${plural(subscriptions.length, 'Kafka subscription')}.`,
    producers.length > 0 && 'The listed producers must be rewound, or their lost events never arrive.',
  );
}
