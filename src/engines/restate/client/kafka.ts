import { readFile } from 'node:fs/promises';
import { connect, isIP } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { type ISocketFactory, Kafka, type KafkaConfig, logLevel, type SASLOptions } from 'kafkajs';
import { omitUndefined } from '../../../core/compare.ts';
import { isPortError, messageOf, PortError } from '../../../core/errors.ts';
import type { KafkaState } from '../../../core/restate/application/kafkaPosition.ts';
import type { Offsets } from '../../../core/restate/application/subscriptions.ts';
import { IN_FLIGHT_MS } from '../../../core/restate/application/subscriptions.ts';
import { systemClock } from '../../../system/machine.ts';
import type { Clock } from '../../../system/ports.ts';
import { backOffMs, retry, type Schedule } from '../../../system/retry.ts';
import { explainFailure, type Security } from './kafkaFailures.ts';

/** Reads the offsets of a topic and of a consumer group. It changes nothing, and does not join the group. */

/** The options that Restate passes to librdkafka. They may contain secrets. */
type Properties = Readonly<Record<string, string>>;

interface Group {
  /** In the form of `bootstrap.servers`. */
  readonly brokers: string;
  readonly group: string;
  readonly topic: string;
  readonly pausedAt?: number | undefined;
}

const TIMEOUT_MS = 5_000;
/** A group's coordinator usually moves within a few seconds. */
const RETRYING: Schedule = {
  forMs: 10_000,
  everyMs: (sleeps) => backOffMs({ firstMs: 100, mostMs: 1_000 }, sleeps),
};

/** Retries the errors that Kafka calls retriable. Throws `PortError` if no broker gives a complete answer. */
export async function readKafkaState(
  group: Group,
  properties: Properties = {},
  clock: Clock = systemClock,
): Promise<KafkaState> {
  const subject = `Kafka at ${group.brokers}`;
  const security = await readSecurity(properties).catch((error: unknown) => {
    throw new PortError('unavailable', { subject, message: messageOf(error), isTransient: false });
  });
  // Each attempt has a new client, and so looks for the coordinator again.
  const fetchOnce = () =>
    fetchOffsets(group, security).catch((error: unknown) => {
      // The library's errors are not kept as a cause, so that no part of a login can reach a log.
      throw new PortError('unavailable', { subject, ...explainFailure(error, security) });
    });
  return await retry(clock, RETRYING, fetchOnce, (error) => isPortError(error) && error.isTransient);
}

async function fetchOffsets(
  { brokers, group, topic, pausedAt }: Group,
  security: Security,
): Promise<KafkaState> {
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
  const admin = new Kafka(config).admin();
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
    const afterPause =
      pausedAt === undefined
        ? ends
        : await admin.fetchTopicOffsetsByTimestamp(topic, pausedAt + IN_FLIGHT_MS);
    return {
      committed: toOffsets(partitions),
      first: toOffsets(ends.map(({ partition, low }) => ({ partition, offset: low }))),
      afterPause: toOffsets(afterPause),
    };
  } catch (error) {
    const hasNoCoordinator = messageOf(error) === 'Failed to find group coordinator';
    throw hasNoCoordinator ? (coordinatorError ?? error) : error;
  } finally {
    await admin.disconnect();
  }
}

function toOffsets(partitions: readonly { readonly partition: number; readonly offset: string }[]): Offsets {
  return partitions
    .map(({ partition, offset }) => ({ partition, offset: BigInt(offset) }))
    .filter(({ offset }) => offset >= 0n)
    .sort((a, b) => a.partition - b.partition);
}

/** The library splits an address at its first colon, so this replaces the colons within an IPv6 address. */
const COLON = '|';

const openSocket: ISocketFactory = ({ host: escaped, port, ssl, onConnect }) => {
  const host = escaped.replaceAll(COLON, ':');
  if (!ssl) return connect({ host, port }, onConnect);
  return connectTls({ host, port, servername: isIP(host) ? undefined : host, ...ssl }, onConnect);
};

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
    ssl: protocol.endsWith('ssl') ? await readTlsOptions(properties) : undefined,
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

/** A file that the properties name must have the same path on this machine as on the nodes. */
async function readTlsOptions(properties: Properties): Promise<ConnectionOptions> {
  const readPem = async (name: string): Promise<string | undefined> => {
    const file = properties[`ssl.${name}.location`];
    // With `probe`, librdkafka uses the certificates of the system.
    const hasFile = file !== undefined && file !== 'probe';
    return properties[`ssl.${name}.pem`] ?? (hasFile ? await readFile(file, 'utf8') : undefined);
  };
  const skipsHostName = properties['ssl.endpoint.identification.algorithm'] === 'none';
  return omitUndefined({
    ca: await readPem('ca'),
    cert: await readPem('certificate'),
    key: await readPem('key'),
    passphrase: properties['ssl.key.password'],
    rejectUnauthorized: properties['enable.ssl.certificate.verification'] !== 'false',
    checkServerIdentity: skipsHostName ? () => undefined : undefined,
  });
}
