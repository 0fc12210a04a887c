import { afterAll, beforeAll, expect, test } from 'vitest';
import { CliSandbox, runCli } from '../../../../support/cli.ts';
import { replaceLostMember } from '../../../../support/lostMember.ts';
import { describeWith } from '../../../../support/programs.ts';

interface Status {
  readonly metaStore: {
    readonly kind: string;
    readonly pids: readonly number[];
    readonly dataDirs: readonly string[];
    readonly members: readonly { readonly id: string; readonly state: string }[];
  };
}
interface Assessed {
  readonly metaStore: { readonly health: string; readonly members: readonly { readonly state: string }[] };
  readonly findings: readonly { readonly code: string }[];
}

describeWith('etcd', 'a sandbox whose MetaStore is an etcd', () => {
  let sandbox: CliSandbox;
  beforeAll(async () => {
    sandbox = await CliSandbox.up('--servers', '3', '--metastore', 'etcd');
  });
  afterAll(() => sandbox?.down());

  const members = async () =>
    (await sandbox.json<Status>(0, 'sandbox', 'status')).metaStore.members.map(({ state }) => state);
  const reconfigure = (code: number) => sandbox.must(code, 'reconfigure', '1', '--apply', '--yes');
  const codes = async () => (await sandbox.json<Assessed>(3, 'assess')).findings.map(({ code }) => code);

  test('runs three members, each with its own data directory', async () => {
    const { metaStore } = await sandbox.json<Status>(0, 'sandbox', 'status');
    expect(metaStore).toMatchObject({ kind: 'etcd', members: [{ id: 'm1' }, { id: 'm2' }, { id: 'm3' }] });
    expect(new Set(metaStore.pids).size).toBe(3);
    expect(new Set(metaStore.dataDirs).size).toBe(3);
    await sandbox.must(0, 'sandbox', 'load', '--entries', '40', '--reconfigure-every', '20');
  });

  test('is degraded but still reconfigures logs when one member is down', async () => {
    await sandbox.killMember('m2');
    expect(await codes()).toContain('METASTORE_DEGRADED');
    await reconfigure(0);
    await sandbox.must(0, 'sandbox', 'start', 'm2');
    expect(await members()).toEqual(['running', 'running', 'running']);
  });

  test('gets a member back through the playbook after the loss of its disk', () =>
    replaceLostMember(sandbox));

  test('lets a wiped member rejoin the cluster', async () => {
    await sandbox.must(0, 'sandbox', 'wipe', 'm3');
    await sandbox.must(0, 'sandbox', 'start', 'm3');
    await sandbox.killMember('m1');
    await reconfigure(0);
    await sandbox.must(0, 'sandbox', 'start', 'm1');
  });

  test('rebuilds a completely lost MetaStore from the loglets', async () => {
    await sandbox.must(0, 'sandbox', 'lose-metastore');
    expect(await codes()).toContain('METASTORE_LOST');
    await sandbox.must(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
    await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
    await reconfigure(0);
  });

  test('keeps one member after losing the majority, and refuses to start another', async () => {
    await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1');
    expect(await members()).toEqual(['running', 'stopped', 'stopped']);
    expect((await sandbox.must(5, 'sandbox', 'start', 'm2')).stderr).toContain('1 of 3 are running');
    expect((await reconfigure(5)).stderr).toContain('E_METASTORE_UNAVAILABLE');
  });
});

test('sandbox up explains how to install etcd when it is missing', async () => {
  const dir = '/tmp/vlog-dr-test-without-etcd';
  const env = { PATH: '/nowhere' };
  const { code, stderr } = await runCli(['sandbox', 'up', '--dir', dir, '--metastore', 'etcd'], { env });
  expect(code).toBe(2);
  expect(stderr).toContain('E_PROGRAM_MISSING');
  expect(stderr).toContain('apt-get install etcd-server');
});
