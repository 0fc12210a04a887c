import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { checkRecoveries } from '../../../src/engines/doctor/recoveries.ts';
import {
  checkRestoreProgram,
  findUnusableEtcd,
} from '../../../src/engines/metastore/etcd/private/programs.ts';
import { checkZooKeeper } from '../../../src/engines/metastore/zookeeper/server.ts';
import { RecordArchive } from '../../../src/repository/restate/records/recordArchive.ts';
import { directoryForTest } from '../../support/loopback.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { standingCluster } from '../../support/restate/standingCluster.ts';

const LOADER = "libm.so.6: version 'GLIBC_2.99' not found";
const REFUSED = `#!/bin/sh\necho "${LOADER}" >&2; exit 1`;
const UNUSABLE = { code: 'E_PROGRAM_MISSING', message: expect.stringContaining(LOADER) };

afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

/** Returns the directory of the program, which is named `bin`. */
async function install(name: string, script = REFUSED): Promise<string> {
  const dir = join(await directoryForTest(), 'bin');
  await mkdir(dir);
  await writeFile(join(dir, name), script, { mode: 0o755 });
  return dir;
}

test.each([
  ['prints its version', '#!/bin/sh\n[ "$*" = --version ]', 'ok', 'restate-server'],
  ['needs a newer library', REFUSED, 'failed', LOADER],
  ['names a missing loader', '#!/nowhere', 'failed', 'loader or interpreter'],
])('doctor runs a restate-server that %s', async (_, script, state, detail) => {
  vi.stubEnv('VLOG_DR_RESTATE_SERVER', join(await install('restate-server', script), 'restate-server'));
  vi.spyOn(RecordArchive.prototype, 'isEmpty').mockResolvedValue(false);
  const connection = {
    engine: 'restate',
    name: 'lab',
    config: { metaStore: { kind: 'builtin' }, nodes: [] },
    cluster: standingCluster({ held: {}, tail: 1n }),
    backups: { repository: new MemoryRepository(), list: async () => [] },
    fingerprint: 1n,
  };
  expect(await checkRecoveries({} as never, connection as never)).toMatchObject([
    { state, detail: expect.stringContaining(detail) },
  ]);
});

test("an etcd that cannot start is reported with the loader's message", async () => {
  expect(await findUnusableEtcd(await install('etcd'))).toMatchObject(UNUSABLE);
});

test.each([
  ['etcdctl', '3.5.30'],
  ['etcdutl', '3.6.14'],
])('an %s that cannot start is refused for etcd %s', async (name, version) => {
  await expect(checkRestoreProgram({ dir: await install(name), version })).rejects.toMatchObject(UNUSABLE);
});

test('a Java that cannot start is refused', async () => {
  const home = join(await install('java'), '..');
  await writeFile(join(home, 'zookeeper.jar'), '');
  await expect(checkZooKeeper({ JAVA_HOME: home, ZOOKEEPER_HOME: home })).rejects.toMatchObject(UNUSABLE);
});
