import { execFile } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { NODES } from '../../../src/core/restate/values.ts';
import { encodeNodes } from '../../../src/engines/restate/format/encode.ts';
import { openSandbox, urlOf } from '../../../src/lab/sandbox/layout.ts';
import { readState, startProcess } from '../../../src/lab/sandbox/processes.ts';
import { realClock } from '../realClock.ts';
import type { RestateCase, RestateLab } from './restateLab.ts';

const run = promisify(execFile);
const ON_ETCD = { programs: ['etcd', 'etcdctl'] } as const;

async function etcdctl({ sandbox }: RestateLab, ...args: string[]): Promise<string> {
  const [{ port }] = sandbox.state.metaStore.members;
  return (await run('etcdctl', ['--endpoints', urlOf(port), ...args])).stdout;
}

/** Kills or wipes a member, and starts it again with an edited command line. */
async function restartMember(
  lab: RestateLab,
  verb: 'kill' | 'wipe',
  name: string,
  edit: (args: string[]) => string[],
): Promise<void> {
  const sandbox = await openSandbox(lab.sandbox.cli.dir);
  const { pid } = await readState(sandbox, name);
  const [path, ...args] = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).split('\0').slice(0, -1);
  await lab.sandbox.cli.killMember(name);
  if (verb === 'wipe') await rm(lab.file('metastore', name), { recursive: true });
  await startProcess({ sandbox, clock: realClock }, name, {
    args: edit(args),
    program: { path, env: process.env },
    ready: async () => true,
  });
}

export const MOVED_TO_ETCD: RestateCase = {
  programs: ['etcd'],
  accident: 'etcd comes back empty, and the configuration still names the built-in store',
  codes: ['METASTORE_LOST', 'CONFIG_OUTDATED'],
  cause: async (lab) => {
    await lab.must('sandbox lose-metastore');
    await lab.configure((config) => Object.assign(config, { metaStore: { kind: 'builtin' } }));
  },
  tasks: [
    [
      /resolve CONFIG_OUTDATED/,
      (lab, screen) => {
        const [line] = /(?<=`)metaStore: [^`]+/.exec(screen.replaceAll(/\s+/g, ' '));
        return lab.configure((config) => Object.assign(config, parse(line)));
      },
    ],
  ],
};

/** Mistakes in the operation of the etcd that holds the metadata. */
export const ETCD_CASES: readonly RestateCase[] = [
  MOVED_TO_ETCD,
  {
    programs: ['etcd'],
    accident: 'another cluster provisions itself in the emptied etcd',
    codes: ['METASTORE_TAKEN', 'METASTORE_LOST'],
    cause: async (lab) => {
      await lab.must('sandbox lose-metastore');
      const nodes = { version: 1, clusterName: 'staging', fingerprint: 8n, features: [], nodes: [] };
      const value = { version: 1, bytes: encodeNodes(nodes, 1n) };
      await lab.sandbox.cluster.registers.compareAndSet(NODES, undefined, value);
    },
    tasks: [[/Then empty this store/, (lab) => lab.must('sandbox lose-metastore')]],
  },
  {
    ...ON_ETCD,
    accident: 'a replaced etcd member starts as a cluster of its own',
    codes: ['METASTORE_SPLIT'],
    cause: async (lab) => {
      await restartMember(lab, 'wipe', 'm1', (args) => args.map((arg) => arg.replace(/,m2=.*/, '')));
      await lab.awaitProblem('METASTORE_SPLIT');
    },
    tasks: [[/Stop the members of the outdated/, (lab) => lab.must('sandbox kill m1')]],
    answers: { member: 'replace', lost: 'm1' },
  },
  {
    ...ON_ETCD,
    accident: "another application's history fills etcd",
    codes: ['METASTORE_FILLING'],
    cause: async (lab) => {
      for (const { id } of lab.sandbox.state.metaStore.members) {
        await restartMember(lab, 'kill', id, (args) => [...args, '--quota-backend-bytes', '2000000']);
        await expect.poll(() => etcdctl(lab, 'endpoint', 'health', '--cluster').then(() => true)).toBe(true);
      }
      const write = () => etcdctl(lab, 'put', '/busy', 'x'.repeat(100_000)).catch(String);
      await expect.poll(write, { interval: 1 }).toContain('database space exceeded');
      await lab.awaitProblem('METASTORE_FILLING');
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
  },
  {
    ...ON_ETCD,
    accident: 'etcd begins to require a password',
    codes: ['CREDENTIALS_REFUSED'],
    cause: async (lab) => {
      await etcdctl(lab, 'user', 'add', 'root:secret');
      await etcdctl(lab, 'auth', 'enable');
      await lab.awaitProblem('CREDENTIALS_REFUSED');
    },
    tasks: [
      [
        /check `username` and `passwordFile`/,
        async (lab) => {
          const passwordFile = lab.file('password');
          await writeFile(passwordFile, 'secret', { mode: 0o600 });
          await lab.configure(({ metaStore }) =>
            Object.assign(metaStore, { username: 'root', passwordFile }),
          );
        },
      ],
    ],
  },
];
