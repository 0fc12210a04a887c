import { readFile, writeFile } from 'node:fs/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import { CliSandbox } from '../../support/cli.ts';
import { runMain } from '../../support/inProcess.ts';
import { describeWith } from '../../support/programs.ts';
import { startS3 } from '../../support/s3/s3.ts';
import { collect } from '../../support/snapshots.ts';

describeWith('s3', 'a repository with retention', () => {
  test('keeps locked snapshots in a prune, and survives the deletion of every object', async () => {
    const s3 = await startS3();
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
    const sandbox = await CliSandbox.up('--servers', '1');
    onTestFinished(async () => {
      await sandbox.down();
      await s3.stop();
      vi.unstubAllEnvs();
    });
    const { endpoint, region } = s3;
    const url = `s3://${await s3.newBucket({ objectLock: true })}/orders`;
    const file = sandbox.file('locked.yaml');
    const repository = { url, endpoint, region, retention: { mode: 'compliance', days: 1 } };
    await writeFile(file, stringify({ ...parse(await sandbox.text('vlog-dr.yaml')), repository }));
    const run = async (...args: string[]) => {
      const { code, stdout, stderr } = await runMain([...args, '--json']);
      expect(code, stdout + stderr).toBe(0);
      return JSON.parse(stdout);
    };
    await run('backup', '--config', file);
    await run('reconfigure', '1', '--apply', '--yes', '--config', file);
    await run('backup', '--config', file);
    const pruned = await run('backups', 'prune', '--keep', '1', '--apply', '--yes', '--config', file);
    expect(pruned.logs).toMatchObject([{ deleted: [] }]);
    expect(pruned.logs[0].kept).toBeGreaterThan(1);
    const listed = await run('backups', 'list', '--config', file);

    const plain = await openS3Repository(url, { endpoint, region });
    for (const key of await collect(plain.list(''))) await plain.delete(key);
    expect(await collect(plain.list(''))).toEqual([]);
    await plain.close();

    const found = sandbox.file('found.yaml');
    await run('init', '--from-repository', url, '--repo-endpoint', endpoint, '--out', found, '--yes');
    expect(parse(await readFile(found, 'utf8')).repository).toMatchObject(repository);
    expect(await run('backups', 'list', '--config', found)).toEqual(listed);
    await run('backups', 'verify', '--config', found);
  });
});
