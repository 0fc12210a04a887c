import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { rebuildManyLogs } from '../../support/manyLogs.ts';
import { needs } from '../../support/programs.ts';
import { Build, CHECKOUT, Operator, until } from '../support/build.ts';
import { RELEASES, temporaryDir } from '../support/fixtures.ts';
import * as history from '../support/history.ts';

/** Real builds of each release, mixed with the current code. The first test follows docs/operations/upgrade.md. */

const SERVERS = ['s1', 's2', 's3', 's4'];
const metaStores = needs('etcd') ? ['file', 'etcd'] : ['file'];

describe.each(RELEASES)('a cluster of %s', (release) => {
  let build: Build;
  beforeAll(async () => {
    build = await Build.ofCommit(release);
  });

  async function start(metaStore = 'file') {
    const dir = await temporaryDir();
    const [old, current] = [new Operator(build, dir), new Operator(new Build(CHECKOUT), dir)];
    await history.startLoaded(old, metaStore);
    return { old, current };
  }

  function inBackground(operator: Operator, line: string) {
    const running = operator.start(line);
    onTestFinished(async () => void (await running.stop()));
    return running;
  }

  const countAcknowledged = async ({ dir }: Operator) =>
    (await readFile(join(dir, 'acked.jsonl'), 'utf8')).split('\n').length - 1;

  async function expectProgress(operator: Operator) {
    const before = await countAcknowledged(operator);
    await until('more acknowledged entries', async () => (await countAcknowledged(operator)) > before + 50);
  }

  async function expectNothingLost(operator: Operator) {
    const checked = await countAcknowledged(operator);
    expect(await operator.json('verify --acked DIR/acked.jsonl')).toMatchObject({ ok: true, checked });
    return checked;
  }

  /** `sandbox start` runs the server from the build of the command that starts it. */
  async function restart(operator: Operator, id: string) {
    await operator.run(`sandbox kill ${id}`);
    await operator.run(`sandbox start ${id}`);
  }

  test.each(metaStores)('is upgraded under load and loses nothing (MetaStore: %s)', async (metaStore) => {
    const { old, current } = await start(metaStore);
    await history.loseMetaStore(old);
    await old.run('apply DIR/plans/rebuild-metastore.json --yes');
    await history.damageAndLeaveRunOpen(old);
    const load = inBackground(old, 'sandbox load --forever --json');
    const oldFollower = inBackground(old, 'backup --follow');
    await expectProgress(old);

    // Upgrade the tool first. It must work with the old servers, including the one that reports a damaged entry.
    const { logServers, findings } = await current.json('assess', 3);
    expect(logServers.map(({ state }: { state: string }) => state)).toEqual(SERVERS.map(() => 'ok'));
    expect(findings).toContainEqual(expect.objectContaining({ code: 'ENTRIES_CORRUPT' }));
    const [{ runId }] = (await current.json('guide', 3)).open;
    const resumed = await current.json(`playbook resume ${runId} --answers DIR/answers.yaml --yes`, 0, 3);
    expect(resumed.outcome).toBe('done');
    await current.run('backup --data');

    // Upgrade the follower. The old follower keeps running, to show that it also works with new servers.
    const follower = inBackground(current, 'backup --follow');
    for (const id of SERVERS) {
      const move = `reconfigure --all --exclude ${id} --apply --yes`;
      await until(`the log to leave ${id}`, async () => (await current.run(move, 0, 3)).code === 0);
      await restart(current, id);
      await until('a healthy cluster', async () => (await current.json('assess', 0, 3)).verdict === 'ok');
      await expectProgress(old);
    }
    if (metaStore === 'file') await restart(current, 'm1');

    // Old clients must be able to append, reconfigure and read on the new servers.
    const { version } = (await old.json('assess', 0, 3)).logs[0];
    await old.run('reconfigure 1 --apply --yes');
    await expectProgress(old);
    await until('the old follower', async () => oldFollower.output().includes(`version ${version + 1} `));
    expect(JSON.parse((await load.stop()).stdout)).toMatchObject({ failed: 0 });
    await expectNothingLost(old);
    for (const one of [oldFollower, follower]) expect((await one.stop()).code, one.output()).toBe(0);

    await current.run('sandbox load --entries 50 --reconfigure-every 25');
    const checked = await expectNothingLost(current);
    await current.run('backup --data');
    await current.run('backups verify --data');
    expect(await current.json('verify')).toMatchObject({ verdict: 'ok' });
    console.log(`${release}, ${metaStore}: ${checked} acknowledged entries, none lost`);
  });

  test('serves old clients from new servers while one of them has a damaged entry', async () => {
    const { old, current } = await start();
    await history.damageAndLeaveRunOpen(old);
    for (const id of [...SERVERS, 'm1']) await restart(current, id);
    expect((await current.json('assess', 3)).findings).toContainEqual(
      expect.objectContaining({ code: 'ENTRIES_CORRUPT' }),
    );
    await old.run('sandbox load --entries 150 --reconfigure-every 30');
    await expectNothingLost(old);
  });

  test('gets no striped loglet until its servers are upgraded, and old clients then fail without harm', async () => {
    const { old, current } = await start();
    const stripe = 'reconfigure 1 --stripes 2 --apply --yes';
    const refused = await current.start(stripe).ended;
    expect(refused.stderr).toMatch(/E_VERSION_TOO_OLD.*s1, s2, s3 and s4 must be upgraded/s);
    for (const id of [...SERVERS, 'm1']) await restart(current, id);
    await current.run(stripe);
    await current.run('sandbox load --entries 20');

    const { version } = (await current.json('assess', 0, 3)).logs[0];
    const reading = await old.start('log read 1').ended;
    expect(reading.code).not.toBe(0);
    expect(reading.stderr).toMatch(/segments\.\d+\.kind/);
    for (const line of [
      'reconfigure 1',
      'rebuild-metastore --from-loglets --accept-loss 1 --accept-unproven 1',
    ])
      expect((await old.start(`${line} --apply --yes`).ended).code).toBeGreaterThan(3);
    expect((await current.json('assess', 0, 3)).logs[0].version).toBe(version);
    await expectNothingLost(current);
  });

  test('is recovered by the new tool while its servers are still old', async () => {
    const { old, current } = await start();
    await old.run('sandbox corrupt s1');
    await old.run('sandbox lose-metastore');
    await current.run('rebuild-metastore --from-loglets --apply --yes', 0, 3);
    await current.run('repair --apply --yes');
    const { logletId } = (await current.json('assess', 0, 3)).logs[0].segments[1];
    expect(await current.json(`log export 1 --loglet ${logletId} --out DIR/export.jsonl`)).toMatchObject({
      entries: 50,
    });
    expect(await current.json('verify', 0, 3)).toMatchObject({ checked: { segments: 3 } });
    await expectNothingLost(current);

    const { code, stderr } = await current.start('restore-point create').ended;
    if (release === 'dda11f9d') expect(stderr).toContain('E_VERSION_TOO_OLD');
    else expect(code).toBe(0);
  });

  test.each([
    ['rebuild-metastore --from-loglets', 'sandbox lose-metastore'],
    ['force-new-cluster', 'sandbox lose-metastore'],
    ['reconfigure 1', 'sandbox status'],
    ['repair', 'sandbox corrupt s1'],
  ])('resumes `%s` after the old tool was killed at any record', async (command, accident) => {
    const { old, current } = await start();
    for (let record = 1; ; record += 1) {
      await old.run(accident);
      if (command === 'repair') await old.run('verify', 3);
      if (!(await old.killAtRecord(`${command} --apply --yes`, record))) {
        expect(record).toBeGreaterThan(3);
        break;
      }
      const { runId, state } = (await current.json('runs list')).runs.at(-1);
      if (state !== 'done') await current.run(`runs resume ${runId}`);
    }
    await current.run('sandbox load --entries 5');
    await expectNothingLost(current);
  });
});

test.each(RELEASES)(
  'a rebuild of many logs falls back to single requests on servers of %s, which do not support batches',
  async (release) => {
    const logs = 40;
    const requests = await rebuildManyLogs(await Build.ofCommit(release), { logs, metaStore: 'file' });
    expect(requests['/v1/batch/compare-and-set']).toBeGreaterThan(0);
    expect(requests['/v1/logs/ID/compare-and-set']).toBeGreaterThanOrEqual(2 * logs);
  },
);
