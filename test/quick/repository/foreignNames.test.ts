import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { clusterIdSchema, logIdSchema } from '../../../src/core/codec/common.ts';
import { openRepositoryAt } from '../../../src/engines/common/openRepository.ts';
import { BucketRepository } from '../../../src/repository/backends/bucketRepository.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { isOwnName } from '../../../src/repository/layout.ts';
import { listRecords } from '../../../src/repository/native/lineage/origins.ts';
import { parsePeriodKey } from '../../../src/repository/native/moments/format.ts';
import { listed } from '../../../src/repository/repository.ts';
import { pointNameSchema } from '../../../src/repository/restorePoint.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { extractArchive } from '../../support/compat/archive.ts';
import { RELEASES } from '../../support/compat/fixtures.ts';
import { collect } from '../../support/snapshots.ts';

const CLUSTER = '0b8f6c1e-52a7-4d3b-9c41-7e2d5a6f8b90';
const ULID = '01JABCDEFGHJKMNPQRSTVWXYZ0';
const DIGEST = 'a'.repeat(64);
const digits = (count: number) => '1'.padStart(count, '0');

const snapshotOf = (log) => `clusters/${CLUSTER}/logs/${log}/${digits(10)}-${ULID}/${digits(16)}.json`;
const pointNamed = (name) => `restore-points/${CLUSTER}/${digits(16)}-${ULID}-${name}.json`;
const OWN = [
  'repository.json',
  snapshotOf('payments'),
  pointNamed('nightly'),
  `clusters/${CLUSTER}/config/${DIGEST}.json`,
  `clusters/${CLUSTER}/batches/${ULID}/${digits(10)}-${digits(16)}-${digits(16)}-1-0-20.batch`,
  `clusters/${CLUSTER}/data/payments/objects/${ULID}/some.set-aside`,
  `moments/${CLUSTER}/${ULID}.open`,
  `restate-bases/7/bases/${digits(16)}-${ULID}.json`,
  `restate-bases/7/chunks/sha256-${DIGEST}.chunk`,
  `restate-records/7/${digits(10)}/checkpoints/${digits(10)}.json`,
].sort();

/** The names that file servers, desktops and sync tools derive from an object, or put beside it. */
function litter(name: string): string[] {
  const [folder, file] = [dirname(name), basename(name)];
  const beforeExtension = (text: string) => file.replace(/\.[^.]+$/, `${text}$&`);
  const beside = [
    ...[`.DAV/${file}.pag`, `@eaDir/${file}@SynoEAStream`, `#recycle/${file}`, `old/${file}`],
    ...[`._${file}`, '.DS_Store', 'Thumbs.db', 'desktop.ini', `${file}~`, `${file}.bak`],
    beforeExtension(' (conflicted copy)'),
    beforeExtension('.sync-conflict-20270104-101500-ABCDEFG'),
  ];
  return [...beside.map((one) => join(folder, one)), name.replace('/', '/copy-of-')].filter(
    (one) => one !== name,
  );
}

let dir = '';
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-foreign-'));
});
afterEach(() => rm(dir, { recursive: true }));

test.each([false, true])('a repository lists only its own objects (signed: %s)', async (isSigned) => {
  const { key, pem } = PrivateKey.generate();
  const file = join(dir, 'key.pem');
  await writeFile(file, pem, { mode: 0o600 });
  const url = `file://${dir}/repo`;
  const keys = isSigned ? { trusted: [key.text], file } : undefined;
  const repository = await openRepositoryAt({ url, keys }, true);
  for (const one of OWN) await repository.putIfAbsent(one, Buffer.from('{}'));
  for (const name of (await collect((await openFileRepository(url)).list(''))).flatMap(litter)) {
    await mkdir(dirname(join(dir, 'repo', name)), { recursive: true });
    await writeFile(join(dir, 'repo', name), 'x');
  }
  expect(await collect(repository.list(''))).toEqual(OWN);
  expect(await collect(repository.list('clusters/'))).toHaveLength(4);
  if (!isSigned) return;
  expect(await collect(repository.signed.listUntrusted(''))).toEqual([]);
  expect(repository.signed.passedOver).toEqual([]);
});

test('a bucket does not list folder markers, or names that cannot be read as keys', async () => {
  const names = ['0/', '0/._latest.json', '0/@eaDir/latest.json', '0/latest (1).json', '0/latest.json'];
  const client = {
    authenticate: async () => {},
    async *list() {
      yield { names: names.map((name) => `orders/${name}`) };
    },
  };
  const bucket = new BucketRepository(client, { url: 's3://backups/orders', prefix: 'orders/' }, {});
  expect(await collect(bucket.list('0/'))).toEqual(['0/latest.json']);
  await bucket.close();
});

test('a repository refuses to write an object that it would not list', async () => {
  const repository = await openRepositoryAt({ url: `file://${dir}` }, true);
  await expect(repository.putIfAbsent('clusters/notes.json', Buffer.from('{}'))).rejects.toThrow(/layout/);
});

test.each(['Thumbs.db', 'desktop.ini', 'a.tmp', 'a..b', 'a.sync-conflict-1', 'x'.repeat(64)])(
  'a log or a restore point may be named %s',
  (name) => {
    expect([logIdSchema.parse(name), pointNameSchema.parse(name)]).toEqual([name, name]);
    expect([snapshotOf(name), pointNamed(name)].map(isOwnName)).toEqual([true, true]);
  },
);

test('a restore point cannot be named like the conflicting copy of another one', () => {
  expect(pointNameSchema.safeParse('nightly.sync-conflict-20270104-101500-ABCDEFG').success).toBe(false);
});

test('a cluster id may have capital letters', async () => {
  const id = clusterIdSchema.parse(CLUSTER.toUpperCase());
  const repository = await openRepositoryAt({ url: `file://${dir}` }, true);
  for (const key of [`moments/${id}/${ULID}.open`, `restore-points/${id}/000001-copy.restore`])
    await repository.putIfAbsent(key, new Uint8Array());
  expect(await listed(repository, 'moments/', parsePeriodKey)).toMatchObject([{ clusterId: id }]);
  expect(await listRecords(repository)).toMatchObject([{ clusterId: id }]);
});

test.each(RELEASES)('lists every object that release %s has written', async (release) => {
  const names = [];
  for (const fixture of ['damaged', 'restate']) {
    const archive = `test/support/compat/releases/${release}/${fixture}.br`;
    names.push(...(await extractArchive(archive, join(dir, fixture))));
  }
  const keys = names.flatMap((name) => /(?:^|\/)repo(?:sitory)?\/(?!\.tmp)(.+)/.exec(name)?.[1] ?? []);
  expect(keys.length).toBeGreaterThan(10);
  expect(keys.filter((key) => !isOwnName(key))).toEqual([]);
});
