import { expect } from 'vitest';
import { until } from '../hosts/host.ts';
import { type NativeSite, SERVERS } from './nativeSite.ts';
import type { Scenario } from './scenario.ts';
import { CONFIG, MEMBERS, type Site } from './site.ts';

const DESTROYED = /^old-metastore-destroyed$/;
const WHERE_IS_THE_COPY = /Where on this machine is a copy of a surviving member/;

/** All members are destroyed, and an orchestrator starts empty ones. */
export async function emptyMetaStore(site: Site): Promise<void> {
  await site.replaceHosts(...MEMBERS);
  await site.startMembers(...MEMBERS);
}

async function whileEtcdIsStopped(site: Site, script: string): Promise<void> {
  await site.on(
    MEMBERS,
    `systemctl kill --signal=KILL etcd; systemctl stop etcd; cd /var/lib/etcd; ${script}`,
  );
  await site.startMembers(...MEMBERS);
}
const copyEtcd = (site: Site) => whileEtcdIsStopped(site, 'cp -a default copy');
const putBackEtcd = (site: Site) => whileEtcdIsStopped(site, 'rm -r default; mv copy default');
const withoutSsh = (site: Site) => site.admin.run(`sed -i '/^  processControl:/d' ${CONFIG}`);

function lostMajority(product: 'etcd' | 'zookeeper', access: 'ssh' | 'pasted'): Scenario<NativeSite> {
  return {
    name: `majority-${product}-${access}`,
    ...(product === 'zookeeper' && { metaStore: product }),
    playbooks: ['metastore-majority-lost'],
    async play(site, operator) {
      const { members } = site;
      const survivor = site.host('m2');
      if (access === 'pasted') await withoutSsh(site);
      await members.put(survivor, '/other', 'of another application');
      await site.replaceHosts('m1', 'm3');
      await until('the loss of the majority', async () => !(await members.serves(survivor)));
      const copy = `mkdir /root/m2; ssh m2 sudo tar -cC ${members.site.dataDir} . | tar -xC /root/m2`;
      await operator.recover({
        answers: [
          [/majority of the members be started/, /^No/],
          [WHERE_IS_THE_COPY, '/root/m2'],
          [/Where on this machine is a snapshot/, ''],
        ],
        chores: [
          [/Stop (m|zk)2 before you copy/, () => survivor.run(`systemctl stop ${members.site.unit}`)],
          [WHERE_IS_THE_COPY, () => site.admin.run(copy)],
        ],
        consents: DESTROYED,
      });
      expect(operator.transcript.includes('On the host of ')).toBe(access === 'pasted');
      for (const host of members.hosts)
        expect(await members.get(host, '/other')).toBe('of another application');
    },
  };
}

export const LOST_MAJORITY = [
  lostMajority('etcd', 'ssh'),
  lostMajority('etcd', 'pasted'),
  lostMajority('zookeeper', 'ssh'),
  lostMajority('zookeeper', 'pasted'),
];

function lostMember(product: 'etcd' | 'zookeeper', access: 'ssh' | 'pasted'): Scenario<NativeSite> {
  return {
    name: `member-${product}`,
    ...(product === 'zookeeper' && { metaStore: product }),
    playbooks: ['metastore-member-lost'],
    async play(site, operator) {
      if (access === 'pasted') await withoutSsh(site);
      await site.replaceHosts('m3');
      await site.untilServing('m1', 'm2');
      await operator.recover({
        answers: [
          [/member that is down be started again/, /a replacement is running/],
          [/Which members have lost their data/, /\b(m|zk)3\b/],
        ],
      });
      expect(await site.members.serves(site.host('m3'))).toBe(true);
    },
  };
}

export const METASTORE_SCENARIOS: Scenario<NativeSite>[] = [
  lostMember('etcd', 'pasted'),
  lostMember('zookeeper', 'ssh'),
  {
    name: 'metastore-split',
    async play(site, operator) {
      // A replacement was first started as a cluster of its own, and its settings were corrected afterwards.
      await site.replaceHosts('m3');
      const stray = site.host('m3');
      await stray.run(`sed -i.usual '/^ETCD_INITIAL_CLUSTER=/s/m1=.*m3=/m3=/' /etc/default/etcd`);
      await site.startMembers('m3');
      await stray.run('mv /etc/default/etcd.usual /etc/default/etcd');
      await site.untilServing('m1', 'm2');
      await site.members.put(site.host('m1'), '/other', 'shared');
      await operator.recover();
      expect(await site.members.get(stray, '/other')).toBe('shared');
    },
  },
  {
    name: 'metastore-lost-backup',
    async play(site, operator) {
      await emptyMetaStore(site);
      await operator.recover({ consents: DESTROYED });
    },
  },
  {
    name: 'metastore-lost',
    async play(site, operator) {
      await site.admin.run('systemctl stop vlog-dr-backup');
      await emptyMetaStore(site);
      await site.bucket.empty();
      await operator.recover({
        consents: DESTROYED,
        chores: [[/`vlog-dr backup --follow/, () => site.startFollower()]],
      });
    },
  },
  {
    name: 'metastore-stale',
    async play(site, operator) {
      await copyEtcd(site);
      await site.moveLog(...SERVERS);
      await putBackEtcd(site);
      await operator.recover({ consents: DESTROYED });
    },
  },
  {
    name: 'split-brain',
    async play(site, operator) {
      await site.configure('minNodesetSize: 1');
      await site.application.pause();
      await copyEtcd(site);
      await site.host('s3').crash();
      const moved = await site.earlier('vlog-dr reconfigure payments --apply --yes');
      const [, ownSide] = /Appends continue from \d+ in loglet (\w+)/.exec(moved) ?? [];
      await site.application.progress();
      await site.application.pause();

      // A colleague who reaches only s3 restores an old etcd, and continues the log there.
      await site.on(['s1', 's2'], (host) => host.crash());
      await Promise.all([putBackEtcd(site), site.bootServers('s3')]);
      await site.host('s3').run(`sed '/^repository:/,$d' ${CONFIG} >/etc/vlog-dr/other.yaml
        export VLOG_DR_CONFIG=/etc/vlog-dr/other.yaml
        vlog-dr reconfigure payments --apply --yes; echo probe | vlog-dr log append payments`);
      await site.bootServers('s1', 's2');
      await operator.recover({
        answers: [
          [/which side is right/, /^Yes/],
          [/side do you want to keep/, new RegExp(ownSide)],
          [/dealt with these entries/, /^Yes/],
        ],
        chores: [[/echo "stopped[^"]*" > \S+/, (command) => site.admin.run(command)]],
        consents: DESTROYED,
      });
    },
  },
];
