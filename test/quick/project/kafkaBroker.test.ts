import { Kafka, logLevel } from 'kafkajs';
import { expect, onTestFinished, test } from 'vitest';
import { startBroker } from '../../support/kafka/broker.ts';
import { runPrinted } from '../../support/kafka/consumerGroups.ts';
import { Partition } from '../../support/kafka/partition.ts';
import { directoryForTest } from '../../support/loopback.ts';

test('the test broker serves the committed events from the offset to which a group was reset', async () => {
  const broker = await startBroker();
  onTestFinished(() => broker.stop());
  const partition = new Partition();
  const dated = (...times: number[]) => times.map((at) => ({ key: 'cart', value: String(at), at }));
  partition.append(dated(10, 30, 20), { compression: 'gzip' });
  partition.append(dated(40), { transaction: 'abort' });
  partition.append(dated(50), { transaction: 'commit' });
  partition.append(dated(60), { transaction: 'open' });
  partition.expire(1n);
  broker.topics.set('orders', [partition]);
  const cwd = await directoryForTest();
  const reset = `kafka-consumer-groups.sh --bootstrap-server ${broker.address} --group billing --reset-offsets --from-file rows.csv --execute`;
  await runPrinted(broker, ['echo orders,0,0 > rows.csv', reset], cwd);

  const kafka = new Kafka({ brokers: [broker.address], logLevel: logLevel.NOTHING });
  const admin = kafka.admin();
  await admin.connect();
  expect(await admin.fetchTopicOffsets('orders')).toMatchObject([{ low: '1', high: '7' }]);
  expect(await admin.fetchTopicOffsetsByTimestamp('orders', 20)).toMatchObject([{ offset: '1' }]);
  expect(await admin.fetchOffsets({ groupId: 'billing' })).toMatchObject([{ partitions: [{ offset: '1' }] }]);
  await admin.disconnect();

  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 20 });
  const received: string[] = [];
  await consumer.subscribe({ topic: 'orders' });
  await consumer.run({
    eachMessage: async ({ message }) => void received.push(`${message.offset}@${message.timestamp}`),
  });
  await expect.poll(() => broker.groups.get('billing').get('orders,0')).toBeGreaterThan(5n);
  expect(await runPrinted(broker, [reset], cwd)).toContain(
    "only be reset if the group 'billing' is inactive",
  );
  await consumer.disconnect();
  expect(received).toEqual(['1@30', '2@20', '5@50']);
  expect(partition.events().map(({ offset, at }) => `${offset}@${at}`)).toEqual(received);
  expect(broker.hasMembers('billing')).toBe(false);
});
