import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { runMain, validated } from '../../support/inProcess.ts';
import { SampleArchive } from '../../support/restate/sampleArchive.ts';
import { addBranch } from '../../support/restate/sampleBranches.ts';
import { keysWith } from '../../support/restateRecords.ts';

let dir: string;
let first: SampleArchive;

// The tests share a repository in which branch 8 has replaced branch 7, and run in order.
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-branches-'));
  first = await SampleArchive.filled(await openFileRepository(`file://${dir}/repository`, { create: true }));
  await first.addSet(1);
  await addBranch(first.repository, { fingerprint: 8n, replaces: 7n, restoredAt: 120 });
});
afterAll(() => rm(dir, { recursive: true }));

async function backups(fingerprint: string | undefined, ...args: string[]) {
  const config = {
    driver: 'restate',
    cluster: { name: 'lab', fingerprint },
    addresses: [`unix:${dir}/node.sock`],
    repository: { url: `file://${dir}/repository` },
    stateDir: 'state',
  };
  await writeFile(join(dir, 'vlog-dr.yaml'), stringify(config));
  const { code, stdout, stderr } = await runMain(['backups', ...args, '--config', join(dir, 'vlog-dr.yaml')]);
  return {
    code,
    stdout,
    stderr,
    json: args.includes('--json') ? validated(`backups-${args[0]}`, stdout) : {},
  };
}

test.each(['8', undefined])(
  'backups list shows both branches with the fingerprint %s',
  async (fingerprint) => {
    expect((await backups(fingerprint, 'list', '--json')).json).toMatchObject({
      fingerprint: '8',
      archive: { restorable: [{ from: 135, until: 181 }] },
      branches: [
        { fingerprint: '7', state: 'replaced', archive: { restorable: [{ from: 15, until: 101 }] } },
        { fingerprint: '8', state: 'current', origin: { source: { fingerprint: '7', at: 50 } } },
      ],
    });
    const { stdout } = await backups(fingerprint, 'list');
    expect(stdout).toMatch(/Branch 7 \(replaced.*Restorable.*Branch 8 \(CURRENT\).*restore of branch 7/s);
  },
);

test('a configuration from before the restore shows the new branch, and does not prune it', async () => {
  expect((await backups('7', 'list')).stderr).toMatch(/backups of cluster 8.*`cluster.fingerprint` to "8"/s);
  expect((await backups('7', 'prune', '--keep', '1', '--json')).json).toMatchObject({
    restate: { branches: [{ state: 'current' }, { state: 'separate', deleted: [] }] },
  });
});

test('backups verify reports damage in the replaced branch', async () => {
  expect(await backups('8', 'verify', '--data')).toMatchObject({ code: 0 });
  const [key = ''] = await keysWith(first.repository, '/7/chunks/');
  await first.repository.delete(key);
  expect(await backups('8', 'verify', '--json')).toMatchObject({
    code: 3,
    json: { restate: { problems: [{ key }], branches: [{ problems: [{ key }] }, { problems: [] }] } },
  });
});

test('backups prune deletes the replaced branch only when an option expires it', async () => {
  await backups('8', 'prune', '--apply', '--yes');
  expect(await first.baseTimes()).toEqual([15, 45, 75]);
  expect(await backups('8', 'prune', '--keep', '1', '--apply', '--yes', '--json')).toMatchObject({
    code: 0,
  });
  expect(await keysWith(first.repository, '/7/')).toEqual([]);
  expect(await backups('8', 'verify', '--data')).toMatchObject({ code: 0 });
});
