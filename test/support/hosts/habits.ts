import { readFile } from 'node:fs/promises';
import { type Host, until } from './host.ts';
import { etcdctl, type Members, zooConfigFile } from './members.ts';
import type { Product } from './nativeCluster.ts';

/** A change that an operator has made by hand, without updating vlog-dr's configuration. */
export type Habit = 'added a member' | 'replaced a member' | (typeof BEGUN)[number];

const BEGUN = ['forced a new cluster', 'restored a snapshot', 'started a standalone server'] as const;

/** The cycle has seven seeds, so that each habit meets every survivor, and both `guide` and the command. */
export function drawHabit(product: Product, seed: number): Habit | undefined {
  const begun: Habit[] = product === 'etcd' ? [BEGUN[0], BEGUN[1]] : [BEGUN[2], BEGUN[2]];
  return (['added a member', 'replaced a member', ...begun] as const)[(seed % 7) - 3];
}

export function isBegunByHand(habit: Habit | undefined): boolean {
  return (BEGUN as readonly unknown[]).includes(habit);
}

/** Moves a running cluster from `before` to `after`, which has one new host at its end, as the vendor describes it. */
export async function changeMembers(product: Product, before: Members, after: Members): Promise<void> {
  const { unit } = after.site;
  const added = after.hosts.at(-1) as Host;
  const staying = after.hosts.slice(0, -1);
  const removed = before.hosts.find((host) => !staying.includes(host));
  await removed?.crash();
  await after.install(added);
  await added.boot();
  await after.prepare(added);
  if (product === 'zookeeper') {
    const lines = [...before.hosts, added].flatMap((host, index) =>
      host === removed ? [] : serverLine(host, index),
    );
    await added.write(`${after.site.dataDir}/myid`, '4\n');
    return await restartWithServers(after, [added, ...staying], lines);
  }
  const change = (...args: string[]) =>
    until('etcd to accept the change', () => etcdctl(before.access(staying[0]), 'member', ...args));
  if (removed !== undefined) {
    const [id] = (await change('list'))
      .split('\n')
      .find((line) => line.includes(`, ${removed.name},`))
      .split(',');
    await change('remove', id);
  }
  await change('add', added.name, `--peer-urls=${after.access(added).url.replace(/2379$/, '2380')}`);
  await added.run(`sed -i -E 's/(cluster.state[=: "]+)new/\\1existing/I' ${listEtcdSettings(after)} 2>/dev/null || :
    systemctl daemon-reload; systemctl start --no-block ${unit}`);
  await until(`${added.name} to serve`, () => after.serves(added));
}

function listEtcdSettings({ site: { unit } }: Members): string {
  return `/etc/default/${unit} /etc/etcd/etcd.yml /etc/systemd/system/${unit}.service.d/site.conf`;
}

function serverLine({ address }: Host, index: number): string {
  return `server.${index + 1}=${address}:2888:3888\n`;
}

async function writeServers({ site }: Members, host: Host, lines: readonly string[]): Promise<void> {
  const settings = await readFile(host.path(zooConfigFile(site)), 'utf8');
  await host.write(zooConfigFile(site), settings.replace(/^server\..*\n/gm, '') + lines.join(''));
}

async function restartWithServers(
  members: Members,
  hosts: readonly Host[],
  lines: readonly string[],
): Promise<void> {
  await Promise.all(
    hosts.map(async (host) => {
      await writeServers(members, host, lines);
      await host.run(`systemctl restart ${members.site.unit}`);
    }),
  );
  for (const host of hosts) await until(`${host.name} to serve`, () => members.serves(host));
}

/** Gives these ZooKeeper servers the configured member list, and restarts them. */
export function restartAsConfigured(members: Members, hosts: readonly Host[]): Promise<void> {
  return restartWithServers(members, hosts, members.hosts.map(serverLine));
}

/** Undoes the edit that made a ZooKeeper server standalone, but does not restart it. */
export function restoreServerLines(members: Members, host: Host): Promise<void> {
  return writeServers(members, host, members.hosts.map(serverLine));
}

/** Makes the survivor serve alone by the vendor's instructions, and leaves its settings as they are then. */
export async function beginRecovery(
  members: Members,
  host: Host,
  habit: Habit,
  snapshot: string,
): Promise<void> {
  const { unit, user, dataDir, logDir } = members.site;
  if (habit === 'started a standalone server') await writeServers(members, host, []);
  else if (habit === 'forced a new cluster') await setForceNewCluster(members, host, true);
  else {
    const peerUrl = members.access(host).url.replace(/2379$/, '2380');
    await host.write('/root/snapshot.db', await readFile(snapshot));
    await host.run(`ETCDCTL_API=3 etcdctl snapshot restore snapshot.db --data-dir restored --name ${host.name} \\
        --initial-cluster ${host.name}=${peerUrl} --initial-advertise-peer-urls ${peerUrl}
      chown -R ${user}: restored; rm -r ${dataDir}/member; mv restored/member ${dataDir}
      ${logDir === undefined ? '' : `rm ${logDir}/*; mv ${dataDir}/member/wal/*.wal ${logDir}`}`);
  }
  await host.run(`systemctl reset-failed ${unit} || :; systemctl start --no-block ${unit}`);
  await until(`${host.name} to serve`, () => members.serves(host));
}

export async function setForceNewCluster({ site }: Members, host: Host, isSet: boolean): Promise<void> {
  const [file, line] =
    site.settings === 'configuration file'
      ? ['/etc/etcd/etcd.yml', 'force-new-cluster: true']
      : [`/etc/default/${site.unit}`, 'ETCD_FORCE_NEW_CLUSTER=true'];
  await host.run(isSet ? `mkdir -p /etc/default; echo '${line}' >>${file}` : `sed -i '/${line}/d' ${file}`);
}
