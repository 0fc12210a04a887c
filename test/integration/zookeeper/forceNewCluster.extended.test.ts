import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { BIN } from '../../../src/system/machine.ts';
import { CliSandbox, runCli } from '../../support/cli.ts';
import { describeWith } from '../../support/programs.ts';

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
    await sandbox.must(0, 'assess', '--metastore', `zk://${metaStore.members[2].address}`);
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

  test('prints working commands for members that it cannot control', async () => {
    await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1');
    await sandbox.must(0, 'sandbox', 'kill', 'm1');
    const config = parse(await sandbox.text('vlog-dr.yaml'));
    delete config.metaStore.localRunDir;
    for (const member of config.metaStore.members) member.dataDir = sandbox.file(member.dataDir);
    await writeFile(sandbox.file('remote.yaml'), stringify(config));
    await cp(sandbox.file('metastore', 'm1'), sandbox.file('m1-copy'), { recursive: true });
    const command = [
      'force-new-cluster',
      '--config',
      sandbox.file('remote.yaml'),
      '--data-dir',
      sandbox.file('m1-copy'),
    ];
    expect((await runCli([...command, '--apply', '--yes'])).code).toBe(4);

    const running = spawn(process.execPath, [
      BIN,
      ...command,
      '--apply',
      '--yes',
      '--old-metastore-destroyed',
    ]);
    onTestFinished(() => void running.kill());
    const ended = once(running, 'exit');
    let printed = '';
    running.stdout.resume();
    running.stderr.on('data', (chunk) => {
      printed += chunk;
    });
    for (const id of ['m1', 'm2', 'm3']) {
      const instructions = new RegExp(
        `On the host of ${id}\\b[^]*?copy the directory\\s+(\\S+)[^]*?stop zookeeper([^]*?)systemctl start`,
      );
      await expect.poll(() => printed, { timeout: 300_000 }).toMatch(instructions);
      const [, seed = '', script = ''] = instructions.exec(printed) ?? [];
      await rm(sandbox.file('recovered'), { recursive: true, force: true });
      await cp(seed, sandbox.file('recovered'), { recursive: true });
      await mkdir(sandbox.file('metastore', id), { recursive: true });
      await promisify(execFile)('sh', ['-ec', script], { cwd: sandbox.dir });
      await sandbox.must(0, 'sandbox', 'start', id);
    }
    expect(await ended).toEqual([0, null]);
    expect(await readdir(sandbox.file('metastore', 'm1'))).toContainEqual(expect.stringMatching(/\.old$/));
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
