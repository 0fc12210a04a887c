import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { SnapshotDamage } from '../../../src/engines/restate/moments/source.ts';
import { stageSnapshots } from '../../../src/engines/restate/restore/snapshots.ts';
import { S3Bucket } from '../../../src/repository/backends/s3/bucket.ts';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import { Bases } from '../../../src/repository/restate/bases/bases.ts';
import { CHUNK_BYTES } from '../../../src/repository/restate/bases/format.ts';
import { EncryptedRepository } from '../../../src/repository/signed/encryptedRepository.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { describeWith } from '../../support/programs.ts';
import { realClock } from '../../support/realClock.ts';
import { FaultProxy } from '../../support/s3/faultProxy.ts';
import { type S3, startS3 } from '../../support/s3/s3.ts';
import { collect } from '../../support/snapshots.ts';

const CHUNKS = [CHUNK_BYTES, CHUNK_BYTES, CHUNK_BYTES, 100].map((size) => randomBytes(size));
const DIGESTS = CHUNKS.map((chunk) => sha256(chunk));
const FILE = Buffer.concat(CHUNKS);

describeWith('s3', 'copying snapshots inside the store', () => {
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

  async function open(url: string, options = {}) {
    const repository = await openS3Repository(url, { endpoint: s3.endpoint, ...options });
    onTestFinished(() => repository.close());
    return repository;
  }

  async function setUp({ isSigned = false, isLocked = false, endpoint = s3.endpoint, chunks = CHUNKS } = {}) {
    const url = `s3://${await s3.newBucket({ objectLock: isLocked })}/dr`;
    const plain = await open(url);
    const stored = isLocked ? await open(url, { retention: { mode: 'governance', days: 1 } }) : plain;
    const { key } = PrivateKey.generate();
    const signed = new SignedRepository(new EncryptedRepository(stored), { trusted: [key], own: key });
    const bases = new Bases(isSigned ? signed : stored, 1n);
    for (const chunk of chunks) await bases.writeChunk(chunk, sha256(chunk));
    const files = [{ name: '1.sst', bytes: FILE.length, chunks: chunks.map((chunk) => sha256(chunk)) }];
    const source = { bases, base: { logs: [{ logId: 0, snapshot: { lsn: 1n, files } }] } };
    const destination = await open(`s3://${await s3.newBucket()}/snapshots`, { endpoint });
    const [downloads, copies] = [vi.spyOn(bases, 'readChunk'), vi.spyOn(S3Bucket.prototype, 'copyPart')];
    onTestFinished(() => copies.mockRestore());
    const stage = async () => {
      await stageSnapshots(
        { source, destination, runId: 'run' },
        { reporter: silentReporter, clock: realClock },
      );
      const [copy] = await collect(destination.list(''));
      expect(sha256(await destination.get(copy))).toBe(sha256(FILE));
    };
    return { plain, second: bases.chunkKey(DIGESTS[1]), destination, downloads, copies, stage };
  }

  test.each([false, true])('downloads only the short last chunk (signed: %s)', async (isSigned) => {
    const { downloads, stage } = await setUp({ isSigned });
    await stage();
    expect(downloads.mock.calls).toEqual([[DIGESTS[3]]]);
  });

  test.each([
    ['has one wrong bit', CHUNKS[1].with(4_000_000, CHUNKS[1][4_000_000] ^ 1)],
    ['is truncated', CHUNKS[1].subarray(0, -1)],
    ['holds another chunk', CHUNKS[0]],
    ['is missing', undefined],
  ])('names a chunk that %s, and leaves no file', async (_, bytes) => {
    const { plain, second, destination, stage } = await setUp();
    await (bytes === undefined ? plain.delete(second) : plain.put(second, bytes));
    const error = await stage().catch((thrown) => thrown);
    expect(error).toBeInstanceOf(SnapshotDamage);
    expect(error.context.objects).toEqual([second]);
    expect(await collect(destination.list(''))).toEqual([]);
  });

  test('joins a file that was divided differently to avoid a damaged chunk', async () => {
    const size = CHUNK_BYTES - 1;
    const chunks = CHUNKS.map((_, index) => FILE.subarray(index * size, (index + 1) * size));
    await (await setUp({ chunks })).stage();
  });

  test('replaces the copy of an overwritten chunk with its locked version', async () => {
    const { plain, second, downloads, stage } = await setUp({ isLocked: true });
    await plain.put(second, CHUNKS[0]);
    await stage();
    expect(downloads).toHaveBeenCalledWith(DIGESTS[1]);
  });

  const denied = Object.assign(new Error('denied'), {
    name: 'AccessDenied',
    $metadata: { httpStatusCode: 403 },
  });

  test.each([
    ['denies the copy', () => Promise.reject(denied)],
    ['reports no digest', async () => undefined],
  ])('uploads every chunk, and stops trying, if the store %s', async (_, copyPart) => {
    const { downloads, copies, stage } = await setUp();
    copies.mockImplementation(copyPart);
    await stage();
    expect([downloads.mock.calls.length, copies.mock.calls.length]).toEqual([4, 2]);
  });

  test('does not ask another service to copy', async () => {
    const proxy = await FaultProxy.start(s3.endpoint, 1);
    onTestFinished(() => proxy.stop());
    const { copies, stage } = await setUp({ endpoint: proxy.endpoint });
    await stage();
    expect(copies).not.toHaveBeenCalled();
  });
});
