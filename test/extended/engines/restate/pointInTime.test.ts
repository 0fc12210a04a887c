import { afterEach, expect, test, vi } from 'vitest';
import { FollowerProcess } from '../../../support/follower.ts';
import { validated } from '../../../support/inProcess.ts';
import { describeWith } from '../../../support/programs.ts';
import { realClock } from '../../../support/realClock.ts';
import { replaceAllNodes, upWithSnapshots } from '../../../support/restate/newNodes.ts';
import { eventually, type RestateSandbox } from '../../../support/restate.ts';
import { SeededRandom } from '../../../support/seededRandom.ts';

/**
 * Set `SEED` to restore to different random times. `VLOG_DR_RESTATE_SERVER` selects another version of
 * Restate.
 */
const SEED = Number(process.env.SEED ?? 1);
const NODE_COUNTS = [1, 2, 1, 4, 2];
/** One of the restores is killed after this journal record, and is then resumed. */
const KILL_AT_RECORD = 12;

let sandbox: RestateSandbox | undefined;
let follower: FollowerProcess | undefined;
afterEach(async () => {
  await follower?.kill();
  await sandbox?.down();
  vi.unstubAllEnvs();
});

interface Restored {
  readonly at: number;
  readonly verdict: string;
  readonly fingerprint: string;
}

describeWith('s3', 'after every node and disk is lost under load', () => {
  test('the bank is restored to five random points in time, each time onto a cluster of a different size than the original', async () => {
    const begun = await upWithSnapshots({ inBucket: true });
    sandbox = begun;
    const { cli, bank } = begun;
    const random = new SeededRandom(SEED);
    follower = new FollowerProcess(cli.file('vlog-dr.yaml'), ['--data']);
    const load = begun.startLoad({ isPaced: false });
    const isArchived = async (at: number): Promise<boolean> => {
      const { archive } = JSON.parse((await cli.run(['backups', 'list', '--json'])).stdout);
      await realClock.sleep(500);
      return archive?.histories.at(-1)?.completeUntil >= at;
    };
    await eventually('the archive', () => isArchived(0));
    await cli.must(0, 'restore-point', 'create');
    const first = Date.now();
    for (let round = 0; round < 3; round += 1) {
      await begun.startJobs();
      await begun.reconfigure(round);
      await begun.until(load, 60);
    }
    const last = Date.now();
    await eventually('the last moment in the archive', () => isArchived(last));
    await replaceAllNodes(begun, ['lost']);
    await Promise.all([begun.stopLoad(), follower.kill()]);
    const until = Date.now();
    const payments = structuredClone(bank.ledger.payments);

    const tested = validated(
      'backups-test-restore',
      (await cli.must(0, 'backups', 'test-restore', '--json')).stdout,
    );
    expect(tested).toMatchObject({ ok: true, problems: [] });

    const fingerprints = new Set<string>();
    for (const [round, count] of NODE_COUNTS.entries()) {
      await replaceAllNodes(
        begun,
        Array.from({ length: count }, (_, index) => `r${round}n${index}`),
      );
      bank.ledger.payments = structuredClone(payments);
      const wanted = first + random.below(last - first);
      const choice = round % 2 === 0 ? ['--accept-unproven', 'cluster'] : ['--nearest-proven'];
      let command = ['restore', '--to', new Date(wanted).toISOString(), ...choice, '--apply', '--yes'];
      if (round === 2) {
        expect((await cli.run(command, { killAtRecord: KILL_AT_RECORD })).signal).toBe('SIGKILL');
        const { runs } = JSON.parse((await cli.must(0, 'runs', 'list', '--json')).stdout);
        command = [
          'runs',
          'resume',
          runs
            .map(({ runId }: { runId: string }) => runId)
            .sort()
            .at(-1),
        ];
      }
      const restored: Restored = JSON.parse((await cli.must(0, ...command, '--json')).stdout);
      fingerprints.add(restored.fingerprint);
      if (round % 2 === 0) expect(restored.at).toBe(wanted);
      else expect([restored.verdict, restored.at <= wanted]).toEqual(['proven', true]);
      // A proven cut may include work that began after the cut's own time but no later than the requested
      // time.
      bank.ledger.payments = bank.ledger.payments.map((payment) =>
        payment.begunAt > restored.at && payment.begunAt <= wanted
          ? { ...payment, begunAt: restored.at }
          : payment,
      );
      const { repeated, jobs } = await begun.check({ restorePoint: { at: restored.at, until } });
      console.log(
        `${count} nodes: ${restored.verdict}, ${wanted - restored.at} ms early, ` +
          `${jobs} jobs, ${repeated} repeated keys`,
      );
      expect(await begun.panics()).toEqual([]);
    }
    expect(fingerprints.size).toBe(NODE_COUNTS.length);
  }, 1_800_000);
});
