import { largest } from '../../compare.ts';
import { listOf } from '../../text.ts';
import type { Offsets, PausedSubscription } from './subscriptions.ts';

/** Decides whether a paused subscription can continue without losing events. */

/** What Kafka reports about a topic and one consumer group. */
export interface KafkaState {
  /** Only the partitions for which the group has committed an offset. */
  readonly committed: Offsets;
  /** The oldest event that each partition still has, or its end if it has none. */
  readonly first: Offsets;
  /** The first event of each partition that is dated clearly after the pause, or else its end. */
  readonly afterPause: Offsets;
}

type Verdict = Pick<PausedSubscription, 'position' | 'reason' | 'topicState' | 'offsets'>;

/**
 * `wanted` has the first event that the cluster may lack, and `next` the one after the highest that it has
 * received. The result has the offsets to which the group must be rewound.
 */
export function judgePosition(wanted: Offsets, next: Offsets, kafka: KafkaState): Verdict {
  // The events that the cluster has received must all be in the topic, or have expired from it.
  const replaced = [...wanted, ...next].filter(
    ({ partition, offset }) => offset > (find(kafka.afterPause, partition) ?? 0n),
  );
  if (replaced.length > 0)
    return {
      position: 'ahead',
      topicState: 'replaced',
      offsets: wanted,
      reason:
        `The topic was replaced or has lost events: in partitions ${list(replaced)}, it ends before the events ` +
        'that the cluster has received, or has newer events at their offsets. Restate would drop those as duplicates.',
    };
  const offsets = wanted.map(({ partition, offset }) => ({
    partition,
    offset: largest(offset, find(kafka.first, partition) ?? 0n),
  }));
  const expired = wanted.filter(({ partition, offset }) => offset !== find(offsets, partition));
  const { position, reason } = judgeGroup(offsets, kafka);
  if (expired.length === 0) return { position, offsets, ...(reason !== undefined && { reason }) };
  const spans = expired.map(
    ({ partition, offset }) =>
      `${offset} to ${(find(offsets, partition) ?? 0n) - 1n} of partition ${partition}`,
  );
  return {
    position: 'ahead',
    topicState: 'expired',
    offsets,
    reason:
      `The topic no longer has these events, which the cluster may lack: ${spans.join(', ')}. ` +
      (reason ?? 'The group is rewound as far as possible.'),
  };
}

function judgeGroup(wanted: Offsets, { committed, first }: KafkaState): Pick<Verdict, 'position' | 'reason'> {
  // By default, a consumer starts at the end of the topic if its offset is missing, or is no longer in the topic.
  const ahead = wanted.filter(({ partition, offset }) => {
    const own = find(committed, partition);
    return own === undefined || own > offset || own < (find(first, partition) ?? 0n);
  });
  const unknown = committed.filter(
    ({ partition, offset }) => offset > 0n && find(wanted, partition) === undefined,
  );
  const reason = listOf(
    ahead.length > 0 && `The group would skip events of these partitions: ${list(ahead)}.`,
    unknown.length > 0 &&
      `The cluster knows no event of these partitions, from which the group has consumed: ${list(unknown)}. ` +
        'Reset them to the offset at which the subscription began.',
  ).join(' ');
  if (reason === '') return { position: 'rewound' };
  return { position: ahead.length > 0 ? 'ahead' : 'unchecked', reason };
}

function find(offsets: Offsets, partition: number): bigint | undefined {
  return offsets.find((one) => one.partition === partition)?.offset;
}

function list(offsets: Offsets): string {
  return [...new Set(offsets.map(({ partition }) => partition))].join(', ');
}
