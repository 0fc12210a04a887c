import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runMain } from '../../support/inProcess.ts';

let dir: string;
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-backups-'));
  await mkdir(join(dir, 'here'));
  await mkdir(join(dir, 'safe'));
  const config = `
cluster: {name: test, id: 00000000-0000-4000-8000-0000000000c1}
metaStore: {kind: file, dir: ${dir}/metastore}
logServers: [{id: s1, url: 'http://127.0.0.1:1', location: r1/z1}]
repository: {url: 'file://${dir}/repository'}
stateDir: state
`;
  await writeFile(join(dir, 'here/vlog-dr.yaml'), config);
});
afterAll(() => rm(dir, { recursive: true }));

const run = (...args: string[]) => runMain([...args, '--config', join(dir, 'here/vlog-dr.yaml')]);

test('a repository without snapshots fails verification and has nothing to prune', async () => {
  expect(await run('backup')).toMatchObject({ code: 0 });
  const verified = await run('backups', 'verify');
  expect(verified).toMatchObject({ code: 3, stdout: expect.stringContaining('no snapshot') });
  const other = await run('backups', 'verify', '--log', '7');
  expect(other).toMatchObject({ code: 3, stdout: expect.stringContaining('NO SNAPSHOT') });
  const pruned = await run('backups', 'prune', '--apply');
  expect(pruned).toMatchObject({ code: 0, stdout: expect.stringContaining('There is nothing to delete.') });
  expect(pruned.stdout).not.toContain('--apply');
});

test('backups show rejects a malformed snapshot id', async () => {
  for (const id of [
    'a b:1-00000000000000000000000000:1',
    '..:1-00000000000000000000000000:1',
    `1:${'9'.repeat(22)}`,
  ])
    expect(await run('backups', 'show', id)).toMatchObject({
      stderr: expect.stringContaining('E_UNKNOWN_LOG'),
    });
});

test('keys create prints a key path that works in the configuration file', async () => {
  const beside = await run('keys', 'create', '--out', join(dir, 'here/keys.pem'));
  expect(beside.stdout).toContain('file: keys.pem\n');
  const elsewhere = await run('keys', 'create', '--out', join(dir, 'safe/keys.pem'));
  expect(elsewhere.stdout).toContain(`file: ${dir}/safe/keys.pem\n`);
});
