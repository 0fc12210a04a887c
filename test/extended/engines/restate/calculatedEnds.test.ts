import { readdir } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { raceSeals } from '../../../support/restate/racedSeal.ts';
import { eventually, expectContinued, RestateSandbox } from '../../../support/restate.ts';

const ACCEPT = ['0', '1', '2', 'cluster'].flatMap((what) => ['--accept-unproven', what]);
const REBUILD = ['rebuild-metastore', '--apply', '--yes', ...ACCEPT];
/** The journal has its header, and a beginning and an end for `keep`, for one preparation and for `fill`. */
const AFTER_FILL = 7;

async function loseAfterRacedSeal(metaStore: 'builtin' | 'etcd', isBackedUp: boolean) {
  const sandbox = await RestateSandbox.up(metaStore, '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  await sandbox.settled();
  if (isBackedUp) await sandbox.cli.must(0, 'backup');
  await raceSeals(sandbox);
  const truth = await sandbox.chains();
  await sandbox.cli.must(0, 'sandbox', 'kill', ...sandbox.names);
  await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
  await sandbox.cli.run(['sandbox', 'start', ...sandbox.names]);
  await sandbox.answers(3);
  return { sandbox, truth };
}

test.each([
  ['builtin', 'a resumed run', true],
  ['builtin', 'a new plan', true],
  ['builtin', 'a new plan', false],
  ['etcd', 'a new plan', true],
] as const)(
  'on %s, %s finishes a rebuild that has not started the partitions (backup: %s)',
  async (store, how, isBackedUp) => {
    const { sandbox, truth } = await loseAfterRacedSeal(store, isBackedUp);
    const { cli } = sandbox;
    const rebuild = [...REBUILD, ...(isBackedUp ? [] : ['--replication', '{node: 2}'])];
    expect((await cli.run(rebuild, { killAtRecord: AFTER_FILL })).signal).toBe('SIGKILL');
    await eventually('the finding', async () =>
      (await cli.run(['assess'])).stdout.includes('METASTORE_STALE'),
    );
    const backup = await cli.run(['backup']);
    expect(backup.stderr).toContain('a recovery has not finished');

    const [runId] = (await readdir(cli.file('state', 'runs'))).sort().reverse();
    const finished = await cli.run(how === 'a resumed run' ? ['runs', 'resume', runId, '--yes'] : rebuild);
    expect(finished.stdout, finished.stderr).not.toContain('ACCEPTS NO RECORDS');
    expect(finished.code, finished.stdout + finished.stderr).toBe(3);
    expectContinued(await sandbox.chains(), truth);
    await sandbox.check();
  },
);
