import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { judgePosition } from '../../../../src/core/restate/application/kafkaPosition.ts';
import { describeRewind, OffsetLedger } from '../../../../src/core/restate/application/subscriptions.ts';
import { readKafkaState } from '../../../../src/engines/restate/client/kafka.ts';
import { decodeValue, encodeFlexbuffers } from '../../../../src/engines/restate/format/flexbuffers.ts';
import {
  listSubscriptions,
  withPaused,
  withResumed,
} from '../../../../src/engines/restate/format/subscriptions.ts';
import { hurriedClock } from '../../../support/restate/faultyBroker.ts';

const CUT = 1_000_000;
const at = (...offsets: number[]) =>
  offsets.map((offset, partition) => ({ partition, offset: BigInt(offset) }));

/** Each event is a log and an offset. `old` events were restored too, but arrived long before the cut. */
function findOffset(events: Partial<Record<'old' | 'restored' | 'lost', string>>): bigint | undefined {
  const ledger = new OffsetLedger(CUT);
  for (const [kind, list] of Object.entries(events))
    for (const [log, offset = ''] of list.split(' ').map((one) => one.split(':'))) {
      const event = { subscription: 's', partition: 0, offset: BigInt(offset) };
      if (kind === 'lost') ledger.addLost(Number(log), event);
      else ledger.addRestored(Number(log), event, kind === 'old' ? 0 : CUT);
    }
  return ledger.findOffsets('s')[0]?.offset;
}

test.each([
  ['follows the last restored event', { restored: '0:4 1:5 0:6' }, 7n],
  ['is a lost event that precedes a restored one', { restored: '0:6', lost: '1:5 0:7' }, 5n],
  ['is a gap, which may be an event that was never archived', { old: '0:3', restored: '0:5' }, 4n],
  ['ignores the gaps between old events', { old: '0:1 0:9' }, 10n],
  ['ignores an event that was delivered again', { restored: '0:4 0:5', lost: '0:4 0:6' }, 6n],
  ['is the first lost event if none is restored', { lost: '0:9 1:8' }, 8n],
])('the offset %s', (_, events, offset) => expect(findOffset(events)).toBe(offset));

const TOPIC = { first: at(0, 0), afterPause: at(100, 100) };

test.each([
  ['rewound', at(8, 3), at(8, 0)],
  ['rewound', at(), at()],
  ['ahead', at(8, 3), at(8, 4)],
  ['ahead', at(8, 3), at(8)],
  ['unchecked', at(8), at(8, 4)],
])('a group is %s (case %#)', (position, wanted, committed) =>
  expect(judgePosition(wanted, wanted, { ...TOPIC, committed }).position).toBe(position),
);

test.each([
  ['is new and empty', { afterPause: at(0, 0) }],
  ['ends below the highest received event, but above the wanted one', { afterPause: at(9, 100) }],
  ['has lost a partition', { first: at(0), afterPause: at(100) }],
])('a topic counts as replaced if it %s', (_, topic) => {
  const verdict = judgePosition(at(8, 3), at(10, 3), { ...TOPIC, committed: at(0, 0), ...topic });
  expect(verdict).toMatchObject({ position: 'ahead', topicState: 'replaced' });
});

test('a topic that ends exactly after the highest received event is intact', () => {
  const kafka = { committed: at(8, 3), first: at(8, 3), afterPause: at(10, 3) };
  expect(judgePosition(at(8, 3), at(10, 3), kafka).position).toBe('rewound');
});

test('a group is rewound only to the oldest event that the topic has, and the expired ones are named', () => {
  const judge = (committed) => judgePosition(at(8, 3), at(8, 3), { ...TOPIC, first: at(20, 0), committed });
  const expired = { position: 'ahead', topicState: 'expired', offsets: at(20, 3) };
  expect(judge(at(8, 3))).toEqual({
    ...expired,
    reason: expect.stringMatching(/8 to 19 of partition 0.*would skip/),
  });
  expect(judge(at(20, 3))).toEqual({ ...expired, reason: expect.stringMatching(/as far as possible/) });
});

test('a group whose offset has expired would skip events, although that offset is low', () => {
  const kafka = { ...TOPIC, first: at(5, 0), committed: at(0, 0) };
  expect(judgePosition(at(8, 3), at(8, 3), kafka).position).toBe('ahead');
});

const SUBSCRIPTION = {
  id: 'sub_1',
  group: 'my group',
  topic: 'orders',
  brokers: 'k:9092',
  offsets: at(8, 3),
  pausedAt: 1_700_000_000_000,
};

function encodeSchema(properties: Record<string, string> = {}): Uint8Array {
  const source = { Kafka: { cluster: 'events', topic: 'orders' } };
  return encodeFlexbuffers({
    version: 3n,
    subscriptions: [['sub_1', { id: 'sub_1', source, metadata: { 'group.id': 'my group' } }]],
    kafka_clusters: [{ name: 'events', properties: { 'bootstrap.servers': 'k:9092', ...properties } }],
  });
}

test('a paused subscription keeps its offsets, and is the same as before once it is resumed', () => {
  const paused = withPaused(withPaused(encodeSchema(), [SUBSCRIPTION]), [SUBSCRIPTION]);
  expect(listSubscriptions(paused)).toEqual([
    { subscription: SUBSCRIPTION, isPaused: true, properties: expect.anything() },
  ]);
  expect(decodeValue(withResumed(paused, ['sub_1']))).toEqual(decodeValue(encodeSchema()));
});

test('brokers that need credentials and an unreadable register are recognized', () => {
  expect(listSubscriptions(encodeSchema({ 'security.protocol': 'SASL_SSL' }))).toMatchObject([
    { properties: { 'security.protocol': 'SASL_SSL' } },
  ]);
  expect(listSubscriptions(Uint8Array.of(8, 1))).toBeUndefined();
});

test('the commands that rewind a group are quoted for a shell', () => {
  expect(describeRewind(SUBSCRIPTION).slice(1)).toEqual([
    "    printf '%s\\n' orders,0,8 orders,1,3 > sub_1.csv",
    "    kafka-consumer-groups.sh --bootstrap-server k:9092 --group 'my group' --reset-offsets --from-file sub_1.csv --execute",
  ]);
});

test.each(['', 'HTTP/1.1 400 Bad Request\r\n\r\n', '\0\0\0\x08\0\0\0\x01\0\0\0\0'])(
  'the reply %j is a failure, and not a group without offsets',
  async (reply) => {
    const server = createServer((socket) => socket.once('data', () => socket.end(reply))).listen(
      0,
      '127.0.0.1',
    );
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const brokers = `PLAINTEXT://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const reading = readKafkaState({ ...SUBSCRIPTION, brokers }, {}, hurriedClock());
    await expect(reading).rejects.toThrow('Kafka at');
  },
);
