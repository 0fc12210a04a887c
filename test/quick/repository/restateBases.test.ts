import { randomBytes } from 'node:crypto';
import { expect, test, vi } from 'vitest';
import { PARTITIONS } from '../../../src/core/restate/values.ts';
import { takeBase } from '../../../src/engines/restate/backup/base.ts';
import { encodePartitionTable } from '../../../src/engines/restate/format/encode.ts';
import { publishSnapshots, stageSnapshots } from '../../../src/engines/restate/restore/snapshots.ts';
import { Bases } from '../../../src/repository/restate/bases/bases.ts';
import { type Base, CHUNK_BYTES, listFiles } from '../../../src/repository/restate/bases/format.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { realClock } from '../../support/realClock.ts';
import { FINGERPRINT } from '../../support/restate/evidence.ts';
import { registersOfThree, standingCluster } from '../../support/restate/standingCluster.ts';

/** A cluster with one partition, whose snapshots consist of the given files. */
function setUp({ isIncremental = false } = {}) {
  const [repository, destination] = [new MemoryRepository(), new MemoryRepository()];
  const table = { version: 7, partitions: [{ id: 0, logId: 0, from: 0n, to: 2n ** 64n - 1n }] };
  const registers = new Map([
    ...registersOfThree(),
    [PARTITIONS, { version: 7, bytes: encodePartitionTable(table) }],
  ]);
  let taken = 0;
  const take = (
    files: Readonly<Record<string, Uint8Array>>,
    confirm?: () => Promise<void>,
  ): Promise<Base> => {
    taken += 1;
    const snapshotPartition = async (): Promise<void> => {
      const path = `lsn_${taken}`;
      const listed = Object.entries(files).map(([name, { length }]) => ({
        name: `/${name}`,
        size: length,
        directory: path,
      }));
      const json = (value: object): Uint8Array => Buffer.from(JSON.stringify(value));
      const keys = Object.keys(files).map((name) => [`/${name}`, `ssts/shared-${name}`]);
      const shared = isIncremental && { file_keys: Object.fromEntries(keys) };
      for (const [name, bytes] of Object.entries(files))
        await destination.put(isIncremental ? `0/ssts/shared-${name}` : `0/${path}/${name}`, bytes);
      await destination.put(`0/${path}/metadata.json`, json({ node_name: 'n1', files: listed, ...shared }));
      await destination.put('0/latest.json', json({ snapshot_id: path, min_applied_lsn: taken, path }));
    };
    const cluster = { ...standingCluster({ held: { 1: [] }, tail: 9n, registers }), snapshotPartition };
    const deps = { cluster, repository, partitionSnapshots: destination, expected: { name: 'lab' } };
    return takeBase(
      { ...deps, clock: realClock, reporter: silentReporter, writtenBy: 'test' },
      String(taken).padStart(26, '0'),
      confirm,
    );
  };
  return { take, repository, destination, bases: new Bases(repository, FINGERPRINT) };
}

async function readFiles(bases: Bases, base: Base): Promise<string[]> {
  const files = listFiles(base).map(async ({ chunks }) =>
    Buffer.concat(await Promise.all(chunks.map((digest) => bases.readChunk(digest)))).toString('base64'),
  );
  return await Promise.all(files);
}

test('copies an incremental snapshot, and restores it as a full one', async () => {
  const { take, bases } = setUp({ isIncremental: true });
  const base = await take({ '1.sst': Buffer.from('data') });
  const destination = new MemoryRepository();
  const staging = { source: { bases, base }, destination, runId: 'run' };
  await stageSnapshots(staging, { reporter: silentReporter, clock: realClock });
  await publishSnapshots(staging, { name: 'lab', fingerprint: 2n });
  const read = async (key: string) => Buffer.from((await destination.get(key)) ?? []).toString();
  const { path } = JSON.parse(await read('0/latest.json'));
  expect(await read(`0/${path}/1.sst`)).toBe('data');
  expect(JSON.parse(await read(`0/${path}/metadata.json`))).not.toHaveProperty('file_keys');
  expect(await bases.read(bases.refOf(base))).toHaveProperty('base');
});

test('a base holds each snapshot file, and the range of records that a restore needs', async () => {
  const { take, bases } = setUp();
  const large = randomBytes(CHUNK_BYTES + 5);
  const base = await take({ '1.sst': large });
  expect(base.logs).toMatchObject([{ logId: 0, from: 2n, settled: 9n, end: 9n }]);
  expect(await bases.read(bases.refOf(base))).toEqual({ ref: (await bases.list())[0], base });
  expect((await readFiles(bases, base))[0] === large.toString('base64')).toBe(true);
});

test('bases share unchanged files, which are neither downloaded again nor deleted with the older base', async () => {
  const { take, bases, destination } = setUp();
  const [shared, old, fresh] = [randomBytes(10), randomBytes(10), randomBytes(10)];
  const first = await take({ '1.sst': shared, '2.sst': old });
  const get = vi.spyOn(destination, 'get');
  const second = await take({ '1.sst': shared, '3.sst': fresh });
  expect(get.mock.calls.flat().filter((key) => key.endsWith('.sst'))).toEqual(['0/lsn_2/3.sst']);
  await bases.remove([bases.refOf(first)]);
  expect((await bases.storedChunks()).size).toBe(2);
  expect(await readFiles(bases, second)).toEqual([shared, fresh].map((bytes) => bytes.toString('base64')));
});

test('a base is not written before it is confirmed, so a rejected one needs no deletion', async () => {
  const { take, bases } = setUp();
  await expect(take({ '1.sst': randomBytes(10) }, () => Promise.reject(new Error('behind')))).rejects.toThrow(
    'behind',
  );
  expect(await bases.list()).toEqual([]);
});

test('a damaged chunk is named when it is read', async () => {
  const { take, bases, repository } = setUp();
  const base = await take({ '1.sst': randomBytes(10) });
  const key = bases.chunkKey(listFiles(base)[0]?.chunks[0] ?? '');
  await repository.put(key, randomBytes(10));
  await expect(readFiles(bases, base)).rejects.toMatchObject({ code: 'E_BAD_DATA', context: { key } });
});
