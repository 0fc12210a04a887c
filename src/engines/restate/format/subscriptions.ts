import { omitUndefined } from '../../../core/compare.ts';
import { parseResourceId } from '../../../core/restate/application/invocationId.ts';
import type { KafkaEvent } from '../../../core/restate/application/offsetLedger.ts';
import { hashContent } from '../../../core/restate/application/receivedEvents.ts';
import type {
  Offsets,
  PausedSubscription,
  Subscription,
} from '../../../core/restate/application/subscriptions.ts';
import type { Value } from '../../../core/restate/values.ts';
import { decodeCall } from './envelope.ts';
import { type Fields, listOf, parseExactJson, recordIn } from './flexbuffers.ts';
import { decodeSchema, encodeSchema } from './schemaRegister.ts';

/**
 * The Kafka subscriptions in the register of the deployments. Restate cannot pause one, but it starts no
 * consumer for a Kafka cluster that does not exist. A paused subscription therefore has a prefix before its
 * cluster's name. It keeps its id, on which the deduplication depends, and is backed up like any other.
 */
const PAUSED = 'paused-by-vlog-dr.';
/** The option of a paused subscription that holds its offsets and the time of the pause, as in `0:8,1:15@1700000000000`. */
const OFFSETS = 'vlog-dr.offsets';
/** The option that holds its last received events. */
const RECEIVED = 'vlog-dr.received';
export const FROM_EARLIEST = { 'auto.offset.reset': 'earliest' } as const;

export interface StoredSubscription {
  readonly subscription: Subscription;
  readonly isPaused: boolean;
  /** The options of its consumer. They may contain secrets, so they are never stored or printed. */
  readonly properties: Readonly<Record<string, string>>;
  /** Those of them that it does not take from its Kafka cluster. */
  readonly options: Readonly<Record<string, string>>;
  /** False only if its handler is known to belong to an object or a workflow. Some encodings hide that. */
  readonly callsService: boolean;
}

/** Returns `undefined` if the register is in an encoding that this tool cannot read. */
export function listSubscriptions(register: Uint8Array): StoredSubscription[] | undefined {
  const schema = decodeSchema(register);
  if (schema === undefined) return undefined;
  return listOf(schema.subscriptions).map((entry) => {
    const { id, source, sink, metadata } = recordIn(listOf(entry)[1]);
    const { cluster, topic } = recordIn(recordIn(source).Kafka);
    const definition = listOf(schema.kafka_clusters)
      .map(recordIn)
      .find(({ name }) => name === withoutPrefix(cluster));
    const { [OFFSETS]: offsets = '', [RECEIVED]: received, ...options } = toTexts(metadata);
    const properties = { ...toTexts(definition?.properties), ...options };
    const brokers = properties['bootstrap.servers'] ?? properties['metadata.broker.list'];
    const [, pausedAt] = /@(\d+)$/.exec(offsets) ?? [];
    const target = recordIn(recordIn(recordIn(sink).Invocation).event_invocation_target_template);
    return {
      subscription: {
        id: String(id),
        group: properties['group.id'] ?? String(id),
        topic: String(topic),
        offsets: parseOffsets(offsets),
        ...omitUndefined({ brokers, received }),
        ...(pausedAt !== undefined && { pausedAt: Number(pausedAt) }),
      },
      isPaused: String(cluster).startsWith(PAUSED),
      properties,
      options,
      callsService: target.VirtualObject === undefined && target.Workflow === undefined,
    };
  });
}

/** Whether the subscription is paused, and only the partitions know from where it must continue. */
export function lacksPosition({ isPaused, subscription }: StoredSubscription): boolean {
  const { offsets, pausedAt, received } = subscription;
  return isPaused && offsets.length === 0 && pausedAt === undefined && received === undefined;
}

function toTexts(fields: Value | undefined): Record<string, string> {
  return Object.fromEntries(Object.entries(recordIn(fields)).map(([name, value]) => [name, String(value)]));
}

/** Idempotent. */
export function withPaused(register: Uint8Array, subscriptions: readonly Subscription[]): Uint8Array {
  return rewrite(register, subscriptions, ({ offsets, pausedAt, received }) => {
    const text = offsets.map(({ partition, offset }) => `${partition}:${offset}`).join();
    const pause = pausedAt === undefined ? text : `${text}@${pausedAt}`;
    return { prefix: PAUSED, options: omitUndefined({ [OFFSETS]: pause, [RECEIVED]: received }) };
  });
}

type Resumed = Pick<PausedSubscription, 'id' | 'newId' | 'resetsToEarliest'>;

/** Idempotent. */
export function withResumed(register: Uint8Array, subscriptions: readonly Resumed[]): Uint8Array {
  return rewrite(register, subscriptions, ({ newId, resetsToEarliest }) => ({
    prefix: '',
    newId,
    options: resetsToEarliest ? FROM_EARLIEST : {},
  }));
}

interface Change {
  /** Stands before the name of the Kafka cluster. */
  readonly prefix: string;
  readonly newId?: string | undefined;
  /** They replace the options of an earlier pause. */
  readonly options: Fields;
}

function rewrite<T extends { readonly id: string }>(
  register: Uint8Array,
  changed: readonly T[],
  describe: (one: T) => Change,
): Uint8Array {
  const schema = decodeSchema(register);
  if (schema === undefined) throw new RangeError('the subscriptions are in an unknown encoding');
  const subscriptions = listOf(schema.subscriptions).map((entry): Value => {
    const found = changed.find(({ id }) => id === String(listOf(entry)[0]));
    if (found === undefined) return entry;
    const { prefix, newId: id = found.id, options } = describe(found);
    const subscription = recordIn(listOf(entry)[1]);
    const kafka = recordIn(recordIn(subscription.source).Kafka);
    const { [OFFSETS]: _offsets, [RECEIVED]: _received, ...metadata } = recordIn(subscription.metadata);
    const source = { Kafka: { ...kafka, cluster: `${prefix}${withoutPrefix(kafka.cluster)}` } };
    return [id, { ...subscription, id, source, metadata: { ...metadata, ...options } }];
  });
  return encodeSchema({ ...schema, subscriptions });
}

/** Turns the source of a paused subscription, as the admin API shows it, into the original one. */
export function withoutPause(source: string): string {
  return source.replace(`//${PAUSED}`, '//');
}

function withoutPrefix(cluster: Value | undefined): string {
  const name = String(cluster);
  return name.startsWith(PAUSED) ? name.slice(PAUSED.length) : name;
}

function parseOffsets(text: string): Offsets {
  return [...text.matchAll(/(\d+):(\d+)/g)].map(([, partition, offset = '']) => ({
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
  const event = toEvent(call.headers, call.argument);
  return typeof subscription === 'string' && event ? { subscription, ...event } : undefined;
}

type HeaderEvent = Omit<Required<KafkaEvent>, 'subscription'>;

/** Decodes the first entry in the journal of an invocation that a subscription has made, as Restate's SQL returns it. */
export function decodeJournalEvent(json: string): HeaderEvent | undefined {
  const { headers, payload } = recordIn(recordIn(recordIn(parseExactJson(json)).Command).Input);
  return toEvent(headers, payload);
}

function toEvent(headers: Value | undefined, payload: Value | undefined): HeaderEvent | undefined {
  const texts = new Map(
    listOf(headers)
      .map(recordIn)
      .map(({ name, value }) => [name, String(value)]),
  );
  const [partition, text = ''] = [texts.get('kafka.partition'), texts.get(OFFSET_HEADER)];
  if (!/^\d+ \d+$/.test(`${partition} ${text}`)) return undefined;
  const offset = BigInt(text);
  const value = payload instanceof Uint8Array ? payload : Uint8Array.from(listOf(payload), Number);
  const content = hashContent(Buffer.from(texts.get('kafka.key') ?? '', 'base64url'), value);
  const fingerprint = { offset, at: Number(texts.get('kafka.timestamp') ?? -1), content };
  return { partition: Number(partition), offset, fingerprint };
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
