import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Log, LogError } from '../../../../src/api.ts';
import { connect } from '../../../../src/connect.ts';
import { runMain } from '../../../support/inProcess.ts';

interface Store {
  set(key: string, value: string): Promise<void>;
  get(key: string): Promise<string | undefined>;
  save(): unknown;
}

interface StoreOptions {
  readonly saved?: unknown;
  readonly onLoss?: (error: LogError) => void;
}

let dir = '';
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-client-'));
  await vlogDr('sandbox', 'up', '--servers', '3', '--dir', dir);
});
afterAll(async () => {
  await vlogDr('sandbox', 'down', '--delete', '--dir', dir);
  await rm(dir, { recursive: true, force: true });
});

async function vlogDr(...args: string[]): Promise<void> {
  const { code, stderr } = await runMain(args);
  if (code !== 0) throw new Error(stderr);
}

/** Imports the example, which uses the package as a user who installed it would. */
async function exampleStore(): Promise<{ KeyValueStore: new (log: Log, options?: StoreOptions) => Store }> {
  const example: string = '../../../../docs/examples/keyValueStore.js';
  return (await import(example)) as Awaited<ReturnType<typeof exampleStore>>;
}

test('the example keeps its keys through the loss of the MetaStore and its recovery', async () => {
  const { KeyValueStore } = await exampleStore();
  const config = join(dir, 'vlog-dr.yaml');
  await using here = await connect({ config });
  await using there = await connect({ config });
  const log = await here.createLog('capitals');
  const [one, other] = [new KeyValueStore(log), new KeyValueStore(there.log('capitals'))];
  await one.set('France', 'Paris');
  expect(await other.get('France')).toBe('Paris');

  await vlogDr('sandbox', 'lose-metastore', '--dir', dir);
  await one.set('France', 'Versailles');
  expect(await other.get('France')).toBe('Versailles');

  await vlogDr('rebuild-metastore', '--from-loglets', '--apply', '--yes', '--config', config);
  await log.reconfigure();
  await other.set('Italy', 'Rome');
  await using later = await connect({ config });
  const late = new KeyValueStore(later.log('capitals'));
  expect([await late.get('France'), await late.get('Italy')]).toEqual(['Versailles', 'Rome']);
});

test('the example recovers from a failed read', async () => {
  const { KeyValueStore } = await exampleStore();
  let isDown = true;
  const log = {
    checkTail: async () => 1n,
    read: async function* () {
      if (isDown) throw new Error('down');
      yield { position: 0n, payload: Buffer.from('{"key":"France","value":"Paris"}') };
    },
  };
  const store = new KeyValueStore(log as unknown as Log);
  await expect(store.get('France')).rejects.toThrow('down');
  isDown = false;
  expect(await store.get('France')).toBe('Paris');
});

test('follow() yields existing and new entries, and ends when its signal is aborted', async () => {
  await using cluster = await connect({ config: join(dir, 'vlog-dr.yaml') });
  const log = await cluster.createLog('followed');
  await log.append('a');
  await log.append('b');
  await log.trim(1n);
  const ending = new AbortController();
  const seen: [bigint, string][] = [];
  for await (const { position, payload } of log.follow({ signal: ending.signal })) {
    seen.push([position, Buffer.from(payload).toString()]);
    if (seen.length === 1) await log.append('c');
    else ending.abort();
  }
  expect(seen).toEqual([
    [1n, 'b'],
    [2n, 'c'],
  ]);
  await expect(log.read({ from: 0n })[Symbol.asyncIterator]().next()).rejects.toMatchObject({
    code: 'E_TRIMMED',
  });
  expect(await log.checkTail()).toBe(3n);
});

test('close() waits for pending appends, ends every reader and rejects later calls', async () => {
  const config = join(dir, 'vlog-dr.yaml');
  const cluster = await connect({ config });
  const log = await cluster.createLog('closed');
  expect(await log.append('a')).toBe(0n);
  const reading = log.read()[Symbol.asyncIterator]();
  expect((await reading.next()).done).toBe(false);
  const followed: bigint[] = [];
  const following = (async () => {
    for await (const { position } of log.follow()) followed.push(position);
  })();
  const appended = log.append('b');
  await cluster.close();
  expect(await appended).toBe(1n);
  await following;
  const closed = { code: 'E_USAGE', message: expect.stringContaining('is already closed') as string };
  await expect(reading.next()).rejects.toMatchObject(closed);
  await expect(log.append('c')).rejects.toMatchObject(closed);
  await expect(log.checkTail()).rejects.toMatchObject(closed);
  await cluster.close();
  await using later = await connect({ config });
  expect(await later.log('closed').checkTail()).toBe(2n);
});

test('reading a log with unreachable servers fails instead of returning no entries', async () => {
  await using cluster = await connect({ config: join(dir, 'vlog-dr.yaml') });
  const log = await cluster.createLog('silent');
  await log.append('a');
  await vlogDr('sandbox', 'kill', 's1', 's2', 's3', '--dir', dir);
  try {
    await expect(log.read()[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code: 'E_UNREACHABLE' });
  } finally {
    await vlogDr('sandbox', 'start', 's1', 's2', 's3', '--dir', dir);
  }
  const texts: string[] = [];
  for await (const { payload } of log.read()) texts.push(Buffer.from(payload).toString());
  expect(texts).toEqual(['a']);
});

// This test destroys the other logs of the sandbox, so it comes last.
test('running and restarted replicas of the example start again after an accepted loss', async () => {
  const { KeyValueStore } = await exampleStore();
  const config = join(dir, 'vlog-dr.yaml');
  await using cluster = await connect({ config });
  const log = await cluster.createLog('lossy');
  const told: unknown[] = [];
  const onLoss = ({ context }: LogError) => told.push(context.position);
  const running = new KeyValueStore(log, { onLoss });
  await running.set('France', 'Paris');
  expect(await running.get('France')).toBe('Paris');
  const saved = JSON.parse(JSON.stringify(running.save()));
  const following = cluster.log('lossy').follow()[Symbol.asyncIterator]();
  await following.next();

  const servers = ['s1', 's2', 's3'];
  const apply = ['--apply', '--yes', '--config', config];
  await vlogDr('sandbox', 'wipe', ...servers, '--dir', dir);
  await vlogDr('sandbox', 'start', ...servers, '--dir', dir);
  for (const server of servers) await vlogDr('admit', server, ...apply);
  expect((await runMain(['seal', 'lossy', '--accept-loss', 'lossy', ...apply])).code).toBe(3);
  await running.set('Italy', 'Rome');

  await using later = await connect({ config });
  for (const store of [running, new KeyValueStore(later.log('lossy'), { saved, onLoss })])
    expect([await store.get('France'), await store.get('Italy')]).toEqual([undefined, 'Rome']);
  expect(told).toEqual(['0', '0']);
  await expect(following.next()).rejects.toMatchObject({ code: 'E_READER_DIVERGED' });
});
