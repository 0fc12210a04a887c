import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { openStoreReadOnly, owner } from '../../../src/log/server/lmdb/open.ts';
import { runMain } from '../../support/inProcess.ts';

let cwd = '';
let clusterId = '';
const run = async (line: string) =>
  JSON.parse((await runMain([...line.split(' '), '--json'], { cwd })).stdout);
const format = (id: string) =>
  run(`serve logserver --format-only --data-dir ${cwd}/store --server-id ${id} --peers vlog-dr.yaml`);

beforeEach(async () => {
  cwd = await mkdtemp(join(tmpdir(), 'vlog-dr-format-'));
  const servers = '--server s1=http://127.0.0.1:1 --server s2=http://127.0.0.1:2 --location s1=eu/a/r1';
  clusterId = (await run(`init --new --name orders --metastore ${cwd}/meta ${servers}`)).cluster.id;
});
afterEach(() => rm(cwd, { recursive: true }));

test('formats a store with the identity in the configuration, and releases it', async () => {
  const { storeId, formatted } = await format('s1');
  const store = await openStoreReadOnly(join(cwd, 'store'), owner);
  await store.close();
  expect(formatted).toBe(true);
  expect(store.status).toMatchObject({ storeId, clusterId, serverId: 's1', location: 'eu/a/r1' });
});

test('never replaces a store', async () => {
  const { storeId } = await format('s1');
  expect((await format('s2')).error.code).toBe('E_WRONG_STORE');
  expect(await format('s1')).toMatchObject({ storeId, formatted: false });
});

test('writes nothing for a server that is not in the configuration', async () => {
  expect((await format('s9')).error.code).toBe('E_UNKNOWN_SERVER');
  expect(existsSync(join(cwd, 'store'))).toBe(false);
});
