import { afterAll, expect, test, vi } from 'vitest';
import type { ArchiveReport } from '../../../../src/core/restate/restore/archiveReport.ts';
import { validated } from '../../../support/inProcess.ts';
import { describeWith } from '../../../support/programs.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { upWithSnapshots } from '../../../support/restate/newNodes.ts';
import { eventually, type RestateSandbox } from '../../../support/restate.ts';
import {
  awaitRepair,
  CHECK_EVERYTHING,
  playRound,
  readSchedule,
  Spoiler,
} from '../../../support/spoiledRepository.ts';

const { seed, rounds } = readSchedule(2);
const KINDS = [
  /\.chunk$/,
  /\/bases\//,
  /\/batches\//,
  /\/logs\//,
  /\/checkpoints\//,
  /\/histories\//,
  /\/sets\//,
];

/** Fails unless the restored node holds the bank's state. */
const COUNT_STATE = `
  const response = await fetch(process.env.RESTATE_ADMIN_URL + "/query", {
    method: "POST",
    headers: { "content-type": "application/json", accept: "application/json" },
    body: JSON.stringify({ query: "SELECT count(*) AS entries FROM state" }),
  });
  const text = await response.text();
  console.log(text);
  process.exitCode = JSON.parse(text).rows[0].entries > 0 ? 0 : 1;`;

let sandbox: RestateSandbox | undefined;
let follower: DataFollowerProcess | undefined;
afterAll(async () => {
  await follower?.stop('SIGKILL');
  await sandbox?.down();
  vi.unstubAllEnvs();
});

describeWith('s3', 'a follower that checks its backups', () => {
  test('passes a scheduled test restore, and raises an alarm within one check unless a restore still works', async () => {
    const bank = await upWithSnapshots({ inBucket: false });
    sandbox = bank;
    const { cli } = bank;
    const check = `'${process.execPath}' --input-type=module -e '${COUNT_STATE}'`;
    const flags = [...CHECK_EVERYTHING, '--test-restore', '1d', '--test-restore-check', check];
    const running = new DataFollowerProcess(cli.file('vlog-dr.yaml'), ...flags);
    follower = running;
    expect(await running.until('testRestore')).toMatchObject({ ok: true, hasCheck: true, problems: [] });
    expect(await running.metric('test_restore_ok')).toBe(1);
    const assessed = validated('assess', (await cli.run(['assess', '--json'])).stdout);
    expect(assessed).toMatchObject({ testRestore: { ok: true }, archive: { checkedAt: expect.any(Number) } });

    const readLatest = async (): Promise<number> => {
      const { stdout } = await cli.run(['backups', 'list', '--json']);
      return (JSON.parse(stdout).archive as ArchiveReport).restorable.at(-1)?.until ?? 0;
    };
    let paidAt = 0;
    const pay = async (): Promise<void> => {
      await bank.until(bank.startLoad({ isPaced: false }), 5);
      await bank.stopLoad();
      paidAt = Date.now();
      await eventually('the archive', async () => (await readLatest()) >= paidAt);
      await awaitRepair(running, []);
    };
    const mustRestore = async (accidents: string): Promise<void> => {
      const { stdout } = await cli.run(['backups', 'test-restore', '--json']);
      const { at = 0, partitions = [] } = JSON.parse(stdout);
      // `latest` may go back by up to a second to reach a proven cut.
      expect(at, `${accidents}\n${stdout}`).toBeGreaterThanOrEqual(paidAt - 1_000);
      expect(partitions).toHaveLength(bank.logIds.length);
      for (const { end, applied } of partitions)
        expect(Number(applied), accidents).toBeGreaterThanOrEqual(end - 1);
    };
    const spoiler = new Spoiler(`${cli.dir}.repo`, seed);
    const expireAll = async (): Promise<string[]> => {
      for (const key of await spoiler.list(/^restate.*(?<!test-restore\/.*)$/))
        await spoiler.spoil(key, 'remove').catch(() => {});
      return ['remove everything'];
    };
    await pay();
    expect(await playRound(running, expireAll, mustRestore)).toBe(true);
    expect(await spoiler.list(/\/config\//)).toHaveLength(1);
    for (let round = 1; round <= rounds; round += 1) {
      await pay();
      await playRound(running, () => spoiler.strike(KINDS), mustRestore);
      await spoiler.reveal();
    }
  });
});
