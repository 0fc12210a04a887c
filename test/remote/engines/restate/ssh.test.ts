import { existsSync } from 'node:fs';
import { readdir, writeFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { serverProgram } from '../../../../src/engines/restate/nodes/local.ts';
import { describeWith } from '../../../support/programs.ts';
import { REMOTE_BIN, succeeds } from '../../../support/remote/processes.ts';
import { HOST, LOST_HOST, SshHost } from '../../../support/remote/sshHost.ts';
import { eventually, expectContinued, isDone, RestateSandbox } from '../../../support/restate.ts';

/** Exists only on the host. A shell that expanded it would create /mnt/injected. */
const DATA = `/mnt/-a 'b' "c" $(cd ..; cd mnt; touch injected)`;
/**
 * The survivor may seal a log at any moment, which leaves the end of a segment unproven. The bank checks the
 * result.
 */
const REBUILD = [
  'rebuild-metastore',
  '--from-loglets',
  '--old-metastore-destroyed',
  '--accept-unproven',
  'all',
  'cluster',
  '--json',
];

describeWith('remote', 'nodes that systemd runs on a host that is reached over ssh', () => {
  let host: SshHost;
  let sandbox: RestateSandbox;
  const units = (...names: string[]) => names.map((name) => `restate-${name}`);

  /** Writes a configuration, and returns a function that runs the built program with it. */
  async function configure(changed: object = {}) {
    const { localRunDir: _, nodes, ...config } = parse(await sandbox.cli.text('vlog-dr.yaml'));
    const file = sandbox.cli.file('remote.yaml');
    const remote = nodes.map(({ name, address }: { name: string; address: string }) => ({
      name,
      address,
      host: HOST,
      unit: `restate-${name}`,
      dataDir: `${DATA}/${name}/${name}`,
      ...changed,
    }));
    const processControl = {
      kind: 'systemd',
      automatic: true,
      userUnit: true,
      ssh: { configFile: host.configFile },
    };
    await writeFile(file, stringify({ ...config, nodes: remote, processControl }));
    return (args: string[], killAt?: string) =>
      sandbox.cli.run([...args, '--config', file], {
        env: { PATH: `${REMOTE_BIN}:${process.env.PATH}`, TEST_AT_RECORD_LIKE: killAt ?? '' },
        ...(killAt !== undefined && { killAtRecord: 1 }),
      });
  }

  beforeAll(async () => {
    host = await SshHost.start();
    sandbox = await RestateSandbox.up('builtin');
    await host.run('ln', '-s', sandbox.cli.file('data'), DATA);
    for (const name of sandbox.names) {
      await host.addUnit(`restate-${name}`, [
        await serverProgram(),
        '-c',
        sandbox.cli.file('nodes', `${name}.toml`),
        '--no-logo',
      ]);
      await sandbox.stop(name);
    }
    await host.systemctl('start', ...units(...sandbox.names));
    await sandbox.answers(3);
    await eventually('a settled cluster', () => isDone(sandbox.settled()));
  });

  afterAll(async () => {
    await host?.stop();
    await sandbox?.down();
  });

  test('doctor checks the access to every node, and reports a wrong host, key, unit or directory', async () => {
    const states = async (changed?: object) => {
      const { checks } = JSON.parse((await (await configure(changed))(['doctor', '--json'])).stdout);
      return checks
        .filter(({ check }: { check: string }) => check.startsWith('Stopping'))
        .map(({ state }: { state: string }) => state);
    };
    expect(await states()).toEqual(['ok']);
    for (const wrong of [
      { host: LOST_HOST },
      { host: 'other-key' },
      { unit: '-missing' },
      { dataDir: '/mnt' },
    ])
      expect(await states(wrong), JSON.stringify(wrong)).toEqual(['failed']);
  });

  test('a lost metadata store is rebuilt without a pasted command, in a run that is killed and resumed', async () => {
    const run = await configure();
    const load = sandbox.startLoad();
    await sandbox.until(load, 30);
    await sandbox.startJobs();
    await sandbox.stopLoad();
    const truth = await sandbox.chains();
    await host.systemctl('stop', '--no-block', ...units('n2', 'n3'));
    await succeeds(host.systemctl('kill', '--signal=SIGKILL', ...units('n2', 'n3')));
    await host.systemctl('stop', ...units('n2', 'n3'));
    await sandbox.deleteMetadata('n2', 'n3');
    await host.systemctl('start', ...units('n2', 'n3'));
    await sandbox.answers(3);
    expect(existsSync(DATA)).toBe(false);

    const killed = await run([...REBUILD, '--apply', '--yes'], '"done","step":"set aside n1"');
    expect(killed.signal, killed.stdout + killed.stderr).toBe('SIGKILL');
    await expect(host.systemctl('is-active', 'restate-n1')).rejects.toThrow();
    const { runs } = JSON.parse((await run(['runs', 'list', '--json'])).stdout);
    const resumed = await run(['runs', 'resume', runs[0].runId, '--json']);
    expect([0, 3], resumed.stdout + resumed.stderr).toContain(resumed.code);
    expect(JSON.parse(resumed.stdout)).toMatchObject({ applied: true, hands: 'tool' });
    expectContinued(await sandbox.chains(), truth);
    expect(killed.stderr + resumed.stderr).not.toContain('systemctl');

    expect(await readdir(sandbox.cli.file('data/n1/n1'))).toContain(
      `replicated-metadata-server.${runs[0].runId}.old`,
    );
    expect(await host.run('ls', '/mnt')).not.toMatch(/^injected$/m);
    await sandbox.until(sandbox.startLoad(), 20);
    await sandbox.check();
  });

  test('a restore point is restored from directories that only the host can see', async () => {
    const run = await configure();
    const repository = ['--repository', `file://${sandbox.cli.dir}.repo`];
    await eventually('a settled cluster', () => isDone(sandbox.settled()));
    const created = await run(['restore-point', 'create', '--name', 'p', ...repository]);
    expect(created.code, created.stderr).toBe(0);
    await host.systemctl('stop', ...units(...sandbox.names));

    const restored = await run(['restore', '--to', 'p', '--apply', '--yes', '--json', ...repository]);
    expect(restored.code, restored.stdout + restored.stderr).toBe(0);
    const { nodes } = JSON.parse(restored.stdout);
    expect(nodes.map(({ copy }: { copy: string }) => copy)).toEqual(['found', 'found', 'found']);
    await sandbox.until(sandbox.startLoad(), 10);
    await sandbox.check();
  });
});
