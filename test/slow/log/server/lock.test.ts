import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { openStoreReadOnly, owner } from '../../../../src/log/server/lmdb/open.ts';
import { all, CLUSTER, GENERATION, openLoglet } from '../../../support/contract/logServerWorld.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';
import { compileLogServer, LogServerProcess } from '../../../support/logserver/process.ts';

const LOCKED = { code: 'E_STORE_LOCKED' };

let program: { dir: string; file: string };
let cluster: HttpCluster;
let dataDir: string;
beforeAll(async () => {
  program = await compileLogServer();
});
afterAll(() => rm(program.dir, { recursive: true, force: true }));
beforeEach(async () => {
  cluster = await HttpCluster.create();
  dataDir = join(cluster.dir, 's1');
});
afterEach(async () => {
  await LogServerProcess.killRest();
  await cluster.close();
});

async function expectLocked(): Promise<void> {
  await expect(cluster.start('s1')).rejects.toMatchObject(LOCKED);
  await expect(openStoreReadOnly(dataDir, owner)).rejects.toMatchObject(LOCKED);
}

test('respects a running server whose lock file was deleted', async () => {
  await LogServerProcess.start(program.file, dataDir);
  await rm(join(dataDir, 'data.mdb-lock'));
  await expectLocked();
});

test('opens a copy of the directory of a running server', async () => {
  await LogServerProcess.start(program.file, join(cluster.dir, 'live'));
  await cp(join(cluster.dir, 'live'), dataDir, { recursive: true });
  await (await openStoreReadOnly(dataDir, owner)).close();
  expect((await (await cluster.start('s1')).status()).generation).toEqual(GENERATION);
});

test('stops an offline reader once a server has started on the directory', async () => {
  const first = await LogServerProcess.start(program.file, dataDir);
  const { logletId } = await openLoglet([first.client]);
  await first.kill();
  const reader = await openStoreReadOnly(dataDir, owner);
  onTestFinished(reader.close);
  await LogServerProcess.start(program.file, dataDir);
  await expect(reader.read({ logletId, from: 0n, to: 1n })).rejects.toMatchObject(LOCKED);
  await expect(all(reader.inventory())).rejects.toMatchObject(LOCKED);
});

test('lets exactly one of several servers take over the store of a killed one', async () => {
  await (await LogServerProcess.start(program.file, dataDir)).kill();
  const started = await Promise.allSettled(
    [1, 2, 3, 4].map(() => LogServerProcess.start(program.file, dataDir)),
  );
  expect(started.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
});

const CONTAINER = ['--uts', '--pid', '--fork', '--mount-proc'];
const hasContainers =
  process.env.VLOG_DR_REQUIRE_ALL === '1' || spawnSync('unshare', [...CONTAINER, 'true']).status === 0;

describe.skipIf(!hasContainers)('a server in a container', () => {
  /** Starts a server with pid 1 and its own host name. `outcome` is its address, or its error. */
  async function startContainer(host: string) {
    const command = ['sh', '-c', `hostname ${host} && exec "$@"`, 'sh', process.execPath, program.file];
    const child = spawn('unshare', [...CONTAINER, ...command, dataDir, 's1', CLUSTER]);
    let errors = '';
    child.stderr.on('data', (text) => {
      errors += text;
    });
    const ended = once(child, 'close');
    const kill = async () => {
      if (child.exitCode !== null || child.signalCode !== null) return;
      const server = await readFile(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8');
      process.kill(Number.parseInt(server, 10), 'SIGKILL');
      await ended;
    };
    onTestFinished(kill);
    const outcome = await Promise.race([once(child.stdout, 'data').then(String), ended.then(() => errors)]);
    return { outcome, kill };
  }

  test('locks its store against the host and other containers until it is killed', async () => {
    const first = await startContainer('first');
    expect(first.outcome).toMatch(/^http:\S+ 1\n$/);
    await expectLocked();
    for (const host of ['first', 'second'])
      expect((await startContainer(host)).outcome).toContain(LOCKED.code);
    await first.kill();
    const before = await readFile(join(dataDir, 'data.mdb'));
    await (await openStoreReadOnly(dataDir, owner)).close();
    expect(before.equals(await readFile(join(dataDir, 'data.mdb')))).toBe(true);
    const second = await startContainer('second');
    expect(second.outcome).toMatch(/^http:/);
    await second.kill();
    expect((await (await cluster.start('s1')).status()).serverId).toBe('s1');
  });

  test('leaves a disk that can be read from a read-only mount', async () => {
    await (await startContainer('first')).kill();
    const mounted = join(cluster.dir, 'mounted');
    await mkdir(mounted);
    expect(spawnSync('mount', ['--bind', '-o', 'ro', dataDir, mounted]).status).toBe(0);
    try {
      const reader = await openStoreReadOnly(mounted, owner);
      expect((await all(reader.inventory()).finally(reader.close)).at(-1)).toEqual({
        item: 'end',
        loglets: 0,
      });
    } finally {
      // The LMDB library never closes a file on a read-only mount.
      spawnSync('umount', ['--lazy', mounted]);
    }
  });
});
