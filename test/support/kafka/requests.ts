import { randomUUID } from 'node:crypto';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import Decoder from 'kafkajs/src/protocol/decoder.js';
import Encoder from 'kafkajs/src/protocol/encoder.js';
import type { Broker } from './broker.ts';

/** The broker's side of Kafka's protocol. See https://kafka.apache.org/protocol for the fields. */

export interface Connection {
  readonly broker: Broker;
  readonly port: number;
  /** The members of all the broker's groups, by their ID. */
  readonly members: Map<string, { readonly group: string; readonly socket: Socket }>;
  readonly socket: Socket;
  isLoggedIn: boolean;
}

interface Api {
  readonly key: number;
  readonly version: number;
  readonly handle?: (request: Decoder, connection: Connection) => Encoder | Promise<Encoder>;
  readonly precedesLogin?: boolean;
}

const ERROR = {
  none: 0,
  offsetOutOfRange: 1,
  unknownPartition: 3,
  unknownMember: 25,
  unsupportedMechanism: 33,
  illegalSaslState: 34,
  unsupportedVersion: 35,
  authenticationFailed: 58,
};
const API_VERSIONS = 18;
const NODE = 1;
const NO_THROTTLE = 0;
const LATEST = -1n;
const EARLIEST = -2n;

/**
 * Both clients choose the highest version on offer, so only that one is served. The offer starts at version 0
 * and includes Produce, because librdkafka would otherwise disable consumer groups and record batches.
 */
const APIS: readonly Api[] = [
  { key: 0, version: 3 },
  { key: 1, version: 11, handle: fetchRecords },
  { key: 2, version: 2, handle: listOffsets },
  { key: 3, version: 2, handle: describeTopics },
  { key: 8, version: 2, handle: commitOffsets },
  { key: 9, version: 3, handle: fetchOffsets },
  { key: 10, version: 1, handle: findCoordinator },
  { key: 11, version: 1, handle: joinGroup },
  { key: 12, version: 0, handle: heartbeat },
  { key: 13, version: 0, handle: leaveGroup },
  { key: 14, version: 0, handle: syncGroup },
  { key: 17, version: 1, handle: shakeHands, precedesLogin: true },
  { key: API_VERSIONS, version: 2 },
  { key: 36, version: 0, handle: authenticate, precedesLogin: true },
];

/** Takes a request without its size, and returns the reply with its size. Throws if it is not served. */
export async function answer(message: Buffer, connection: Connection): Promise<Buffer> {
  const request = new Decoder(message);
  const [key, version, correlation] = [request.readInt16(), request.readInt16(), request.readInt32()];
  request.readString(); // The client's ID.
  const api = APIS.find((one) => one.key === key);
  const isServed = api?.handle && api.version === version && (connection.isLoggedIn || api.precedesLogin);
  if (key !== API_VERSIONS && !isServed) throw new Error(`version ${version} of request ${key} is refused`);
  const body = key === API_VERSIONS ? listVersions(version, api) : await api.handle(request, connection);
  return new Encoder().writeBytes(new Encoder().writeInt32(correlation).writeEncoder(body).buffer).buffer;
}

function listVersions(version: number, own: Api): Encoder {
  const encode = (api: Api) => new Encoder().writeInt16(api.key).writeInt16(0).writeInt16(api.version);
  if (version > own.version) return encodeError(ERROR.unsupportedVersion).writeArray([encode(own)]);
  const reply = encodeError(ERROR.none).writeArray(APIS.map(encode));
  return version === 0 ? reply : reply.writeInt32(NO_THROTTLE);
}

function shakeHands(request: Decoder, { broker }: Connection): Encoder {
  if (broker.login === undefined) return encodeError(ERROR.illegalSaslState).writeArray([]);
  const isPlain = request.readString() === 'PLAIN';
  return encodeError(isPlain ? ERROR.none : ERROR.unsupportedMechanism).writeArray(['PLAIN']);
}

function authenticate(request: Decoder, connection: Connection): Encoder {
  const [, username, password] = request.readBytes().toString().split('\0');
  const { login } = connection.broker;
  connection.isLoggedIn = username === login.username && password === login.password;
  return encodeError(connection.isLoggedIn ? ERROR.none : ERROR.authenticationFailed)
    .writeString(connection.isLoggedIn ? null : 'Authentication failed: Invalid username or password')
    .writeBytes('');
}

function describeTopics(request: Decoder, { broker, port }: Connection): Encoder {
  const names = readNullableArray(request, () => request.readString()) ?? [...broker.topics.keys()];
  const topics = names.map((name) => {
    const partitions = (broker.topics.get(name) ?? []).map((_, index) =>
      encodeError(ERROR.none).writeInt32(index).writeInt32(NODE).writeArray([NODE]).writeArray([NODE]),
    );
    const code = broker.topics.has(name) ? ERROR.none : ERROR.unknownPartition;
    return encodeError(code).writeString(name).writeBoolean(false).writeArray(partitions);
  });
  return new Encoder()
    .writeArray([encodeNode(port).writeString(null)])
    .writeString('test-cluster')
    .writeInt32(NODE)
    .writeArray(topics);
}

function findCoordinator(_: Decoder, { port }: Connection): Encoder {
  return startReply().writeInt16(ERROR.none).writeString(null).writeEncoder(encodeNode(port));
}

function listOffsets(request: Decoder, { broker }: Connection): Encoder {
  request.readInt32(); // The replica.
  const isCommitted = request.readInt8() === 1;
  const wanted = readTopics(request, () => request.readInt64());
  const topics = encodeTopics(wanted, (topic, index, time) => {
    const partition = broker.topics.get(topic)?.[index];
    const encode = (offset = -1n, at = -1) =>
      encodeError(partition ? ERROR.none : ERROR.unknownPartition)
        .writeInt64(at)
        .writeInt64(offset);
    if (time === EARLIEST) return encode(partition?.first);
    if (time === LATEST) return encode(isCommitted ? partition?.stableEnd : partition?.end);
    const found = partition?.findByTime(Number(time), isCommitted);
    return encode(found?.offset, found?.at);
  });
  return startReply().writeArray(topics);
}

async function fetchRecords(request: Decoder, { broker, socket }: Connection): Promise<Encoder> {
  request.readInt32(); // The replica.
  const deadline = performance.now() + request.readInt32();
  const [minBytes, maxBytes] = [request.readInt32(), request.readInt32()];
  const isCommitted = request.readInt8() === 1;
  request.forward(8); // The session. The reply declines it with the ID 0.
  const wanted = readTopics(request, () => {
    request.readInt32(); // The leader's epoch.
    const from = request.readInt64();
    request.readInt64(); // A follower's first offset.
    return { from, limit: request.readInt32() };
  });
  // Tests change the topics without telling the broker, so a waiting fetch polls them.
  for (; ; await sleep(10)) {
    let size = 0;
    let hasError = false;
    const topics = encodeTopics(wanted, (topic, index, { from, limit }) => {
      const partition = broker.topics.get(topic)?.[index];
      if (partition === undefined || from < partition.first || from > partition.end) {
        hasError = true;
        const code = partition ? ERROR.offsetOutOfRange : ERROR.unknownPartition;
        return encodeFetched(code, [-1n, -1n, -1n], null, Buffer.alloc(0));
      }
      const room = Math.min(limit, maxBytes - size);
      const { records, aborted } = partition.read(from, isCommitted, room, size === 0);
      size += records.length;
      const list = aborted.map(({ producer, first }) => new Encoder().writeInt64(producer).writeInt64(first));
      const bounds = [partition.end, partition.stableEnd, partition.first];
      return encodeFetched(ERROR.none, bounds, isCommitted ? list : null, records);
    });
    if (hasError || size >= minBytes || performance.now() >= deadline || socket.destroyed)
      return startReply().writeInt16(ERROR.none).writeInt32(0).writeArray(topics);
  }
}

function encodeFetched(code: number, bounds: bigint[], aborted: Encoder[] | null, records: Buffer): Encoder {
  const reply = encodeError(code);
  for (const offset of bounds) reply.writeInt64(offset);
  return reply
    .writeArray(aborted ?? [], 'object', aborted?.length ?? -1)
    .writeInt32(-1) // No other replica is preferred.
    .writeBytes(records);
}

function fetchOffsets(request: Decoder, { broker }: Connection): Encoder {
  const offsets = broker.groups.get(request.readString()) ?? new Map<string, bigint>();
  const wanted = readTopics(request, () => undefined) ?? listCommitted(offsets);
  const topics = encodeTopics(wanted, (topic, index) =>
    new Encoder()
      .writeInt64(offsets.get(`${topic},${index}`) ?? -1n)
      .writeString('')
      .writeInt16(ERROR.none),
  );
  return startReply().writeArray(topics).writeInt16(ERROR.none);
}

function listCommitted(offsets: Map<string, bigint>): Topics<undefined> {
  const rows = [...offsets.keys()].map((key) => key.split(','));
  return [...new Set(rows.map(([topic]) => topic))].map((topic) => ({
    topic,
    partitions: rows.filter(([name]) => name === topic).map(([, index]) => [Number(index), undefined]),
  }));
}

/** Like Kafka, it accepts an offset outside the partition's range. */
function commitOffsets(request: Decoder, connection: Connection): Encoder {
  const { broker } = connection;
  const { group, generation, isMember } = readMember(request, connection);
  request.readInt64(); // The retention time.
  const isAllowed = isMember || (generation < 0 && !broker.hasMembers(group));
  const wanted = readTopics(request, () => ({ offset: request.readInt64(), metadata: request.readString() }));
  const topics = encodeTopics(wanted, (topic, index, { offset }) => {
    if (broker.topics.get(topic)?.[index] === undefined) return encodeError(ERROR.unknownPartition);
    if (!isAllowed) return encodeError(ERROR.unknownMember);
    broker.groups.set(group, (broker.groups.get(group) ?? new Map()).set(`${topic},${index}`, offset));
    return encodeError(ERROR.none);
  });
  return new Encoder().writeArray(topics);
}

/** There is no rebalance: each member sees only itself, and so takes all partitions of its topics. */
function joinGroup(request: Decoder, { members, socket }: Connection): Encoder {
  const group = request.readString();
  request.forward(8); // The session and rebalance timeouts.
  const id = request.readString() || randomUUID();
  request.readString(); // The type of protocol.
  const [[protocol, subscription]] = request.readArray(() => [request.readString(), request.readBytes()]);
  members.set(id, { group, socket });
  return encodeError(ERROR.none)
    .writeInt32(1) // The generation.
    .writeString(protocol)
    .writeString(id) // The leader.
    .writeString(id)
    .writeArray([new Encoder().writeString(id).writeBytes(subscription)]);
}

function syncGroup(request: Decoder, connection: Connection): Encoder {
  if (!readMember(request, connection).isMember) return encodeError(ERROR.unknownMember).writeBytes('');
  const [[, assignment]] = request.readArray(() => [request.readString(), request.readBytes()]);
  return encodeError(ERROR.none).writeBytes(assignment);
}

function heartbeat(request: Decoder, connection: Connection): Encoder {
  return encodeError(readMember(request, connection).isMember ? ERROR.none : ERROR.unknownMember);
}

function leaveGroup(request: Decoder, { members }: Connection): Encoder {
  request.readString(); // The group.
  return encodeError(members.delete(request.readString()) ? ERROR.none : ERROR.unknownMember);
}

function readMember(request: Decoder, { members }: Connection) {
  const [group, generation, id] = [request.readString(), request.readInt32(), request.readString()];
  return { group, generation, isMember: members.get(id)?.group === group };
}

/** The topics of a request, with the index and the other fields of each partition. */
type Topics<T> = { readonly topic: string; readonly partitions: [number, T][] }[];

function readTopics<T>(request: Decoder, readFields: () => T): Topics<T> | undefined {
  return readNullableArray(request, () => ({
    topic: request.readString(),
    partitions: request.readArray(() => [request.readInt32(), readFields()]),
  }));
}

function encodeTopics<T>(topics: Topics<T>, encode: (topic: string, index: number, fields: T) => Encoder) {
  return topics.map(({ topic, partitions }) => {
    const replies = partitions.map(([index, fields]) =>
      new Encoder().writeInt32(index).writeEncoder(encode(topic, index, fields)),
    );
    return new Encoder().writeString(topic).writeArray(replies);
  });
}

function readNullableArray<T>(request: Decoder, readItem: () => T): T[] | undefined {
  const length = request.readInt32();
  return length < 0 ? undefined : Array.from({ length }, readItem);
}

function startReply(): Encoder {
  return new Encoder().writeInt32(NO_THROTTLE);
}

function encodeError(code: number): Encoder {
  return new Encoder().writeInt16(code);
}

function encodeNode(port: number): Encoder {
  return new Encoder().writeInt32(NODE).writeString('127.0.0.1').writeInt32(port);
}
