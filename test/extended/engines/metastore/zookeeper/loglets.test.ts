import { writeFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { CliSandbox } from '../../../../support/cli.ts';
import { describeWith } from '../../../../support/programs.ts';

interface Assessed {
  readonly findings: readonly { readonly code: string; readonly severity: string }[];
  readonly logs: readonly { readonly segments: readonly { readonly nodeset: readonly string[] }[] }[];
}

/** The tests share one sandbox, and each continues from the state that the previous one left. */
describeWith('zookeeper', 'a log on a real ensemble', () => {
  let sandbox: CliSandbox;
  const apply = (...args: string[]) => sandbox.must(0, ...args, '--apply', '--yes');
  const load = (entries = 50) => sandbox.must(0, 'sandbox', 'load', '--entries', String(entries));
  const verify = () => sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
  const assess = async () => JSON.parse((await sandbox.run(['assess', '--json'])).stdout) as Assessed;
  const warnings = async () =>
    (await assess()).findings.flatMap(({ code, severity }) => (severity === 'info' ? [] : code));
  const lastNodeset = async () => (await assess()).logs[0]?.segments.at(-1)?.nodeset;

  beforeAll(async () => {
    sandbox = await CliSandbox.up('--zookeeper', '--servers', '3', '--repo', 'file:///REPO');
    // A loaded machine must not make a JVM look unreachable.
    const config = parse(await sandbox.text('vlog-dr.yaml'));
    const timeouts = { requestMs: 30_000, appendMs: 120_000, suspectMs: 30_000 };
    await writeFile(sandbox.file('vlog-dr.yaml'), stringify({ ...config, timeouts }));
    await load();
  });
  afterAll(() => sandbox?.down());

  test('moves to an ensemble that its last loglet did not allow, in two reconfigurations', async () => {
    const { zookeeper: _, ...without } = parse(await sandbox.text('vlog-dr.yaml'));
    await writeFile(sandbox.file('without.yaml'), stringify(without));
    await apply('reconfigure', '1', '--config', sandbox.file('without.yaml'));
    const plan = await sandbox.json(0, 'reconfigure', '1', '--kind', 'zookeeper', '--apply', '--yes');
    expect(plan).toMatchObject({ prepare: true, result: { segments: 4, logletKind: 'zookeeper' } });
    await load();
    expect(await warnings()).toEqual([]);
  });

  test('stays writable while each member in turn is killed', async () => {
    for (const member of ['zk1', 'zk2', 'zk3']) {
      const loading = load(300);
      await sandbox.must(0, 'sandbox', 'kill', member);
      await loading;
      await expect.poll(warnings).toEqual(['ENSEMBLE_DEGRADED']);
      await sandbox.must(0, 'sandbox', 'start', member);
      await expect.poll(warnings).toEqual([]);
    }
    await verify();
  });

  test('is rebuilt from loglets, and belongs to a restore point', async () => {
    await sandbox.must(0, 'sandbox', 'lose-metastore');
    const plan = await sandbox.json(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
    expect(plan).toMatchObject({ logs: [{ verdict: 'proven' }] });
    await sandbox.must(0, 'restore-point', 'create');
    await sandbox.must(0, 'restore-point', 'verify', 'latest');
    await verify();
  });

  test.each(['back', 'stay'])('moves off failed LogServers with the playbook, and can %s', async (back) => {
    await apply('reconfigure', '1', '--kind', 'native');
    await load();
    if (back === 'stay') await sandbox.must(0, 'sandbox', 'kill', 's1', 's2');
    await writeFile(
      sandbox.file('answers.yaml'),
      stringify({ schemaVersion: 1, playbook: 'move-log', answers: { log: '1', target: 'zookeeper', back } }),
    );
    const { code } = await sandbox.run([
      'playbook',
      'run',
      'move-log',
      '--answers',
      sandbox.file('answers.yaml'),
      '--yes',
    ]);
    expect(code).toBe(back === 'stay' ? 3 : 0);
    expect((await lastNodeset())?.includes('zk')).toBe(back === 'stay');
    await load();
    await verify();
  });

  test('is restored from the repository after the ensemble is wiped', async () => {
    await sandbox.must(0, 'sandbox', 'start', 's1', 's2');
    await sandbox.must(0, 'backup', '--data');
    await sandbox.must(0, 'sandbox', 'wipe', 'zk1', 'zk2', 'zk3');
    await sandbox.must(0, 'sandbox', 'start', 'zk1', 'zk2', 'zk3');
    await expect.poll(warnings).toContain('SEGMENT_LOST');
    await sandbox.must(3, 'restore', '1', '--accept-loss', '1', '--apply', '--yes');
    await apply('admit', 'zk');
    await apply('repair');
    await load();
    await verify();
  });

  test('is trimmed on the ensemble, which can then be retired', async () => {
    await apply('reconfigure', '1', '--kind', 'zookeeper');
    await load();
    const { logs } = await sandbox.json<{ logs: { tail: string }[] }>(0, 'assess');
    await sandbox.must(0, 'log', 'trim', '1', '--to', String(Number(logs[0]?.tail) - 10), '--apply', '--yes');
    await apply('reconfigure', '--all', '--kind', 'native');
    await apply('repair', '--replace', 'zk');
    await apply('retire', 'zk');
    await sandbox.must(0, 'sandbox', 'kill', 'zk1', 'zk2', 'zk3');
    expect((await sandbox.here(0, ['log', 'read', '1'])).trim().split('\n')).toHaveLength(10);
  });
});

describeWith('zookeeper', 'a cluster with an ensemble', () => {
  test('is restored after a total loss, although the new cluster id moves the store to another znode', async () => {
    const sandbox = await CliSandbox.up('--zookeeper', '--servers', '3', '--repo', 'file:///REPO');
    onTestFinished(() => sandbox.down());
    const apply = (...args: string[]) => sandbox.must(0, ...args, '--apply', '--yes');
    await apply('reconfigure', '1', '--kind', 'zookeeper');
    await sandbox.must(0, 'sandbox', 'load', '--entries', '20');
    await sandbox.must(0, 'restore-point', 'create');
    const servers = ['s1', 's2', 's3', 'zk1', 'zk2', 'zk3'];
    await sandbox.must(0, 'sandbox', 'wipe', ...servers);
    await sandbox.must(0, 'sandbox', 'lose-metastore');
    await sandbox.must(0, 'sandbox', 'start', ...servers);

    await apply('restore', '--to', 'latest');
    await apply('reconfigure', '1', '--kind', 'zookeeper');
    await sandbox.must(0, 'sandbox', 'load', '--entries', '20');
    expect(await sandbox.json(0, 'verify', '--acked', sandbox.file('acked.jsonl'))).toMatchObject({
      checked: 40,
      lost: [],
    });
  });
});
