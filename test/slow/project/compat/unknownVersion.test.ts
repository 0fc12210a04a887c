import { appendFile, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { digestOf, sha256 } from '../../../../src/core/canonical.ts';
import { Descriptors } from '../../../../src/core/codec/descriptor.ts';
import { dataFile, openDatabases } from '../../../../src/log/server/lmdb/open.ts';
import { encodeRecord } from '../../../../src/log/server/lmdb/records.ts';
import { withDigest } from '../../../../src/repository/native/snapshots/format.ts';
import { encodeLine } from '../../../../src/runs/store.ts';
import { BIN } from '../../../../src/system/machine.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { openFixture, startFixture } from '../../../support/compat/fixtures.ts';
import { eventually } from '../../../support/restate.ts';
import { Watched } from '../../../support/soak/watched.ts';

/**
 * Intact data from a newer version must be reported as having an unknown version, never as damage or a lost
 * disk.
 */

const RELEASE = '3c403f12';
const ADVISES_GIVING_UP = /accept-loss|as lost|format a new|new disk|is damaged/;

test.each([
  ['server', { format: 2 }],
  ['loglet/', { future: true }],
  ['descriptor/', { future: true }],
  ['trim/', { future: true }],
])('a LogServer refuses to start when its %s record is from a newer version', async (prefix, change) => {
  const operator = await openFixture(RELEASE, 'damaged');
  const { root, records } = openDatabases(dataFile(join(operator.dir, 'data/s1')), false);
  const [key = ''] = records.getKeys({ start: prefix, limit: 1 });
  expect(key.startsWith(prefix)).toBe(true);
  const record = JSON.parse(String(records.getBinary(key)?.subarray(4)));
  records.putSync(key, encodeRecord({ ...record, ...change }));
  await root.close();

  const { clusterId } = JSON.parse(await readFile(join(operator.dir, 'sandbox.json'), 'utf8'));
  const serve = `serve logserver --data-dir DIR/data/s1 --server-id s1 --cluster-id ${clusterId}`;
  for (const line of [serve, 'rebuild-metastore --from-data-dir DIR/data/s1']) {
    const { stderr } = await operator.run(line, 4);
    expect(stderr).toContain('E_UNKNOWN_VERSION');
    expect(stderr).not.toMatch(ADVISES_GIVING_UP);
  }
});

test('a register from a newer version causes E_UNKNOWN_VERSION, and a rebuild does not overwrite it', async () => {
  const operator = await startFixture(RELEASE, 'damaged');
  const dir = join(operator.dir, 'metastore/logs/1');
  const file = join(dir, (await readdir(dir)).sort().at(-1) ?? '');
  const register = JSON.parse(await readFile(file, 'utf8'));
  const chain = { ...register.chain, future: true };
  for (const newer of [
    { ...register, schemaVersion: 2 },
    { ...register, chain, digest: digestOf(chain) },
  ]) {
    await writeFile(file, JSON.stringify(newer));
    const before = await readdir(dir);
    for (const line of ['assess', 'rebuild-metastore --from-loglets --apply --yes', 'force-new-cluster'])
      expect((await operator.json(line, 4)).error.code, line).toBe('E_UNKNOWN_VERSION');
    expect(await readdir(dir)).toEqual(before);
  }
});

test('a plan from a newer version is refused with E_UNKNOWN_VERSION', async () => {
  const operator = await openFixture(RELEASE, 'damaged');
  const file = join(operator.dir, 'plans/seal.json');
  const { planId: _, fileDigest: __, evidence, ...body } = JSON.parse(await readFile(file, 'utf8'));
  for (const change of [{ schemaVersion: 2 }, { future: true }]) {
    const plan = { ...body, ...change, planId: digestOf({ ...body, ...change }), evidence };
    await writeFile(file, JSON.stringify({ ...plan, fileDigest: digestOf(plan) }));
    expect((await operator.json(`apply ${file} --yes`, 4)).error.code).toBe('E_UNKNOWN_VERSION');
  }
});

test('the last line of a journal is not truncated as a torn write when it is from a newer version', async () => {
  const operator = await openFixture(RELEASE, 'rebuild-killed');
  const [{ runId }] = (await operator.json('runs list')).runs;
  const file = join(operator.dir, 'state/runs', runId, 'journal.jsonl');
  await appendFile(file, encodeLine([{ type: 'future', at: 0 } as never]));
  const before = await readFile(file, 'utf8');
  expect((await operator.json(`runs resume ${runId}`, 4)).error.code).toBe('E_UNKNOWN_VERSION');
  expect(await readFile(file, 'utf8')).toBe(before);
});

async function raiseVersion(file: string) {
  const { digest: _, ...content } = JSON.parse(await readFile(file, 'utf8'));
  await writeFile(file, JSON.stringify(withDigest({ ...content, schemaVersion: 2 })));
}

test('a retention from a newer version stops a prune, and a follower backs up without replacing it', async () => {
  const sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO');
  const repository = `${sandbox.dir}.repo`;
  onTestFinished(() => sandbox.down());
  const args = [BIN, 'backup', '--follow', '--data', '--restore-points', '2s', '--json'];
  const lines: string[] = [];
  const follower = new Watched('follower', args, process.env, (line) => lines.push(line));
  const follow = async (keep: string) => {
    const before = follower.latest('restorePoint');
    await follower.start('--keep-points', keep, '--config', sandbox.file('vlog-dr.yaml'));
    await eventually('a restore point', () => follower.latest('restorePoint') !== before);
    await follower.kill(10_000);
  };
  const listRetentions = async () =>
    (await readdir(repository, { recursive: true })).filter((name) => /retention\/\d+\.json$/.test(name));
  await follow('500');
  const [name] = await listRetentions();
  await raiseVersion(join(repository, name));

  await follow('1');
  expect(lines.join('\n')).toContain('newer version');
  const { stderr } = await sandbox.must(4, 'backups', 'prune', '--keep', '1');
  expect(stderr).toContain('E_UNKNOWN_VERSION');
  expect(await listRetentions()).toEqual([name]);
});

test('backups list reports that a snapshot is from a newer version', async () => {
  const operator = await openFixture(RELEASE, 'damaged');
  const names = await readdir(join(operator.dir, 'repository'), { recursive: true });
  const file = join(
    operator.dir,
    'repository',
    names
      .filter((name) => /\/logs\/.*json$/.test(name))
      .sort()
      .at(-1) ?? '',
  );
  await raiseVersion(file);
  expect((await operator.run('backups list', 3)).stdout).toContain('newer version');
});

test('an inventory descriptor from a newer version is reported as newer, not as damaged', () => {
  const logletId = '01M81QSXKM2ZKCCS0M1822Q07H';
  const bytes = Buffer.from(JSON.stringify({ logletId, future: true }));
  const state = {
    logletId,
    descriptorDigest: sha256(bytes),
    firstHeld: '0',
    localTail: '0',
    knownCommitted: '0',
    sealed: false,
  };
  expect(() => new Descriptors().copy(JSON.stringify(state), bytes)).toThrow(/newer version/);
});
