import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { openFileRepository } from '../../../../src/repository/backends/file.ts';
import { listed } from '../../../../src/repository/repository.ts';
import { decodeBase, listFiles } from '../../../../src/repository/restate/bases/format.ts';
import { addMeasurement, readMeasurements } from '../../../../src/repository/restate/bases/measurements.ts';
import { validated } from '../../../support/inProcess.ts';
import { describeWith } from '../../../support/programs.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { replaceAllNodes, upWithSnapshots } from '../../../support/restate/newNodes.ts';
import { recordEffects } from '../../../support/restate/production.ts';
import { expectContinued, type RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox | undefined;
let follower: DataFollowerProcess | undefined;
afterEach(async () => {
  await follower?.stop('SIGKILL');
  await sandbox?.down();
  sandbox = undefined;
  vi.unstubAllEnvs();
});

async function damageSnapshots(url: string): Promise<void> {
  const repository = await openFileRepository(url);
  const keys = await listed(repository, 'restate-bases/', (key) => key);
  // The keys are ordered by their random fingerprints first, and only their names begin with the time.
  const bases = keys.filter((key) => key.includes('/bases/')).map((key) => key.split('/bases/'));
  const [cluster, name] = bases.sort(([, a], [, b]) => a.localeCompare(b)).at(-1);
  const { value } = decodeBase(await repository.get(`${cluster}/bases/${name}`));
  const digests = listFiles(value).flatMap(({ chunks }) => chunks);
  expect(digests).not.toEqual([]);
  for (const digest of digests)
    await repository.put(
      keys.find((key) => key.startsWith(`${cluster}/`) && key.includes(digest)),
      Buffer.of(0),
    );
}

describeWith('s3', 'without any copy of a volume', () => {
  test('a restore point of three nodes is restored onto one new node', async () => {
    sandbox = await upWithSnapshots({ inBucket: false });
    const { cli } = sandbox;
    const load = sandbox.startLoad({ isPaced: false });
    await sandbox.until(load, 20);
    await sandbox.startJobs();
    const point = JSON.parse((await cli.must(0, 'restore-point', 'create', '--name', 'p', '--json')).stdout);
    expect(point).toMatchObject({ needsVolumes: false, warnings: [] });
    await sandbox.until(load, 10);
    const occupied = await cli.must(
      4,
      'restore',
      '--to',
      'p',
      '--from',
      'repository',
      '--apply',
      '--yes',
      '--json',
    );
    expect(JSON.parse(occupied.stdout).error.code).toBe('E_NOT_RESTORABLE');
    await sandbox.stopLoad();
    await replaceAllNodes(sandbox, ['x1']);
    const until = Date.now();

    const root = `${cli.dir}.repo`;
    const keys = await listed(await openFileRepository(`file://${root}`), 'restate-bases/', (key) => key);
    const chunk = keys.find((key) => key.endsWith('.chunk'));
    const intact = await readFile(`${root}/${chunk}`);
    await writeFile(`${root}/${chunk}`, intact.subarray(1));
    const damaged = await cli.must(4, 'restore', '--to', 'p', '--apply', '--yes', '--json');
    expect(JSON.parse(damaged.stdout).error.context).toEqual({ objects: [chunk], latestRestorable: null });
    await cli.must(3, 'restore-point', 'verify', 'p');
    await writeFile(`${root}/${chunk}`, intact);
    await cli.must(0, 'restore-point', 'verify', 'p');
    const tested = await recordEffects(sandbox, () => cli.must(0, 'backups', 'test-restore', '--point', 'p'));
    expect(tested).toEqual({ deploymentConnections: 0, changedSnapshotKeys: [] });
    const repository = await openFileRepository(`file://${root}`);
    const old = BigInt(chunk?.split('/')[1] ?? 0);
    expect(await readMeasurements(repository, old)).toMatchObject([{ source: 'test' }]);

    const { stdout } = await cli.must(0, 'restore', '--to', 'p', '--apply', '--yes', '--json');
    expect(validated('restore', stdout)).toMatchObject({ verdict: 'proven', configUpdated: true });
    const { runs } = JSON.parse((await cli.must(0, 'runs', 'list', '--json')).stdout);
    expect(runs).toMatchObject([{ command: 'restore-cluster', state: 'done' }]);
    await sandbox.check({ restorePoint: { at: point.at, until } });
    expect(await sandbox.panics()).toEqual([]);

    await cli.must(0, 'backup', '--no-data');
    // No object is damaged, but the restored cluster has no records of its own yet.
    expect(await cli.json(3, 'backups', 'verify', '--data')).toMatchObject({
      restate: { problems: [], branches: [{ state: 'replaced', restorePoints: 1 }, { state: 'current' }] },
    });
    await cli.must(0, 'backups', 'prune', '--keep', '1', '--apply', '--yes');
    await cli.must(0, 'restore-point', 'verify', 'p');

    // At a minute for each record, a few payments exceed the objective.
    const slow = { source: 'test', at: 0, snapshotBytes: 0, records: 1e5, durationMs: 6e9 } as const;
    await addMeasurement(repository, old, slow);
    await appendFile(cli.file('vlog-dr.yaml'), '\nrecoveryTimeObjective: 1h\n');
    await cli.must(0, 'backup', '--data');
    await sandbox.until(sandbox.startLoad({ isPaced: false }), 20);
    await sandbox.stopLoad();
    await cli.must(0, 'backup', '--data');
    const assess = async () => validated('assess', (await cli.run(['assess', '--json'])).stdout);
    const tooSlow = [expect.objectContaining({ code: 'RESTORE_TOO_SLOW' })];
    expect(await assess()).toMatchObject({
      restoreTime: { measurements: [{ source: 'restore' }, slow] },
      findings: expect.arrayContaining(tooSlow),
      next: { command: expect.stringContaining('backup --follow') },
    });
    expect((await cli.run(['assess'])).stdout).toMatch(/Restore +WARN/);
    follower = new DataFollowerProcess(cli.file('vlog-dr.yaml'), '--metrics-port', '0');
    const { id } = await follower.until('base');
    expect(await follower.metric('restore_expected_seconds')).toBeLessThan(3_600);
    expect(await assess()).toMatchObject({
      restoreTime: { base: { id } },
      findings: expect.not.arrayContaining(tooSlow),
    });

    // A failed test makes the next backup replace the damaged base.
    await follower.stop();
    await damageSnapshots(`file://${root}`);
    expect((await cli.must(4, 'backups', 'test-restore')).stderr).toContain('Run `vlog-dr backup');
    await cli.must(0, 'backup');
    await cli.must(0, 'backups', 'test-restore');
  });

  test('after an interrupted restore, the nodes accept the same moment but no other', async () => {
    sandbox = await upWithSnapshots({ inBucket: false, hasCache: true });
    const { cli } = sandbox;
    const load = sandbox.startLoad({ isPaced: false });
    await sandbox.until(load, 5);
    await cli.must(0, 'restore-point', 'create', '--name', 'early');
    await sandbox.until(load, 5);
    const point = await cli.json(0, 'restore-point', 'create', '--name', 'late');
    await sandbox.stopLoad();
    await replaceAllNodes(sandbox, ['x1']);
    const until = Date.now();
    await cli.must(0, 'restore', '--to', 'early', '--plan-out', cli.file('early.json'));
    // From here on, a restore can succeed only with the files in the cache.
    await damageSnapshots(`file://${cli.dir}.repo`);

    const afterStoring = { killAtRecord: 1, env: { TEST_AT_RECORD_LIKE: '"done","step":"store records"' } };
    // The damaged snapshots cannot be searched for producers, which exist from Restate 1.8 on.
    const restore = (to: string) => ['restore', '--to', to, '--producers-stopped', '--apply', '--yes'];
    const first = await cli.run(restore('late'), afterStoring);
    expect(first.signal, first.stderr).toBe('SIGKILL');
    for (const command of [restore('early'), ['apply', cli.file('early.json'), '--yes']])
      expect((await cli.must(4, ...command)).stderr).toContain('a part of another restore');
    // By then, the configuration names the new cluster, but the plan names the old one.
    const atEnd = { killAtRecord: 1, env: { TEST_AT_RECORD_LIKE: '"done","step":"update configuration"' } };
    expect((await cli.run(restore('late'), atEnd)).signal).toBe('SIGKILL');
    const { runs } = await cli.json(0, 'runs', 'list');
    const { runId } = runs.findLast(({ state }) => state === 'killed');
    const { code, stdout } = await cli.run(['runs', 'resume', runId, '--yes', '--json']);
    expect(code, stdout).toBe(JSON.parse(stdout).producers === undefined ? 0 : 3);
    await sandbox.check({ restorePoint: { at: point.at, until } });
  });

  test('an unfinished restore is reported, can be abandoned, and is resumed by the same relative time', async () => {
    sandbox = await upWithSnapshots({ inBucket: false, nodes: 1 });
    const { cli } = sandbox;
    const load = sandbox.startLoad({ isPaced: false });
    await sandbox.until(load, 5);
    await cli.must(0, 'restore-point', 'create', '--name', 'early');
    await sandbox.until(load, 5);
    const point = await cli.json(0, 'restore-point', 'create', '--name', 'late');
    await sandbox.stopLoad();
    await replaceAllNodes(sandbox, ['x1']);
    const until = Date.now();
    const restore = (...to: string[]) => ['restore', '--to', ...to, '--apply', '--yes'];
    const killAfter = async (step: string, command: string[]): Promise<string> => {
      const env = { TEST_AT_RECORD_LIKE: `"done","step":"${step}"` };
      expect(await cli.run(command, { killAtRecord: 1, env })).toMatchObject({ signal: 'SIGKILL' });
      return (await cli.json(0, 'runs', 'list')).runs.at(-1).runId;
    };
    const expectUnfinished = async (runId: string): Promise<void> => {
      expect((await cli.json(3, 'assess')).findings).toMatchObject([{ code: 'RESTORE_UNFINISHED' }]);
      for (const verb of ['assess', 'guide'])
        expect((await cli.must(3, verb)).stdout).toContain(`runs resume ${runId}`);
    };
    const expectOutOfDate = async (runId: string): Promise<void> =>
      expect((await cli.run(['runs', 'resume', runId, '--yes'])).stderr).toContain('no longer belong to');

    const abandoned = await killAfter('write chains', restore('early'));
    await expectUnfinished(abandoned);
    expect((await cli.must(4, ...restore('late'))).stderr).toContain('abandon it with `vlog-dr empty-nodes');
    await cli.must(0, 'empty-nodes', '--set-aside', 'x1', '--apply', '--yes');
    await expectOutOfDate(abandoned);

    const relative = restore('1 second ago', '--nearest-proven');
    const runId = await killAfter('provision', relative);
    await expectUnfinished(runId);
    await expectOutOfDate(abandoned);
    expect(await killAfter('write partitions', relative)).toBe(runId);
    expect(await cli.json(0, ...relative)).toMatchObject({ runId, at: point.at });
    await sandbox.check({ restorePoint: { at: point.at, until } });
  });
});

describeWith(['s3', 'etcd'], 'with the metadata in etcd', () => {
  test('a restored cluster survives the loss of its metadata, and can be restored again', async () => {
    sandbox = await upWithSnapshots({ inBucket: false, metaStore: 'etcd' });
    const { cli } = sandbox;
    const apply = ['--apply', '--yes'];
    await sandbox.until(sandbox.startLoad({ isPaced: false }), 10);
    await sandbox.applied();
    for (const name of ['first', 'second']) {
      await cli.must(0, 'restore-point', 'create', '--name', name);
      await cli.must(0, 'sandbox', 'wipe', ...sandbox.names);
      await cli.must(0, 'sandbox', 'lose-metastore');
      await cli.must(0, 'restore', '--to', name, ...apply);
      if (name === 'second') break;
      // A node that is still starting exits if the metadata vanishes, and no log is proven without it.
      await sandbox.until(sandbox.startLoad({ isPaced: false }), 10);
      await sandbox.applied();
      const truth = await sandbox.chains();
      await cli.must(0, 'sandbox', 'lose-metastore');
      await cli.must(0, 'rebuild-metastore', '--from-loglets', '--old-metastore-destroyed', ...apply);
      expectContinued(await sandbox.chains(), truth);
    }
    await sandbox.check();
  });
});
