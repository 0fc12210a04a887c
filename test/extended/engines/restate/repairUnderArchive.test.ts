import { expect, onTestFinished, test, vi } from 'vitest';
import { waitAtMost } from '../../../../src/system/hedge.ts';
import { startCli } from '../../../support/cli.ts';
import { describeWith } from '../../../support/programs.ts';
import { realClock } from '../../../support/realClock.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { upWithSnapshots } from '../../../support/restate/newNodes.ts';
import { eventually, isDone } from '../../../support/restate.ts';

const STALL_MS = 20_000;

describeWith('s3', 'the replacement of a node under a follower that has stalled', () => {
  test('trims no record before it is archived', async () => {
    onTestFinished(() => void vi.unstubAllEnvs());
    const sandbox = await upWithSnapshots({ inBucket: false });
    onTestFinished(() => sandbox.down());
    const config = sandbox.cli.file('vlog-dr.yaml');
    const follower = new DataFollowerProcess(config);
    onTestFinished(async () => void (await follower.stop('SIGKILL')));
    await follower.until('base');
    await follower.freeze();
    await sandbox.until(sandbox.startLoad(), 20);
    await sandbox.stopLoad();
    await sandbox.replace('n3');
    await eventually('a write without n3', () => isDone(sandbox.cluster.registers.proveWritable()));

    const repair = startCli(['repair', '--replace', 'n3', '--apply', '--yes', '--config', config], {
      holdAtRecord: 1,
      env: { TEST_AT_RECORD_LIKE: '"type":"begin","step":"await the copies"' },
    });
    expect(await repair.held).toBe(true);
    repair.goOn();
    await waitAtMost(realClock, STALL_MS, repair.ended);
    follower.thaw();
    expect(await repair.ended).toMatchObject({ code: 0 });

    const since = Date.now();
    const listRestorable = async () =>
      JSON.parse((await sandbox.cli.run(['backups', 'list', '--json'])).stdout).archive.restorable;
    await eventually('the archive', async () => (await listRestorable()).at(-1).until >= since);
    expect(follower.seen('alarm').filter(({ kind }) => kind === 'archiveGap')).toEqual([]);
    expect(await listRestorable()).toHaveLength(1);
  });
});
