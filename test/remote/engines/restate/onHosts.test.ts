import { cp, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { serverProgram } from '../../../../src/engines/restate/nodes/local.ts';
import { cachedNodes } from '../../../../src/engines/restate/observe/identity.ts';
import { run } from '../../../support/hosts/disaster.ts';
import type { Host } from '../../../support/hosts/host.ts';
import { CHECKOUT, Lab, ROOT } from '../../../support/hosts/lab.ts';
import { describeWith } from '../../../support/programs.ts';
import { restatectl } from '../../../support/restate/restatectl.ts';
import { eventually, expectContinued, isDone, RestateSandbox } from '../../../support/restate.ts';

const [DATA, WAL] = ['/var/lib/restate', '/srv/wal'];

describeWith('hosts', 'Restate nodes on hosts with systemd, sudo and a separate write-ahead log', () => {
  let lab: Lab;
  let hosts: Host[];
  let sandbox: RestateSandbox;
  const onAll = (script: string, some = hosts) => Promise.all(some.map((host) => host.run(script)));

  async function vlogDr(codes: number[], ...args: string[]) {
    const configFile = sandbox.cli.file('hosts.yaml');
    const { code, stdout, stderr } = await run({ lab, configFile }, [...args, '--json']);
    expect(codes, stdout + stderr).toContain(code);
    return JSON.parse(stdout);
  }

  /** Moves a node of the sandbox to a host, where its own user runs it from two disks. */
  async function move(host: Host): Promise<void> {
    const { name } = host;
    await sandbox.stop(name);
    await Promise.all([host.addDisk(DATA), host.addDisk(WAL)]);
    const store = host.path(`${DATA}/${name}/log-store`);
    await cp(sandbox.cli.file('data', name, name), join(store, '..'), { recursive: true });
    for (const file of await readdir(store))
      if (file.endsWith('.log')) await rename(join(store, file), host.path(`${WAL}/${file}`));
    const settings = (await sandbox.cli.text(`nodes/${name}.toml`))
      .replace(/^base-dir.*/m, `base-dir = "${DATA}"`)
      .replace(/^tmp-dir.*/m, 'tmp-dir = "/tmp/restate"');
    await host.write('/etc/restate.toml', `${settings}[log-server]\nrocksdb-wal-dir = "${WAL}"\n`);
    const program = join(CHECKOUT, relative(ROOT, await serverProgram()));
    const impatience = Object.entries(process.env).filter(([key]) => key.startsWith('RESTATE_'));
    const service = [
      ...[
        'User=restate',
        `ExecStart=${program} -c /etc/restate.toml --no-logo`,
        'Restart=always',
        'TimeoutStopSec=20',
      ],
      ...impatience.map(([key, value]) => `Environment=${key}=${value}`),
    ];
    const unit = ['[Service]', ...service, '[Install]', 'WantedBy=multi-user.target', ''];
    await host.write('/etc/systemd/system/restate-server.service', unit.join('\n'));
    await host.boot();
    await host.run(
      `chown -R restate: ${DATA} ${WAL}; chmod 700 ${DATA} ${WAL}; systemctl enable --now restate-server`,
    );
  }

  async function settle(): Promise<void> {
    await sandbox.answers(3).catch(async (cause) => {
      throw new Error((await onAll('journalctl -n 50 -o cat -u restate-server')).join('\n\n'), { cause });
    });
    await eventually('a settled cluster', () => isDone(sandbox.settled()));
  }

  beforeAll(async () => {
    lab = await Lab.create();
    sandbox = await RestateSandbox.up('builtin');
    hosts = await lab.add(...sandbox.names);
    await Promise.all(hosts.map(move));
    const { localRunDir: _, nodes, ...config } = parse(await sandbox.cli.text('vlog-dr.yaml'));
    const remote = nodes.map(({ name, address }, index) => ({
      name,
      address,
      host: hosts[index].address,
      dataDir: DATA,
    }));
    const processControl = {
      kind: 'systemd',
      automatic: true,
      sudo: true,
      ssh: { configFile: lab.sshConfig },
    };
    const repository = { url: `file://${lab.dir}/repository` };
    await mkdir(join(lab.dir, 'repository'));
    await writeFile(
      sandbox.cli.file('hosts.yaml'),
      stringify({ ...config, nodes: remote, processControl, repository }),
    );
    await settle();
  });

  afterAll(async () => {
    await lab?.destroy();
    await sandbox?.down();
  });

  test('a lost metadata store is rebuilt, and the cluster survives a reboot of every host', async () => {
    await sandbox.until(sandbox.startLoad(), 30);
    await sandbox.startJobs();
    await sandbox.stopLoad();
    const truth = await sandbox.chains();
    const lost = hosts.slice(1);
    await Promise.all(lost.map((host) => host.crash()));
    for (const host of lost)
      await rm(host.path(`${DATA}/${host.name}/replicated-metadata-server`), { recursive: true });
    await Promise.all(lost.map((host) => host.boot()));
    await sandbox.answers(3);
    // The survivor may seal a log at any moment, which leaves the end of a segment unproven.
    const consent = ['--old-metastore-destroyed', '--accept-unproven', 'all', '--apply', '--yes'];
    expect(await vlogDr([0, 3], 'rebuild-metastore', '--from-loglets', ...consent)).toMatchObject({
      applied: true,
      hands: 'tool',
    });
    expectContinued(await sandbox.chains(), truth);
    await Promise.all(hosts.map((host) => host.reboot()));
    await settle();
    await sandbox.until(sandbox.startLoad(), 20);
    await sandbox.check();
  });

  test("a restore point is restored from the nodes' own disks", async () => {
    await settle();
    await vlogDr([0], 'restore-point', 'create', '--name', 'p');
    await onAll('systemctl stop restate-server');
    const { nodes } = await vlogDr([0], 'restore', '--to', 'p', '--apply', '--yes');
    expect(nodes.map(({ copy }) => copy)).toEqual(['found', 'found', 'found']);
    await sandbox.until(sandbox.startLoad(), 10);
    await sandbox.check();
  });

  test('nodes that were provisioned again after a total loss are emptied, and start', async () => {
    await onAll(
      `systemctl kill --signal=KILL restate-server; systemctl stop restate-server; rm -r ${DATA}/n? ${WAL}/*.log`,
    );
    await onAll('systemctl reset-failed; systemctl start restate-server');
    await sandbox.answers(3);
    await restatectl(sandbox.address('n1'), 'provision', '--yes');
    for (const name of sandbox.names)
      await eventually(`${name} to join`, async () => {
        return cachedNodes(await sandbox.cluster.observeNode(sandbox.address(name))) !== undefined;
      });
    const consent = sandbox.names.flatMap((name) => ['--set-aside', name]);
    const { runId, ...plan } = await vlogDr([0], 'empty-nodes', ...consent, '--apply', '--yes');
    expect(plan, JSON.stringify(plan)).toMatchObject({ applied: true });
    expect(await onAll('systemctl show --property=NRestarts,SubState --value restate-server')).toEqual(
      hosts.map(() => '0\nrunning'),
    );
    for (const host of hosts) {
      expect(await readdir(host.path(WAL))).toContainEqual(expect.stringContaining(`.log.${runId}.old`));
      expect(await readdir(host.path(`${DATA}/${host.name}`))).toContain(`data.${runId}.old`);
    }
  });
});
