import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { stageSnapshots } from '../../../src/engines/restate/restore/snapshots.ts';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import { Bases } from '../../../src/repository/restate/bases/bases.ts';
import { CHUNK_BYTES } from '../../../src/repository/restate/bases/format.ts';
import { writeOrigin } from '../../../src/repository/restate/bases/origins.ts';
import { SnapshotCache } from '../../../src/repository/restate/bases/snapshotCache.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { describeWith } from '../../support/programs.ts';
import { realClock } from '../../support/realClock.ts';
import { type S3, startS3 } from '../../support/s3/s3.ts';
import { collect } from '../../support/snapshots.ts';

const PROGRESS = { reporter: silentReporter, clock: realClock };
const SMALL = [randomBytes(100)];
const OTHER = randomBytes(100);

async function storeBase(bases: Bases, chunks: Buffer[]) {
  for (const chunk of chunks) await bases.writeChunk(chunk, sha256(chunk));
  const file = {
    name: '1.sst',
    bytes: Buffer.concat(chunks).length,
    chunks: chunks.map((one) => sha256(one)),
  };
  return { logs: [{ logId: 0, snapshot: { lsn: 1n, files: [file] } }] };
}

describeWith('s3', 'the snapshot cache', () => {
  let s3: S3;
  beforeAll(async () => {
    s3 = await startS3();
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    await s3?.stop();
  });

  async function open(bucket?: string) {
    const repository = await openS3Repository(`s3://${bucket ?? (await s3.newBucket())}/a`, {
      endpoint: s3.endpoint,
    });
    onTestFinished(() => repository.close());
    return repository;
  }

  async function setUp(chunks = SMALL, bucket?: string) {
    const [store, destination, warn] = [await open(bucket), await open(), vi.fn()];
    const [cache, bases] = [new SnapshotCache(store, { warn }), new Bases(new MemoryRepository(), 1n)];
    const base = await storeBase(bases, chunks);
    const downloads = vi.spyOn(bases, 'readChunk');
    const countDownloads = async (work) => {
      downloads.mockClear();
      await work();
      return downloads.mock.calls.length;
    };
    const fill = () => countDownloads(() => cache.fill(PROGRESS, bases, base));
    const stage = () =>
      countDownloads(async () => {
        await stageSnapshots({ source: { bases, base }, destination, cache, runId: 'run' }, PROGRESS);
        const [copy] = await collect(destination.list(''));
        expect(sha256(await destination.get(copy))).toBe(sha256(Buffer.concat(chunks)));
        await destination.delete(copy);
      });
    return { store, destination, cache, bases, warn, fill, stage, keys: () => collect(store.list('')) };
  }

  test('a file is cached once, and is restored repeatedly without its chunks', async () => {
    const { fill, stage, warn } = await setUp([randomBytes(CHUNK_BYTES), OTHER]);
    expect([await fill(), await fill(), await stage(), await stage()]).toEqual([2, 0, 0, 0]);
    expect(warn).not.toHaveBeenCalled();
  });

  const changes = [
    ['deleted', (store, key) => store.delete(key)],
    ['overwritten', (store, key) => store.put(key, OTHER)],
    [
      'joined from other parts',
      (store, key) => store.putInParts(key, [{ digest: sha256(OTHER), read: async () => OTHER }]),
    ],
  ];

  test.each(changes)('a file that was %s is not used, and is cached again', async (_, change) => {
    const { store, fill, stage, keys } = await setUp();
    await fill();
    await change(store, (await keys())[0]);
    expect([await stage(), await fill(), await stage()]).toEqual([1, 1, 0]);
  });

  test.each(changes)('a file that is %s between the check and the copy is not used', async (_, change) => {
    const { store, destination, fill, stage, keys } = await setUp();
    await fill();
    const putCopy = destination.putCopy.bind(destination);
    destination.putCopy = async (...request) => {
      await change(store, (await keys())[0]);
      return await putCopy(...request);
    };
    expect(await stage()).toBe(1);
  });

  test('other bytes cannot be stored under the right digest', async () => {
    const { store, fill, stage, keys } = await setUp();
    await fill();
    const forged = [{ digest: sha256(SMALL[0]), read: async () => OTHER }];
    await expect(store.putInParts((await keys())[0], forged)).rejects.toThrow();
    expect(await stage()).toBe(0);
  });

  test('a damaged chunk is not cached', async () => {
    const { bases, fill, warn, keys } = await setUp();
    await bases.repository.put(bases.chunkKey(sha256(SMALL[0])), OTHER);
    await fill();
    expect(warn).toHaveBeenCalledWith(expect.stringContaining('does not match its digest'));
    expect(await keys()).toEqual([]);
  });

  test('a missing bucket fails neither a backup nor a restore', async () => {
    const { fill, stage, warn } = await setUp(SMALL, 'no-such-bucket');
    await fill();
    expect(warn).toHaveBeenCalledWith(expect.stringContaining('Cannot fill the snapshot cache'));
    expect(await stage()).toBe(1);
  });

  test('a refused copy is reported once, and the restore continues', async () => {
    const { store, fill, stage, warn } = await setUp();
    await fill();
    store.locate = async (name) => ({ service: `s3 ${s3.endpoint}`, bucket: 'no-such-bucket', name });
    expect([await stage(), await stage()]).toEqual([1, 1]);
    expect(warn.mock.calls).toEqual([[expect.stringContaining('Cannot use the snapshot cache')]]);
  });

  test('a new base evicts the files of its cluster and of replaced ones, and nothing else', async () => {
    const { store, cache, bases, fill, keys } = await setUp();
    const { repository } = bases;
    await fill();
    await store.put('snapshot-cache/1/notes.txt', OTHER);
    await writeOrigin(repository, {
      fingerprint: '3',
      replaces: '1',
      source: { fingerprint: '1', at: 1 },
      restoredAt: 2,
    });
    for (const fingerprint of [2n, 3n, 3n]) {
      const later = new Bases(repository, fingerprint);
      await cache.fill(PROGRESS, later, await storeBase(later, [randomBytes(10)]));
    }
    expect((await keys()).map((key) => key.replace(/^[^/]*\/|\w{64}/g, ''))).toEqual([
      '1/notes.txt',
      '2/.sst',
      '3/.sst',
    ]);
  });
});
