import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFile, mkdir, mkdtemp, readdir, readFile, rm, statfs, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Config } from '../../../src/config/config.ts';
import { handOverRuns, playbooksDir, RunsDirectory } from '../../../src/runs/directory.ts';
import { encodeLine, listUnfinished, type OpenRun } from '../../../src/runs/store.ts';
import { systemClock, systemRandom } from '../../../src/system/machine.ts';
import { identifyProcess, isAlive } from '../../../src/system/processes.ts';

const head = { command: 'rebuild-metastore', cluster: { id: 'c', name: 'prod' } };
const random = systemRandom();
let stateDir = '';

beforeEach(async () => {
  stateDir = await mkdtemp(join(tmpdir(), 'vlog-dr-runs-'));
});
/** Runs that a test abandons to simulate a crash. Their journals are still open and must be closed. */
const unfinished: OpenRun[] = [];
afterEach(async () => {
  for (const run of unfinished.splice(0)) await run.finish('interrupted');
  await rm(stateDir, { recursive: true });
});

const configOf = (id: string) =>
  ({ file: `${id}.yaml`, driver: 'native', cluster: { name: 'prod', id } }) as Config;
const store = (id = 'c') =>
  new RunsDirectory({ stateDir, config: configOf(id), of: 'commands', clock: systemClock, random });
const journalOf = (runId: string) => join(stateDir, 'runs', runId, 'journal.jsonl');

/**
 * Simulates a run that was killed after its first step: a dead process holds the lock, and the journal has no
 * end record.
 */
async function killedRun(): Promise<string> {
  const run = await store().open(head, '{"plan":1}');
  unfinished.push(run);
  await run.journal.step('seal', async () => 12n, asPosition);
  const child = spawn('sleep', ['60']);
  await once(child, 'spawn');
  const dead = await identifyProcess(child.pid ?? 0);
  child.kill('SIGKILL');
  await once(child, 'exit');
  const [lock = ''] = await readdir(join(stateDir, 'lock'));
  await writeFile(join(stateDir, 'lock', lock), JSON.stringify({ runId: run.runId, process: dead }));
  return run.runId;
}

function asPosition(stored: unknown): bigint {
  return BigInt(stored as string);
}

test('does not count a run as unfinished if its plan went out of date', async () => {
  await (await store().open(head, '{}')).finish('failed');
  await (await store().open(head, '{}')).finish('out of date');
  const runs = await store().list();
  expect(runs).toMatchObject([{ state: 'failed' }, { state: 'failed', outOfDate: true }]);
  expect(listUnfinished(runs)).toEqual(runs.slice(0, 1));
  expect(await store().list({ newest: 1 })).toEqual(runs.slice(1));
});

test('saves the plan and steps of a run, and lists the run as done', async () => {
  const run = await store().open(head, '{"plan":1}');
  await run.journal.step('seal', async () => {});
  await run.finish('done');
  expect(await store().list()).toMatchObject([
    { runId: run.runId, state: 'done', stepsDone: 1, stepsBegun: 1 },
  ]);
  expect((await store().show(run.runId)).planJson).toBe('{"plan":1}');
});

test('a cluster cannot list, show or resume the runs of another cluster in the same directory', async () => {
  const run = await store().open(head, '{}');
  await run.finish('interrupted');
  const other = store('another');
  expect(await other.list()).toEqual([]);
  await expect(other.show(run.runId)).rejects.toMatchObject({ code: 'E_WRONG_CLUSTER' });
  await expect(other.resume(run.runId)).rejects.toMatchObject({ code: 'E_WRONG_CLUSTER' });
  expect(await store().list()).toMatchObject([{ state: 'interrupted' }]);
});

test('a run that gives its cluster a new id belongs to the new cluster, together with its playbook', async () => {
  const playbooks = (id) =>
    new RunsDirectory({
      stateDir: playbooksDir(stateDir),
      config: configOf(id),
      of: 'playbooks',
      clock: systemClock,
      random,
    });
  await (await playbooks('c').open(head, '{}')).finish('interrupted');
  const playbook = await playbooks('c').open(head, '{}');
  const restore = await store().open(head, '{}');
  await handOverRuns(stateDir, { from: 'c', to: 'restored' });
  await restore.finish('done');
  await playbook.finish('failed');
  expect(await store('restored').list()).toMatchObject([{ runId: restore.runId, state: 'done' }]);
  expect(await playbooks('restored').list()).toMatchObject([{ runId: playbook.runId }]);
  await (await playbooks('restored').resume(playbook.runId)).finish('done');
  expect(await playbooks('c').list()).toHaveLength(2);
  expect(await store('another').list()).toEqual([]);
});

test('lists the runs from before two restores, but neither offers nor resumes them', async () => {
  const ids = [];
  for (const [from, to] of [['c'], ['c', 'second'], ['other'], ['second'], ['second', 'third']]) {
    const run = await store(from).open({ ...head, cluster: { ...head.cluster, id: from } }, '{}');
    if (to !== undefined) await handOverRuns(stateDir, { from, to });
    await run.finish('interrupted');
    if (from !== 'other') ids.push(run.runId);
  }
  const past = await store('third').withPast();
  expect((await past.list()).map(({ runId }) => runId).sort()).toEqual(ids.toSorted());
  expect((await past.show(ids[0])).head.cluster.id).toBe('c');
  expect(await store('third').list()).toMatchObject([{ runId: ids.at(-1) }]);
  await expect(store('third').resume(ids[0])).rejects.toMatchObject({ code: 'E_WRONG_CLUSTER' });
});

test('does not hand over a running run of another cluster', async () => {
  const run = await store().open(head, '{}');
  await handOverRuns(stateDir, { from: 'another', to: 'restored' });
  await run.finish('done');
  expect(await store('restored').list()).toEqual([]);
});

test('refuses a second run while one holds the lock, and names the holder', async () => {
  const run = await store().open(head, '{}');
  await expect(store().open(head, '{}')).rejects.toMatchObject({
    code: 'E_LOCKED',
    context: { runId: run.runId },
  });
  await run.finish('done');
  await (await store().open(head, '{}')).finish('done');
});

test('gives the lock to exactly one of many concurrent runs', async () => {
  const tries = await Promise.allSettled(Array.from({ length: 12 }, () => store().open(head, '{}')));
  unfinished.push(...tries.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])));
  expect(unfinished).toHaveLength(1);
});

test('takes over the lock of a dead process and resumes its run', async () => {
  const runId = await killedRun();
  expect(await store().list()).toMatchObject([{ runId, state: 'killed', stepsDone: 1 }]);
  const resumed = await store().resume(runId);
  expect(await resumed.journal.step('seal', async () => 0n, asPosition)).toBe(12n);
  await resumed.finish('done');
  expect(await store().list()).toMatchObject([{ runId, state: 'done' }]);
});

test('takes over the lock when another process has reused the pid of the dead holder', async () => {
  const run = await store().open(head, '{}');
  unfinished.push(run);
  const [lock = ''] = await readdir(join(stateDir, 'lock'));
  const self = await identifyProcess(process.pid);
  const reused = { runId: run.runId, process: { ...self, startedAt: 'earlier' } };
  await writeFile(join(stateDir, 'lock', lock), JSON.stringify(reused));
  await (await store().open(head, '{}')).finish('done');
});

test('assumes that a process on another machine is alive', async () => {
  expect(await isAlive({ pid: 1, startedAt: 'x', host: 'another-machine' })).toBe(true);
});

async function lockFromAnotherHost(identity: { startedAt?: string }): Promise<void> {
  const run = await store().open(head, '{}');
  unfinished.push(run);
  const [lock = ''] = await readdir(join(stateDir, 'lock'));
  const holder = { ...(await identifyProcess(process.pid)), host: 'another-host', ...identity };
  await writeFile(join(stateDir, 'lock', lock), JSON.stringify({ runId: run.runId, process: holder }));
}

test('takes over the lock on a disk that was moved from another machine', async ({ skip }) => {
  const EXT4 = 0xef53;
  if ((await statfs(stateDir)).type !== EXT4) skip();
  await lockFromAnotherHost({ startedAt: 'another-boot:1' });
  await (await store().open(head, '{}')).finish('done');
});

test('says how to remove the lock of another container, which it cannot check', async () => {
  await lockFromAnotherHost({});
  const hint = expect.stringContaining(`delete the directory ${join(stateDir, 'lock')}`);
  await expect(store().open(head, '{}')).rejects.toMatchObject({ code: 'E_LOCKED', hint });
  await rm(join(stateDir, 'lock'), { recursive: true });
  await (await store().open(head, '{}')).finish('done');
});

test('drops a truncated last line on resume and leaves a valid journal', async () => {
  const runId = await killedRun();
  await appendFile(journalOf(runId), '{"type":"begin","ste');
  const resumed = await store().resume(runId);
  await resumed.journal.step('install', async () => {});
  await resumed.finish('done');
  const types = (await readFile(journalOf(runId), 'utf8'))
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line).type);
  expect(types).toEqual(['run', 'begin', 'done', 'resumed', 'begin', 'done', 'end']);
});

test.each([
  ['a word', '"begin"', '"bogus"'],
  ['a digit of a result', '"result":"12"', '"result":"13"'],
  ['its checksum', '"crc":"', '"crc":"0'],
])('reports E_BAD_JOURNAL for a middle line with %s changed', async (_, before, after) => {
  const runId = await killedRun();
  await appendFile(journalOf(runId), encodeLine([{ type: 'resumed', at: 1 }]));
  const text = await readFile(journalOf(runId), 'utf8');
  expect(text).toContain(before);
  await writeFile(journalOf(runId), text.replace(before, after));
  await expect(store().resume(runId)).rejects.toMatchObject({ code: 'E_BAD_JOURNAL' });
  await expect(store().show(runId)).rejects.toMatchObject({ code: 'E_BAD_JOURNAL' });
  expect(await store().list()).toMatchObject([{ runId, state: 'unreadable' }]);
  await (await store().open(head, '{}')).finish('done');
});

test('batches the journal writes of concurrent steps and records every step', async () => {
  const runId = await killedRun();
  const resumed = await store().resume(runId);
  const steps = Array.from({ length: 20 }, (_, log) => resumed.journal.step(`log ${log}`, async () => {}));
  await Promise.all(steps);
  await resumed.finish('done');
  expect((await store().show(runId)).summary).toMatchObject({ state: 'done', stepsDone: 21 });
  const lines = (await readFile(journalOf(runId), 'utf8')).trimEnd().split('\n');
  expect(lines.length).toBeLessThan(20);
});

test('refuses to open a run if the state directory cannot be written', async () => {
  await mkdir(join(stateDir, 'lock'));
  await writeFile(join(stateDir, 'runs'), 'a file where the directory belongs');
  await expect(store().open(head, '{}')).rejects.toMatchObject({ code: 'E_DISK' });
  await rm(join(stateDir, 'runs'));
  await (await store().open(head, '{}')).finish('done');
});
