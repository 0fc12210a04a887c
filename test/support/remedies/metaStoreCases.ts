import { execFile } from 'node:child_process';
import { rename, rm, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { skipWrites } from '../etcdSkippedWrites.ts';
import type { NativeCase, NativeLab } from './nativeLab.ts';

const run = promisify(execFile);
const ON_ETCD = { cluster: ['--metastore', 'etcd'], programs: ['etcd', 'etcdctl'] };
const WITH_ENSEMBLE = { cluster: ['--zookeeper'], programs: ['zookeeper'] };
const MEMBERS = ['m1', 'm2', 'm3'];
const OTHER_KEY = '/of-another-application';

async function findClientUrl(lab: NativeLab, name: string): Promise<string> {
  const { members } = parse(await lab.sandbox.text('vlog-dr.yaml')).metaStore;
  return members.find((member) => member.name === name).clientUrl;
}

async function etcdctl(lab: NativeLab, name: string, ...args: string[]): Promise<string> {
  return (await run('etcdctl', ['--endpoints', await findClientUrl(lab, name), ...args])).stdout;
}

async function startMembers(lab: NativeLab, ...names: string[]): Promise<void> {
  await Promise.all(names.map((name) => lab.must(`sandbox start ${name}`)));
  await lab.untilHealthy();
}

async function restartEtcd(lab: NativeLab, ...flags: string[]): Promise<void> {
  for (const name of MEMBERS) await (await lab.stopForEdit(name))((args) => [...args, ...flags]);
  for (const name of MEMBERS)
    await expect.poll(() => etcdctl(lab, name, 'get', OTHER_KEY), { interval: 200 }).toBeDefined();
}

/** Gives another application a key in the same etcd, which every member must still have at the end. */
function sharingEtcd(remedy: NativeCase): NativeCase {
  return {
    ...ON_ETCD,
    ...remedy,
    cause: async (lab) => {
      // A member records on its disk that a write is committed only together with a later write.
      for (const key of [OTHER_KEY, '/later', '/latest']) await etcdctl(lab, 'm1', 'put', key, 'intact');
      await remedy.cause(lab);
    },
    check: async (lab) => {
      for (const name of MEMBERS) expect(await etcdctl(lab, name, 'get', OTHER_KEY)).toContain('intact');
    },
  };
}

export const METASTORE_CASES: readonly NativeCase[] = [
  sharingEtcd({
    accident: 'an etcd member loses its disk',
    codes: ['METASTORE_DEGRADED'],
    cause: async (lab) => {
      await lab.must('sandbox wipe m3');
      await lab.untilReported('METASTORE_DEGRADED');
    },
    answers: { member: 'replace', lost: 'm3' },
  }),
  sharingEtcd({
    accident: 'two etcd members are stopped',
    codes: ['METASTORE_UNREACHABLE'],
    cause: (lab) => lab.must('sandbox kill m2 m3'),
    tasks: [[/^Next: start the MetaStore with its data/, (lab) => startMembers(lab, 'm2', 'm3')]],
  }),
  sharingEtcd({
    accident: 'two etcd members lose their disks',
    codes: ['METASTORE_UNREACHABLE'],
    cause: (lab) => lab.must('sandbox wipe m2 m3'),
    answers: { members: 'gone' },
  }),
  sharingEtcd({
    accident: 'two etcd members start empty while the third is down',
    codes: ['METASTORE_STARTED_EMPTY'],
    cause: async (lab) => {
      await lab.must('sandbox kill m1');
      const starts = [await lab.stopForEdit('m2'), await lab.stopForEdit('m3')];
      for (const name of ['m2', 'm3']) await rm(lab.file('metastore', name), { recursive: true });
      for (const start of starts) await start();
      await lab.untilReported('METASTORE_STARTED_EMPTY');
      const { stdout } = await lab.must('rebuild-metastore --from-loglets');
      expect(stdout).toMatch(/^Next: `vlog-dr force-new-cluster /m);
    },
  }),
  sharingEtcd({
    accident: 'the registers are deleted from etcd while a member is stopped',
    codes: ['METASTORE_LOST'],
    cause: async (lab) => {
      await lab.must('sandbox kill m1');
      await expect
        .poll(() => etcdctl(lab, 'm2', 'put', '/late', 'intact'), { interval: 200 })
        .toContain('OK');
      await etcdctl(lab, 'm2', 'del', '--prefix', '/vlog-dr');
      const plan = JSON.parse((await lab.must('force-new-cluster --json')).stdout);
      expect(plan).toMatchObject({ start: 'running', needs: [] });
      expect(await lab.listProblems()).not.toContain('METASTORE_STARTED_EMPTY');
      await lab.must('sandbox start m1');
    },
  }),
  sharingEtcd({
    accident: 'etcd has a member that the configuration lacks',
    codes: ['CONFIG_OUTDATED'],
    cause: (lab) => lab.configure(({ metaStore }) => metaStore.members.pop()),
    tasks: [
      [
        /^Next: resolve CONFIG_OUTDATED/,
        (lab, screen) =>
          lab.configure(({ metaStore }) =>
            Object.assign(metaStore, parse(/`(members: [^`]*)`/.exec(screen)[1])),
          ),
      ],
    ],
  }),
  sharingEtcd({
    accident: 'a replaced etcd member starts as a cluster of its own',
    codes: ['METASTORE_SPLIT'],
    cause: async (lab) => {
      const start = await lab.stopForEdit('m3');
      await rm(lab.file('metastore', 'm3'), { recursive: true });
      await start((args) => args.map((arg) => arg.replace(/^m1=.*,m3=/, 'm3=')));
      await expect.poll(() => etcdctl(lab, 'm3', 'get', OTHER_KEY), { interval: 200 }).toBe('');
      await lab.untilReported('METASTORE_SPLIT');
    },
  }),
  sharingEtcd({
    accident: 'an etcd member skips writes after a crash',
    codes: ['METASTORE_DIVERGED'],
    cause: async (lab) => {
      // A defragmentation writes the member's database to its disk.
      await etcdctl(lab, 'm1', 'defrag');
      await lab.sandbox.killMember('m1');
      await lab.must('reconfigure 1 --apply');
      await skipWrites(lab.file('metastore', 'm1'), await findClientUrl(lab, 'm2'));
      await lab.must('sandbox start m1');
      await lab.untilReported('METASTORE_DIVERGED');
    },
  }),
  sharingEtcd({
    accident: "another application's history fills etcd",
    codes: ['METASTORE_FILLING'],
    cause: async (lab) => {
      await restartEtcd(lab, '--quota-backend-bytes', '2000000');
      const write = () => etcdctl(lab, 'm1', 'put', '/busy', 'x'.repeat(100_000)).catch(String);
      await expect.poll(write, { interval: 1 }).toContain('database space exceeded');
      await lab.untilReported('METASTORE_FILLING');
    },
    tasks: [
      [
        /^Next: free space in the MetaStore/,
        async (_, screen) => {
          const commands = screen.replaceAll(/\s+/g, ' ').match(/(?<=`)(export|etcdctl) [^`]+/g) ?? [];
          await run('sh', ['-ec', commands.join('\n')]);
        },
      ],
    ],
  }),
  {
    cluster: ['--metastore', 'zookeeper'],
    programs: ['zookeeper'],
    accident: 'two members of a ZooKeeper MetaStore are stopped',
    codes: ['METASTORE_UNREACHABLE'],
    cause: async (lab) => {
      await lab.must('sandbox kill m2 m3');
      await lab.untilReported('METASTORE_UNREACHABLE');
    },
    tasks: [[/^Next: start m2 and m3 with their data/, (lab) => startMembers(lab, 'm2', 'm3')]],
  },
  {
    ...WITH_ENSEMBLE,
    accident: 'a member of the ZooKeeper ensemble stops',
    codes: ['ENSEMBLE_DEGRADED'],
    cause: async (lab) => {
      await moveToEnsemble(lab);
      await lab.must('sandbox kill zk3');
      await lab.untilReported('ENSEMBLE_DEGRADED');
    },
    tasks: [[/Start or replace the failed members/, (lab) => startMembers(lab, 'zk3')]],
  },
  {
    ...WITH_ENSEMBLE,
    accident: 'a member of the ZooKeeper ensemble restarts without its list of servers',
    codes: ['ENSEMBLE_SPLIT'],
    cause: async (lab) => {
      await moveToEnsemble(lab);
      const start = await lab.stopForEdit('zk3');
      const settings = await lab.sandbox.text('data', 'zk3.cfg');
      await writeFile(lab.file('data', 'zk3.cfg'), settings.replaceAll(/^server\..*\n/gm, ''));
      await start();
      await lab.untilReported('ENSEMBLE_SPLIT');
    },
    tasks: [
      [
        /Stop the members that run without the majority/,
        async (lab) => {
          await lab.must('sandbox kill zk3');
          await rename(lab.file('data', 'zk3'), lab.file('data', 'zk3.old'));
          await startMembers(lab, 'zk3');
        },
      ],
    ],
  },
];

async function moveToEnsemble(lab: NativeLab): Promise<void> {
  await lab.must('reconfigure 1 --kind zookeeper --apply');
  await lab.append();
  await lab.must('backup');
}

/** The codes whose cases run in the extended suite. */
export const SLOWEST: readonly string[] = [
  'METASTORE_DEGRADED',
  'METASTORE_UNREACHABLE',
  'METASTORE_STARTED_EMPTY',
];
