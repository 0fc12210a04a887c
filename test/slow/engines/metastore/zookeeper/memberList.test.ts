import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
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
