import { appendFile, cp, mkdir, readdir, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { CliSandbox } from '../../../../support/cli.ts';
import { describeWith } from '../../../../support/programs.ts';

interface Assessed {
  readonly findings: readonly { readonly code: string; readonly message: string }[];
}

describeWith('zookeeper', 'force-new-cluster on a ZooKeeper MetaStore', () => {
  let sandbox: CliSandbox;
  beforeAll(async () => {
    sandbox = await CliSandbox.up('--servers', '3', '--metastore', 'zookeeper');
  });
  afterAll(() => sandbox?.down());

  const load = () => sandbox.must(0, 'sandbox', 'load', '--entries', '30', '--reconfigure-every', '20');
  const verify = () => sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
  const force = () => sandbox.json(0, 'force-new-cluster', '--apply', '--yes');

  async function restoreOldData(id: string): Promise<void> {
    await sandbox.must(0, 'sandbox', 'wipe', id);
    await cp(sandbox.file(`old-${id}`), sandbox.file('metastore', id), { recursive: true });
  }

  test('completes a stale survivor from the loglets', async () => {
    await load();
    await sandbox.killMember('m1');
    await load();
    await sandbox.must(0, 'sandbox', 'kill', 'm2', 'm3');
    for (const id of ['m2', 'm3'])
      await cp(sandbox.file('metastore', id), sandbox.file(`old-${id}`), { recursive: true });
    await sandbox.must(0, 'sandbox', 'wipe', 'm2', 'm3');
    await sandbox.must(0, 'sandbox', 'start', 'm1');

    const { stdout } = await sandbox.must(3, 'assess');
    expect(stdout.replace(/\s+/g, ' ')).toMatch(/has no quorum.*Next: `vlog-dr force-new-cluster/);
    expect(await force()).toMatchObject({
      start: 'survivor',
      stale: [{ logId: '1' }],
      results: [{ verdict: 'proven', writable: true }],
      health: [{ state: 'serves' }, { state: 'serves' }, { state: 'serves' }],
    });
    await load();
    await verify();
  });

  test('an old member that returns gets the new data, although it had newer chains than the survivor', async () => {
    await sandbox.killMember('m2');
    await restoreOldData('m3');
    await sandbox.must(0, 'sandbox', 'start', 'm3');
    const { metaStore } = parse(await sandbox.text('vlog-dr.yaml'));
    const { findings } = await sandbox.json<Assessed>(
      3,
      'assess',
      '--metastore',
      `zk://${metaStore.members[2].address}`,
    );
    // The address leaves out the other members. Old data would also cause METASTORE_STALE.
    expect(findings.map(({ code }) => code)).toEqual(['BACKUP_MISSING', 'CONFIG_OUTDATED']);
  });

  test('an old majority that returns is reported as stale, and cannot change a log', async () => {
    await sandbox.must(0, 'sandbox', 'kill', 'm1');
    for (const id of ['m2', 'm3']) await restoreOldData(id);
    await sandbox.must(0, 'sandbox', 'start', 'm2', 'm3');
    const { findings } = await sandbox.json<Assessed>(3, 'assess');
    expect(findings.map(({ code }) => code)).toContain('METASTORE_STALE');
    await sandbox.must(4, 'reconfigure', '1', '--apply', '--yes');
  });

  test('starts from an empty ensemble if no member survives', async () => {
    await sandbox.must(0, 'sandbox', 'lose-metastore', '--stay-down');
    expect(await force()).toMatchObject({ start: 'empty', results: [{ verdict: 'proven', writable: true }] });
    await load();
    await verify();
  });

  test('restores a member with a separate dataLogDir, and refuses a copy that lacks its log', async () => {
    await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1');
    await sandbox.must(0, 'sandbox', 'kill', 'm1');
    const [data, logs] = [sandbox.file('metastore/m1/version-2'), sandbox.file('m1-logs/version-2')];
    await mkdir(logs, { recursive: true });
    const names = await readdir(data);
    for (const name of names.filter((one) => one.startsWith('log.')))
      await rename(join(data, name), join(logs, name));
    await appendFile(sandbox.file('metastore/m1.cfg'), `dataLogDir=${sandbox.file('m1-logs')}\n`);
    await cp(data, sandbox.file('m1-copy'), { recursive: true });

    const { stderr } = await sandbox.must(2, 'force-new-cluster', '--data-dir', sandbox.file('m1-copy'));
    const [, snapshot = ''] = /holds no transaction log.*`--snapshot (\S+)`/s.exec(stderr) ?? [];
    const { stdout } = await sandbox.run(['force-new-cluster', '--snapshot', snapshot]);
    expect(stdout).toContain('It has no transaction log');

    expect(await force()).toMatchObject({ start: 'survivor', stale: [] });
    expect(await readdir(sandbox.file('m1-logs'))).toContainEqual(expect.stringMatching(/\.old$/));
    await load();
    await verify();
  });

  test('does not restore a survivor that also holds ZooKeeper loglets', async () => {
    const config = parse(await sandbox.text('vlog-dr.yaml'));
    await writeFile(
      sandbox.file('vlog-dr.yaml'),
      stringify({ ...config, zookeeper: { url: config.metaStore.url } }),
    );
    await sandbox.must(0, 'admit', 'zk', '--apply', '--yes');
    await sandbox.must(0, 'reconfigure', '1', '--kind', 'zookeeper', '--apply', '--yes');
    await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1');
    const { stdout } = await sandbox.run(['force-new-cluster', '--json']);
    expect(stdout).toContain('It also holds ZooKeeper loglets');
    expect(stdout).toMatch(/"start": ?"empty"/);
  });
});
