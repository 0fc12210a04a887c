import { writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { newIdentity } from '../../../../src/repository/signed/age.ts';
import { PrivateKey } from '../../../../src/repository/signed/key.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { needs } from '../../../support/programs.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { upWithSnapshots } from '../../../support/restate/newNodes.ts';
import { awaitRepair, CHECK_EVERYTHING, playRound, Spoiler } from '../../../support/spoiledRepository.ts';

/** Follows a busy cluster into a signed and encrypted repository, and prunes after every restore point. */
async function followWhilePruning(cli: CliSandbox, pointFlags: readonly string[]): Promise<void> {
  const [{ key, pem }, { identity, recipient }] = [PrivateKey.generate(), await newIdentity()];
  await writeFile(cli.file('key.pem'), pem, { mode: 0o600 });
  await writeFile(cli.file('identity'), identity, { mode: 0o600 });
  const keys = { trusted: [key.text], file: 'key.pem', recipients: [recipient], identity: 'identity' };
  const [config, root] = [cli.file('encrypted.yaml'), cli.file('encrypted')];
  const repository = { url: `file://${root}`, keys };
  await writeFile(config, stringify({ ...parse(await cli.text('vlog-dr.yaml')), repository }));
  const schedule = ['--restore-points', '3s', '--keep-points', '2', '--retention', '4s'];
  const pruning = new DataFollowerProcess(config, ...CHECK_EVERYTHING, ...schedule);
  onTestFinished(async () => void (await pruning.stop('SIGKILL')));
  for (let count = 1; count <= 8; count += 1) await pruning.until('restorePoint', count);
  expect(pruning.seen('restorePoint').flatMap(({ deleted }) => deleted)).not.toEqual([]);
  expect(pruning.seen('alarm').filter(({ kind }) => /damaged|verify/i.test(kind))).toEqual([]);
  expect(await pruning.metric('lost_objects_total')).toBe(0);
  await pruning.stop();

  const follower = new DataFollowerProcess(config, ...CHECK_EVERYTHING, '--restore-points', '1d');
  onTestFinished(async () => void (await follower.stop('SIGKILL')));
  await awaitRepair(follower, []);
  const spoiler = new Spoiler(root, 1);
  const damageData = async (): Promise<string[]> => {
    for (const name of await spoiler.list(/\.(chunk|entries)\./)) await spoiler.spoil(name, 'truncate');
    return ['truncate all data'];
  };
  const mustRestore = async (accidents: string): Promise<void> => {
    const { stdout } = await cli.run([
      'backups',
      'test-restore',
      ...pointFlags,
      '--json',
      '--config',
      config,
    ]);
    expect(JSON.parse(stdout), accidents).toMatchObject({ ok: true });
  };
  expect(await playRound(follower, damageData, mustRestore)).toBe(true);
}

test('on a native cluster, pruning raises no alarm, and damaged encrypted objects are replaced', async () => {
  const cli = await CliSandbox.up('--servers', '3');
  onTestFinished(() => cli.down());
  const load = cli.startLoad('1');
  onTestFinished(async () => void (await load.stop()));
  await load.acknowledged(10);
  await followWhilePruning(cli, ['--point', 'latest']);
});

test.runIf(needs('s3'))(
  'on Restate, pruning raises no alarm, and damaged encrypted objects are replaced',
  async () => {
    const sandbox = await upWithSnapshots({ inBucket: false });
    onTestFinished(async () => {
      await sandbox.down();
      vi.unstubAllEnvs();
    });
    // Each check reads the whole archive, which must therefore grow slowly.
    const stop = new AbortController();
    let acknowledged = 0;
    const paying = (async () => {
      while (!stop.signal.aborted) {
        if ((await sandbox.bank.pay()).outcome === 'acknowledged') acknowledged += 1;
        await sleep(500);
      }
    })();
    try {
      await followWhilePruning(sandbox.cli, []);
    } finally {
      stop.abort();
      await paying;
    }
    expect(acknowledged).toBeGreaterThan(10);
  },
);
