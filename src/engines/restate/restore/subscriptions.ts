import { attempt, causeOf, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import type { KafkaState } from '../../../core/restate/application/kafkaPosition.ts';
import { judgePosition } from '../../../core/restate/application/kafkaPosition.ts';
import {
  lowestOffsets,
  type PausedSubscription,
  type Subscription,
} from '../../../core/restate/application/subscriptions.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { withSchemaVersion } from '../format/schemaRegister.ts';
import {
  listSubscriptions,
  type StoredSubscription,
  withoutPause,
  withPaused,
  withResumed,
} from '../format/subscriptions.ts';
import { patchRegister, RETRYING } from '../registers/patch.ts';
import { readNextOffsets } from './kafkaOffsets.ts';

/** Keeps the Kafka subscriptions of a restored or promoted cluster off until their groups are rewound. */

/** Returns the registers that the new cluster must receive instead. */
export function pauseSubscriptions(
  registers: RegisterSet,
  subscriptions: readonly Subscription[],
): RegisterSet {
  const register = registers.get(SCHEMA);
  if (register === undefined || subscriptions.length === 0) return registers;
  return new Map([...registers, [SCHEMA, { ...register, bytes: withPaused(register.bytes, subscriptions) }]]);
}

/** Lists the paused subscriptions, and compares their offsets with those in Kafka. Changes nothing. */
export async function inspectSubscriptions(context: RestateContext): Promise<PausedSubscription[]> {
  const register = await retry(context.clock, RETRYING, () => context.cluster.registers.get(SCHEMA));
  const stored = register === undefined ? [] : listSubscriptions(register.bytes);
  if (stored === undefined)
    throw new PortError('unavailable', {
      subject: 'restate subscriptions',
      message: 'they are in an unknown encoding, so vlog-dr cannot determine which of them are paused',
      isTransient: false,
      hint: 'Upgrade vlog-dr to a release that supports this version of Restate.',
    });
  return await Promise.all(stored.filter(({ isPaused }) => isPaused).map((one) => inspect(context, one)));
}

/** The partitions of a restored cluster may still be changing their leaders. */
const ASKING_LEADERS = { forMs: 10_000, everyMs: 500 };

async function inspect(context: RestateContext, stored: StoredSubscription): Promise<PausedSubscription> {
  const { subscription } = stored;
  const kafka = await askKafka(stored);
  const known = [...subscription.offsets, ...(typeof kafka === 'string' ? [] : kafka.first)];
  const partitions = known.map(({ partition }) => partition);
  const received = await attempt(() =>
    retry(context.clock, ASKING_LEADERS, () => readNextOffsets(context, subscription, partitions)),
  );
  const next = isPortError(received) ? [] : received;
  // The partitions that had no event near the cut continue after the last one that was received.
  const offsets = lowestOffsets([...subscription.offsets, ...next]);
  const verdict =
    typeof kafka === 'string'
      ? ({ position: 'unchecked', reason: kafka, offsets } as const)
      : judgePosition(offsets, next, kafka);
  const paused: PausedSubscription = { ...subscription, ...verdict, isResumed: false };
  if (paused.topicState === 'replaced') return await withRecreation(context, paused);
  if (!isPortError(received)) return paused;
  // The group may skip events of a Kafka partition whose offset is missing.
  return {
    ...paused,
    position: paused.position === 'ahead' ? 'ahead' : 'unchecked',
    reason: listOf(paused.reason, `The offsets may be incomplete: ${causeOf(received)}`).join(' '),
  };
}

async function withRecreation(
  { cluster }: RestateContext,
  paused: PausedSubscription,
): Promise<PausedSubscription> {
  const found = await ignorePortError(() => cluster.describeSubscription(paused.id));
  return found ? { ...paused, recreate: { ...found, source: withoutPause(found.source) } } : paused;
}

/** Returns the reason if the offsets cannot be read. */
async function askKafka({ subscription, properties }: StoredSubscription): Promise<KafkaState | string> {
  const { brokers } = subscription;
  const unchecked = 'The offsets of the group were not checked';
  if (brokers === undefined) return `${unchecked}, because only the nodes know the brokers.`;
  const { readKafkaState } = await import('../client/kafka.ts');
  const state = await attempt(() => readKafkaState({ ...subscription, brokers }, properties));
  return isPortError(state) ? `${unchecked}: ${causeOf(state)}` : state;
}

/** Resumes the chosen subscriptions, and returns all of them. Idempotent. */
export async function resumeSubscriptions(
  context: RestateContext,
  paused: readonly PausedSubscription[],
  isChosen: (subscription: PausedSubscription) => boolean,
): Promise<PausedSubscription[]> {
  const ids = paused.filter(isChosen).map(({ id }) => id);
  if (ids.length > 0)
    await patchRegister(context, SCHEMA, (bytes, version) =>
      withSchemaVersion(withResumed(bytes, ids), version),
    );
  return paused.map((one) => ({ ...one, isResumed: ids.includes(one.id) }));
}

/** Resumes the subscriptions whose groups Kafka shows to be rewound. The partitions must have leaders. */
export async function resumeRewound(context: RestateContext): Promise<PausedSubscription[]> {
  const paused = await inspectSubscriptions(context);
  return await resumeSubscriptions(context, paused, ({ position }) => position === 'rewound');
}
