import { connect, isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import kafkajs, {
  type Cluster,
  type ISocketFactory,
  Kafka,
  type KafkaConfig,
  logLevel,
  type SASLOptions,
} from 'kafkajs';
import { omitUndefined } from '../../../core/compare.ts';
import { isPortError, messageOf, PortError } from '../../../core/errors.ts';
import { INPUT_LIMITS, toClause, tooLarge } from '../../../core/limits.ts';
import type { KafkaPartition, KafkaTopic } from '../../../core/restate/application/kafkaSearch.ts';
import { readSecretFile } from '../../../system/input.ts';
import { systemClock } from '../../../system/machine.ts';
import type { Clock } from '../../../system/ports.ts';
import { backOffMs, retry, type Schedule } from '../../../system/retry.ts';
import { explainFailure, OVERSIZED_REPLY, type Security } from './kafkaFailures.ts';
import { readPartition } from './kafkaRecords.ts';
import { formatToolConfig } from './kafkaToolConfig.ts';

/** Reads a topic and the offsets of a consumer group. It changes nothing, and does not join the group. */

/** The options that Restate passes to librdkafka. They may contain secrets. */
type Properties = Readonly<Record<string, string>>;

interface Group {
  /** In the form of `bootstrap.servers`. */
  readonly brokers: string;
  readonly group: string;
  readonly topic: string;
}

const TIMEOUT_MS = 5_000;
/** A group's coordinator usually moves within a few seconds. */
const RETRYING: Schedule = {
  forMs: 10_000,
  everyMs: (sleeps) => backOffMs({ firstMs: 100, mostMs: 1_000 }, sleeps),
};

/**
 * Calls `use` with the topic, and again after an error that Kafka calls retriable. Throws `PortError` if no broker gives
 * a complete answer.
 */
export async function useTopic<T>(
  group: Group,
  properties: Properties,
  use: (topic: KafkaTopic) => Promise<T> | T,
  clock: Clock = systemClock,
): Promise<T> {
  const subject = `Kafka at ${group.brokers}`;
  const security = await readSecurity(properties).catch((error: unknown) => {
    throw new PortError('unavailable', { subject, message: messageOf(error), isTransient: false });
  });
  const readsCommitted = properties['isolation.level'] !== 'read_uncommitted';
  // Each attempt has a new client, and so looks for the coordinator again.
  const fetchOnce = () =>
    connectOnce({ ...group, security, readsCommitted }, use).catch((error: unknown) => {
      // The library's errors are not kept as a cause, so that no part of a login can reach a log.
      throw new PortError('unavailable', { subject, ...explainFailure(error, security) });
    });
  return await retry(clock, RETRYING, fetchOnce, (error) => isPortError(error) && error.isTransient);
}

/** Returns the `--command-config` of Kafka's tools, which contains secrets, or `undefined` if the settings cannot be translated. */
export function describeForTools(properties: Properties): Promise<string | undefined> {
  return readSecurity(properties)
    .then(formatToolConfig)
    .catch(() => undefined);
}

interface Access extends Group {
  readonly security: Security;
  readonly readsCommitted: boolean;
}

async function connectOnce<T>(access: Access, use: (topic: KafkaTopic) => Promise<T> | T): Promise<T> {
  const { brokers, group, topic, security, readsCommitted } = access;
  const addresses = parseBrokers(brokers);
  // The library reports why it found no coordinator only in its debug log.
  let coordinatorError: unknown;
  const config: KafkaConfig = {
    ...security,
    clientId: 'vlog-dr',
    brokers: addresses,
    socketFactory: openSocket,
    connectionTimeout: TIMEOUT_MS,
    requestTimeout: TIMEOUT_MS,
    // The library moves to the next bootstrap server with each of its own retries.
    retry: { retries: addresses.length - 1, initialRetryTime: 10, maxRetryTime: 10 },
    logLevel: logLevel.DEBUG,
    logCreator: () => (entry) => {
      if (entry.log.error instanceof Error) coordinatorError = entry.log.error;
    },
  };
  const kafka = new Kafka(config);
  const [admin, cluster] = [kafka.admin(), openCluster(kafka, group)];
  try {
    await admin.connect();
    // The library would otherwise learn the brokers from the metadata of all topics, and fail on any of them.
    await admin.fetchTopicMetadata({ topics: [topic] });
    // Without the name of the topic, Kafka would silently leave it out if the account may not read it.
    const topics = await admin.fetchOffsets({ groupId: group, topics: [topic] });
    const partitions = topics.flatMap((one) => one.partitions);
    if (partitions.length === 0) throw new Error(`the reply lists no partition of the topic ${topic}`);
    // Kafka reports -1 for a partition without a committed offset.
    const invalid = partitions.find(({ offset }) => BigInt(offset) < -1n);
    if (invalid !== undefined) throw new Error(`the reply has the invalid offset ${invalid.offset}`);
    const ends = await admin.fetchTopicOffsets(topic);
    const committed = new Map(partitions.map(({ partition, offset }) => [partition, BigInt(offset)]));
    const held = ends.map(({ partition, low, high }): KafkaPartition => {
      const own = committed.get(partition);
      return { partition, first: BigInt(low), end: BigInt(high), committed: own === -1n ? undefined : own };
    });
    return await use({
      partitions: held.sort((a, b) => a.partition - b.partition),
      async *read(partition, from, to) {
        if (from >= to) return;
        if (!cluster.isConnected()) await cluster.connect();
        await cluster.addTargetTopic(topic);
        yield* readPartition({ cluster, topic, readsCommitted }, partition, { from, to });
      },
      findByTime: async (partition, at) => {
        // The lowest timestamps have special meanings.
        const found = await admin.fetchTopicOffsetsByTimestamp(topic, Math.max(0, at));
        const offset = found.find((one) => one.partition === partition)?.offset;
        if (offset === undefined) throw new Error(`the reply lacks partition ${partition}`);
        return BigInt(offset);
      },
    });
  } catch (error) {
    const hasNoCoordinator = messageOf(error) === 'Failed to find group coordinator';
    throw hasNoCoordinator ? (coordinatorError ?? error) : error;
  } finally {
    await Promise.all([admin.disconnect(), cluster.disconnect()]);
  }
}

/** The library passes its connections only to a consumer's assigner. This consumer is never started. */
function openCluster(kafka: Kafka, groupId: string): Cluster {
  const clusters: Cluster[] = [];
  kafka.consumer({
    groupId,
    allowAutoTopicCreation: false,
    partitionAssigners: [
      (given) => {
        clusters.push(given.cluster);
        return kafkajs.PartitionAssigners.roundRobin(given);
      },
    ],
  });
  const [cluster] = clusters;
  if (cluster === undefined) throw new Error('the Kafka client has no connections');
  return cluster;
}

/** The library splits an address at its first colon, so this replaces the colons within an IPv6 address. */
const COLON = '|';

const openSocket: ISocketFactory = ({ host: escaped, port, ssl, onConnect }) => {
  const host = escaped.replaceAll(COLON, ':');
  const socket = ssl
    ? connectTls({ host, port, servername: isIP(host) ? undefined : host, ...ssl }, onConnect)
    : connect({ host, port }, onConnect);
  return limitReplies(socket);
};

/**
 * Counts the bytes that have arrived since the last request. The length that a reply declares is not used, because
 * the alert of a broker that demands TLS would look like a large one.
 */
function limitReplies(socket: Socket): Socket {
  const limit = INPUT_LIMITS.kafkaReplyBytes;
  let [sent, received] = [0, 0];
  return socket.on('data', ({ length }) => {
    if (socket.bytesWritten !== sent) [sent, received] = [socket.bytesWritten, 0];
    received += length;
    if (received <= limit) return;
    const message = toClause(tooLarge(limit, 'The reply'));
    socket.destroy(Object.assign(new Error(message), { code: OVERSIZED_REPLY }));
  });
}

function parseBrokers(brokers: string): string[] {
  return brokers.split(',').flatMap((broker) => {
    const [, host, port = '9092'] = /^\s*(?:\w+:\/\/)?\[?(.+?)\]?(?::(\d+))?\s*$/.exec(broker) ?? [];
    return host === undefined ? [] : [`${host.replaceAll(':', COLON)}:${port}`];
  });
}

async function readSecurity(properties: Properties): Promise<Security> {
  const protocol = properties['security.protocol']?.toLowerCase() ?? 'plaintext';
  return omitUndefined({
    sasl: protocol.startsWith('sasl') ? readLogin(properties) : undefined,
    ssl: protocol.endsWith('ssl') ? readTlsOptions(properties) : undefined,
  });
}

function readLogin(properties: Properties): SASLOptions {
  const name = properties['sasl.mechanism'] ?? properties['sasl.mechanisms'] ?? 'GSSAPI';
  const mechanism = name.toLowerCase();
  if (mechanism !== 'plain' && mechanism !== 'scram-sha-256' && mechanism !== 'scram-sha-512')
    throw new Error(`vlog-dr does not support the SASL mechanism ${name}`);
  return {
    mechanism,
    username: properties['sasl.username'] ?? '',
    password: properties['sasl.password'] ?? '',
  };
}

function readPemFile(file: string): string {
  try {
    return readSecretFile(file);
  } catch (cause) {
    throw new Error(`cannot read ${file}: ${messageOf(cause)}`, { cause });
  }
}

/** A file that the properties name must have the same path on this machine as on the nodes. */
function readTlsOptions(properties: Properties): ConnectionOptions {
  const readPem = (name: string): string | undefined => {
    const file = properties[`ssl.${name}.location`];
    // With `probe`, librdkafka uses the certificates of the system.
    const hasFile = file !== undefined && file !== 'probe';
    return properties[`ssl.${name}.pem`] ?? (hasFile ? readPemFile(file) : undefined);
  };
  const skipsHostName = properties['ssl.endpoint.identification.algorithm'] === 'none';
  return omitUndefined({
    ca: readPem('ca'),
    cert: readPem('certificate'),
    key: readPem('key'),
    passphrase: properties['ssl.key.password'],
    rejectUnauthorized: properties['enable.ssl.certificate.verification'] !== 'false',
    checkServerIdentity: skipsHostName ? () => undefined : undefined,
  });
}
