import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, test } from 'vitest';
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
