import { type Host, until } from '../test/support/hosts/host.ts';
import { findHostPrograms, Lab } from '../test/support/hosts/lab.ts';
import { NativeCluster } from '../test/support/hosts/nativeCluster.ts';
import type { Benchmark, Line } from './harness/benchmark.ts';
import { interleaved, type Work } from './harness/measure.ts';
import { runProgram, vlogDr } from './harness/programs.ts';

const FORCE = ['force-new-cluster', '--old-metastore-destroyed', '--apply', '--yes'];
const BY_THE_MANUAL = "etcd's procedure, host by host";
const DATA_DIR = '/var/lib/etcd/default';

/** Debian's package with its defaults. */
const SITE = {
  user: 'etcd',
  unit: 'etcd',
  settings: 'environment file',
  dataDir: DATA_DIR,
  logDir: undefined,
  hasDisks: false,
  hasTls: false,
} as const;

/**
 * Measures the whole of `force-new-cluster --apply` through ssh, after two of three etcd members have lost
 * their disks. The peer is a script of etcd's own restore procedure, which neither checks nor fences anything.
 */
export const forceNewCluster: Benchmark = {
  name: 'force-new-cluster',
  isFullOnly: true,
  async run(setting) {
    if (findHostPrograms() === undefined)
      return {
        lines: [],
        missing: ['the hosts: run .ci/install-remote, and the benchmark under .ci/offline, as root'],
      };
    // With this variable, Node parses a whole CA bundle at each start, although the command uses none of it.
    const extraCas = process.env.NODE_EXTRA_CA_CERTS;
    delete process.env.NODE_EXTRA_CA_CERTS;
    setting.defer(async () => void Object.assign(process.env, extraCas && { NODE_EXTRA_CA_CERTS: extraCas }));
    const lab = await Lab.create();
    setting.defer(() => lab.destroy());
    const cluster = await NativeCluster.start(lab, 'etcd', 1, SITE);
    const entries = Array.from({ length: 2_000 }, (_, n) => `entry ${n}\n`).join('');
    await vlogDr(['log', 'append', '1', '--config', cluster.configFile], { stdin: entries });
    const before = () => loseTwoDisks(cluster);
    const works: Work[] = [{ name: 'ours', before, run: () => cluster.must(...FORCE) }];
    const scripts = Object.entries(writeScripts(cluster)).filter(
      ([name]) => name === BY_THE_MANUAL || !setting.goalsOnly,
    );
    for (const [name, script] of scripts)
      works.push({ name, before, run: () => runProgram('/bin/sh', ['-ec', script]) });
    const found = await interleaved(works, { rounds: setting.quick ? 1 : 9 });
    const lines = scripts.map(([name]): Line => {
      const [ours, measured] = [found.get('ours'), found.get(name)];
      if (ours === undefined || measured === undefined) throw new Error('nothing was measured');
      const ratio = ours.median / measured.median;
      return {
        what: 'two of three etcd members lost, over ssh',
        ours,
        peer: { name, measured },
        ratio,
        ...(name === BY_THE_MANUAL && { goal: { says: '≤ 30 s', met: ours.median <= 30_000 } }),
      };
    });
    return { lines };
  },
};

async function loseTwoDisks(cluster: NativeCluster): Promise<void> {
  const { members } = cluster;
  const [survivor, ...lost] = members.hosts;
  await cluster.untilServing();
  for (const host of lost) await host.run(`systemctl stop etcd; rm -r ${DATA_DIR}`);
  await until('the loss of the majority', async () => survivor && !(await members.serves(survivor)));
}

/**
 * The first script follows etcd's manual: it restores each member, and then starts each. The second is tuned:
 * it handles all hosts at once. Neither uses a separate login to copy the snapshot.
 */
function writeScripts({ lab, members: { hosts } }: NativeCluster): Record<string, string> {
  const peers = hosts.map(({ name, address }) => `${name}=http://${address}:2380`).join(',');
  const clients = hosts.map(({ address }) => `${address}:2379`);
  const ssh = ({ address }: Host, commands: string) =>
    `ssh -F ${lab.sshConfig} ${address} "sudo sh -ec '${commands}'" <snapshot.db`;
  const restore = ({ name, address }: Host) =>
    [
      'cat >/tmp/snapshot.db',
      'systemctl stop etcd',
      `[ ! -e ${DATA_DIR} ] || mv ${DATA_DIR} ${DATA_DIR}.$$`,
      `ETCDCTL_API=3 etcdctl snapshot restore /tmp/snapshot.db --data-dir ${DATA_DIR} --name ${name} ` +
        `--initial-cluster ${peers} --initial-cluster-token $$ --initial-advertise-peer-urls http://${address}:2380`,
      `chown -R etcd: ${DATA_DIR}`,
    ].join('; ');
  const start = 'systemctl start --no-block etcd';
  const script = (lines: readonly string[]) =>
    [
      `export ETCDCTL_API=3 PATH=${lab.env.PATH}; cd ${lab.dir}`,
      `etcdctl --endpoints ${clients[0]} snapshot save snapshot.db`,
      ...lines,
      `until etcdctl --endpoints ${clients.join(',')} endpoint health; do sleep 0.1; done`,
    ].join('\n');
  return {
    [BY_THE_MANUAL]: script([
      ...hosts.map((host) => ssh(host, restore(host))),
      ...hosts.map((host) => ssh(host, start)),
    ]),
    "etcd's procedure, all hosts at once": script([
      ...hosts.map((host) => `${ssh(host, `${restore(host)}; systemctl start etcd`)} &`),
      'wait',
    ]),
  };
}
