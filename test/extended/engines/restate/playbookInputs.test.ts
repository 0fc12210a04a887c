import { writeFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import type { Requirements } from '../../../../src/plans/requirements.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import { eventually, expectContinued, type RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['etcd'], (begun) => {
  sandbox = begun;
});

const playbook = 'restate-etcd-lost';

test('restate-etcd-lost creates a new etcd from the surviving member', async () => {
  const { cli } = sandbox;
  await sandbox.until(sandbox.startLoad(), 10);
  await sandbox.stopLoad();
  const truth = await sandbox.chains();
  await cli.must(0, 'sandbox', 'wipe', 'm2', 'm3');
  const file = cli.file('answers.yaml');
  await writeFile(
    file,
    JSON.stringify({ schemaVersion: 1, playbook, answers: { members: 'survivor', force: 'wait' } }),
  );
  const { stdout, stderr } = await cli.run(['playbook', 'run', playbook, '--answers', file, '--yes']);
  expect(stderr).toMatch(/^\[2\] Create a new etcd from the surviving data$[\s\S]*^Service is back/m);
  expect(stdout, stderr).toContain('No record is lost. This is proven.');
  expectContinued(await sandbox.chains(), truth);
  await sandbox.check();
});

test('a rebuild without any register states the values that it lacks or has guessed', async () => {
  const { cli } = sandbox;
  await cli.must(0, 'sandbox', 'kill', 'n1', 'n2', 'n3');
  await cli.must(0, 'sandbox', 'lose-metastore');
  await cli.must(0, 'sandbox', 'start', 'n1', 'n2', 'n3');
  const listInputs = async (...flags: string[]): Promise<string[]> => {
    const { stdout } = await cli.run(['rebuild-metastore', '--json', ...flags]);
    const { requires } = JSON.parse(stdout) as { requires?: Pick<Requirements, 'inputs'> };
    return requires?.inputs.map(({ flag }) => flag) ?? [];
  };
  await eventually('the nodes to report their loglets', async () =>
    (await listInputs()).includes('--replication'),
  );
  expect(await listInputs('--replication', '2')).toEqual(['--features', '--partitions']);
});
