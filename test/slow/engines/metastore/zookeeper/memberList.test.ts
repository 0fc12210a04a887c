import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { CliSandbox } from '../../../../support/cli.ts';
import { runMain } from '../../../../support/inProcess.ts';
import { describeWith } from '../../../../support/programs.ts';
import { ZooKeeper } from '../../../../support/zookeeper.ts';

describeWith('zookeeper', 'init on a ZooKeeper ensemble', () => {
  test('records the id of each server, and warns of a server that the URL omits', async () => {
    const zookeeper = await ZooKeeper.start({ members: 3 });
    onTestFinished(() => zookeeper.stop());
    const [first, , third] = zookeeper.members.map(({ port }) => `127.0.0.1:${port}`);
    const line = `init --new --name orders --server s1=http://127.0.0.1:1 --metastore zk://${third},${first}`;
    const { stderr } = await runMain(line.split(' '), { cwd: zookeeper.dir });
    expect(parse(await readFile(join(zookeeper.dir, 'vlog-dr.yaml'), 'utf8')).metaStore.members).toEqual([
      { name: 'zk3', address: third, myid: 3 },
      { name: 'zk1', address: first, myid: 1 },
    ]);
    expect(stderr).toContain('also lists server.2');
  });
});

describeWith('zookeeper', 'an ensemble with a server that the configuration lacks', () => {
  test('is reported, and its recovery needs a consent for that server', async () => {
    const [zookeeper, sandbox] = await Promise.all([
      ZooKeeper.start({ members: 3 }),
      CliSandbox.up('--servers', '3'),
    ]);
    onTestFinished(() => Promise.all([zookeeper.stop(), sandbox.down()]));
    const members = zookeeper.members
      .slice(0, 2)
      .map(({ port }, index) => ({ name: `zk${index + 1}`, address: `127.0.0.1:${port}`, myid: index + 1 }));
    const metaStore = { kind: 'zookeeper', url: `zk://${members.map(({ address }) => address)}`, members };
    const { repository: _, ...config } = parse(await sandbox.text('vlog-dr.yaml'));
    await writeFile(sandbox.file('vlog-dr.yaml'), stringify({ ...config, metaStore }));
    const { stderr } = await sandbox.must(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
    expect(stderr).toContain('ZooKeeper lists server.3');
    await zookeeper.kill(0, 1, 2);
    const { needs } = await sandbox.json(3, 'force-new-cluster', '--data-dir', zookeeper.dataDir(0));
    expect(needs).toContain('--set-aside server.3');
  });
});
