import { readFile, writeFile } from 'node:fs/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { listed } from '../../../src/repository/repository.ts';
import { validated } from '../../support/inProcess.ts';
import { describeWith } from '../../support/programs.ts';
import { replaceAllNodes, upWithSnapshots } from '../../support/restate/newNodes.ts';
import { recordEffects } from '../../support/restate/production.ts';
import type { RestateSandbox } from '../../support/restate.ts';

let sandbox: RestateSandbox | undefined;
afterEach(async () => {
  await sandbox?.down();
  sandbox = undefined;
  vi.unstubAllEnvs();
});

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

    const { stdout } = await cli.must(0, 'restore', '--to', 'p', '--apply', '--yes', '--json');
    expect(validated('restore', stdout)).toMatchObject({ verdict: 'proven', configUpdated: true });
    const { runs } = JSON.parse((await cli.must(0, 'runs', 'list', '--json')).stdout);
    expect(runs).toMatchObject([{ command: 'restore-cluster', state: 'done' }]);
    await sandbox.check({ restorePoint: { at: point.at, until } });
    expect(await sandbox.panics()).toEqual([]);

    await cli.must(0, 'backup');
    expect(await cli.json(0, 'backups', 'verify', '--data')).toMatchObject({
      restate: { branches: [{ state: 'replaced', restorePoints: 1 }, { state: 'current' }] },
    });
    await cli.must(0, 'backups', 'prune', '--keep', '1', '--confirm', '--yes');
    await cli.must(0, 'restore-point', 'verify', 'p');
  });
});
