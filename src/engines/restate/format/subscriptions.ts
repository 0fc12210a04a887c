import { parseResourceId } from '../../../core/restate/application/invocationId.ts';
import type { KafkaEvent, Offsets, Subscription } from '../../../core/restate/application/subscriptions.ts';
import type { Value } from '../../../core/restate/values.ts';
import { decodeCall } from './envelope.ts';
import { type Fields, listOf, recordIn } from './flexbuffers.ts';
import { decodeSchema, encodeSchema } from './schemaRegister.ts';

/**
 * The Kafka subscriptions in the register of the deployments. Restate cannot pause one, but it starts no
 * consumer for a Kafka cluster that does not exist. A paused subscription therefore has a prefix before its
 * cluster's name. It keeps its id, on which the deduplication depends, and is backed up like any other.
 */
const PAUSED = 'paused-by-vlog-dr.';
/** The option of a paused subscription that holds its offsets and the time of the pause, as in `0:8,1:15@1700000000000`. */
const OFFSETS = 'vlog-dr.offsets';

export interface StoredSubscription {
  readonly subscription: Subscription;
  readonly isPaused: boolean;
  /** The options of its consumer. They may contain secrets, so they are never stored or printed. */
  readonly properties: Readonly<Record<string, string>>;
}

/** Returns `undefined` if the register is in an encoding that this tool cannot read. */
export function listSubscriptions(register: Uint8Array): StoredSubscription[] | undefined {
  const schema = decodeSchema(register);
  if (schema === undefined) return undefined;
  return listOf(schema.subscriptions).map((entry) => {
    const { id, source, metadata } = recordIn(listOf(entry)[1]);
    const { cluster, topic } = recordIn(recordIn(source).Kafka);
    const definition = listOf(schema.kafka_clusters)
      .map(recordIn)
      .find(({ name }) => name === withoutPrefix(cluster));
    const options = { ...recordIn(definition?.properties), ...recordIn(metadata) };
    const brokers = options['bootstrap.servers'] ?? options['metadata.broker.list'];
    const [, pausedAt] = /@(\d+)$/.exec(String(options[OFFSETS])) ?? [];
    return {
      subscription: {
        id: String(id),
        group: String(options['group.id'] ?? id),
        topic: String(topic),
        ...(typeof brokers === 'string' && { brokers }),
        offsets: parseOffsets(options[OFFSETS]),
        ...(pausedAt !== undefined && { pausedAt: Number(pausedAt) }),
      },
      isPaused: String(cluster).startsWith(PAUSED),
      properties: Object.fromEntries(Object.entries(options).map(([name, value]) => [name, String(value)])),
    };
  });
}

/** Idempotent. */
export function withPaused(register: Uint8Array, subscriptions: readonly Subscription[]): Uint8Array {
  return rewrite(register, new Map(subscriptions.map((one) => [one.id, formatPause(one)])));
}

/** Idempotent. */
export function withResumed(register: Uint8Array, ids: readonly string[]): Uint8Array {
  return rewrite(register, new Map(ids.map((id) => [id, undefined])));
}

function formatPause({ offsets, pausedAt }: Subscription): string {
  const text = offsets.map(({ partition, offset }) => `${partition}:${offset}`).join();
  return pausedAt === undefined ? text : `${text}@${pausedAt}`;
}

/** A subscription with a value for `OFFSETS` is paused, and one without is resumed. */
function rewrite(register: Uint8Array, changes: ReadonlyMap<string, string | undefined>): Uint8Array {
  const schema = decodeSchema(register);
  if (schema === undefined) throw new RangeError('the subscriptions are in an unknown encoding');
  const subscriptions = listOf(schema.subscriptions).map((entry): Value => {
    const [id = null, subscription] = listOf(entry);
    return changes.has(String(id)) ? [id, change(recordIn(subscription), changes.get(String(id)))] : entry;
  });
  return encodeSchema({ ...schema, subscriptions });
}

function change(subscription: Fields, text: string | undefined): Fields {
  const kafka = recordIn(recordIn(subscription.source).Kafka);
  const { [OFFSETS]: _, ...metadata } = recordIn(subscription.metadata);
  return {
    ...subscription,
    source: {
      Kafka: { ...kafka, cluster: `${text === undefined ? '' : PAUSED}${withoutPrefix(kafka.cluster)}` },
    },
    metadata: text === undefined ? metadata : { ...metadata, [OFFSETS]: text },
  };
}

/** Turns the source of a paused subscription, as the admin API shows it, into the original one. */
export function withoutPause(source: string): string {
  return source.replace(`//${PAUSED}`, '//');
}

function withoutPrefix(cluster: Value | undefined): string {
  const name = String(cluster);
  return name.startsWith(PAUSED) ? name.slice(PAUSED.length) : name;
}

function parseOffsets(text: Value | undefined): Offsets {
  return [...String(text ?? '').matchAll(/(\d+):(\d+)/g)].map(([, partition, offset = '']) => ({
    partition: Number(partition),
    offset: BigInt(offset),
  }));
}

const OFFSET_HEADER = 'kafka.offset';

/** Returns `undefined` unless the record is a call that a subscription has made. */
export function decodeKafkaEvent(body: Uint8Array): KafkaEvent | undefined {
  if (!Buffer.from(body.buffer, body.byteOffset, body.byteLength).includes(OFFSET_HEADER)) return undefined;
  const call = recordIn(decodeCall(body));
  // A client or a handler can send the same headers, but cannot choose the source of its call.
  const subscription = recordIn(call.source).Subscription;
  const headers = listOf(call.headers).map(recordIn);
  const [partition, offset] = ['kafka.partition', OFFSET_HEADER].map((wanted) =>
    String(headers.find(({ name }) => name === wanted)?.value),
  );
  if (typeof subscription !== 'string' || !/^\d+ \d+$/.test(`${partition} ${offset}`)) return undefined;
  return { subscription, partition: Number(partition), offset: BigInt(offset ?? '') };
}

/**
 * The id under which Restate deduplicates one Kafka partition. It is the XXH3-128 of the subscription, the
 * group, the topic and the partition, in the bytes that Rust feeds to a hasher on a little-endian machine.
 */
export async function computeProducerId(
  { id, group, topic }: Subscription,
  partition: number,
): Promise<bigint> {
  const { xxhash128 } = await import('hash-wasm');
  const [separator, number] = [Buffer.alloc(4), Buffer.alloc(4)];
  number.writeInt32LE(partition);
  const texts = [group, topic].flatMap((text) => [Buffer.from(text), Uint8Array.of(0xff), separator]);
  return BigInt(`0x${await xxhash128(Buffer.concat([parseResourceId(id), separator, ...texts, number]))}`);
}
