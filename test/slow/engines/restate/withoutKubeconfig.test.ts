import { writeFile } from 'node:fs/promises';
import { afterEach, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { CliSandbox } from '../../../support/cli.ts';

let sandbox: CliSandbox;
afterEach(() => sandbox?.down());

test('backups need no Kubernetes credentials when the nodes are dialled directly', async () => {
  sandbox = await CliSandbox.up('--driver', 'restate', '--logs', '1', '--repo', 'file:///REPO');
  const { localRunDir: _, ...config } = parse(await sandbox.text('vlog-dr.yaml'));
  const file = sandbox.file('follower.yaml');
  const configure = (portForward: boolean) => {
    const kubeconfig = sandbox.file('missing');
    const processControl = {
      kind: 'kubernetes',
      namespace: 'shop',
      automatic: true,
      portForward,
      kubeconfig,
    };
    return writeFile(file, stringify({ ...config, processControl }));
  };

  await configure(false);
  await sandbox.must(0, 'backup', '--config', file);
  const { stdout } = await sandbox.run(['doctor', '--json', '--config', file]);
  expect(stdout).toContain('Cannot read the kubeconfig');
  expect(JSON.parse(stdout)).toHaveProperty('checks');

  await configure(true);
  expect(await sandbox.json(2, 'backup', '--config', file)).toMatchObject({ error: { code: 'E_CONFIG' } });
});
