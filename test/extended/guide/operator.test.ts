import { rm } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../support/cli.ts';
import { Operator } from '../../support/operator.ts';
import { SeededRandom } from '../../support/seededRandom.ts';

test('the playbooks recover a cluster that has lost both its etcd majority and its required repository', async () => {
  const repository = ['--repo', 'file:///REPO', '--repo-mode', 'required'];
  const sandbox = await CliSandbox.up('--servers', '3', '--metastore', 'etcd', ...repository);
  onTestFinished(() => sandbox.down());
  await sandbox.must(0, 'sandbox', 'load', '--entries', '10');
  await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1');
  await rm(`${sandbox.dir}.repo`, { recursive: true });
  const operator = new Operator(sandbox, new SeededRandom(1));
  Object.assign(operator.known, { majorityGone: true, repositoryGone: 'required' });

  await operator.follow(true);
  expect(operator.story.join('\n')).toMatch(/run metastore-majority-lost.*run repository-lost/s);
  await operator.mustBeHealthy();
  await operator.readBack();
});
