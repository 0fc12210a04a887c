import { existsSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { connectTo } from '../../bench/harness/cluster.ts';
import { openLog } from '../../src/engines/native/connection.ts';
import { PERIOD_MS } from '../../src/repository/native/moments/periods.ts';
import { PrivateKey } from '../../src/repository/signed/key.ts';
import { toArray } from '../../src/system/concurrency.ts';
import { agedText, ageNativeArchive, PERIODS_PER_DAY } from '../support/agedArchive.ts';
import { Build, CHECKOUT, Operator, until } from '../support/compat/build.ts';
import { temporaryDir } from '../support/compat/fixtures.ts';
import { expectProgress, inBackground, restart, SERVERS } from '../support/compat/upgrade.ts';
import { VirtualClock } from '../support/virtualClock.ts';

/** Release 0.6.0 has no catalogue, and opens each log as soon as it is restored. */
const RELEASE = 'c35f2046';
const PERIODS = 3 * PERIODS_PER_DAY;
const FOLLOW = 'backup --follow --data --keep-points-for 30d';
const MEMBERS = [...SERVERS, 'm1'].join(' ');

async function createSite(release = RELEASE) {
  const dir = await temporaryDir();
  return {
    old: new Operator(await Build.ofCommit(release), dir),
    current: new Operator(new Build(CHECKOUT), dir),
  };
}

/** Starts two logs with an archive of three days. Log 2 also has some large entries. */
async function startProduction(release = RELEASE, configure = async (_operator: Operator) => {}) {
  const { old, current } = await createSite(release);
  await old.run('sandbox up --servers 4 --logs 2 --repo file://DIR/repository');
  await configure(old);
  await old.run('backup');
  const clock = new VirtualClock();
  const begunAt = Date.now() - (PERIODS + 1) * PERIOD_MS;
  await clock.sleep(begunAt - clock.now());
  const { connection, disconnect } = await connectTo(join(old.dir, 'vlog-dr.yaml'));
  const { archive, name: clusterName } = connection.cluster;
  const logs = ['1', '2'].map((id) => openLog(connection, id));
  await ageNativeArchive({ archive, clusterName, logs, clock, periods: PERIODS }).finally(disconnect);
  await old.run('sandbox load --log 2 --entries 300 --size 100000');
  const follower = inBackground(old, FOLLOW);
  await awaitMoment(old);
  await old.run('backups verify --data');
  return {
    old,
    current,
    follower,
    afterOneDay: new Date(begunAt + PERIODS_PER_DAY * PERIOD_MS).toISOString(),
  };
}

/** Returns the time of a moment that is later than this call. */
async function awaitMoment(operator: Operator) {
  const now = Date.now();
  return await until('a moment', async () => {
    const at = new Date((await operator.json('assess', 0, 3)).ifAllLost?.restorableAt ?? 0);
    return at.getTime() > now && at.toISOString();
  });
}

/** Reads with the client library of the operator's release. */
async function read({ build, dir }: Operator, logId: string, after?: string) {
  const { connect } = createRequire(join(build.root, 'package.json'))('vlog-dr');
  const cluster = await connect({ config: join(dir, 'vlog-dr.yaml') });
  const entries = await toArray(cluster.log(logId).read({ after })).finally(() => cluster.close());
  return {
    texts: entries.map(({ payload }) => Buffer.from(payload).toString()),
    cursor: entries.at(-1)?.cursor,
  };
}

async function loseEveryDisk(operator: Operator) {
  await operator.run(`sandbox wipe ${MEMBERS}`);
  await operator.run(`sandbox start ${MEMBERS}`);
}

/** Kills a restore that has opened log 1, while it waits for the entries of log 2. */
async function interruptRestore(old: Operator) {
  const stall = { TEST_STALL_READS: '/data/2/objects/' };
  expect(await old.killAtRecord('restore --to latest --apply --yes', 2, 'log 1: restore', stall)).toBe(true);
}

/** Finishes a restore with the command that `assess` prints. */
async function finishRestore(current: Operator) {
  await expect(read(current, '2')).rejects.toThrow();
  const { next } = await current.json('assess', 3);
  expect(next.command).toMatch(/^vlog-dr restore --to /);
  await current.run(`${next.command.replace('vlog-dr ', '')} --apply --yes`);
}

/** Follows docs/reference/upgrade.md from its third step. */
async function upgrade(current: Operator, oldFollower?) {
  const follower = inBackground(current, FOLLOW);
  await awaitMoment(current);
  await oldFollower?.stop();
  for (const id of SERVERS) {
    const move = `reconfigure --all --exclude ${id} --apply --yes`;
    await until(`the logs to leave ${id}`, async () => (await current.run(move, 0, 3)).code === 0);
    await restart(current, id);
    await expectProgress(current);
  }
  await restart(current, 'm1');
  return follower;
}

test('an aged site is upgraded under load during a rehearsal, and then returns to moments before the upgrade', async () => {
  const { old, current, follower: oldFollower, afterOneDay } = await startProduction();
  const rehearsal = await createSite();
  await rehearsal.old.run(`sandbox up --servers 4 --logs 0 --repo file://${old.dir}/repository`);
  await interruptRestore(rehearsal.old);
  const load = inBackground(old, 'sandbox load --forever --json');
  await expectProgress(old);
  const saved = await read(old, '1');
  const beforeUpgrade = await awaitMoment(old);
  const large = (await read(old, '2')).texts;

  await finishRestore(rehearsal.current);
  expect((await read(rehearsal.current, '2')).texts).toEqual(large);
  await rehearsal.current.run('sandbox down');
  await current.run('backup --as-production');
  const { cluster } = await current.json('assess', 0, 3);
  expect((await current.run('restore-point list')).stdout).toContain(`from cluster ${cluster.id}`);
  const follower = await upgrade(current, oldFollower);
  expect(JSON.parse((await load.stop()).stdout)).toMatchObject({ failed: 0 });
  await current.run('verify --acked DIR/acked.jsonl');
  const last = await read(current, '1');
  await until('the catalogue', async () =>
    existsSync(join(old.dir, 'repository/clusters', cluster.id, 'catalogue')),
  );
  await follower.stop();
  await current.run('backups verify --data');

  await loseEveryDisk(current);
  await current.run(`restore --to ${beforeUpgrade} --apply --yes`);
  const { texts } = await read(current, '1');
  expect(texts).toEqual(last.texts.slice(0, texts.length));
  expect([...saved.texts, ...(await read(current, '1', saved.cursor)).texts]).toEqual(texts);
  expect((await read(current, '2')).texts).toEqual(large);
  await expect(read(current, '1', last.cursor)).rejects.toMatchObject({
    code: 'E_READER_DIVERGED',
    context: { position: String(texts.length) },
  });

  await loseEveryDisk(current);
  await current.run(`restore --to ${afterOneDay} --append-first --apply --yes`);
  const firstDay = Array.from({ length: PERIODS_PER_DAY }, (_, position) => agedText(position));
  for (const logId of ['1', '2']) expect((await read(current, logId)).texts).toEqual(firstDay);
});

test('production is upgraded while it runs on a half-finished restore, and then survives two total losses', async () => {
  const { old, current, follower: oldFollower } = await startProduction();
  const [saved, large] = [await read(old, '1'), await read(old, '2')];
  const beforeUpgrade = await awaitMoment(old);
  await oldFollower.stop();
  await loseEveryDisk(old);
  await interruptRestore(old);
  const load = inBackground(old, 'sandbox load --forever --json');
  await expectProgress(old);

  await finishRestore(current);
  const follower = await upgrade(current);
  expect(JSON.parse((await load.stop()).stdout)).toMatchObject({ failed: 0 });
  const later = await read(current, '1', saved.cursor);
  await awaitMoment(current);
  await follower.stop();

  await loseEveryDisk(current);
  await current.run('restore --to latest --apply --yes');
  await current.run('verify --acked DIR/acked.jsonl');
  expect((await read(current, '1', saved.cursor)).texts).toEqual(later.texts);

  await loseEveryDisk(current);
  await current.run(`restore --to ${beforeUpgrade} --apply --yes`);
  expect((await read(current, '1')).texts).toEqual(saved.texts);
  expect((await read(current, '2')).texts).toEqual(large.texts);
  expect((await read(current, '1', saved.cursor)).texts).toEqual([]);
});

/** Gives a site a signed repository beside the sandbox's own, and makes the last key its signing key. */
async function trustKeys({ dir }: Operator, repositoryDir: string, keys: readonly { key; pem }[]) {
  const [file, signer] = [join(dir, 'vlog-dr.yaml'), keys.at(-1)];
  const keyFile = join(dir, `${signer.key.text.replace(/\W/g, '')}.pem`);
  await writeFile(keyFile, signer.pem, { mode: 0o600 });
  const trusted = keys.map(({ key }) => key.text);
  const repository = { url: `file://${repositoryDir}/signed`, keys: { trusted, file: keyFile } };
  await writeFile(file, stringify({ ...parse(await readFile(file, 'utf8')), repository }));
}

test('a site of 0.7.0 with merged and inherited objects, a copy and a rotated key is upgraded, and then lost', async () => {
  const [first, second] = [PrivateKey.generate(), PrivateKey.generate()];
  const site = await startProduction('8c23ed74', (one) => trustKeys(one, one.dir, [first]));
  const { old, current, afterOneDay } = site;
  const listObjects = () => readdir(join(old.dir, 'signed'), { recursive: true });
  const isMerged = (name: string) => {
    const [, from, to] = /\/data\/1\/objects\/\w+\/(\d+)-(\d+)-/.exec(name) ?? [];
    return Number(to) - Number(from) > 1;
  };
  await until('a merged object', async () => (await listObjects()).some(isMerged));
  await site.follower.stop();
  const large = (await read(old, '2')).texts;
  await loseEveryDisk(old);
  await old.run('restore --to latest --apply --yes');
  expect(await listObjects()).toContainEqual(expect.stringContaining('.inherited'));
  const oldFollower = inBackground(old, FOLLOW);
  const load = inBackground(old, 'sandbox load --forever --json');
  await expectProgress(old);
  await awaitMoment(old);

  const copy = await createSite('8c23ed74');
  await copy.old.run('sandbox up --servers 4 --logs 0');
  await trustKeys(copy.old, old.dir, [first]);
  await copy.old.run('restore --to latest --as-copy --apply --yes');
  await copy.old.run('restore-point create');
  await copy.old.run('sandbox down');

  await trustKeys(old, old.dir, [first, second]);
  await oldFollower.stop();
  await old.run(`keys revoke ${first.key.text} --apply --yes`);
  await trustKeys(old, old.dir, [second]);
  const rotatedFollower = inBackground(old, FOLLOW);
  const saved = await read(old, '1');
  const beforeUpgrade = await awaitMoment(old);

  // That revocation has left out the copy. The changelog's check says so, and its advice keeps the copy's backups.
  expect((await current.run('keys list', 0, 3)).stdout).toContain(`keys revoke ${first.key.text}`);
  await trustKeys(current, old.dir, [first, second]);
  await current.run(`keys revoke ${first.key.text} --apply --yes`);
  await trustKeys(current, old.dir, [second]);
  expect((await current.run('keys list')).stdout).not.toContain('not signed by a trusted key');
  const follower = await upgrade(current, rotatedFollower);
  expect(JSON.parse((await load.stop()).stdout)).toMatchObject({ failed: 0 });
  await current.run('verify --acked DIR/acked.jsonl');
  const last = await read(current, '1');
  await follower.stop();
  await current.run('backups verify --data');

  await loseEveryDisk(current);
  await current.run(`restore --to ${beforeUpgrade} --apply --yes`);
  const { texts } = await read(current, '1');
  expect(texts.length).toBeGreaterThanOrEqual(saved.texts.length);
  expect(texts).toEqual(last.texts.slice(0, texts.length));
  expect((await read(current, '2')).texts).toEqual(large);

  await loseEveryDisk(current);
  await current.run(`restore --to ${afterOneDay} --append-first --apply --yes`);
  const firstDay = Array.from({ length: PERIODS_PER_DAY }, (_, position) => agedText(position));
  expect((await read(current, '1')).texts).toEqual(firstDay);
});
