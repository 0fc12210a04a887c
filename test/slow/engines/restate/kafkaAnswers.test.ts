import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { hashContent } from '../../../../src/core/restate/application/receivedEvents.ts';
import { useTopic } from '../../../../src/engines/restate/client/kafka.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { makeCertificates } from '../../../support/etcdTls.ts';
import { type Fault, hurriedClock, startFaultyBroker } from '../../../support/restate/faultyBroker.ts';
import { secureBroker } from '../../../support/restate/securedBroker.ts';
import { BROKERS, startBroker } from '../../../support/restate/subscribedShop.ts';

const GROUP = { group: 'billing', topic: 'orders' };

const read = (brokers: string, properties = {}) =>
  useTopic(
    { ...GROUP, brokers },
    properties,
    ({ partitions }) => partitions.flatMap(({ committed }) => committed ?? []),
    hurriedClock(),
  );

async function makeDirectory(): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-kafka-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  return dir;
}

const RETRIABLE: [Fault['field'], Fault['answer'], string][] = [
  ['topic', 3, 'UNKNOWN_TOPIC_OR_PARTITION'],
  ['topic', 5, 'LEADER_NOT_AVAILABLE'],
  ['coordinator', 15, 'COORDINATOR_NOT_AVAILABLE'],
  ['coordinator', 'close', 'closed the connection'],
  ['group', 14, 'LOAD_IN_PROGRESS'],
  ['group', 16, 'NOT_COORDINATOR'],
  ['group', 89, 'Unknown error code 89'],
  ['group', 'close', 'closed the connection'],
  ['partition', 88, 'UNSTABLE_OFFSET_COMMIT'],
];

const PERMANENT: [Fault['field'], Fault['answer'], string][] = [
  ['topic', 29, 'TOPIC_AUTHORIZATION_FAILED'],
  ['coordinator', 30, 'GROUP_AUTHORIZATION_FAILED'],
  ['group', 30, 'GROUP_AUTHORIZATION_FAILED'],
  ['partition', 29, 'TOPIC_AUTHORIZATION_FAILED'],
  ['topic', 999, 'Unknown error code 999'],
  ['coordinator', 999, 'Unknown error code 999'],
  ['group', 999, 'Unknown error code 999'],
  ['partition', 999, 'Unknown error code 999'],
];

test('retries the retriable errors, and names every error that remains', async () => {
  const broker = await startBroker();
  BROKERS.get(broker).groups.set('billing', new Map([['orders,0', 16n]]));
  const committed = [16n];
  const { brokers, inject, hits } = await startFaultyBroker(broker);
  const answer = (fault: Fault) => {
    inject(fault);
    return read(brokers).catch((error: Error) => error.message);
  };

  for (const [field, code, name] of RETRIABLE) {
    const row = `${field} ${code}`;
    expect.soft(await answer({ field, answer: code, times: 2 }), row).toEqual(committed);
    expect.soft(hits(), row).toBe(2);
    expect.soft(await answer({ field, answer: code }), row).toContain(name);
  }
  for (const [field, code, name] of PERMANENT) {
    const row = `${field} ${code}`;
    expect.soft(await answer({ field, answer: code }), row).toContain(name);
    expect.soft(hits(), row).toBe(1);
  }
});

test("reads the batches of librdkafka's producer with every kind of compression", async () => {
  const codecs = ['none', 'gzip', 'snappy', 'lz4', 'zstd'];
  const script = new URL('../../../support/kafka/compressed.py', import.meta.url).pathname;
  // Debian installs `confluent_kafka` for this interpreter only.
  const mock = spawn('/usr/bin/python3', [script, ...codecs], { stdio: ['pipe', 'pipe', 'inherit'] });
  onTestFinished(() => void mock.kill());
  const brokers = String((await once(mock.stdout, 'data'))[0]).trim();
  expect(await useTopic({ ...GROUP, brokers }, {}, (topic) => toArray(topic.read(0, 0n, 5n)))).toEqual(
    codecs.map((codec, index) => ({
      offset: BigInt(index),
      at: 7,
      content: hashContent(Buffer.from(codec), Buffer.from(codec.repeat(50_000))),
    })),
  );
});

test('uses the next bootstrap server if the first one is down', async () => {
  const { brokers, stop } = await startFaultyBroker(await startBroker());
  await stop();
  expect(await read(`${brokers},${await startBroker()}`)).toEqual([]);
});

test('accepts an IPv6 address as a bootstrap server', async () => {
  const brokers = (await startBroker()).replace('127.0.0.1', '[::ffff:127.0.0.1]');
  expect(await read(brokers)).toEqual([]);
});

async function startSecured(expired?: 'server' | 'client') {
  const tls = await makeCertificates(await makeDirectory(), { expired });
  const brokers = await secureBroker(await startBroker(), tls, 'se,sa=me');
  return (changed = {}) =>
    read(brokers, {
      'security.protocol': 'SASL_SSL',
      'sasl.mechanisms': 'PLAIN',
      'sasl.username': 'shop',
      'sasl.password': 'se,sa=me',
      'ssl.ca.location': tls.files.ca,
      'ssl.certificate.pem': tls.client.cert,
      'ssl.key.pem': tls.client.key,
      ...changed,
    });
}

test.each(['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'])(
  'logs in over mutual TLS with %s, and names a denied login',
  async (mechanism) => {
    const readWith = await startSecured();
    expect(await readWith({ 'sasl.mechanisms': mechanism })).toEqual([]);
    const denied = await readWith({ 'sasl.mechanisms': mechanism, 'sasl.password': 'barley' }).catch(
      (error) => error,
    );
    expect(denied.message).toContain('the login failed');
    expect(inspect(denied, { depth: null })).not.toContain('barley');
  },
);

test('names the setting that does not fit the broker', async () => {
  const readWith = await startSecured();
  await expect(readWith({ 'security.protocol': 'SSL' })).rejects.toThrow('demands a login');
  await expect(readWith({ 'security.protocol': 'SASL_PLAINTEXT' })).rejects.toThrow('demands TLS');
  await expect(readWith({ 'ssl.ca.location': 'probe' })).rejects.toThrow('could not be verified');
  await expect(readWith({ 'ssl.ca.location': '/missing.pem' })).rejects.toThrow('/missing.pem');
  await expect(readWith({ 'sasl.mechanisms': 'GSSAPI' })).rejects.toThrow('does not support');
});

test.each([
  ['server', 'its certificate has expired'],
  ['client', 'the client certificate expired on'],
] as const)('names an expired certificate of the %s', async (side, cause) => {
  const readWith = await startSecured(side);
  await expect(readWith()).rejects.toThrow(cause);
});
