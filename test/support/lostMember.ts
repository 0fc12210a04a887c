import { rm, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { expect } from 'vitest';
import { parse, stringify } from 'yaml';
import type { Assessment } from '../../src/core/findings/assessment.ts';
import type { CliSandbox } from './cli.ts';

export async function assessSandbox(sandbox: CliSandbox): Promise<Assessment> {
  return JSON.parse((await sandbox.run(['assess', '--json'])).stdout);
}

/** Runs a playbook that `guide` proposes, which must end every finding about the MetaStore. */
export async function healMetaStore(sandbox: CliSandbox, playbook: string, answers = {}): Promise<void> {
  const { proposals } = JSON.parse((await sandbox.run(['guide', '--json'])).stdout);
  expect(proposals).toContainEqual(expect.objectContaining({ playbook }));
  const file = sandbox.file('answers.yaml');
  await writeFile(file, stringify({ schemaVersion: 1, playbook, answers }));
  const { code, stdout, stderr } = await sandbox.run([
    'playbook',
    'run',
    playbook,
    '--answers',
    file,
    '--yes',
  ]);
  expect([0, 3], stdout + stderr).toContain(code);
  const { findings } = await assessSandbox(sandbox);
  expect(
    findings.filter((one) => one.code.startsWith('METASTORE')),
    stdout + stderr,
  ).toEqual([]);
}

/** Destroys the last member's disk, and replaces the member. That must not begin a new cluster or generation. */
export async function replaceLostMember(sandbox: CliSandbox): Promise<void> {
  const { name, dataDir } = parse(await sandbox.text('vlog-dr.yaml')).metaStore.members.at(-1);
  await sandbox.killMember(name);
  const before = await assessSandbox(sandbox);
  const state = before.metaStore.kind === 'etcd' ? 'member' : 'version-2';
  await rm(resolve(sandbox.dir, dataDir, state), { recursive: true });
  const lost = before.metaStore.members.filter((one) => one.state !== 'ok').map(({ id }) => id);
  await healMetaStore(sandbox, 'metastore-member-lost', { member: 'replace', lost });
  const { cluster, metaStore } = await assessSandbox(sandbox);
  expect(cluster).toEqual(before.cluster);
  expect(metaStore.members.map(({ clusterId }) => clusterId)).toEqual(
    Array(3).fill(before.metaStore.members[0].clusterId),
  );
}
