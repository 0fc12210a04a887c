import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { openFileRepository } from '../../../../src/repository/backends/file.ts';
import { runMain } from '../../../support/inProcess.ts';
import { SampleArchive } from '../../../support/restate/sampleArchive.ts';
import { addBranch } from '../../../support/restate/sampleBranches.ts';

let dir = '';
let sample: SampleArchive;

/** The configuration names cluster 7, and none of its nodes answers. */
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-branches-'));
  const config = {
    driver: 'restate',
    cluster: { name: 'lab', fingerprint: '7' },
    addresses: [`unix:${dir}/absent.sock`],
    repository: { url: `file://${dir}/repo` },
    stateDir: join(dir, 'state'),
  };
  await writeFile(join(dir, 'vlog-dr.yaml'), stringify(config));
  sample = await SampleArchive.filled(await openFileRepository(config.repository.url));
  await sample.addSet(1);
});
afterEach(() => rm(dir, { recursive: true }));

const run = (...args: string[]) => runMain(args, { cwd: dir });
const json = async (...args: string[]) => JSON.parse((await run(...args, '--json')).stdout);

test('with an old fingerprint, the commands describe the cluster that a restore would use', async () => {
  await addBranch(sample.repository, { fingerprint: 8n, replaces: 7n, restoredAt: 200 });
  const states = [
    { fingerprint: '7', state: 'replaced' },
    { fingerprint: '8', state: 'current' },
  ];
  expect(await json('backups', 'list')).toMatchObject({ fingerprint: '8', branches: states });
  expect((await run('backups', 'list')).stderr).toContain('Cluster 8 has replaced cluster 7');
  expect((await json('backups', 'verify', '--no-data')).restate.branches).toMatchObject(states);
  const { archive, findings } = await json('assess');
  expect(archive.restorable).toMatchObject([{ until: 261 }]);
  expect(findings).toContainEqual(
    expect.objectContaining({ code: 'CONFIG_OUTDATED', message: expect.stringContaining('to "8"') }),
  );
});

test('a rehearsal under another name does not change the cluster that is described', async () => {
  await addBranch(sample.repository, { fingerprint: 8n, replaces: 7n, restoredAt: 200 }, { name: 'other' });
  expect((await json('backups', 'list')).fingerprint).toBe('7');
  expect((await json('assess')).archive.restorable).toMatchObject([{ until: 101 }]);
});

test('a damaged backup of the registers has advice, and fails the check until a later one is intact', async () => {
  const key = await sample.addSet(2);
  await writeFile(join(dir, 'repo', key), 'damaged');
  const verify = () => run('backups', 'verify', '--no-data');
  expect(await verify()).toMatchObject({ code: 3, stdout: expect.stringMatching(/Run\s+`vlog-dr backup`/) });
  expect((await run('backups', 'list')).code).toBe(3);

  // No node caches the epochs, so a rebuild would still look for the damaged backup.
  await sample.addSet(3, 'caches');
  expect((await verify()).code).toBe(3);

  await sample.addSet(4);
  expect(await verify()).toMatchObject({ code: 0, stderr: expect.stringContaining(`${key} is damaged`) });
  expect(await run('backups', 'list')).toMatchObject({ code: 0, stdout: expect.stringContaining('DAMAGED') });
});

test('the backups of a replaced cluster do not make up for the lost records of the current one', async () => {
  const restored = await addBranch(sample.repository, { fingerprint: 8n, replaces: 7n, restoredAt: 200 });
  await restored.addBase(250, { history: 1 });
  const verify = async () => {
    const { code, stdout } = await run('backups', 'verify');
    return [code, stdout.replace(/\s+/g, ' ')];
  };
  expect(await verify()).toEqual([0, expect.any(String)]);
  await rm(join(dir, 'repo/restate-records/8'), { recursive: true });
  expect(await verify()).toEqual([3, expect.stringMatching(/records end before this base.*Put the missing/)]);
  await rm(join(dir, 'repo/restate-bases/8/bases'), { recursive: true });
  expect(await verify()).toEqual([3, expect.stringContaining('The current cluster has NO RECORD')]);
});
