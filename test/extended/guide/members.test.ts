import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../support/cli.ts';
import { assessSandbox, healMetaStore, replaceLostMember } from '../../support/lostMember.ts';
import { describeWith } from '../../support/programs.ts';

const MEMBERS = ['m1', 'm2', 'm3'];

async function start(metaStore: string): Promise<CliSandbox> {
  const sandbox = await CliSandbox.up('--servers', '3', '--metastore', metaStore);
  onTestFinished(() => sandbox.down());
  await sandbox.must(0, 'sandbox', 'load', '--entries', '20');
  return sandbox;
}

async function shrinkToOneMember(sandbox: CliSandbox): Promise<void> {
  for (const name of MEMBERS) await sandbox.must(0, 'sandbox', 'kill', name);
  await sandbox.must(
    0,
    'force-new-cluster',
    '--grow-to',
    '1',
    '--old-metastore-destroyed',
    '--apply',
    '--yes',
  );
  await sandbox.must(0, 'sandbox', 'load', '--entries', '20');
}

async function expectIntact(sandbox: CliSandbox): Promise<void> {
  await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
  await sandbox.must(0, 'verify', '--apply');
  await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
}

describeWith(['etcd', 'etcdctl'], "the playbooks for etcd's members", () => {
  test('replace a member without a rebuild, while a log awaits a reconfiguration', async () => {
    const sandbox = await start('etcd');
    await sandbox.must(0, 'sandbox', 'strand');
    await sandbox.must(0, 'sandbox', 'kill', 's3');
    await replaceLostMember(sandbox);
  });

  test('add the members that a recovery left out, without asking to start their old data', async () => {
    const sandbox = await start('etcd');
    await shrinkToOneMember(sandbox);
    await healMetaStore(sandbox, 'metastore-member-lost');
    await expectIntact(sandbox);
  });

  test('make an old majority that has returned join the recovered member', async () => {
    const sandbox = await start('etcd');
    await shrinkToOneMember(sandbox);
    const { members } = (await assessSandbox(sandbox)).metaStore;
    const stopped = MEMBERS.filter((_, index) => members[index].state !== 'ok');
    await Promise.all(stopped.map((name) => sandbox.must(0, 'sandbox', 'start', name)));
    await expect
      .poll(async () => (await assessSandbox(sandbox)).next?.playbook, { timeout: 60_000 })
      .toBe('metastore-split');
    await healMetaStore(sandbox, 'metastore-split');
    await expectIntact(sandbox);
  });
});

describeWith('zookeeper', "the playbooks for ZooKeeper's members", () => {
  test('replace a member that has lost its disk', async () => {
    const sandbox = await start('zookeeper');
    await replaceLostMember(sandbox);
    await expectIntact(sandbox);
  });
});
