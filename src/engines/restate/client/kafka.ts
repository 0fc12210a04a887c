import { connect } from 'node:net';
import { isPortError, messageOf, PortError } from '../../../core/errors.ts';
import type { Offsets } from '../../../core/restate/application/subscriptions.ts';
import { ByteReader } from '../format/bilrost.ts';

/**
 * Reads the offsets that a consumer group has committed, from brokers that need neither TLS nor credentials.
 * It sends two read-only requests of Kafka's protocol, and does not join the group.
 */

const FIND_COORDINATOR = { key: 10, version: 1 };
const OFFSET_FETCH = { key: 9, version: 3 };
const UNKNOWN_PARTITION = 3;
/** The request must name the partitions. A broker reports no offset for those that do not exist. */
const PARTITIONS = 4_096;
const TIMEOUT_MS = 5_000;
const MAX_REPLY_BYTES = 16 * 1024 * 1024;

interface Group {
  /** In the form of `bootstrap.servers`. */
  readonly brokers: string;
  readonly group: string;
  readonly topic: string;
}

/** Throws `PortError` if no broker gives a complete answer. */
export async function readCommittedOffsets({ brokers, group, topic }: Group): Promise<Offsets> {
  let failure = unavailable(brokers, 'it names no broker');
  for (const broker of brokers.split(',')) {
    const [, host, port = '9092'] = /^\s*(?:\w+:\/\/)?\[?(.+?)\]?(?::(\d+))?\s*$/.exec(broker) ?? [];
    if (host === undefined) continue;
    try {
      return await fetchOffsets(await findCoordinator({ host, port: Number(port) }, group), group, topic);
    } catch (error) {
      if (!isPortError(error) && !(error instanceof RangeError)) throw error;
      failure = isPortError(error) ? error : unavailable(broker, messageOf(error));
    }
  }
  throw failure;
}

interface Broker {
  readonly host: string;
  readonly port: number;
}

async function findCoordinator(broker: Broker, group: string): Promise<Broker> {
  const reply = await call(broker, FIND_COORDINATOR, [text(group), Buffer.alloc(1)]);
  assertNoError(broker, reply.take(2).readInt16BE());
  readText(reply);
  reply.take(4);
  return { host: readText(reply), port: reply.take(4).readInt32BE() };
}

async function fetchOffsets(broker: Broker, group: string, topic: string): Promise<Offsets> {
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => int32(partition));
  const request = [text(group), int32(1), text(topic), int32(PARTITIONS), ...partitions];
  const reply = await call(broker, OFFSET_FETCH, request);
  const offsets: Offsets[number][] = [];
  for (let topics = reply.take(4).readInt32BE(); topics > 0; topics -= 1) {
    readText(reply);
    for (let left = reply.take(4).readInt32BE(); left > 0; left -= 1) {
      const [partition, offset] = [reply.take(4).readInt32BE(), reply.take(8).readBigInt64BE()];
      readText(reply);
      const code = reply.take(2).readInt16BE();
      if (code !== UNKNOWN_PARTITION) assertNoError(broker, code);
      if (code === 0 && offset >= 0n) offsets.push({ partition, offset });
    }
  }
  assertNoError(broker, reply.take(2).readInt16BE());
  return offsets;
}

/** Returns the reply after its size, its correlation id and its throttle time. */
async function call(
  broker: Broker,
  { key, version }: typeof OFFSET_FETCH,
  fields: readonly Uint8Array[],
): Promise<ByteReader> {
  const request = Buffer.concat([int32(key * 0x1_0000 + version), int32(1), text('vlog-dr'), ...fields]);
  const socket = connect({ ...broker, signal: AbortSignal.timeout(TIMEOUT_MS) });
  try {
    socket.write(Buffer.concat([int32(request.length), request]));
    let received = Buffer.alloc(0);
    for await (const chunk of socket) {
      received = Buffer.concat([received, chunk]);
      const size = received.length < 4 ? MAX_REPLY_BYTES : received.readUInt32BE();
      if (size > MAX_REPLY_BYTES) throw new RangeError('the reply is not in Kafka’s plaintext protocol');
      if (received.length >= size + 4) return new ByteReader(received.subarray(12));
    }
    throw new RangeError('the broker closed the connection');
  } catch (error) {
    throw unavailable(`${broker.host}:${broker.port}`, messageOf(error));
  } finally {
    socket.destroy();
  }
}

function assertNoError({ host, port }: Broker, code: number): void {
  if (code !== 0) throw unavailable(`${host}:${port}`, `it answered with error code ${code}`);
}

function unavailable(broker: string, message: string): PortError {
  return new PortError('unavailable', { subject: `Kafka at ${broker}`, message });
}

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
}

function text(value: string): Buffer {
  return Buffer.concat([int32(Buffer.byteLength(value)).subarray(2), Buffer.from(value)]);
}

/** A negative length stands for null. */
function readText(reader: ByteReader): string {
  return reader.take(Math.max(0, reader.take(2).readInt16BE())).toString();
}
