import { execFile } from 'node:child_process';
import { rename, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { shellWords } from '../../../../../src/core/commandLine.ts';
import { CliSandbox } from '../../../../support/cli.ts';
import { Etcd } from '../../../../support/etcd.ts';
import { FollowerProcess } from '../../../../support/follower.ts';
import { describeWith } from '../../../../support/programs.ts';

async function start() {
  const sandbox = await CliSandbox.up('--servers', '3', '--metastore', 'etcd', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const config = parse(await sandbox.text('vlog-dr.yaml'));
  const configure = (metaStore: object, others = {}) =>
    writeFile(sandbox.file('vlog-dr.yaml'), stringify({ ...config, metaStore, ...others }));
  const listMessages = async (exit: number) =>
    (await sandbox.json(exit, 'assess')).findings
      .filter(({ code }) => code === 'CONFIG_OUTDATED')
      .map(({ message }) => message);
  return { sandbox, metaStore: config.metaStore, configure, listMessages };
}

describeWith(['etcd', 'etcdctl'], 'a configuration that is out of date', () => {
  test('is reported if it lacks members, and a recovery does not go without them silently', async () => {
    const { sandbox, metaStore, configure, listMessages } = await start();
    const [first] = metaStore.members;
    const small = { ...metaStore, endpoints: [first.clientUrl], members: [first] };
    await configure(small);
    expect(await listMessages(3)).toEqual([expect.stringMatching(/^etcd lists m2 .* and m3 .*`members: /)]);
    expect((await sandbox.must(0, 'reconfigure', '1')).stderr).toContain('etcd lists m2');
    const follower = new FollowerProcess(sandbox.file('vlog-dr.yaml'), ['--assess-every', '1']);
    onTestFinished(() => follower.kill());
    await follower.until('alarm', ({ kind }) => kind === 'configOutdated');
    await follower.stop();
    expect((await sandbox.must(0, 'backup')).stderr).toContain('etcd lists m2');

    await sandbox.must(0, 'sandbox', 'kill', 'm1', 'm2', 'm3');
    const unlisted = ['--set-aside member.m2', '--set-aside member.m3'];
    await configure(small, { repository: undefined });
    expect((await sandbox.json(3, 'force-new-cluster')).needs).toEqual(expect.arrayContaining(unlisted));

    // Now only the last backup knows of the other members.
    await configure(small);
    await rename(sandbox.file(first.dataDir), sandbox.file('lost'));
    expect(await listMessages(3)).toEqual([expect.stringContaining('At the last backup, etcd also had m2')]);
    const apply = ['force-new-cluster', '--apply', '--yes', '--old-metastore-destroyed'];
    await sandbox.must(4, ...apply);
    const { stdout } = await sandbox.must(0, ...apply, '--set-aside', 'member.m2,member.m3');
    expect(stdout).toContain('Still to do: Stop and disable m2 and m3');
    expect(stdout).toContain("Copies of the MetaStore's data are kept in");
  });

  test('is reported while a member runs with --force-new-cluster', async () => {
    const [{ sandbox, configure, listMessages }, etcd] = await Promise.all([
      start(),
      Etcd.start({ members: 1 }),
    ]);
    onTestFinished(() => etcd.stop());
    await sandbox.must(0, 'sandbox', 'kill', 'm1', 'm2', 'm3');
    const members = [{ name: 'm1', clientUrl: etcd.endpointOf('m1'), peerUrl: etcd.peerOf('m1') }];
    await configure({ kind: 'etcd', endpoints: etcd.endpoints, members });
    await etcd.kill('m1');
    await etcd.begin('m1', { flags: ['--force-new-cluster'] });
    expect(await listMessages(3)).toEqual([expect.stringContaining('Remove that flag')]);
    const rebuild = ['rebuild-metastore', '--from-loglets', '--old-metastore-destroyed', '--apply', '--yes'];
    expect((await sandbox.json(3, ...rebuild)).restartFaults).toEqual([
      expect.stringContaining('Remove that flag'),
    ]);
    await etcd.kill('m1');
    await etcd.begin('m1', { flags: ['--force-new-cluster=false'] });
    expect(await listMessages(0)).toEqual([]);
  });

  test('is reported until the MetaStore that it named before has stopped', async () => {
    const [{ sandbox, configure, listMessages }, etcd] = await Promise.all([
      start(),
      Etcd.start({ members: 1 }),
    ]);
    onTestFinished(() => etcd.stop());
    await sandbox.must(0, 'backup');
    await configure({ kind: 'etcd', endpoints: etcd.endpoints });
    const { tasks } = await sandbox.json(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
    expect(tasks).toEqual([expect.stringMatching(/^An earlier etcd .* give every client the new address/)]);
    await sandbox.must(0, 'backup');
    // A member without a majority still answers serializable reads with the old chains.
    await sandbox.must(0, 'sandbox', 'kill', 'm1', 'm2');
    expect(await listMessages(3)).toHaveLength(1);
    await sandbox.must(0, 'sandbox', 'kill', 'm3');
    expect((await sandbox.run(['assess'])).stdout).not.toContain('CONFIG_OUTDATED');

    // etcd keeps the peer URL of its first start, so no plan may ask to confirm that this member is destroyed.
    const members = [1, 2, 3].map((n) => ({
      name: `m${n}`,
      clientUrl: n === 1 ? etcd.endpoints[0] : `http://127.0.0.${n}:1`,
      peerUrl: `http://127.0.0.${n}:2`,
    }));
    await configure({ kind: 'etcd', endpoints: etcd.endpoints, members });
    const { refusal: error } = await sandbox.json(3, 'force-new-cluster');
    expect(error.code).toBe('E_SERVER_ALIVE');
    const [program, ...args] = shellWords(/`(etcdctl [^`]+)`/.exec(error.hint)[1]);
    await promisify(execFile)(program, args);
    expect(await sandbox.json(0, 'force-new-cluster')).toMatchObject({ start: 'running', needs: [] });
  });
});
