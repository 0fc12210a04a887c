import { rm, writeFile } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { memberIds, openSandbox, saveSandbox } from '../../../src/lab/sandbox/layout.ts';
import { CliSandbox } from '../../support/cli.ts';

const SERVERS = ['s1', 's2', 's3'];

async function startWithEntries(): Promise<CliSandbox> {
  const sandbox = await CliSandbox.up('--servers', String(SERVERS.length), '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '30', '--reconfigure-every', '20');
  return sandbox;
}

async function replaceAllDisks(sandbox: CliSandbox): Promise<void> {
  await sandbox.must(0, 'sandbox', 'wipe', ...SERVERS);
  await sandbox.must(0, 'sandbox', 'start', ...SERVERS);
  await sandbox.must(0, 'sandbox', 'lose-metastore');
}

/**
 * Replaces the configuration with the one in the repository, as on a machine that has never seen the cluster.
 */
async function moveToNewMachine(sandbox: CliSandbox, ...flags: string[]): Promise<void> {
  const { stateDir } = parse(await sandbox.text('vlog-dr.yaml'));
  for (const path of ['vlog-dr.yaml', stateDir])
    await rm(sandbox.file(path), { recursive: true, force: true });
  await sandbox.must(0, 'init', '--from-repository', `file://${sandbox.dir}.repo`, '--yes', ...flags);
}

/** Runs the playbook that the guide proposes first, which must be the expected one. */
async function followGuide(sandbox: CliSandbox, playbook: string, answers: object) {
  const guided = await sandbox.run(['guide', '--json', '--no-input']);
  expect(JSON.parse(guided.stdout).proposals[0], guided.stdout).toMatchObject({ playbook });
  const file = sandbox.file(`${playbook}.json`);
  await writeFile(file, JSON.stringify({ schemaVersion: 1, playbook, answers }));
  const ran = await sandbox.run(['playbook', 'run', playbook, '--answers', file, '--yes', '--no-input']);
  return { code: ran.code, output: `${ran.stdout}${ran.stderr}`.replace(/\s+/g, ' ') };
}

async function expectWorkingLog(sandbox: CliSandbox): Promise<void> {
  await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
  await sandbox.here(0, ['log', 'append', '1'], 'after the restore\n');
}

test('the guide restores onto servers that were started once, and they keep their settings', async () => {
  const sandbox = await startWithEntries();
  const readId = async () => parse(await sandbox.text('vlog-dr.yaml')).cluster.id;
  const lostId = await readId();
  await sandbox.must(0, 'backup');
  await sandbox.must(0, 'restore-point', 'create', '--name', 'before-the-loss');
  await sandbox.here(0, ['log', 'append', '1'], 'after the point\n');
  await sandbox.must(0, 'backup', '--log', '1');
  await replaceAllDisks(sandbox);
  await moveToNewMachine(sandbox);

  // The answers for earlier releases only check the point.
  expect(await followGuide(sandbox, 'all-disks-lost', { disks: 'gone' })).toMatchObject({ code: 3 });
  expect(await readId()).toBe(lostId);

  const { code, output } = await followGuide(sandbox, 'all-disks-lost', {
    disks: 'restore',
    point: 'latest',
  });
  expect(code, output).toBe(0);
  expect(await readId()).not.toBe(lostId);
  expect(output).toContain(`Write the new cluster id ${await readId()}`);
  expect(output).toContain('1 later entry of log 1');
  const exported = await sandbox.must(
    0,
    'log',
    'export',
    '1',
    '--out',
    sandbox.file('later.jsonl'),
    '--json',
  );
  expect(JSON.parse(exported.stdout)).toMatchObject({ from: '30', entries: 1 });

  // The sandbox still starts its members with the lost cluster's id.
  const members = memberIds(await openSandbox(sandbox.dir)).filter((id) => id !== 's2' && id !== 's3');
  await sandbox.must(0, 'sandbox', 'kill', ...members);
  await sandbox.must(0, 'sandbox', 'start', ...members);
  await expectWorkingLog(sandbox);
});

test('the guide admits and fills servers that were formatted for a new configuration', async () => {
  const sandbox = await startWithEntries();
  await sandbox.must(0, 'backup');
  await sandbox.must(0, 'restore-point', 'create');
  await moveToNewMachine(sandbox, '--new');
  const { dir, state } = await openSandbox(sandbox.dir);
  const clusterId = parse(await sandbox.text('vlog-dr.yaml')).cluster.id;
  await saveSandbox({ dir, state: { ...state, clusterId } });
  await replaceAllDisks(sandbox);

  const { code, output } = await followGuide(sandbox, 'cluster-lost', { disks: 'gone', point: 'latest' });
  expect(code, output).toBe(0);
  await expectWorkingLog(sandbox);
});

test('without a restore point, init and the guide restore every backed-up entry in place', async () => {
  const sandbox = await startWithEntries();
  await sandbox.must(0, 'backup', '--log', '1');
  await replaceAllDisks(sandbox);
  await moveToNewMachine(sandbox);

  const { code, output } = await followGuide(sandbox, 'restore-in-place', {
    disks: 'gone',
    'rebuild.accept-loss.1': 'accept-loss 1',
    'rebuild.accept-unproven.1': 'accept-unproven 1',
    'rebuild.old-metastore-destroyed': 'old-metastore-destroyed',
  });
  expect(code, output).toBe(0);
  await expectWorkingLog(sandbox);
});
