import { type Host, until } from '../test/support/hosts/host.ts';
import { findHostPrograms, Lab } from '../test/support/hosts/lab.ts';
import { NativeCluster } from '../test/support/hosts/nativeCluster.ts';
import type { Benchmark } from './harness/benchmark.ts';
import { requireEtcd } from './harness/etcdPeer.ts';
import { compare } from './harness/lines.ts';
import { statisticsOf, timed } from './harness/measure.ts';
import { runProgram, vlogDr } from './harness/programs.ts';

const FORCE = ['force-new-cluster', '--old-metastore-destroyed', '--apply', '--yes'];
const GOAL = { most: 4 };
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
  async run(setting) {
    if (findHostPrograms() === undefined)
      return {
        lines: [],
        missing: [
          'the hosts cannot start: run .ci/install-remote, and the benchmark under .ci/offline, as root',
        ],
      };
    await requireEtcd(setting);
    const lab = await Lab.create();
    setting.defer(() => lab.destroy());
    const cluster = await NativeCluster.start(lab, 'etcd', 1, SITE);
    const entries = Array.from({ length: 2_000 }, (_, n) => `entry ${n}\n`).join('');
    await vlogDr(['log', 'append', '1', '--config', cluster.configFile], { stdin: entries });
    const [ours, theirs]: [number[], number[]] = [[], []];
    while (ours.length < (setting.quick ? 2 : 3)) {
      await loseTwoDisks(cluster);
      ours.push(await timed(() => cluster.must(...FORCE)));
      const read = await cluster.must('log', 'read', '1');
      if (read.trim() !== entries.trim()) throw new Error('the recovered log differs from the original');
      await loseTwoDisks(cluster);
      theirs.push((await runProgram('/bin/sh', ['-ec', writeScript(cluster)])).ms);
    }
    const peer = ["etcd's procedure", await statisticsOf(theirs)] as const;
    return {
      lines: [compare('two of three etcd members lost, over ssh', await statisticsOf(ours), peer, GOAL)],
    };
  },
};

async function loseTwoDisks(cluster: NativeCluster): Promise<void> {
  const { members } = cluster;
  const [survivor, ...lost] = members.hosts;
  await cluster.untilServing();
  for (const host of lost) await host.run(`systemctl stop etcd; rm -r ${DATA_DIR}`);
  await until('the loss of the majority', async () => survivor && !(await members.serves(survivor)));
}

/** Follows etcd's manual: the script restores each member, and then starts each. */
function writeScript({ lab, members: { hosts } }: NativeCluster): string {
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
  return [
    `export ETCDCTL_API=3 PATH=${lab.env.PATH}; cd ${lab.dir}`,
    `etcdctl --endpoints ${clients[0]} snapshot save snapshot.db`,
    ...hosts.map((host) => ssh(host, restore(host))),
    ...hosts.map((host) => ssh(host, start)),
    `until etcdctl --endpoints ${clients.join(',')} endpoint health; do sleep 0.1; done`,
  ].join('\n');
}
