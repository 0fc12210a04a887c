import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PortError } from '../../../../../src/core/errors.ts';
import { formatReceived, hashContent } from '../../../../../src/core/restate/application/receivedEvents.ts';
import { computeProducerId } from '../../../../../src/engines/restate/format/subscriptions.ts';
import {
  inspectSubscriptions,
  resumeRewound,
} from '../../../../../src/engines/restate/restore/subscriptions.ts';
import { makeCertificates } from '../../../../support/etcdTls.ts';
import { startBroker } from '../../../../support/kafka/broker.ts';
import { runPrinted } from '../../../../support/kafka/consumerGroups.ts';
import { Partition } from '../../../../support/kafka/partition.ts';
import {
  encodePaused,
  listCommands,
  openPausedCluster,
  SUBSCRIPTION,
} from '../../../../support/kafka/pausedCluster.ts';

const PAUSED_AT = 1_000_000;
const fail = (message: string) => Promise.reject(new PortError('unavailable', { subject: 'test', message }));

/** The events of a word are its letters. Capitals were sent after the pause. */
const toEvents = (word: string) =>
  [...word].map((letter) => ({
    key: 'k',
    value: letter,
    at: letter < 'a' ? 2 * PAUSED_AT : letter.charCodeAt(0),
  }));

/** Each word is a batch. One that ends with `.` is a transaction, so that its marker takes an offset. */
function toPartition(words: string): Partition {
  const partition = new Partition();
  for (const word of words.split(' ').filter(Boolean))
    partition.append(toEvents(word.replace('.', '')), word.endsWith('.') ? { transaction: 'commit' } : {});
  return partition;
}

async function makeDirectory(): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-kafka-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  return dir;
}

/** A cluster that has received `had` from partition 0, and finds the partitions `held` in Kafka. */
async function restore(
  had: string,
  held: string[],
  { committed = undefined, security = {}, properties = {}, options = {}, ...answers } = {},
) {
  const broker = await startBroker(security);
  onTestFinished(() => broker.stop());
  broker.topics.set('orders', held.map(toPartition));
  const last = toPartition(had)
    .events()
    .map(({ offset, key, value, at }) => ({
      offset,
      at,
      content: hashContent(Buffer.from(key), Buffer.from(value)),
    }));
  const highest = last.at(-1).offset;
  broker.groups.set('billing', new Map([['orders,0', committed ?? highest + 1n]]));
  const paused = {
    offsets: [{ partition: 0, offset: highest + 1n }],
    pausedAt: PAUSED_AT,
    received: formatReceived(new Map([[0, { last }]])),
  };
  const producer = await computeProducerId(SUBSCRIPTION, 0);
  const stateDir = await makeDirectory();
  const bytes = encodePaused(
    paused,
    properties && { 'bootstrap.servers': broker.address, ...properties },
    options,
  );
  const askLastReceived = async (_address, _partition, id) => (id === producer ? highest : undefined);
  const cluster = openPausedCluster(bytes, { askLastReceived, stateDir, ...answers });
  return {
    ...cluster,
    broker,
    stateDir,
    inspect: async () => (await inspectSubscriptions(cluster.connection))[0],
    followAdvice: async () => runPrinted(broker, listCommands(cluster.printed.at(-1)), await makeDirectory()),
  };
}

const NEEDS_CONSENT = { code: 'E_CONSENT_MISSING', context: { needs: ['--accept-loss billing'] } };

test.each([
  ['the same log', 'abc', 'abcDE', 'same', 3n],
  ['a mirror that began later', 'abcd', 'cdE', 'moved', 2n],
  ['a mirror with markers of its own', 'abc', 'a. b. c. D.', 'moved', 5n],
  ['a mirror that lags', 'abcd', 'ab EFG', 'moved', 2n],
  ['a log that has lost its end', 'abcd', 'abEFGH', 'moved', 2n],
  ['a new topic that has passed the old offsets', 'abc', 'DEFGH', 'other', 0n],
  ['a new and empty topic', 'abc', '', 'other', 0n],
  ['a mirror that ends before the remembered events', 'def', 'ab GHIJ', 'unknown', 2n],
  ['a mirror that has some events twice', 'abc', 'bcbc', 'unknown', 0n],
])('recognizes %s', async (_, had, held, identity, offset) => {
  expect(await (await restore(had, [held])).inspect()).toMatchObject({
    partitions: [{ partition: 0, identity }],
    offsets: [{ partition: 0, offset }],
  });
});

test('resumes a rewound group without consent, under the same id', async () => {
  const { connection, readStored } = await restore('abc', ['abcD']);
  expect(await resumeRewound(connection)).toMatchObject([{ isResumed: true }]);
  expect(readStored()).toMatchObject({ isPaused: false, subscription: { id: SUBSCRIPTION.id } });
  expect(readStored().options).toEqual({ 'group.id': 'billing' });
});

test('a mirror needs the exact offset, and the subscription gets a new id', async () => {
  const { connection, resume, followAdvice, readStored } = await restore('abcd', ['cdEF'], { committed: 1n });
  await expect(resume()).rejects.toMatchObject(NEEDS_CONSENT);
  await followAdvice();
  expect(await resumeRewound(connection)).toMatchObject([{ position: 'rewound', isResumed: false }]);
  expect(await resume()).toBe(0);
  const { isPaused, subscription } = readStored();
  expect([isPaused, subscription.group]).toEqual([false, 'billing']);
  expect(subscription.id).toMatch(/^sub_1\w{22}$/);
  expect(subscription.id).not.toBe(SUBSCRIPTION.id);
});

test('a partition without an offset is read from its beginning', async () => {
  const { resume, readStored } = await restore('abc', ['abc', 'DE', '']);
  expect(await resume()).toBe(0);
  expect(readStored().options['auto.offset.reset']).toBe('earliest');
});

test.each([
  ['an event', 'ab. c.', 'ab. c. D. E.', 6n, 'expired'],
  ['the only event after one without a marker', 'abc', 'abcDE', 4n, 'expired'],
  ['the rest of a transaction', 'a. b', 'a. bC. D.', 4n, 'expired'],
  ['only a marker', 'ab. c.', 'ab. c. D.', 5n, undefined],
])('notices that %s has expired', async (_, had, held, first, topicState) => {
  const { broker, inspect } = await restore(had, [held]);
  broker.topics.get('orders')[0].expire(first);
  expect((await inspect()).topicState).toBe(topicState);
});

test.each([
  [
    'the login is not supported',
    ['abc'],
    { properties: { 'security.protocol': 'SASL_SSL' } },
    'does not support',
  ],
  ['only the nodes know the brokers', ['abc'], { properties: null }, 'only the nodes know'],
  ['a partition has older events, of which the cluster knows none', ['abc', 'xy'], {}, 'remembers none'],
  ['a leader does not answer', ['abc'], { askLastReceived: () => fail('no leader') }, 'no leader'],
])('needs consent to resume a subscription if %s', async (_, held, situation, reason) => {
  const { connection, resume, readStored, printed, followAdvice } = await restore('abc', held, situation);
  await expect(resume()).rejects.toMatchObject(NEEDS_CONSENT);
  if (held.length > 1) await followAdvice();
  expect(await resumeRewound(connection)).toMatchObject([{ position: 'unchecked', isResumed: false }]);
  expect(printed.join()).toContain(reason);
  expect(readStored().isPaused).toBe(true);
  expect(await resume('billing')).toBe(0);
  expect(readStored().isPaused).toBe(false);
});

test('a new id does not help against the offsets that a release before 1.6 has recorded for the group', async () => {
  const askLastReceived = async (_address, _partition, id) =>
    [await computeProducerId(SUBSCRIPTION, 0), 'billing-orders-0'].includes(id) ? 2n : undefined;
  const { inspect } = await restore('abc', ['DE'], { askLastReceived });
  expect(await inspect()).toMatchObject({
    topicState: 'unknown',
    reason: expect.stringContaining('below 3'),
  });
});

test('does not resume a group that has moved since the check', async () => {
  const { app, broker, resume, readStored } = await restore('abc', ['abcDE']);
  app.reporter.text = () => broker.groups.get('billing').set('orders,0', 5n);
  await expect(resume()).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
  expect(readStored().isPaused).toBe(true);
});

test('asks a leader again if it fails once', async () => {
  const askLastReceived = vi.fn(async () => 2n).mockImplementationOnce(() => fail('no leader'));
  const producer = await computeProducerId(SUBSCRIPTION, 0);
  const ask = async (_address, _partition, id) => (id === producer ? askLastReceived() : undefined);
  expect(await (await restore('abc', ['abc'], { askLastReceived: ask })).resume()).toBe(0);
});

test('does not claim that no subscription is paused if it cannot decode them', async () => {
  await expect(openPausedCluster(Uint8Array.of(8, 1), {}).resume()).rejects.toThrow('unknown encoding');
});

test('the printed commands work with TLS and SASL, and show no secret', async () => {
  const { files } = await makeCertificates(await makeDirectory());
  const server = { cert: await readFile(files.cert), key: await readFile(files.key) };
  const login = { username: 'shop', password: 'b"a\\r$l é\'y' };
  const options = {
    'security.protocol': 'SASL_SSL',
    'sasl.mechanisms': 'PLAIN',
    'sasl.username': login.username,
    'sasl.password': login.password,
    'ssl.ca.location': files.ca,
  };
  const describeSubscription = async () => ({ admin: 'http://a/', source: 'kafka://e/orders', sink: 's' });
  const cluster = await restore('abc', ['DEFG'], {
    security: { tls: server, login },
    options,
    describeSubscription,
  });
  const { resume, followAdvice, printed, inspect, stateDir, readStored } = cluster;
  await expect(resume()).rejects.toMatchObject(NEEDS_CONSENT);
  expect((await stat((await inspect()).commandConfig)).mode & 0o077).toBe(0);
  await followAdvice();
  expect(await resume()).toBe(0);
  expect(printed.join()).not.toMatch(/r\$l|curl/);
  expect(readStored().options).toMatchObject(options);
  expect(await readdir(join(stateDir, 'kafka'))).toEqual([]);
});
