import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { expect, test } from 'vitest';
import { type Sandbox, saveSandbox } from '../../../src/lab/sandbox/layout.ts';
import { readState, startProcess } from '../../../src/lab/sandbox/processes.ts';
import { killMembers, pauseMembers, resumeMembers, stopSandbox } from '../../../src/lab/sandbox/verbs.ts';
import { systemClock } from '../../../src/system/machine.ts';

const IDS = ['s1', 's2', 'm1'];

test('pause, resume, kill and stop affect only the named members', async () => {
  const dir = await mkdtemp(`${tmpdir()}/vlog-dr-members-`);
  const place = { port: 1, location: 'a/b/c' };
  const sandbox: Sandbox = {
    dir,
    state: {
      schemaVersion: 1,
      name: 'sandbox',
      clusterId: '0b5f3e0e-6d3e-4a8e-9f5c-2d3f0a1b2c3d',
      logs: [],
      logServers: ['s1', 's2'].map((id) => ({ id, ...place })),
      metaStore: { kind: 'file', members: [{ id: 'm1', port: 1 }] },
    },
  };
  const states = async () =>
    (await Promise.all(IDS.map((id) => readState(sandbox, id)))).map(({ state }) => state);
  await saveSandbox(sandbox);
  try {
    const program = { path: 'sleep', env: process.env };
    const started = { args: ['60'], program, ready: async () => true };
    for (const id of IDS) await startProcess({ sandbox, clock: systemClock }, id, started);
    await pauseMembers(sandbox, ['s1', 's2'], systemClock);
    expect(await states()).toEqual(['paused', 'paused', 'running']);
    await resumeMembers(sandbox, ['s2'], systemClock);
    expect(await states()).toEqual(['paused', 'running', 'running']);
    await killMembers(sandbox, ['s2'], systemClock);
    expect(await states()).toEqual(['paused', 'stopped', 'running']);
  } finally {
    const { members } = await stopSandbox(sandbox, { clock: systemClock, deleteData: false });
    expect(members.map(({ was, state }) => [was, state])).toEqual([
      ['paused', 'stopped'],
      ['stopped', 'stopped'],
      ['running', 'stopped'],
    ]);
    await rm(dir, { recursive: true });
  }
});
