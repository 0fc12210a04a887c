import { expect, test } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import { identityOf } from '../../../src/core/native/chain.ts';
import { LOG, payloads, seenThrough, TestCluster, texts } from '../../support/cluster.ts';
import { around, Killed, Life } from '../../support/faults.ts';

const failsWith = (code: string) => expect.objectContaining({ code });

async function withThreeLoglets(): Promise<TestCluster> {
  const cluster = await TestCluster.start({ snapshots: 'required' });
  const log = cluster.client();
  for (const text of ['a', 'b', 'c']) {
    await log.append(payloads(text));
    if (text !== 'c') await log.reconfigure();
  }
  return cluster;
}

async function logletsLeft(cluster: TestCluster): Promise<number> {
  const names = [...cluster.servers.keys()];
  return new Set((await Promise.all(names.map((name) => cluster.loglets(name)))).flat()).size;
}

test('a trim updates the register first, then trims the data, and drops loglets entirely below the trim point', async () => {
  const cluster = await withThreeLoglets();
  const order: string[] = [];
  const note = <T extends object>(port: T): T =>
    around(port, (name, call) => {
      if (['compareAndSet', 'trim', 'drop'].includes(name) && order.at(-1) !== name) order.push(name);
      return call();
    });
  const log = cluster.client({
    metaStore: note(cluster.metaStore),
    logServers: seenThrough(cluster.servers, note),
  });
  expect(await log.trim(2n)).toMatchObject({ trimPoint: 2n, behind: '' });
  expect(order).toEqual(['compareAndSet', 'trim', 'drop']);
  expect(await logletsLeft(cluster)).toBe(1);
  expect(await texts(cluster.client())).toEqual(['c']);
  await cluster.client().reconfigure();
  expect(await cluster.client().append(payloads('d'))).toEqual({ outcome: 'acknowledged', positions: [3n] });
});

test('rejects a trim beyond the determined entries', async () => {
  const cluster = await withThreeLoglets();
  await expect(cluster.client().trim(4n)).rejects.toEqual(failsWith('E_USAGE'));
  (await cluster.sequencer()).kill();
  // Under `all`, no entry of the last loglet is determined while one server is unreachable.
  await expect(cluster.client().trim(3n)).rejects.toEqual(failsWith('E_USAGE'));
  expect(await texts(cluster.client(), { to: 2n })).toEqual(['a', 'b']);
  expect((await cluster.client().trim(2n)).behind).toContain('does not answer');
});

test('refuses to trim or collect orphans while a recovery is unverified', async () => {
  const cluster = await withThreeLoglets();
  const chain = await cluster.metaStore.get(LOG);
  if (chain === undefined) throw new Error('no chain');
  const frozen = { ...chain, version: chain.version + 1, frozen: true };
  await cluster.metaStore.compareAndSet(LOG, identityOf(chain), frozen);
  await expect(cluster.client().trim(1n)).rejects.toEqual(failsWith('E_FROZEN'));
  await expect(cluster.client().collectOrphans()).rejects.toEqual(failsWith('E_FROZEN'));
});

test('a trim that is killed at any call leaves the log readable from its trim point, and the next trim finishes it', async () => {
  let calls = 0;
  for (; calls < 200; calls += 1) {
    const cluster = await withThreeLoglets();
    const life = new Life(calls, true);
    const doomed = cluster.client({
      metaStore: life.of(cluster.metaStore),
      logServers: seenThrough(cluster.servers, (server) => life.of(server)),
      snapshots: life.of(cluster.snapshots),
    });
    await doomed.trim(2n).catch((error: unknown) => {
      if (!(error instanceof Killed)) throw error;
    });
    const trimmed = (await cluster.metaStore.get(LOG))?.trimPoint === 2n;
    expect(await texts(cluster.client())).toEqual(trimmed ? ['c'] : ['a', 'b', 'c']);
    expect(await cluster.client().trim(2n)).toMatchObject({ trimPoint: 2n, behind: '' });
    expect(await texts(cluster.client())).toEqual(['c']);
    expect(await logletsLeft(cluster)).toBe(1);
    if (!life.ended) break;
  }
  expect(calls).toBeGreaterThan(10);
  expect(calls).toBeLessThan(200);
});

test('rejects a trim beyond an accepted loss, even if servers hold entries there', async () => {
  const cluster = await TestCluster.start();
  await cluster.client().append(payloads('a', 'b', 'c'));
  await cluster.client().reconfigure();
  const chain = await cluster.metaStore.get(LOG);
  if (chain === undefined) throw new Error('no chain');
  const [first] = chain.segments;
  if (first === undefined) throw new Error('no segment');
  const { end: _, ...open } = first;
  const loss = { from: 1n, fencedOutside: [], reason: 'a test' };
  const shorter = { ...chain, version: chain.version + 1, segments: [{ ...open, loss }] };
  await cluster.metaStore.compareAndSet(LOG, identityOf(chain), shorter);
  await expect(cluster.client().trim(3n)).rejects.toEqual(failsWith('E_USAGE'));
});

test('a store that did not record the trim point keeps its loglets until a collection has trimmed it', async () => {
  const cluster = await withThreeLoglets();
  const logServers = seenThrough(cluster.servers, (server) =>
    around(server, (name, call) =>
      name === 'trim' && server.serverId === 's1'
        ? Promise.reject(new PortError('unavailable', { subject: 's1', message: 'the request was lost' }))
        : call(),
    ),
  );
  const before = await cluster.loglets('s1');
  await cluster.client({ logServers }).trim(2n);
  await cluster.client({ logServers }).collectOrphans();
  expect(await cluster.loglets('s1')).toEqual(before);
  await cluster.client().collectOrphans();
  expect(await logletsLeft(cluster)).toBe(1);
  expect(cluster.server('s1').disk.trims.get(LOG)?.trimPoint).toBe(2n);
});
