import { mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { CliSandbox } from '../../support/cli.ts';

/**
 * The log requires snapshots, its repository is permanently lost, and the servers have restarted since. The
 * log therefore accepts no appends.
 */
let sandbox: CliSandbox;
beforeAll(async () => {
  sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO', '--repo-mode', 'required');
  await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '10');
  await rm(`${sandbox.dir}.repo`, { recursive: true });
  await sandbox.must(0, 'sandbox', 'kill', 's1', 's2', 's3');
  await sandbox.must(0, 'sandbox', 'start', 's1', 's2', 's3');
});
afterAll(async () => {
  await rm(`${sandbox.dir}.new`, { recursive: true, force: true });
  await sandbox.down();
});

interface Assessed {
  readonly findings: readonly { readonly code: string; readonly next: string | null }[];
}

it('backup does not create an empty repository in place of the lost one', async () => {
  await sandbox.must(5, 'backup');
  await expect(readdir(`${sandbox.dir}.repo`)).rejects.toMatchObject({ code: 'ENOENT' });
  await mkdir(`${sandbox.dir}.repo`);
  const { stderr } = await sandbox.must(4, 'backup');
  expect(stderr).toContain('E_WRONG_REPOSITORY');
  expect(stderr).toContain('`vlog-dr rebuild-metastore --repository-destroyed --apply');
  expect(await readdir(`${sandbox.dir}.repo`)).not.toContain('repository.json');
});

it('the repository-lost playbook restores a healthy cluster with a new repository at another address', async () => {
  const { findings } = await sandbox.json<Assessed>(3, 'assess');
  expect(findings[0]).toMatchObject({
    code: 'WRONG_REPOSITORY',
    next: 'vlog-dr rebuild-metastore --repository-destroyed',
  });
  const config = sandbox.file('vlog-dr.yaml');
  await writeFile(`${config}.new`, (await sandbox.text('vlog-dr.yaml')).replace('.repo', '.new'));
  await rename(`${config}.new`, config);
  const answers = sandbox.file('answers.yaml');
  const given = '{ fate: gone, release.repository-destroyed: repository-destroyed, place: ready }';
  await writeFile(answers, `schemaVersion: 1\nplaybook: repository-lost\nanswers: ${given}\n`);
  await sandbox.must(0, 'playbook', 'run', 'repository-lost', '--answers', answers, '--yes');
  expect((await sandbox.json<Assessed>(0, 'assess')).findings).toEqual([]);
  await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '10');
  await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
});
