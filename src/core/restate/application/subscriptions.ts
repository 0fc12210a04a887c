import { z } from 'zod';
import { type Frozen, positionSchema } from '../../codec/common.ts';
import { shellText } from '../../commandLine.ts';
import { grouped, largest, smallest } from '../../compare.ts';
import { listOf } from '../../text.ts';

/**
 * Kafka subscriptions after a cluster has gone back in time. Each partition of Restate drops every event whose
 * offset is not above the highest that it has received. An offset that is too low is therefore harmless, but
 * an event that is skipped once can never be delivered. Nor can the first events of a topic that was created again.
 */

const offsetsSchema = z.array(z.strictObject({ partition: z.number().int().min(0), offset: positionSchema }));
/** Offsets by the partitions of one topic. */
export type Offsets = Frozen<z.infer<typeof offsetsSchema>>;

export const subscriptionSchema = z.strictObject({
  id: z.string(),
  group: z.string(),
  topic: z.string(),
  /** Absent if the Kafka cluster is defined in the nodes' own configuration. */
  brokers: z.string().exactOptional(),
  /** The first event that the cluster may lack, for each partition of which an event is known. */
  offsets: offsetsSchema,
  /** The cluster has received no event since this moment. Absent if an earlier release paused the subscription. */
  pausedAt: z.number().exactOptional(),
});
export type Subscription = Frozen<z.infer<typeof subscriptionSchema>>;

export const pausedSubscriptionSchema = subscriptionSchema.extend({
  /**
   * - `rewound`: Kafka reports no offset beyond the wanted one.
   * - `ahead`: the group would skip events, or Restate would drop them.
   * - `unchecked`: `reason` says why neither is known.
   */
  position: z.enum(['rewound', 'ahead', 'unchecked']),
  reason: z.string().exactOptional(),
  /**
   * - `replaced`: the topic lacks events that the cluster has received, so rewinding does not help.
   * - `expired`: the topic no longer has some events that the cluster may lack.
   */
  topicState: z.enum(['replaced', 'expired']).exactOptional(),
  /** For a replaced topic: the admin API, and what it needs to create the subscription again. */
  recreate: z.strictObject({ admin: z.string(), source: z.string(), sink: z.string() }).exactOptional(),
  isResumed: z.boolean(),
});
export type PausedSubscription = Frozen<z.infer<typeof pausedSubscriptionSchema>>;

export interface KafkaEvent {
  readonly subscription: string;
  readonly partition: number;
  readonly offset: bigint;
}

/** An event is assumed to reach its log within this time of the events that follow it in Kafka. */
export const IN_FLIGHT_MS = 60_000;

interface Stream {
  /** The highest offset before the cut in each log. */
  readonly highest: Map<number, bigint>;
  /** The offsets of the events shortly before the cut, and the highest offset of the earlier ones. */
  readonly recent: Set<bigint>;
  settled?: bigint;
  firstLost?: bigint;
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
    const { offset } = event;
    const stream = this.#open(event);
    stream.highest.set(logId, largest(offset, stream.highest.get(logId) ?? offset));
    if (createdAt > this.#at - IN_FLIGHT_MS) stream.recent.add(offset);
    else stream.settled = largest(offset, stream.settled ?? offset);
  }

  addLost(logId: number, event: KafkaEvent): void {
    const { offset } = event;
    const stream = this.#open(event);
    const isDuplicate = offset <= (stream.highest.get(logId) ?? -1n);
    if (!isDuplicate) stream.firstLost = smallest(offset, stream.firstLost ?? offset);
  }

  findOffsets(subscription: string): Offsets {
    const found = [...(this.#streams.get(subscription) ?? [])].flatMap(([partition, stream]) =>
      listOf(findFirstGap(stream), stream.firstLost).map((offset) => ({ partition, offset })),
    );
    return lowestOffsets(found);
  }

  #open({ subscription, partition }: KafkaEvent): Stream {
    const streams = this.#streams.get(subscription) ?? new Map<number, Stream>();
    const stream = streams.get(partition) ?? { highest: new Map(), recent: new Set() };
    this.#streams.set(subscription, streams.set(partition, stream));
    return stream;
  }
}

/** A gap may be an event that was never archived. */
function findFirstGap({ recent, settled }: Stream): bigint | undefined {
  if (settled === undefined && recent.size === 0) return undefined;
  let offset = settled === undefined ? [...recent].reduce((a, b) => smallest(a, b)) : settled + 1n;
  while (recent.has(offset)) offset += 1n;
  return offset;
}

/** Keeps the lowest offset of each partition. */
export function lowestOffsets(offsets: Offsets): Offsets {
  return [...grouped(offsets, ({ partition }) => partition).values()]
    .map((own) => own.reduce((a, b) => (b.offset < a.offset ? b : a)))
    .sort((a, b) => a.partition - b.partition);
}

/** Names a subscription, and gives the commands that rewind its group with Kafka's own tool. */
export function describeRewind({ id, group, topic, brokers, offsets }: Subscription): string[] {
  const title = `  Subscription ${id}, topic ${topic}, consumer group ${group}:`;
  if (offsets.length === 0) return [`${title} no offset is known.`];
  const rows = offsets.map(({ partition, offset }) => `${topic},${partition},${offset}`);
  const reset = ['--group', group, '--reset-offsets', '--from-file', `${id}.csv`, '--execute'];
  return [
    title,
    `    printf '%s\\n' ${shellText(rows)} > ${shellText([`${id}.csv`])}`,
    `    kafka-consumer-groups.sh ${shellText(['--bootstrap-server', brokers ?? 'BROKER:9092', ...reset])}`,
  ];
}

/** `unreadable` if the deployments are in an encoding that hides the subscriptions. */
export type FoundSubscriptions = readonly Subscription[] | 'unreadable';

export function listKnownSubscriptions(found: FoundSubscriptions): readonly Subscription[] {
  return found === 'unreadable' ? [] : found;
}

export function listSubscriptionAssumptions(found: FoundSubscriptions): string[] {
  return listOf(
    found === 'unreadable' &&
      'The cluster has no Kafka subscription, or its consumer groups are already rewound to before this ' +
        'moment. The deployments are in an unknown encoding, in which subscriptions cannot be paused.',
  );
}

/** For a plan. */
export function describePlannedPause(subscriptions: readonly Subscription[]): string[] {
  if (subscriptions.length === 0) return [];
  return [
    'Kafka subscriptions stay paused until their consumer groups are rewound. You can do that now or later:',
    ...subscriptions.flatMap(describeRewind),
    'The result adds the offsets of partitions that had no recent event.',
  ];
}

export const RESUME_FLAG = '--resume-subscriptions';

export function describeSubscriptions(subscriptions: readonly PausedSubscription[]): string[] {
  const paused = subscriptions.filter(({ isResumed }) => !isResumed);
  return listOf(
    ...subscriptions
      .filter(({ isResumed }) => isResumed)
      .map(({ id, group }) => `Subscription ${id} (consumer group ${group}) resumes within ten seconds.`),
    paused.length > 0 && 'PAUSED: these Kafka subscriptions deliver no events until you resume them.',
    ...paused.flatMap(describePaused),
  );
}

function describePaused(subscription: PausedSubscription): string[] {
  const { id, group, position, reason, topicState } = subscription;
  if (position === 'rewound') return [`  Subscription ${id}: the consumer group ${group} is rewound.`];
  return topicState === 'replaced'
    ? describeRecreation(subscription)
    : [...describeRewind(subscription), `    # ${reason}`];
}

/** Restate remembers offsets by subscription, so a new one receives every event of the topic. */
function describeRecreation({ id, topic, reason, recreate }: PausedSubscription): string[] {
  const advice =
    `  Subscription ${id}, topic ${topic}: ${reason} Rewinding does not help. Replace the subscription with a new ` +
    'one that starts at the earliest offset, and give it any other options that the old one has. It delivers ' +
    'every event that the topic holds, even one that the cluster has already received.';
  if (recreate === undefined) return [advice];
  const { admin, source, sink } = recreate;
  const url = `${admin.replace(/\/$/, '')}/subscriptions`;
  const body = JSON.stringify({ source, sink, options: { 'auto.offset.reset': 'earliest' } });
  return [
    advice,
    `    curl ${shellText(['-f', url, '-H', 'content-type: application/json', '-d', body])}`,
    `    curl ${shellText(['-f', '-X', 'DELETE', `${url}/${id}`])}`,
  ];
}
