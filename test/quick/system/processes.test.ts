import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { compile } from '../../../.build/compile.js';
import { LocalProcesses } from '../../../src/system/localProcesses.ts';
import { systemClock } from '../../../src/system/machine.ts';
import { endProcess, identifyProcess, processState } from '../../../src/system/processes.ts';

test('endProcess kills a process only if its whole identity matches, because pids are reused', async () => {
  const child = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)']);
  await once(child, 'spawn');
  const identity = await identifyProcess(child.pid ?? 0);
  if (identity === undefined) throw new Error('it does not run');
  await endProcess({ ...identity, startedAt: 'long ago', host: 'another' }, systemClock);
  expect(await processState(identity)).toBe('running');
  child.kill('SIGSTOP');
  await expect.poll(() => processState(identity)).toBe('paused');
  const ended = once(child, 'exit');
  await endProcess(identity, systemClock);
  expect(await processState(identity)).toBe('gone');
  expect(await ended).toEqual([null, 'SIGKILL']);
});

/** A directory takes the place of the record of `server`, so that it can be neither read nor written. */
async function withUnusableRecord() {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-processes-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  await mkdir(join(dir, 'server.json'));
  return new LocalProcesses(dir, systemClock);
}

test('a server that cannot be recorded is not left running', async () => {
  const processes = await withUnusableRecord();
  const children: ChildProcess[] = [];
  const collect = (message) => children.push(message.process);
  subscribe('child_process', collect);
  onTestFinished(() => void unsubscribe('child_process', collect));
  await expect(processes.start('server', 'sleep', ['20'])).rejects.toMatchObject({ code: 'E_DISK' });
  expect(children.map(({ signalCode }) => signalCode)).toEqual(['SIGKILL']);
});

async function compileProcesses(): Promise<string> {
  const { dir, file } = await compile('src/system/processes.ts');
  onTestFinished(() => rm(dir, { recursive: true }));
  return file;
}

test('a server does not start if the command is killed before it has recorded the server', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-processes-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const script = `
    import { subscribe } from 'node:diagnostics_channel';
    import { startInBackground } from '${await compileProcesses()}';
    subscribe('child_process', ({ process: child }) => child.once('spawn', () => {
      process.stdout.write(String(child.pid));
      process.kill(process.pid, 'SIGKILL');
    }));
    await startInBackground('touch', ['started'], { file: 'record', output: 'output' });`;
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { cwd: dir });
  await expect.poll(() => identifyProcess(Number(stdout))).toBeUndefined();
  expect(await readdir(dir)).toEqual(['output']);
});

test('a server whose record cannot be read does not count as gone', async () => {
  const processes = await withUnusableRecord();
  await expect(processes.state('server')).rejects.toMatchObject({ failure: 'unavailable' });
  expect(await processes.state('never started')).toBe('gone');
});

test.runIf(process.platform === 'linux')(
  'a lack of file descriptors makes no process count as gone',
  async () => {
    const script = `
    import { openSync } from 'node:fs';
    import { identifySelf, isAlive } from '${await compileProcesses()}';
    const { stdout } = process;
    const self = await identifySelf();
    try { for (;;) openSync('/dev/null'); } catch {}
    stdout.write(await isAlive(self).then(String, String));`;
    const node = [process.execPath, '--input-type=module', '-e', script];
    const printed = execFileSync('sh', ['-c', 'ulimit -n 256 && exec "$@"', 'sh', ...node]);
    expect(String(printed)).toMatch(/PortError: .*EMFILE/);
  },
);
