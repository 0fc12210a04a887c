import { expect, test } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import type { RestateClient } from '../../../src/engines/restate/client/client.ts';
import { answering } from '../../../src/engines/restate/client/nodes.ts';
import { askAsClient } from '../../../src/engines/restate/registers/clientView.ts';

const IDENT = { status: 'ALIVE', cluster_name: 'c', roles: [], metadata_server_status: 'MEMBER' };

/** A client for the nodes, by address. Each node answers, refuses, or hangs until its promise resolves. */
function clientOf(nodes: Readonly<Record<string, 'answers' | 'refuses' | Promise<void>>>): RestateClient {
  const ask = async (address: string) => {
    const node = nodes[address];
    if (node === 'refuses') throw new PortError('unavailable', { subject: address, message: 'refused' });
    if (node !== 'answers') await node;
    return IDENT;
  };
  return { ask } as unknown as RestateClient;
}

async function all(client: RestateClient, addresses: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for await (const address of answering(client, addresses)) found.push(address);
  return found;
}

async function first(client: RestateClient, addresses: readonly string[]): Promise<string | undefined> {
  for await (const address of answering(client, addresses)) return address;
  return undefined;
}

test('yields the reachable nodes in the configured order', async () => {
  const client = clientOf({ a: 'answers', b: 'refuses', c: 'answers' });
  expect(await all(client, ['c', 'b', 'a'])).toEqual(['c', 'a']);
});

test('does not wait for a frozen node when another one answers', async () => {
  const client = clientOf({ a: new Promise(() => undefined), b: 'answers' });
  expect(await first(client, ['a', 'b'])).toBe('b');
});

test('yields a frozen node last once it answers', async () => {
  let thaw = () => {};
  const thawed = new Promise<void>((resolve) => {
    thaw = resolve;
  });
  const found: string[] = [];
  for await (const address of answering(clientOf({ a: thawed, b: 'answers' }), ['a', 'b'])) {
    found.push(address);
    thaw();
  }
  expect(found).toEqual(['b', 'a']);
});

test('throws the first failure when no node answers', async () => {
  const client = clientOf({ a: 'refuses', b: 'refuses' });
  await expect(first(client, ['a', 'b'])).rejects.toMatchObject({ failure: 'unavailable', subject: 'a' });
  await expect(first(client, [])).rejects.toMatchObject({ failure: 'unavailable' });
});

test('queries each node once for hundreds of concurrent callers', async () => {
  let asked = 0;
  const { ask } = clientOf({ a: 'answers', b: 'answers' });
  const client = { ask: async (...call: Parameters<typeof ask>) => ask(...call).finally(() => (asked += 1)) };
  const found = await Promise.all(
    Array.from({ length: 300 }, () => first(client as unknown as RestateClient, ['a', 'b'])),
  );
  expect(new Set(found)).toEqual(new Set(['a']));
  expect(asked).toBe(2);
});

test('the state of a partition is unknown when no node reports its partitions', async () => {
  const view = { partitions: undefined, admins: ['http://a:9070'] };
  expect(await askAsClient(view, { partitionId: 0, timeoutMs: 1 })).toMatchObject({ state: 'unknown' });
});
