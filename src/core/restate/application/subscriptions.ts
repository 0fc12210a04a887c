import { z } from 'zod';
import { type Frozen, positionSchema } from '../../codec/common.ts';
import { shellText } from '../../commandLine.ts';
import { grouped } from '../../compare.ts';
import { listOf } from '../../text.ts';

/**
 * Kafka subscriptions after a cluster has gone back in time. Each partition of Restate drops every event whose
 * offset is not above the highest that it has received. An offset that is too low is therefore harmless, as long as the
 * subscription has begun by then, but an event that is skipped once can never be delivered. Restate keeps those offsets
 * under the id of the subscription, so a topic with other offsets needs a new id.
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
  /** The cluster has received no event since this moment. Absent if a rebuild or an earlier release paused the subscription. */
  pausedAt: z.number().exactOptional(),
  /**
   * The last received events, in the form of `formatReceived`. Absent if no record was read. For a partition that is
   * listed here but has no offset, the records do not show the first event that the cluster lacks.
   */
  received: z.string().exactOptional(),
});
export type Subscription = Frozen<z.infer<typeof subscriptionSchema>>;

/**
 * A partition of the topic is the log from which the cluster has received its events, a log with the same events
 * at other offsets, or a log with none of them.
 */
const identitySchema = z.enum(['same', 'moved', 'other', 'unknown']);
export type Identity = z.infer<typeof identitySchema>;

export const pausedSubscriptionSchema = subscriptionSchema.omit({ received: true }).extend({
  /**
   * - `rewound`: from the group's offsets, the cluster gets every event that it lacks, once.
   * - `ahead`: events would be skipped or repeated, or have expired.
   * - `unchecked`: `reason` says why neither is known.
   */
  position: z.enum(['rewound', 'ahead', 'unchecked']),
  reason: z.string().exactOptional(),
  /**
   * - `unknown`: the position in some partition is unknown.
   * - `moved`: the topic has the received events at other offsets.
   * - `replaced`: the topic has lost the received events.
   * - `expired`: the topic no longer has some events that the cluster may lack.
   */
  topicState: z.enum(['unknown', 'moved', 'replaced', 'expired']).exactOptional(),
  partitions: z.array(z.strictObject({ partition: z.number(), identity: identitySchema })).exactOptional(),
  /** Resuming gives the subscription a new id, which is then in `newId`. */
  getsNewId: z.literal(true).exactOptional(),
  newId: z.string().exactOptional(),
  /** Resuming sets `auto.offset.reset`, because a consumer without an offset would begin at the end of its partition. */
  resetsToEarliest: z.literal(true).exactOptional(),
  /** The file with the TLS and SASL settings for Kafka's tools, or null if the operator must supply it. */
  commandConfig: z.string().nullable().exactOptional(),
  /** For a replaced topic: the admin API, and what it needs to create the subscription again. */
  recreate: z
    .strictObject({
      admin: z.string(),
      source: z.string(),
      sink: z.string(),
      options: z.record(z.string(), z.string()).exactOptional(),
    })
    .exactOptional(),
  isResumed: z.boolean(),
});
export type PausedSubscription = Frozen<z.infer<typeof pausedSubscriptionSchema>>;

/** Without a position, a subscription resumes from the lowest offset that the partitions report. */
export function withoutPosition({ received: _received, pausedAt: _at, ...kept }: Subscription): Subscription {
  return { ...kept, offsets: [] };
}

/** Keeps the lowest offset of each partition. */
export function lowestOffsets(offsets: Offsets): Offsets {
  return [...grouped(offsets, ({ partition }) => partition).values()]
    .map((own) => own.reduce((a, b) => (b.offset < a.offset ? b : a)))
    .sort((a, b) => a.partition - b.partition);
}

/** The commands that set a group's offsets with Kafka's own tool. */
function describeRewind({ id, group, topic, brokers, offsets, commandConfig }: PausedSubscription): string[] {
  if (offsets.length === 0) return ['    # No offset is known.'];
  const rows = offsets.map(({ partition, offset }) => `${topic},${partition},${offset}`);
  const reset = ['--group', group, '--reset-offsets', '--from-file', `${id}.csv`, '--execute'];
  const words = listOf(
    'kafka-consumer-groups.sh --bootstrap-server',
    brokers === undefined ? `"\${KAFKA_BROKERS:?set it to the brokers}"` : shellText([brokers]),
    commandConfig === null &&
      `--command-config "\${KAFKA_CONFIG:?set it to the properties file of your Kafka tools}"`,
    typeof commandConfig === 'string' && shellText(['--command-config', commandConfig]),
    shellText(reset),
  );
  return [`    printf '%s\\n' ${shellText(rows)} > ${shellText([`${id}.csv`])}`, `    ${words.join(' ')}`];
}

function describeSubscription({ id, topic, group }: Subscription): string {
  return `  Subscription ${id}, topic ${topic}, consumer group ${group}`;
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

/** For a plan. It gives no offsets, because they fit only the original topic. */
export function describePlannedPause(subscriptions: readonly Subscription[]): string[] {
  if (subscriptions.length === 0) return [];
  return [
    'These Kafka subscriptions are paused. The result compares their topics with the received events, and says how to resume them:',
    ...subscriptions.map(describeSubscription),
  ];
}

export const RESUME_FLAG = '--resume-subscriptions';

export function describeSubscriptions(subscriptions: readonly PausedSubscription[]): string[] {
  const paused = subscriptions.filter(({ isResumed }) => !isResumed);
  return listOf(
    ...subscriptions.filter(({ isResumed }) => isResumed).map(describeResumed),
    paused.length > 0 && 'PAUSED: these Kafka subscriptions deliver no events until you resume them.',
    ...paused.flatMap(describePaused),
  );
}

function describeResumed({ id, group, newId, resetsToEarliest }: PausedSubscription): string {
  return listOf(
    `Subscription ${id} (consumer group ${group}) resumes within ten seconds.`,
    newId !== undefined &&
      `Its id is now ${newId}, because Restate remembers the old topic's offsets under the old id.`,
    resetsToEarliest &&
      'Its `auto.offset.reset` is `earliest`, because the group lacks an offset for some partition.',
  ).join(' ');
}

function describePaused(subscription: PausedSubscription): string[] {
  const { position, reason, recreate } = subscription;
  const title = describeSubscription(subscription);
  if (position !== 'rewound') return [`${title}:`, ...describeRewind(subscription), `    # ${reason}`];
  const ready = listOf(`${title}: the group has the right offsets.`, reason).join(' ');
  if (recreate === undefined) return [ready];
  const { admin, ...body } = recreate;
  const url = `${admin.replace(/\/$/, '')}/subscriptions`;
  const own = `${url}/${subscription.id}`;
  const curl = (...args: string[]): string => `curl ${shellText(['-fsS', ...args])}`;
  // The first request fails once the subscription was resumed, so that no second one is created.
  const requests = [
    curl('-o', '/dev/null', own),
    curl(url, '-H', 'content-type: application/json', '-d', JSON.stringify(body)),
    curl('-X', 'DELETE', own),
  ];
  return [
    `${ready} Resume the subscription, or replace it through the admin API:`,
    `    ${requests.join(' && ')}`,
  ];
}
