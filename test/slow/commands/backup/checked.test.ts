import { readFile, rm, writeFile } from 'node:fs/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Assessment } from '../../../../src/core/findings/assessment.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { validated } from '../../../support/inProcess.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { eventually } from '../../../support/restate.ts';
import {
  awaitRepair,
  CHECK_EVERYTHING,
  playRound,
  readSchedule,
  Spoiler,
} from '../../../support/spoiledRepository.ts';

const BIN = new URL('../../../../bin/vlog-dr.js', import.meta.url).pathname;
const { seed, rounds } = readSchedule(2);

let sandbox: CliSandbox;
let spoiler: Spoiler;
let follower: DataFollowerProcess | undefined;

beforeEach(async () => {
  sandbox = await CliSandbox.up('--servers', '3', '--logs', '2', '--repo', 'file:///REPO');
  spoiler = new Spoiler(`${sandbox.dir}.repo`, seed);
  await load();
});
afterEach(async () => {
  await follower?.stop('SIGKILL');
  follower = undefined;
  await sandbox.down();
});

async function load(): Promise<void> {
  for (const log of ['1', '2'])
    await sandbox.must(0, 'sandbox', 'load', '--log', log, '--entries', '10', '--reconfigure-every', '4');
}

function follow(...flags: string[]): DataFollowerProcess {
  follower = new DataFollowerProcess(sandbox.file('vlog-dr.yaml'), '--restore-points', '1d', ...flags);
  return follower;
}

async function assess(code: number): Promise<Assessment> {
  return validated('assess', (await sandbox.must(code, 'assess', '--json')).stdout) as Assessment;
}

test('after random objects are spoiled, the restore works or the follower raises an alarm within one check', async () => {
  const running = follow(...CHECK_EVERYTHING);
  await running.until('restorePoint');
  await awaitRepair(running, []);
  const mustRestore = async (accidents: string): Promise<void> => {
    const point = await sandbox.run(['backups', 'test-restore', '--point', 'latest', '--json']);
    expect(JSON.parse(point.stdout), accidents).toMatchObject({ ok: true, logs: [{ end }, { end }] });
    const chains = await sandbox.run(['backups', 'test-restore', '--json']);
    expect(JSON.parse(chains.stdout), accidents).toMatchObject({ ok: true });
  };
  let end = '10';
  const expireAll = async (): Promise<string[]> => {
    for (const key of await spoiler.list(/^(clusters|restore-points)\//)) await spoiler.spoil(key, 'remove');
    return ['remove everything'];
  };
  expect(await playRound(running, expireAll, mustRestore)).toBe(true);
  const kinds = [
    /\/logs\/1\//,
    /\/logs\/2\//,
    /\.entries$/,
    /\/segments\//,
    /\/parts\//,
    /^restore-points\//,
  ];
  for (let round = 1; round <= rounds; round += 1) {
    await load();
    await sandbox.must(0, 'restore-point', 'create');
    await awaitRepair(running, []);
    end = String(10 * (round + 1));
    await playRound(running, () => spoiler.strike(kinds), mustRestore);
    await spoiler.reveal();
  }
});

test('without a follower, assess and doctor notice lost entries, and their advice brings the old point back', async () => {
  await sandbox.must(0, 'restore-point', 'create', '--name', 'old');
  await sandbox.must(0, 'backup');
  expect((await assess(0)).restorePoint).toMatchObject({ checkedAt: expect.any(Number), problems: [] });
  const [key = ''] = await spoiler.list(/\/data\/1\/.*\/0{19}-.*\.entries$/);
  await spoiler.spoil(key, 'remove');
  const { restorePoint, next, logs } = await assess(3);
  expect(logs[0]?.data?.upTo ?? '0').toBe('0');
  expect(restorePoint?.problems).toEqual([expect.stringContaining(key)]);
  expect(next).toMatchObject({ command: expect.stringMatching(/^vlog-dr backup( |$)/) });
  expect((await sandbox.must(3, 'assess')).stdout).toMatch(/^Point +WARN/m);
  expect((await sandbox.must(3, 'doctor')).stdout).toMatch(/FAILED +Newest restore point/);
  await sandbox.must(0, 'backup');
  await assess(0);
  await sandbox.must(0, 'backups', 'test-restore', '--point', 'old');
});

test('a scheduled test restore runs the check command on the restored entries, and assess shows the result', async () => {
  const [copy, expected] = [sandbox.file('restored.txt'), sandbox.file('expected.txt')];
  const live = await sandbox.here(0, ['log', 'read', '1']);
  await writeFile(expected, 'something else');
  const check = `'${process.execPath}' '${BIN}' log read 1 > '${copy}' && cmp '${copy}' '${expected}'`;
  const running = follow('--test-restore', '1d', '--test-restore-check', check, '--metrics-port', '0');
  expect(await running.until('testRestore')).toMatchObject({
    ok: false,
    hasCheck: true,
    everyMs: 86_400_000,
  });
  expect(await readFile(copy, 'utf8')).toBe(live);
  expect(await running.until('alarm')).toMatchObject({ kind: 'testRestoreFailing' });
  expect([await running.metric('test_restore_ok'), await running.metric('backed_up')]).toEqual([0, 0]);
  expect((await assess(3)).findings).toMatchObject([
    { code: 'TEST_RESTORE_FAILED', message: expect.stringContaining('ended with exit code 1') },
  ]);
  expect(await running.stop()).toBe(3);

  await writeFile(expected, live);
  await sandbox.must(0, 'backups', 'test-restore', '--record', '--check', check);
  expect((await assess(0)).testRestore).toMatchObject({ ok: true, restoredAt: expect.any(Number) });
  await rm(copy);
  const restarted = follow('--test-restore', '1d', '--test-restore-check', check, '--metrics-port', '0');
  await eventually('the stored result', async () => (await restarted.metric('test_restore_ok')) === 1);
  expect(await restarted.stop()).toBe(0);
  await expect(readFile(copy)).rejects.toThrow('ENOENT');
});
