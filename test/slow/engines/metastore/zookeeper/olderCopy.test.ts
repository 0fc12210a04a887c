import { cp, rm, writeFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { freePorts } from '../../../../../src/system/network.ts';
import { CliSandbox } from '../../../../support/cli.ts';
import { describeWith } from '../../../../support/programs.ts';
import { ZooKeeper } from '../../../../support/zookeeper.ts';

interface Assessed {
  readonly findings: readonly { readonly code: string; readonly logletId?: string }[];
}

/** The tests share one sandbox, and each continues from the state that the previous one left. */
describeWith('zookeeper', 'a log on a ZooKeeper server that loses data', () => {
  let sandbox: CliSandbox;
  let zookeeper: ZooKeeper;
  const apply = (exit: number, ...args: string[]) => sandbox.here(exit, [...args, '--apply', '--yes']);
  const append = (...lines: string[]) => sandbox.here(0, ['log', 'append', '1'], `${lines.join('\n')}\n`);
  const read = async () => (await sandbox.here(0, ['log', 'read', '1'])).trim().split('\n');
  const worst = async () => (await sandbox.hereJson<Assessed>(3, 'assess')).findings[0];

  async function configure(url: string): Promise<void> {
    const config = parse(await sandbox.text('vlog-dr.yaml'));
    // A loaded machine must not make the JVM look unreachable.
    const timeouts = { requestMs: 30_000, appendMs: 120_000, suspectMs: 30_000 };
    await writeFile(sandbox.file('vlog-dr.yaml'), stringify({ ...config, timeouts, zookeeper: { url } }));
  }

  /** Appends and backs up the lines, and then restarts the server from a copy that lacks them. */
  async function rollBack(...lines: string[]): Promise<void> {
    const copy = sandbox.file('zookeeper-copy');
    await cp(zookeeper.dataDir(0), copy, { recursive: true });
    await append(...lines);
    await sandbox.here(0, ['backup', '--data']);
    await zookeeper.destroy(0);
    await cp(copy, zookeeper.dataDir(0), { recursive: true });
    await rm(copy, { recursive: true });
    await zookeeper.begin(0);
  }

  beforeAll(async () => {
    zookeeper = await ZooKeeper.start();
    sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO');
    await configure(zookeeper.url('/log'));
    await apply(0, 'admit', 'zk');
    await apply(0, 'reconfigure', '1', '--kind', 'zookeeper');
    await append('a');
  });
  afterAll(async () => {
    await sandbox?.down();
    await zookeeper?.stop();
  });

  test('takes no appends while the server runs standalone among the configured members', async () => {
    const [down] = await freePorts(1);
    await configure(zookeeper.url('/log').replace('zk://', `zk://127.0.0.1:${down},`));
    expect(await worst()).toMatchObject({ code: 'ENSEMBLE_SPLIT', severity: 'critical' });
    const { stderr } = await sandbox.run(['log', 'append', '1'], { stdin: 'refused\n' });
    expect(stderr.replace(/\s+/g, ' ')).toContain('the ensemble is split');
    await configure(zookeeper.url('/log'));
    expect(await read()).toEqual(['a']);
  });

  test('gets its backed-up entries back after the server is restored from an older copy', async () => {
    await rollBack('b', 'c');
    expect(await worst()).toMatchObject({ code: 'TAIL_WENT_BACK', severity: 'critical' });
    await sandbox.here(4, ['verify']);
    await apply(3, 'restore', '1', '--accept-loss', '1');
    await apply(0, 'repair');
    await append('d');
    expect(await read()).toEqual(['a', 'b', 'c', 'd']);
  });

  test('exports the entries whose positions were reused, and is backed up again after their dismissal', async () => {
    await rollBack('lost');
    await append('new');
    await sandbox.here(3, ['backup', '--data']);
    const { code, logletId = '' } = (await worst()) ?? {};
    expect(code).toBe('BACKUP_DIFFERS');
    const lost = await sandbox.here(0, ['log', 'export', '1', '--loglet', logletId]);
    await apply(0, 'log', 'dismiss', '1');
    await sandbox.here(0, ['log', 'append', '1', '--exported'], lost);
    expect(await read()).toEqual(['a', 'b', 'c', 'd', 'new', 'lost']);
    for (const command of ['backup', 'backups verify', 'verify']) await sandbox.here(0, command.split(' '));
  });

  test('takes appends again after the server has lost all its data', async () => {
    await zookeeper.destroy(0);
    await zookeeper.begin(0);
    await apply(0, 'admit', 'zk');
    await apply(3, 'seal', '1', '--accept-loss', '1');
    await apply(0, 'reconfigure', '1');
    await apply(0, 'restore', '1');
    await apply(0, 'repair');
    await sandbox.hereJson(0, 'assess');
    await append('after');
    expect(await read()).toEqual(['a', 'b', 'c', 'd', 'new', 'lost', 'after']);
  });
});
