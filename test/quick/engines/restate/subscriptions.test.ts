import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { OffsetLedger } from '../../../../src/core/restate/application/offsetLedger.ts';
import { formatReceived, parseReceived } from '../../../../src/core/restate/application/receivedEvents.ts';
import { describeSubscriptions } from '../../../../src/core/restate/application/subscriptions.ts';
import { useTopic } from '../../../../src/engines/restate/client/kafka.ts';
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

test('the snapshots show an event that the first record has overtaken', () => {
  const ledger = new OffsetLedger(CUT);
  const event = (offset: bigint) => ({ subscription: 's', partition: 0, offset });
  ledger.addRestored(0, event(11n), CUT);
  expect(ledger.listUnsettled('s')).toEqual([0]);
  ledger.addEarlier(event(9n));
  expect(ledger.findOffsets('s')).toEqual([{ partition: 0, offset: 10n }]);
});

test('a run stands for the events between the first gap and the remembered ones', () => {
  const ledger = new OffsetLedger(CUT);
  for (let offset = 0n; offset < 8_000n; offset += 2n) {
    const fingerprint = { offset, at: -1, content: 'a' };
    ledger.addRestored(
      0,
      { subscription: 's', partition: 3, offset, fingerprint },
      offset < 7_000n ? 0 : CUT,
    );
  }
  const received = ledger.findReceived('s');
  expect(received.get(3)).toMatchObject({ last: { length: 128 }, run: { count: 501 } });
  expect(parseReceived(formatReceived(received))).toEqual(received);
});

const SUBSCRIPTION = {
  id: 'sub_1',
  group: 'my group',
  topic: 'orders',
  brokers: 'k:9092',
  offsets: at(8, 3),
  pausedAt: 1_700_000_000_000,
  received: '0 7:5:ab',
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
  expect(listSubscriptions(paused)).toMatchObject([{ subscription: SUBSCRIPTION, isPaused: true }]);
  expect(decodeValue(withResumed(paused, [{ id: 'sub_1' }]))).toEqual(decodeValue(encodeSchema()));
});

test('brokers that need credentials and an unreadable register are recognized', () => {
  expect(listSubscriptions(encodeSchema({ 'security.protocol': 'SASL_SSL' }))).toMatchObject([
    { properties: { 'security.protocol': 'SASL_SSL' } },
  ]);
  expect(listSubscriptions(Uint8Array.of(8, 1))).toBeUndefined();
});

test('the commands that rewind a group are quoted for a shell', () => {
  expect(describeSubscriptions([{ ...SUBSCRIPTION, position: 'ahead' }]).slice(2, 4)).toEqual([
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
    const reading = useTopic({ ...SUBSCRIPTION, brokers }, {}, () => {}, hurriedClock());
    await expect(reading).rejects.toThrow('Kafka at');
  },
);
