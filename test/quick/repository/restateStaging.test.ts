import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { checkPoint } from '../../../src/engines/restate/moments/cut.ts';
import { SnapshotDamage } from '../../../src/engines/restate/moments/source.ts';
import { stageSnapshots } from '../../../src/engines/restate/restore/snapshots.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { Bases } from '../../../src/repository/restate/bases/bases.ts';
import { CHUNK_BYTES } from '../../../src/repository/restate/bases/format.ts';
import { SetBackups } from '../../../src/repository/restate/registerSets.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { realClock } from '../../support/realClock.ts';
import { collect } from '../../support/snapshots.ts';

const FILES = { '1.sst': ['a', 'b', 'c'], '2.sst': ['d'] };
const progress = { reporter: silentReporter, clock: realClock };

/** Stores a base whose snapshot has `FILES`, and opens an empty directory as the destination. */
async function setUp({ chunkBytes = CHUNK_BYTES } = {}) {
  const repository = new MemoryRepository();
  const bases = new Bases(repository, 1n);
  for (const text of Object.values(FILES).flat()) await bases.writeChunk(Buffer.from(text), sha256(text));
  const files = Object.entries(FILES).map(([name, texts]) => ({
    name,
    bytes: (texts.length - 1) * chunkBytes + 1,
    identity: sha256(name),
    chunks: texts.map((text) => sha256(text)),
  }));
  const snapshot = { id: 'snap', lsn: 1n, metadata: '{}', files };
  const base = await bases.write({
    schemaVersion: 1,
    kind: 'restate-base',
    id: '0'.repeat(26),
    cluster: { name: 'lab', fingerprint: '1' },
    at: 1,
    logs: [{ logId: 0, from: 2n, settled: 2n, end: 2n, snapshot, records: [] }],
    registers: {},
    writtenBy: 'test',
  });
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-staging-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const destination = await openFileRepository(pathToFileURL(dir).href);
  const backups = new SetBackups({ repository, clock: realClock, writtenBy: 'test' });
  const check = () => checkPoint({ ...progress, backups, skipsSnapshots: true }, 1n, base);
  const stage = () => stageSnapshots({ source: { bases, base }, destination, runId: 'run' }, progress);
  return { repository, bases, dir, destination, check, stage };
}

test('a restore downloads each chunk once, even if it is resumed, and streams a file of several chunks', async () => {
  const { repository, destination, check, stage } = await setUp();
  const [get, put] = [vi.spyOn(repository, 'get'), vi.spyOn(destination, 'put')];
  await check();
  await stage();
  await stage();
  expect(get.mock.calls.filter(([key]) => key.endsWith('.chunk'))).toHaveLength(4);
  expect(put.mock.calls.map(([, bytes]) => String(bytes))).toEqual(['d']);
  const keys = await collect(destination.list(''));
  expect(await Promise.all(keys.map(async (key) => String(await destination.get(key))))).toEqual([
    'abc',
    'd',
  ]);
  expect(String(await destination.getRange(keys[0] ?? '', { from: 1, length: 2 }))).toBe('bc');
  expect(await destination.getRange('missing', { from: 0, length: 1 })).toBeUndefined();
});

test('a small file of several chunks is written at once, because S3 refuses small parts', async () => {
  const { destination, stage } = await setUp({ chunkBytes: 1 });
  const put = vi.spyOn(destination, 'put');
  await stage();
  expect(put.mock.calls.map(([, bytes]) => String(bytes)).sort()).toEqual(['abc', 'd']);
});

test('a damaged chunk is named, and the destination keeps only its earlier objects', async () => {
  const { repository, bases, dir, destination, stage } = await setUp();
  await destination.put('0/lsn_1-old/1.sst', Buffer.from('old'));
  const key = bases.chunkKey(sha256('c'));
  await repository.put(key, Buffer.from('x'));
  const error = await stage().catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(SnapshotDamage);
  expect(error).toMatchObject({ context: { objects: [key] } });
  const entries = await readdir(dir, { recursive: true, withFileTypes: true });
  expect(entries.filter((entry) => entry.isFile())).toHaveLength(1);
  expect(String(await destination.get('0/lsn_1-old/1.sst'))).toBe('old');
});

test('a missing chunk is named before the copy begins', async () => {
  const { repository, bases, check } = await setUp();
  const key = bases.chunkKey(sha256('b'));
  await repository.delete(key);
  await expect(check()).rejects.toMatchObject({ code: 'E_BAD_DATA', context: { key } });
});
