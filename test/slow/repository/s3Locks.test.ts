import { writeFile } from 'node:fs/promises';
import { DeleteObjectCommand, PutObjectCommand, type S3Client } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { chainDigest } from '../../../src/core/native/chain.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { lockNewestMoment } from '../../../src/repository/restate/records/locks.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import { CliSandbox } from '../../support/cli.ts';
import { longChain, longer } from '../../support/longChains.ts';
import { describeWith } from '../../support/programs.ts';
import { DataFollowerProcess } from '../../support/restate/dataFollower.ts';
import { SampleArchive } from '../../support/restate/sampleArchive.ts';
import { newLockedBucket } from '../../support/s3/lockedBucket.ts';
import { type S3, startS3 } from '../../support/s3/s3.ts';
import { collect, fixedParts } from '../../support/snapshots.ts';

const DAY = 86_400_000;

// A real lock cannot be waited out. Objects that were written with a period of 1 day therefore stand for old
// objects whose locks are about to end, and new backups are written with a period of 30 days.
describeWith('s3', 'the locks of objects that a new backup reuses', () => {
  let s3: S3;
  let client: S3Client;
  beforeAll(async () => {
    s3 = await startS3();
    client = s3.newClient();
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    client?.destroy();
    await s3?.stop();
  });

  test('an extended object stays readable behind a delete marker or a later version, whatever its age', async () => {
    const { Bucket, open } = await newLockedBucket(s3);
    const plain = await open();
    for (const key of ['deleted', 'overwritten', 'expired']) await plain.putIfAbsent(key, Buffer.from(key));
    await (await open(1)).locks?.extend(['deleted', 'overwritten', 'missing']);
    for (const Key of ['deleted', 'expired']) await client.send(new DeleteObjectCommand({ Bucket, Key }));
    await client.send(new PutObjectCommand({ Bucket, Key: 'overwritten', Body: 'other' }));
    // With a period of zero days, every object is older than the period, and only its own lock protects it.
    const later = await open(0);
    expect(await collect(later.list(''))).toEqual(['deleted', 'overwritten']);
    for (const key of ['deleted', 'overwritten']) {
      expect(Buffer.from((await later.get(key)) ?? []).toString()).toBe(key);
      await expect(later.delete(key)).rejects.toMatchObject({ failure: 'denied' });
    }
  });

  test('extends the hidden version rather than the one on top of it', async () => {
    const { Bucket, open, countLockedDays } = await newLockedBucket(s3);
    await (await open(1)).putIfAbsent('k', Buffer.from('ours'));
    const { VersionId } = await client.send(new PutObjectCommand({ Bucket, Key: 'k', Body: 'other' }));
    await (await open(30)).locks?.extend(['k']);
    await client.send(new DeleteObjectCommand({ Bucket, Key: 'k', VersionId }));
    expect(await countLockedDays('k')).toBeGreaterThan(30);
  });

  test.each([
    ['governance', 'compliance'],
    ['compliance', 'governance'],
  ] as const)('extends a %s lock after a change to %s mode, and never shortens it', async (before, after) => {
    const { open, countLockedDays } = await newLockedBucket(s3);
    await (await open(1, before)).putIfAbsent('k', Buffer.from('x'));
    for (const days of [30, 2]) await (await open(days, after)).locks?.extend(['k']);
    expect(await countLockedDays('k')).toBeGreaterThan(30);
  });

  test.each([-10, 10])("locks by the store's clock if this machine's is wrong by %d days", async (days) => {
    const { open, countLockedDays } = await newLockedBucket(s3);
    const repository = await open(30);
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + days * DAY });
    onTestFinished(() => void vi.useRealTimers());
    await repository.get('k');
    await repository.putIfAbsent('k', Buffer.from('x'));
    vi.useRealTimers();
    expect(await countLockedDays('k')).toBeCloseTo(30, 1);
  });

  test('a signed snapshot of a long chain outlasts the locks that its parts first had', async () => {
    const { open, copySurvivors } = await newLockedBucket(s3);
    const { key } = PrivateKey.generate();
    const inside = (inner: Repository) =>
      new Snapshots({ ...fixedParts, repository: new SignedRepository(inner, { trusted: [key], own: key }) });
    const first = longChain(330);
    await inside(await open(1)).ensureSnapshot(first);
    const second = longer(first);
    await inside(await open(30)).ensureSnapshot(second);
    const { chain } = await inside(await copySurvivors()).read(second);
    expect(chainDigest(chain)).toBe(chainDigest(second));
  });

  test("a Restate restore point outlasts the locks that its base's chunks first had", async () => {
    const { open, copySurvivors } = await newLockedBucket(s3);
    await new SampleArchive(await open(1)).addBase(20);
    await new SampleArchive(await open(30)).addBase(20, { begunAt: 19, isPoint: true });
    const left = new SampleArchive(await copySurvivors());
    expect(await left.baseTimes()).toEqual([20]);
    expect(await left.restorable()).toEqual([]);
  });

  test('the newest moment of a Restate archive and its registers outlast their first locks', async () => {
    const { open, copySurvivors } = await newLockedBucket(s3);
    const old = new SampleArchive(await open(1));
    await old.addHistory(1, 0, 31n);
    await old.addBase(1);
    const sets = [await old.addSet(0), await old.addSet(30, 'caches')];
    await lockNewestMoment(new SampleArchive(await open(30)).sets(), 7n);
    const left = new SampleArchive(await copySurvivors());
    expect(await left.restorable()).toEqual([[1, 31]]);
    expect(await collect(left.repository.list('restate/'))).toEqual(sets);
  });

  test('a prune leaves old objects alone while their extended locks last', async () => {
    const { open } = await newLockedBucket(s3);
    const old = new SampleArchive(await open());
    await old.addHistory(1, 0, 31n);
    await old.addBase(5);
    await lockNewestMoment(new SampleArchive(await open(30)).sets(), 7n);
    await old.addBase(25);
    const later = new SampleArchive(await open(0));
    await later.prune(Infinity, { now: Date.now() + 2 * DAY, lockedDays: 0 });
    expect(await later.restorable()).toEqual([[5, 31]]);
  });

  test.each([
    ['backup', '--data'],
    ['backup', '--follow'],
    ['restore-point', 'create'],
  ])('`%s %s` locks all that a native cluster needs, although nothing has changed', async (...command) => {
    const { address, copySurvivors } = await newLockedBucket(s3);
    const sandbox = await CliSandbox.up('--servers', '1');
    onTestFinished(() => sandbox.down());
    const configure = async (repository: object) => {
      const file = sandbox.file('own.yaml');
      await writeFile(file, stringify({ ...parse(await sandbox.text('vlog-dr.yaml')), repository }));
      return ['--config', file];
    };
    const lockedFor = (days: number) => configure({ ...address, retention: { mode: 'compliance', days } });
    await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '20', '--reconfigure-every', '8');
    await sandbox.must(0, 'backup', '--data', ...(await lockedFor(1)));
    const longPeriod = await lockedFor(30);
    if (command[1] === '--follow') {
      const follower = new DataFollowerProcess(sandbox.file('own.yaml'));
      await follower.until('following').finally(() => follower.stop());
    } else await sandbox.must(0, ...command, ...longPeriod);

    const url = `file://${sandbox.file('survivors')}`;
    await copySurvivors(await openFileRepository(url, { create: true }));
    const left = await configure({ url });
    expect(await sandbox.json(0, 'backups', 'verify', '--data', ...left)).toMatchObject({
      logs: [{ register: 'same' }],
    });
    expect(await sandbox.json(0, 'backups', 'list', ...left)).toMatchObject({
      configSavedAt: expect.any(Number),
    });
    if (command[0] === 'restore-point') await sandbox.must(0, 'restore-point', 'verify', ...left);
    expect(await sandbox.json(0, 'backup', '--data', ...left)).toMatchObject({
      data: [{ upTo: '20', sentObjects: 0 }],
    });
  });
});
