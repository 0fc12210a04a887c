import '../../../../src/lab/sandbox/restate/withResolvers.ts';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { createServer } from 'node:http2';
import { createEndpointHandler, type ObjectContext, object } from '@restatedev/restate-sdk';
import { expect, onTestFinished, test } from 'vitest';
import { place } from '../../../support/restate/placement.ts';
import { post } from '../../../support/restate/shop.ts';
import {
  awaitCommit,
  rewindAsPrinted,
  sendEvents,
  startBroker,
} from '../../../support/restate/subscribedShop.ts';
import { eventually, RestateSandbox } from '../../../support/restate.ts';

const LOST = ['n2', 'n3'];
const APPLY = ['--apply', '--yes'];

async function serveCarts(): Promise<string> {
  const add = async (context: ObjectContext, item: string) =>
    context.set('items', [...((await context.get<string[]>('items')) ?? []), item]);
  const services = [object({ name: 'cart', handlers: { add } })];
  const server = createServer(createEndpointHandler({ services, logger: () => {} }));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

test.each(['builtin', 'etcd'])(
  'after a rebuild without most nodes, the printed advice counts every Kafka event once (%s)',
  async (store) => {
    const [sandbox, brokers, uri] = await Promise.all([
      RestateSandbox.up(store),
      startBroker(),
      serveCarts(),
    ]);
    onTestFinished(() => sandbox.down());
    const { cli } = sandbox;
    const admin = `http://127.0.0.1:${sandbox.state.restate.nodes.find(({ id }) => id === 'n1').adminPort}`;
    const readItems = async () => {
      const query = "SELECT value_utf8 FROM state WHERE service_name = 'cart'";
      const { rows } = await post(`${admin}/query`, { query }).catch(() => ({ rows: [] }));
      return rows.flatMap((row) => JSON.parse(row.value_utf8)).sort();
    };
    const sent: string[] = [];
    const send = async (round: number) => {
      const items = [...'abcdefghijkl'].map((key) => `${key}${round}`);
      await sendEvents(brokers, 0, ...items);
      sent.push(...items);
    };
    const awaitDelivery = () =>
      eventually('the events', async () => (await readItems()).length >= sent.length);
    await post(`${admin}/deployments`, { uri });
    await post(`${admin}/kafka-clusters`, { name: 'events', properties: { 'bootstrap.servers': brokers } });
    await post(`${admin}/subscriptions`, {
      source: 'kafka://events/orders',
      sink: 'service://cart/add',
      options: {
        'group.id': 'billing',
        'auto.offset.reset': 'earliest',
        'auto.commit.interval.ms': '200',
        'session.timeout.ms': '6000',
      },
    });
    await send(1);
    await awaitDelivery();

    // The survivor misses the second round, and only its partition 1 catches up.
    await place(sandbox, 0, LOST);
    await place(sandbox, 2, LOST);
    await sandbox.stop('n1');
    await send(2);
    await awaitCommit(brokers, 24n);
    await cli.must(0, 'sandbox', 'start', 'n1');
    await sandbox.answers(3);
    await place(sandbox, 1, ['n1', 'n2']);
    await send(3);
    await awaitCommit(brokers, 36n);
    await cli.must(0, 'sandbox', 'kill', ...LOST);
    for (const name of LOST) await rm(cli.file('data', name), { recursive: true });
    // The survivor's consumer takes these, and would deliver them as soon as a log accepts records.
    await send(4);

    const command = ['rebuild-metastore', '--without-silent'];
    const plan = await cli.json(3, ...command);
    expect(plan.subscriptions).toMatchObject([{ group: 'billing' }]);
    const apply = [...command, ...plan.needs.flatMap((flag) => flag.split(' ')), ...APPLY];
    // The second run finds a serving store and a current state of every partition, and must still hold the logs.
    if (store === 'builtin') {
      const env = { TEST_AT_RECORD_LIKE: '"begin","step":"disable the lost nodes"' };
      expect((await cli.run(apply, { killAtRecord: 1, env })).signal).toBe('SIGKILL');
      await eventually('the partitions', async () => {
        const replicas = (await sandbox.cluster.replicas()) ?? [];
        return replicas.filter(({ leads }) => leads).length === 3;
      });
      // The new cuts say nothing about the events that the first run has given up.
      expect((await cli.json(3, ...command)).keptUntil).toBeUndefined();
    }
    const done = await cli.must(3, ...apply);
    expect(done.stdout).toContain('PAUSED');
    expect((await cli.must(3, 'assess')).stdout).toContain('has paused the Kafka subscriptions');
    const kept = await readItems();
    expect(kept.filter((item) => item.endsWith('2')).length).toBeLessThan(12);
    expect(kept.filter((item) => item.endsWith('4'))).toEqual([]);

    await cli.must(4, 'restore', '--resume-subscriptions', ...APPLY);
    await rewindAsPrinted(done.stdout, brokers, cli.file('.'));
    await cli.must(0, 'restore', '--resume-subscriptions', ...APPLY);
    await expect.poll(readItems, { timeout: 60_000 }).toEqual(sent.sort());
  },
);
