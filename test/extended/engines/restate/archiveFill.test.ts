import { rm } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import type { RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['etcd', '--repo', 'file:///REPO'], (begun) => {
  sandbox = begun;
});

interface Plan {
  readonly needs: readonly string[];
  readonly actions: readonly unknown[];
  readonly logs: readonly {
    readonly archived?: object;
    readonly loss: { readonly lost: readonly { readonly from: string }[] };
  }[];
}

test('a recovery uses the archive to restore records that only the lost nodes held', async () => {
  const follower = new DataFollowerProcess(sandbox.cli.file('vlog-dr.yaml'));
  try {
    await follower.until('base');
    // The survivor misses the payments that are made while it is down.
    await sandbox.cli.must(0, 'sandbox', 'kill', 'n1');
    const load = sandbox.startLoad();
    await sandbox.until(load, 60);
    await sandbox.cli.must(0, 'sandbox', 'start', 'n1');
    await sandbox.answers(3);
    await sandbox.settled();
    await sandbox.startJobs();
    await sandbox.applied();
    await sandbox.cli.must(0, 'backup', '--data');
  } finally {
    await follower.stop();
  }
  await sandbox.cli.must(0, 'sandbox', 'kill', 'n2', 'n3');
  for (const name of ['n2', 'n3']) await rm(sandbox.cli.file('data', name), { recursive: true });
  const without = ['rebuild-metastore', '--without-silent'];
  const asked = await sandbox.cli.json<Plan>(3, ...without);
  const given = asked.needs.flatMap((flag) => flag.split(' '));
  const done = await sandbox.cli.json<Plan>(3, ...without, ...given, '--apply', '--yes');
  expect(done.logs.filter(({ archived }) => archived !== undefined)).not.toEqual([]);
  expect(JSON.stringify(done.actions)).toContain('record archive');
  // No allowance is given: every acknowledged payment and every job must have survived.
  await sandbox.check();
  // The old segments now have holes, so the new history needs partition snapshots, which this cluster lacks.
  expect(await sandbox.cli.json(3, 'backup', '--data')).toMatchObject({ records: { base: null } });
});
