import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { computeProducerId } from '../../../../src/engines/restate/format/subscriptions.ts';
import { inspectSubscriptions } from '../../../../src/engines/restate/restore/subscriptions.ts';
import { Rng } from '../../../simulation/sim/rng.ts';
import { type Broker, startBroker } from '../../../support/kafka/broker.ts';
import { runPrinted } from '../../../support/kafka/consumerGroups.ts';
import {
  applyRetention,
  CUT,
  consumeUntilCut,
  drawSurvivor,
  KnownLog,
  Producers,
  Receiver,
} from '../../../support/kafka/histories.ts';
import {
  encodePaused,
  listCommands,
  openPausedCluster,
  SUBSCRIPTION,
} from '../../../support/kafka/pausedCluster.ts';

const [FIRST, LAST = FIRST] = (process.env.KAFKA_SEEDS ?? '1-120').split('-').map(Number);
const HOUR = 3_600_000;
/** The partitions of the cluster that `openPausedCluster` describes. */
const LOGS = 3;

async function drawSituation(seed: number, broker: Broker) {
  const rng = new Rng(seed, 'kafka');
  const senders = new Producers(rng);
  const sources = Array.from({ length: rng.between(1, 3) }, () => new KnownLog());
  for (const log of sources) {
    senders.send(log, rng.pick([0, 2, 10, 80]), [CUT - HOUR, CUT - 120_000]);
    senders.send(log, rng.pick([0, 3, 10, 90]), [CUT - 90_000, CUT]);
    senders.send(log, rng.pick([0, 5]), [CUT + 1, CUT + 90_000]);
  }
  const receiver = new Receiver(LOGS);
  const producers = await Promise.all(
    sources.map((_, partition) => computeProducerId(SUBSCRIPTION, partition)),
  );
  const evidence = rng.pick(['archive and later', 'archive', 'archive', 'none']);
  const paused = consumeUntilCut(rng, receiver, { logs: sources, producers, evidence });
  const journal = sources.flatMap((log, partition) =>
    log.list().flatMap((event) => (receiver.counts.has(event.serial) ? toJournalRow(partition, event) : [])),
  );
  const consumed = sources.map((log) => log.list().at(-1)?.offset);

  const fate = rng.pick(['intact', 'intact', 'mirror', 'mirror', 'mirror', 'replaced', 'truncated']);
  const logs = sources.map((log) => drawSurvivor(rng, log, fate));
  if (rng.chance(0.2)) logs.push(new KnownLog());
  for (const log of logs) {
    senders.send(log, rng.pick([0, 3, 60]), [CUT + HOUR, CUT + 2 * HOUR]);
    applyRetention(rng, log);
  }
  broker.topics.set(
    'orders',
    logs.map(({ partition }) => partition),
  );
  const group = rng.pick(['kept', 'kept', 'lost', 'anywhere']);
  const committed = logs.flatMap(({ partition: { end } }, index) => {
    const kept = consumed[index] === undefined ? undefined : consumed[index] + 1n;
    const offset = { kept, anywhere: BigInt(rng.between(0, Number(end))) }[group];
    return offset === undefined ? [] : [[`orders,${index}`, offset]];
  });
  broker.groups.set('billing', new Map(committed));
  const options = rng.chance(0.5) ? { 'auto.offset.reset': 'earliest' } : {};
  const hasJournal = rng.chance(0.7);
  const cluster = openPausedCluster(encodePaused(paused, { 'bootstrap.servers': broker.address }, options), {
    askLastReceived: async (_, logId, producer) => receiver.readHighest(producer, logId),
    queryApplication: async () => (hasJournal ? journal : []),
    replicas: async () => {
      const [{ node }] = (await openPausedCluster(new Uint8Array(), {}).connection.cluster.replicas()).filter(
        ({ leads }) => leads,
      );
      return Array.from({ length: LOGS }, (_, partitionId) => ({ partitionId, node, leads: true }));
    },
  });
  const sendMore = () => {
    for (const log of logs) senders.send(log, 2, [CUT + 3 * HOUR, CUT + 4 * HOUR]);
  };
  return { cluster, logs, receiver, sendMore, fate, evidence };
}

function toJournalRow(partition: number, { offset, key, value, at }) {
  const texts = { offset, partition, timestamp: at, key: Buffer.from(key).toString('base64url') };
  const headers = Object.entries(texts).map(([name, text]) => ({
    name: `kafka.${name}`,
    value: String(text),
  }));
  return {
    entry_json: JSON.stringify({ Command: { Input: { headers, payload: [...Buffer.from(value)] } } }),
  };
}

/** Consumes as librdkafka does: a partition without a valid offset begins where `auto.offset.reset` says. */
async function consume(broker: Broker, { cluster, logs, receiver }): Promise<void> {
  const { subscription, properties } = cluster.readStored();
  for (const [index, log] of logs.entries()) {
    const { first, end } = log.partition;
    const committed = broker.groups.get(subscription.group)?.get(`orders,${index}`) ?? -1n;
    const reset = properties['auto.offset.reset'] === 'earliest' ? first : end;
    const from = committed >= first && committed <= end ? committed : reset;
    const producer = await computeProducerId(subscription, index);
    for (const event of log.list()) if (event.offset >= from) receiver.deliver(producer, event);
  }
}

test('the printed advice counts every event that Kafka holds once, or asks for a consent', {
  timeout: 3_000 * (LAST - FIRST + 10),
}, async () => {
  const broker = await startBroker();
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-kafka-'));
  onTestFinished(() => Promise.all([broker.stop(), rm(dir, { recursive: true })]));
  const outcomes = new Map<string, number>();
  for (let seed = FIRST; seed <= LAST; seed += 1) {
    const situation = await drawSituation(seed, broker);
    const { cluster, logs, receiver, fate, evidence } = situation;
    const resume = (...accepted: string[]) =>
      cluster.resume(...accepted).then(
        () => true,
        (error) => (error.code === 'E_CONSENT_MISSING' ? false : Promise.reject(error)),
      );
    let isResumed = await resume();
    if (!isResumed) {
      await runPrinted(broker, listCommands(cluster.printed.at(-1)), dir);
      isResumed = await resume();
    }
    const label = `KAFKA_SEEDS=${seed} (${fate}, ${evidence}): ${cluster.printed.at(-1)}`;
    const [{ topicState = 'resumed' } = {}] = await inspectSubscriptions(cluster.connection);
    outcomes.set(`${fate}: ${topicState}`, (outcomes.get(`${fate}: ${topicState}`) ?? 0) + 1);
    expect(isResumed || ['unknown', 'expired'].includes(topicState), label).toBe(true);
    // The consent for expired events covers no event that Kafka still holds.
    if (topicState === 'expired') await resume('billing');
    if (topicState === 'unknown') continue;
    situation.sendMore();
    await consume(broker, situation);
    const wrong = logs.flatMap((log, partition) =>
      log.list().flatMap(({ serial, offset }) => {
        const count = receiver.counts.get(serial) ?? 0;
        return count === 1 ? [] : `offset ${offset} of partition ${partition}: ${count} times`;
      }),
    );
    expect.soft(wrong, label).toEqual([]);
  }
  console.info(Object.fromEntries([...outcomes].sort()));
  // Refusing everything would satisfy the property.
  const share = (fate: string) =>
    outcomes.get(`${fate}: resumed`) /
    [...outcomes].reduce((sum, [name, count]) => sum + (name.startsWith(fate) ? count : 0), 0);
  if (LAST - FIRST >= 100)
    for (const [fate, least] of [
      ['intact', 0.5],
      ['mirror', 0.25],
      ['replaced', 0.5],
    ])
      expect(share(fate), fate).toBeGreaterThan(least);
});
