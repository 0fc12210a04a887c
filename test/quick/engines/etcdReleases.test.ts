import { spawnSync } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ETCD_ON_HOST } from '../../../src/engines/metastore/etcd/onHost.ts';
import { copySurvivor } from '../../../src/engines/metastore/etcd/survivors.ts';
import { readSurvivor } from '../../../src/engines/metastore/survivors.ts';
import { EtcdGateway } from '../../../src/log/metastore/etcd/gateway.ts';
import { systemClock } from '../../../src/system/machine.ts';

/** Returns a directory with these shell scripts, which imitate etcd's programs. */
async function install(scripts: Readonly<Record<string, string>>): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-release-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  for (const [name, script] of Object.entries(scripts))
    await writeFile(join(dir, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return dir;
}

test.each([
  ['3.4.23', {}, ''],
  ['3.5.30', {}, ''],
  ['3.6.14', {}, 'etcdutl is not installed'],
  ['3.7.1', {}, 'etcdutl is not installed'],
  ['3.7.1', { etcdutl: '' }, ''],
  ['3.7.1', { etcdutl: 'echo no GLIBC_2.99 >&2; exit 1' }, 'etcdutl: no GLIBC_2.99'],
])('a host with etcdctl %s and %j gets the obstacle "%s"', async (version, others, obstacle) => {
  const dir = await install({ etcdctl: `echo "etcdctl version: ${version}"`, ...others });
  const script = ['fail() { echo "$*"; exit 1; }', ...ETCD_ON_HOST.toolChecks].join('\n');
  const { status, stdout } = spawnSync('/bin/sh', ['-c', script], { env: { PATH: dir }, encoding: 'utf8' });
  expect([status, stdout]).toEqual([obstacle === '' ? 0 : 1, expect.stringContaining(obstacle)]);
});

/** Reads a data directory with an etcd 3.6 that runs this script. */
async function readWithEtcd(script: string) {
  const dir = await install({ etcd: script });
  const name = join(dir, 'data');
  for (const part of ['snap', 'wal']) await mkdir(join(name, 'member', part), { recursive: true });
  await writeFile(join(name, 'member', 'snap', 'db'), '');
  const context = {
    clock: systemClock,
    installation: { dir, version: '3.6.14' },
    openGateway: (endpoint: string) => new EtcdGateway({ endpoints: [endpoint], requestTimeoutMs: 5_000 }),
    chooseEtcd: async () => context,
  };
  const source = { origin: 'data directory', name } as const;
  const read = () =>
    copySurvivor(context as never, {} as never, { ...source, mayBeFile: false }, join(dir, 'copy'));
  return { dir, survivor: await readSurvivor({ read }, source) };
}

const failWith = (level: string, error: string) =>
  `echo '${JSON.stringify({ level, msg: 'failed', error })}' >&2; exit 1`;

test.each([
  ['fatal', 'detected disallowed custom content in v2store for stage --v2-deprecation=write-only'],
  ['panic', 'detected disallowed v2 WAL for stage --v2-deprecation=write-only'],
])('does not call a data directory damaged if etcd 3.6 ends with the %s "%s"', async (level, error) => {
  const { survivor } = await readWithEtcd(failWith(level, error));
  expect(survivor).toMatchObject({ problem: expect.stringContaining('etcd 3.5') });
  expect(survivor.contents).toBeUndefined();
});

test('lets etcd 3.6 open the directory of a cluster with several learners', async () => {
  const { dir } = await readWithEtcd(`echo "$@" >"$(dirname "$0")/flags"; exit 1`);
  const [, limit] = /--max-learners (\d+)/.exec(await readFile(join(dir, 'flags'), 'utf8')) ?? [];
  expect(Number(limit)).toBeGreaterThan(10);
});
