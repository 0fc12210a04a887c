import { createRequire } from 'node:module';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { connectTo } from '../../bench/harness/cluster.ts';
import { openLog } from '../../src/engines/native/connection.ts';
import { PERIOD_MS } from '../../src/repository/native/moments/periods.ts';
import { toArray } from '../../src/system/concurrency.ts';
import { agedText, ageNativeArchive, PERIODS_PER_DAY } from '../support/agedArchive.ts';
import { Build, CHECKOUT, Operator, type Running, until } from '../support/compat/build.ts';
import { temporaryDir } from '../support/compat/fixtures.ts';
import { expectProgress, inBackground, LAST_RELEASE, restart, SERVERS } from '../support/compat/upgrade.ts';
import { VirtualClock } from '../support/virtualClock.ts';

const PERIODS = 3 * PERIODS_PER_DAY;
const FOLLOW = 'backup --follow --data --retention 30d';
const MEMBERS = [...SERVERS, 'm1'].join(' ');

async function createSite() {
  const dir = await temporaryDir();
  return {
    old: new Operator(await Build.ofCommit(LAST_RELEASE), dir),
    current: new Operator(new Build(CHECKOUT), dir),
  };
}

/** Starts two logs with an archive of three days. Log 2 also has some large entries. */
async function startProduction() {
  const { old, current } = await createSite();
  await old.run('sandbox up --servers 4 --logs 2 --repo file://DIR/repository');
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

/** Follows docs/reference/upgrade.md from its third step. */
async function upgrade(current: Operator, oldFollower: Running) {
  const follower = inBackground(current, FOLLOW);
  await awaitMoment(current);
  await oldFollower.stop();
  for (const id of SERVERS) {
    const move = `reconfigure --all --exclude ${id} --apply --yes`;
    await until(`the logs to leave ${id}`, async () => (await current.run(move, 0, 3)).code === 0);
    await restart(current, id);
    await expectProgress(current);
  }
  await restart(current, 'm1');
  return follower;
}

test('an aged site is upgraded under load, and then returns to moments before the upgrade', async () => {
  const { old, current, follower: oldFollower, afterOneDay } = await startProduction();
  const load = inBackground(old, 'sandbox load --forever --json');
  await expectProgress(old);
  const saved = await read(old, '1');
  const beforeUpgrade = await awaitMoment(old);
  const large = (await read(old, '2')).texts;

  const follower = await upgrade(current, oldFollower);
  expect(JSON.parse((await load.stop()).stdout)).toMatchObject({ failed: 0 });
  await current.run('verify --acked DIR/acked.jsonl');
  const last = await read(current, '1');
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

test('a restore that was killed under the last release is finished by this one', async () => {
  const { old, current, follower } = await startProduction();
  const [small, large] = [await read(old, '1'), await read(old, '2')];
  await follower.stop();
  await loseEveryDisk(old);
  const stall = { TEST_STALL_READS: '/data/2/objects/' };
  expect(await old.killAtRecord('restore --to latest --apply --yes', 1, '"type":"done"', stall)).toBe(true);

  await expect(read(current, '2')).rejects.toThrow();
  const { next } = await current.json('assess', 3);
  expect(next.command).toMatch(/^vlog-dr (restore --to|runs resume) /);
  await current.run(`${next.command.replace('vlog-dr ', '')} --apply --yes`);
  expect((await read(current, '1')).texts).toEqual(small.texts);
  expect((await read(current, '2')).texts).toEqual(large.texts);
});
