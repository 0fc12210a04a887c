import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { spanAt } from '../../../../src/core/archive.ts';
import { clusterId, serverId } from '../../../../src/core/ids.ts';
import { entryKey } from '../../../../src/log/server/lmdb/entryChecksums.ts';
import { dataFile, openDatabases, openStoreReadOnly, owner } from '../../../../src/log/server/lmdb/open.ts';
import { KEYS, LmdbView } from '../../../../src/log/server/lmdb/records.ts';
import { Reserve } from '../../../../src/log/server/lmdb/reserve.ts';
import { LmdbLogStore } from '../../../../src/log/server/lmdb/store.ts';
import { startLogServer } from '../../../../src/log/server/server.ts';
import { parseAccess } from '../../../../src/log/serving/access.ts';
import {
  all,
  entries,
  GENERATION,
  openLoglet,
  random,
  texts,
  value,
} from '../../../support/contract/logServerWorld.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';

let cluster: HttpCluster;
beforeEach(async () => {
  cluster = await HttpCluster.create();
});
afterEach(() => cluster.close());

const code = (expected: string) => expect.objectContaining({ code: expected });

test('refuses to open the store of another server or cluster, and leaves it unchanged', async () => {
  const before = await (await cluster.startAdmitted('s1')).status();
  await cluster.stop('s1');
  const options = await cluster.options('s1');
  const strangers = [{ serverId: serverId('s2') }, { clusterId: clusterId(random.uuid()) }];
  for (const stranger of strangers)
    await expect(startLogServer({ ...options, ...stranger })).rejects.toEqual(code('E_WRONG_STORE'));
  const after = await (await cluster.start('s1')).status();
  expect(after).toEqual({ ...before, incarnation: after.incarnation });
});

test('formats a lost store only on request, and the new store has no generation', async () => {
  const before = await (await cluster.startAdmitted('s1')).status();
  await cluster.stop('s1');
  await rm(join(cluster.dir, 's1'), { recursive: true });
  await expect(cluster.start('s1', { format: false })).rejects.toEqual(code('E_STORE_UNFORMATTED'));
  await expect(readdir(join(cluster.dir, 's1'))).rejects.toThrow();
  const after = await (await cluster.start('s1', { format: true })).status();
  expect(after.generation).toBe(undefined);
  expect(after.storeId).not.toBe(before.storeId);
});

test('reads the inventory and entries of a stopped server without changing its data directory', async () => {
  const server = await cluster.startAdmitted('s1');
  const { logletId, logId } = await openLoglet([server]);
  await openLoglet([server]);
  value(await server.store({ logletId, entries: entries(0n, 9n), knownCommitted: 9n }));
  value(await server.trim(GENERATION, logId, 2n));
  const [status, ...said] = await all(server.inventory());
  await cluster.stop('s1');
  const dataDir = join(cluster.dir, 's1');
  const before = await contents(dataDir);
  const reader = await openStoreReadOnly(dataDir, owner);
  const [first, ...rest] = await all(reader.inventory());
  expect(rest).toEqual(said);
  expect(first).toMatchObject({
    item: 'server',
    status: { storeId: status?.item === 'server' && status.status.storeId },
  });
  const read = value(await reader.read({ logletId, from: 2n, to: 9n }));
  expect(texts(read.entries)).toEqual(texts(entries(2n, 9n)));
  await reader.close();
  expect(await contents(dataDir)).toEqual(before);
});

test('detects flipped bits on disk: withholds a corrupt entry and reports a corrupt record as damaged', async () => {
  const server = await cluster.startAdmitted('s1');
  const sound = await openLoglet([server]);
  const broken = await openLoglet([server]);
  const { logletId } = sound;
  value(await server.store({ logletId, entries: entries(0n, 3n), knownCommitted: 3n }));
  await cluster.stop('s1');
  const databases = openDatabases(dataFile(join(cluster.dir, 's1')), false);
  const { copy } = new LmdbView(databases).loglet(logletId) ?? { copy: 0 };
  databases.entries.putSync(entryKey(copy, 1n), flipped(databases.entries.getBinary(entryKey(copy, 1n))));
  const record = KEYS.loglet(broken.logletId);
  databases.records.putSync(record, flipped(databases.records.getBinary(record)));
  await databases.root.close();
  const again = await cluster.start('s1');
  expect(texts(value(await again.read({ logletId, from: 0n, to: 3n })).entries)).toEqual(['entry 0']);
  expect(await again.read({ logletId, from: 1n, to: 3n })).toMatchObject({ refusal: { code: 'corrupt' } });
  const items = await all(again.inventory());
  expect(items).toContainEqual(expect.objectContaining({ item: 'damaged', logletId: broken.logletId }));
  expect(items).toContainEqual(
    expect.objectContaining({ item: 'loglet', state: expect.objectContaining({ corrupt: [spanAt(1n)] }) }),
  );
  expect(items.at(-1)).toEqual({ item: 'end', loglets: 2 });
  await expect(again.activate(GENERATION, broken.logletId, 1)).rejects.toThrow('checksum');
  // A damaged loglet does not prevent the others from being sealed.
  const sealed = await again.seal(GENERATION, [broken.logletId, logletId]);
  expect(sealed).toMatchObject([
    { answer: { ok: false, refusal: { code: 'corrupt' } } },
    { answer: { ok: true, value: { sealed: true } } },
  ]);
  expect(value(await again.repair(GENERATION, logletId, entries(1n, 2n)))).not.toHaveProperty('corrupt');
  expect(value(await again.read({ logletId, from: 0n, to: 3n })).entries).toHaveLength(3);
});

test('withholds an intact entry that is stored at the wrong position, until it is repaired', async () => {
  const server = await cluster.startAdmitted('s1');
  const { logletId } = await openLoglet([server]);
  value(await server.store({ logletId, entries: entries(0n, 3n), knownCommitted: 3n }));
  await cluster.stop('s1');
  const databases = openDatabases(dataFile(join(cluster.dir, 's1')), false);
  databases.entries.putSync(entryKey(1, 1n), databases.entries.getBinary(entryKey(1, 2n)) as Buffer);
  await databases.root.close();
  const again = await cluster.start('s1');
  expect(await again.read({ logletId, from: 1n, to: 3n })).toMatchObject({ refusal: { code: 'corrupt' } });
  await again.seal(GENERATION, [logletId]);
  value(await again.repair(GENERATION, logletId, entries(1n, 2n)));
  expect(texts(value(await again.read({ logletId, from: 0n, to: 3n })).entries)).toEqual(
    texts(entries(0n, 3n)),
  );
});

test('deletes the entries of a dropped loglet, even across a restart', async () => {
  const server = await cluster.startAdmitted('s1');
  const { logletId } = await openLoglet([server]);
  value(await server.store({ logletId, entries: entries(0n, 5_000n), knownCommitted: 5_000n }));
  await server.seal(GENERATION, [logletId]);
  value(await server.drop(GENERATION, logletId));
  await cluster.stop('s1');
  const again = await cluster.start('s1');
  const { logletId: other } = await openLoglet([again]);
  value(await again.store({ logletId: other, entries: entries(0n, 10n), knownCommitted: 10n }));
  await cluster.stop('s1');
  const databases = openDatabases(dataFile(join(cluster.dir, 's1')), false);
  const store = new LmdbLogStore(databases, new Reserve(dataFile(join(cluster.dir, 's1'))), () =>
    databases.root.close(),
  );
  await expect.poll(() => databases.entries.getCount()).toBe(10);
  expect(databases.checksums?.getCount()).toBe(1);
  await store.close();
});

test('reports distinct errors for a corrupt store, a path that is not a directory and a port in use', async () => {
  const dataDir = join(cluster.dir, 's1');
  await mkdir(dataDir);
  await writeFile(join(dataDir, 'data.mdb'), Buffer.alloc(20_000, 7));
  await expect(cluster.start('s1')).rejects.toEqual(code('E_CORRUPT'));
  await expect(openStoreReadOnly(dataDir, owner)).rejects.toEqual(code('E_CORRUPT'));
  await expect(cluster.start('s2', { dataDir: join(dataDir, 'data.mdb') })).rejects.toEqual(code('E_DISK'));
  await cluster.start('s3');
  const port = Number(new URL(cluster.running.get(serverId('s3'))?.url ?? '').port);
  await expect(cluster.start('s4', { port })).rejects.toEqual(code('E_CONFIG'));
  expect((await (await cluster.start('s4')).status()).serverId).toBe('s4');
});

test('reports a truncated store as corrupt unless only free pages are missing', async () => {
  const server = await cluster.startAdmitted('s1');
  for (let count = 0; count < 3; count += 1) await openLoglet([server]);
  await cluster.stop('s1');
  const file = join(cluster.dir, 's1', 'data.mdb');
  expect((await stat(file)).mode & 0o777).toBe(0o600);
  expect((await stat(join(cluster.dir, 's1'))).mode & 0o777).toBe(0o700);
  const whole = await readFile(file);
  const outcomes = new Set<unknown>();
  for (let left = 100; left < 45_000; left += 3_000) {
    const dataDir = join(cluster.dir, `cut-${left}`);
    await mkdir(dataDir);
    await writeFile(join(dataDir, 'data.mdb'), whole.subarray(0, left));
    const started = cluster.start('s1', { dataDir }).then((cut) => all(cut.inventory()));
    outcomes.add(
      await started.then(
        (items) => items.length,
        (error) => error.code,
      ),
    );
    await cluster.stop('s1');
  }
  // The last pages of the file are free, so cutting them off loses no data.
  expect(outcomes).toEqual(new Set(['E_CORRUPT', 5]));
});

test('requires TLS and tokens for a non-loopback address, and checks this before creating the store', async () => {
  const access = parseAccess('operate 0123456789abcdef');
  for (const open of [{}, { access }, { tls: () => ({ cert: '', key: '' }) }])
    await expect(cluster.start('s1', { host: '0.0.0.0', ...open })).rejects.toEqual(code('E_NEEDS_TLS'));
  await expect(readdir(join(cluster.dir, 's1'))).rejects.toThrow();
});

function flipped(stored: Buffer | undefined): Buffer {
  if (stored === undefined) throw new Error('nothing is stored there');
  const damaged = Buffer.from(stored);
  damaged[damaged.length - 1] = (damaged[damaged.length - 1] ?? 0) ^ 1;
  return damaged;
}

async function contents(dir: string): Promise<Record<string, string>> {
  const names = (await readdir(dir)).sort();
  const digests = names.map(async (name) => {
    const bytes = await readFile(join(dir, name));
    return [name, createHash('sha256').update(bytes).digest('hex')] as const;
  });
  return Object.fromEntries(await Promise.all(digests));
}
