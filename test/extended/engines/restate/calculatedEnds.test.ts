import { cp, readdir, rm } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { needs } from '../../../support/programs.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { upWithSnapshots } from '../../../support/restate/newNodes.ts';
import { raceSeals } from '../../../support/restate/racedSeal.ts';
import { eventually, expectContinued, RestateSandbox } from '../../../support/restate.ts';

const REBUILD = ['rebuild-metastore', '--apply', '--yes', '--accept-unproven', 'cluster'];
/** The journal has its header, and a beginning and an end for `keep`, for one preparation and for `fill`. */
const AFTER_FILL = 7;

async function loseAfterRacedSeal(
  metaStore: 'builtin' | 'etcd',
  isBackedUp: boolean,
  prepare = async (_: RestateSandbox) => {},
) {
  const sandbox = await RestateSandbox.up(metaStore, '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  await sandbox.settled();
  if (isBackedUp) await sandbox.cli.must(0, 'backup', '--no-data');
  await prepare(sandbox);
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
    const backup = await cli.run(['backup', '--no-data']);
    expect(backup.stderr).toContain('a recovery has not finished');

    const [runId] = (await readdir(cli.file('state', 'runs'))).sort().reverse();
    const finished = await cli.run(how === 'a resumed run' ? ['runs', 'resume', runId, '--yes'] : rebuild);
    expect(finished.stdout, finished.stderr).not.toContain('ACCEPTS NO RECORDS');
    expect(finished.code, finished.stdout + finished.stderr).toBe(3);
    expect(finished.stdout).toContain('Verdict on the logs: PROVEN IF NO NODE IS MISSING.');
    expectContinued(await sandbox.chains(), truth);
    await sandbox.check();
  },
);

test('a follower waits for an unfinished rebuild, and then continues its history', async () => {
  let follower: DataFollowerProcess;
  const { sandbox, truth } = await loseAfterRacedSeal('builtin', true, async ({ cli }) => {
    follower = new DataFollowerProcess(cli.file('vlog-dr.yaml'), '--metrics-port', '0');
    onTestFinished(async () => void (await follower.stop('SIGKILL')));
    await follower.until('base');
    // The follower must miss the seals, or its backup would state the ends.
    await follower.freeze();
  });
  follower.thaw();
  const { cli } = sandbox;
  const readArchive = async () => JSON.parse((await cli.run(['backups', 'list', '--json'])).stdout).archive;
  const readEnd = async () => (await readArchive()).restorable.at(-1).until;
  const endAtLoss = await readEnd();
  expect((await cli.run(REBUILD, { killAtRecord: AFTER_FILL })).signal).toBe('SIGKILL');
  await eventually('the finding', async () => (await cli.run(['assess'])).stdout.includes('METASTORE_STALE'));
  // Two more failed rounds show that the follower has seen the nodes since they joined.
  const failures = await follower.metric('archive_failures_total');
  await eventually(
    'two rounds',
    async () => (await follower.metric('archive_failures_total')) >= failures + 2,
  );
  expect(await readEnd()).toBe(endAtLoss);

  await cli.must(3, ...REBUILD);
  const rebuiltAt = Date.now();
  expectContinued(await sandbox.chains(), truth);
  await sandbox.check();
  await eventually('a later moment', async () => (await readEnd()) > rebuiltAt);
  expect((await readArchive()).histories).toHaveLength(1);
  expect((await cli.run(['assess'])).stdout).not.toContain('LOG_ROLLED_BACK');
});

test('after a stop at an undecided end, a newer backup proves the chains', async () => {
  const sandbox = await RestateSandbox.up('etcd', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  const [repository, old, newer] = [`${cli.dir}.repo`, cli.file('old'), cli.file('newer')];
  const backUpInto = async (directory: string) => {
    await sandbox.settled();
    await cli.must(0, 'backup', '--no-data');
    await cp(repository, directory, { recursive: true });
  };
  const useRepository = async (directory: string) => {
    await rm(repository, { recursive: true });
    await cp(directory, repository, { recursive: true });
  };
  await backUpInto(old);
  await raceSeals(sandbox);
  await sandbox.restart();
  await backUpInto(newer);
  const truth = await sandbox.chains();
  await cli.must(0, 'sandbox', 'kill', ...sandbox.names);
  await cli.must(0, 'sandbox', 'lose-metastore');
  await cli.run(['sandbox', 'start', ...sandbox.names]);
  await sandbox.answers(3);

  await useRepository(old);
  await cli.must(4, ...REBUILD);
  expect(await sandbox.cluster.replicas()).toEqual([]);
  expect((await cli.run(['assess'])).stdout).toContain('Next: `vlog-dr rebuild-metastore');

  await useRepository(newer);
  expect(await cli.json(3, ...REBUILD)).toMatchObject({ verdict: 'proven' });
  expectContinued(await sandbox.chains(), truth);
  await sandbox.check();
  expect(await sandbox.panics()).toEqual([]);
});

test.runIf(needs('s3'))('after a stop at an undecided end, the cluster can be restored instead', async () => {
  const sandbox = await upWithSnapshots({ inBucket: false, metaStore: 'builtin', nodes: 3 });
  onTestFinished(() => sandbox.down());
  const { cli, names } = sandbox;
  await sandbox.until(sandbox.startLoad(), 30);
  await sandbox.applied();
  await sandbox.settled();
  await cli.must(0, 'backup', '--data');
  await sandbox.restart();
  await cli.must(0, 'sandbox', 'lose-metastore');
  await cli.must(4, ...REBUILD);

  const { needs: consents } = await cli.json(3, 'empty-nodes');
  expect(consents).toEqual(expect.arrayContaining([`--set-aside ${names[0]}`, '--accept-loss 0']));
  await cli.run(['empty-nodes', ...consents.flatMap((flag) => flag.split(' ')), '--apply', '--yes']);
  const restored = await cli.run(['restore', '--to', 'latest', '--nearest-proven', '--apply', '--yes']);
  expect(restored.stdout, restored.stderr).toContain('set aside UNREAD');
  expect(restored.code).toBe(3);
  await sandbox.check();
});
