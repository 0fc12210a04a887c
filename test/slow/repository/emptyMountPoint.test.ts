import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { draftConfig } from '../../../src/config/draft.ts';
import { recordMount } from '../../../src/repository/backends/mounts.ts';
import { CLUSTER_ID } from '../../support/cluster.ts';
import { runMain } from '../../support/inProcess.ts';
import { directoryForTest } from '../../support/loopback.ts';

async function createMountPoint() {
  const cwd = await directoryForTest();
  const [share, stateDir] = [join(cwd, 'share'), join(cwd, 'state')];
  await mkdir(share);
  await recordMount(stateDir, share);
  return { share, url: `file://${share}`, cwd, env: { VLOG_DR_STATE_DIR: stateDir } };
}

test('`keys list` reports a share that is not mounted, and leaves its mount point empty', async () => {
  const { share, url, cwd, env } = await createMountPoint();
  const text = draftConfig({
    cluster: { name: 'prod', id: CLUSTER_ID },
    metaStore: { dir: join(cwd, 'metastore') },
    logServers: [{ id: 's1', url: 'http://127.0.0.1:1', location: 'eu/a/r1' }],
    repository: url,
  });
  await writeFile(join(cwd, 'vlog-dr.yaml'), text);
  const { stderr } = await runMain(['keys', 'list'], { cwd, env });
  expect(await readdir(share)).toEqual([]);
  expect(stderr).toMatch(/not\s+mounted/);
});

test('`init --from-repository` leaves an empty mount point empty', async () => {
  const { share, url, cwd, env } = await createMountPoint();
  const { code } = await runMain(['init', '--from-repository', url], { cwd, env });
  expect(await readdir(share)).toEqual([]);
  expect(code).toBe(2);
});
