import { beforeEach, expect, test, vi } from 'vitest';
import { resumePausedSubscriptions } from '../../../../../src/commands/restore/restate/subscriptions.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import { SCHEMA } from '../../../../../src/core/restate/values.ts';
import { readKafkaState } from '../../../../../src/engines/restate/client/kafka.ts';
import { encodeFlexbuffers } from '../../../../../src/engines/restate/format/flexbuffers.ts';
import { listSubscriptions, withPaused } from '../../../../../src/engines/restate/format/subscriptions.ts';
import { resumeRewound } from '../../../../../src/engines/restate/restore/subscriptions.ts';
import { FINGERPRINT } from '../../../../support/restate/evidence.ts';
import { hurriedClock } from '../../../../support/restate/faultyBroker.ts';
import { clusterRegisters, runningCluster } from '../../../../support/restate/lostCluster.ts';

// `test/slow/engines/restate/kafkaAnswers.test.ts` tests the client against a broker.
vi.mock('../../../../../src/engines/restate/client/kafka.ts');

const ID = 'sub_13ags9XuELjm1a5OfGOJkHf';
const at = (...offsets: bigint[]) => offsets.map((offset, partition) => ({ partition, offset }));
const withGroupAt = (...offsets: bigint[]) => ({
  committed: at(...offsets),
  first: at(0n),
  afterPause: at(50n),
});
const fail = (message: string) => Promise.reject(new PortError('unavailable', { subject: 'test', message }));

beforeEach(() => {
  vi.mocked(readKafkaState).mockResolvedValue(withGroupAt(8n));
});

function encodePaused(hasBrokers = true): Uint8Array {
  const source = { Kafka: { cluster: 'events', topic: 'orders' } };
  const bytes = encodeFlexbuffers({
    version: 3n,
    subscriptions: [[ID, { id: ID, source, metadata: { 'group.id': 'billing' } }]],
    kafka_clusters: hasBrokers ? [{ name: 'events', properties: { 'bootstrap.servers': 'k:9092' } }] : [],
  });
  return withPaused(bytes, [{ id: ID, group: 'billing', topic: 'orders', offsets: at(8n) }]);
}

/** A cluster whose only subscription is paused at offset 8. */
function restoredCluster({ bytes = encodePaused(), askLastReceived = async () => undefined } = {}) {
  const registers = new Map([...clusterRegisters(FINGERPRINT), [SCHEMA, { version: 3, bytes }]]);
  const running = runningCluster(registers);
  const compareAndSet = async (key, _, value) => {
    registers.set(key, value);
    return { outcome: 'installed' };
  };
  const cluster = {
    ...running,
    registers: { ...running.registers, compareAndSet },
    records: { askLastReceived },
  };
  const connection = { cluster, clock: hurriedClock(), config: { cluster: { name: 'lab' } } };
  const printed: string[] = [];
  const app = {
    flags: { yes: true },
    reporter: { text: (text) => printed.push(text) },
    out: { result() {} },
  };
  return {
    connection,
    printed,
    resume: (...accepted: string[]) =>
      resumePausedSubscriptions(app, connection, { flag: () => true, texts: () => accepted }),
    isPaused: () => listSubscriptions(registers.get(SCHEMA).bytes)[0].isPaused,
  };
}

test('resumes a rewound group without consent', async () => {
  const { resume, isPaused } = restoredCluster();
  expect(await resume()).toBe(0);
  expect(isPaused()).toBe(false);
});

test.each([
  ['Kafka fails', { kafka: () => fail('the login failed') }, 'the login failed'],
  ['only the nodes know the brokers', { bytes: encodePaused(false) }, 'only the nodes know'],
  [
    'the group has consumed an unknown partition',
    { kafka: async () => withGroupAt(8n, 4n) },
    'knows no event',
  ],
  ['a leader does not answer', { askLastReceived: () => fail('no leader') }, 'no leader'],
])('needs consent to resume a subscription if %s', async (_, situation, reason) => {
  if ('kafka' in situation) vi.mocked(readKafkaState).mockImplementation(situation.kafka);
  const { connection, resume, isPaused, printed } = restoredCluster(situation);
  expect(await resumeRewound(connection)).toMatchObject([{ position: 'unchecked', isResumed: false }]);
  await expect(resume()).rejects.toMatchObject({
    code: 'E_CONSENT_MISSING',
    context: { needs: ['--accept-loss billing'] },
  });
  expect(printed.join()).toContain(reason);
  expect(isPaused()).toBe(true);
  expect(await resume('billing')).toBe(0);
  expect(isPaused()).toBe(false);
});

test('asks a leader again if it fails once', async () => {
  const askLastReceived = vi.fn(async () => undefined).mockImplementationOnce(() => fail('no leader'));
  expect(await restoredCluster({ askLastReceived }).resume()).toBe(0);
});

test('does not claim that no subscription is paused if it cannot decode them', async () => {
  await expect(restoredCluster({ bytes: Uint8Array.of(8, 1) }).resume()).rejects.toThrow('unknown encoding');
});

test('needs consent if the cluster has received events beyond the end of the topic', async () => {
  // The leaders know a higher offset than the one to which the group must be rewound.
  const highest = vi.fn(async () => undefined).mockResolvedValueOnce(60n);
  const { connection, resume, printed } = restoredCluster({ askLastReceived: highest });
  connection.cluster.describeSubscription = () => fail('the admin API is unreachable');
  await expect(resume()).rejects.toMatchObject({ context: { needs: ['--accept-loss billing'] } });
  expect(printed.join()).toContain('Rewinding does not help');
});
