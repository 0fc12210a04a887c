import { afterEach, describe, expect, test } from 'vitest';
import { realClock } from '../../../support/realClock.ts';
import { rebuiltUnderLoad } from '../../../support/restate/rebuiltUnderLoad.ts';
import { expectContinued, RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox | undefined;
afterEach(async () => {
  await sandbox?.down();
  sandbox = undefined;
});

describe('lost metadata is rebuilt from the caches of running nodes', () => {
  test('with etcd: no call fails, all logs reconfigure, and no node panics even when a leader dies', async () => {
    sandbox = await RestateSandbox.up('etcd');
    await rebuiltUnderLoad(sandbox);
  });

  test('with the built-in store: calls resume after the rebuild, all logs reconfigure, and no node panics', async () => {
    sandbox = await RestateSandbox.up('builtin');
    const load = sandbox.startLoad();
    await sandbox.until(load, 40);
    await sandbox.startJobs();
    // Two of the three nodes are about to be lost. The third keeps its cache, and serves its part of the logs
    // alone.
    await sandbox.stopLoad();
    expect(load.unknown, load.whyUnknown).toBe(0);
    const truth = await sandbox.chains();
    await sandbox.cli.must(0, 'sandbox', 'lose-metastore', '--keep', '1');
    const startedAt = realClock.now();
    const after = sandbox.startLoad();
    const applied = await sandbox.cli.json<{ applied: boolean }>(
      0,
      ...['rebuild-metastore', '--apply', '--yes', '--from-loglets', '--old-metastore-destroyed'],
    );
    expect(applied.applied).toBe(true);
    expectContinued(await sandbox.chains(), truth);
    await sandbox.until(after, 1);
    console.info(
      'built-in store: ' +
        `${(after.acknowledgedAt[0] ?? 0) - startedAt} ms from --apply to the first acknowledged call`,
    );
    await sandbox.reconfigureAll();
    await sandbox.until(after, 20);
    await sandbox.check();
    expect(await sandbox.panics()).toEqual([]);
  });
});
