import { mkdir, rename, rm } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { describeApplication } from '../../../../src/core/restate/application/applicationText.ts';
import { place } from '../../../support/restate/placement.ts';
import { eventually, RestateSandbox } from '../../../support/restate.ts';

const [KEPT, ROLLED_BACK] = [0, 1];
const LOST = ['n2', 'n3'];
const ORDERS = ['a', 'b', 'c', 'd', 'e', 'f'];

/** Rolls some workflows back to before a call that is still waiting in the other partition. */
async function rollBackCallers() {
  const sandbox = await RestateSandbox.up('etcd', '--logs', '2', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const { cli, cluster, bank } = sandbox;
  const list = async (where: string) =>
    (await cluster.queryApplication(`SELECT id FROM sys_invocation_status WHERE ${where} ORDER BY id`)).map(
      ({ id }) => id,
    );
  await Promise.all([KEPT, ROLLED_BACK].map((partition) => place(sandbox, partition, ['n1', 'n2'])));
  const [{ service_key: account }] = await cluster.queryApplication(
    "SELECT service_key FROM state WHERE service_name = 'account' ORDER BY partition_key LIMIT 1",
  );
  // An account that calls itself holds its lock until that invocation is killed.
  const { invocationId: blocker } = await bank.ingress.require({
    path: `/account/${account}/pay/send`,
    body: [{ id: 'blocker', to: account, delivery: 'call' }],
  });
  for (const id of ORDERS) {
    const transfer = { id, from: account, to: 'shop', delivery: 'call' };
    await bank.ingress.require({ path: `/order/${id}/run/send`, body: { transfer, waitFor: 'promise' } });
  }
  const orders = "target LIKE 'order/_/run'";
  await expect.poll(() => list(`${orders} AND status = 'suspended'`)).toHaveLength(ORDERS.length);
  const callers = await list(`${orders} AND partition_key >= ${2n ** 63n}`);
  expect(callers).not.toEqual([]);
  await sandbox.applied();

  await place(sandbox, ROLLED_BACK, LOST);
  await sandbox.stop('n1');
  for (const id of ORDERS) await bank.ingress.retry({ path: `/order/${id}/approve`, idempotencyKey: id });
  const listCallees = () => list("invoked_by_target LIKE 'order/_/run' AND status <> 'completed'");
  await expect.poll(listCallees).toHaveLength(ORDERS.length);
  await cli.must(0, 'sandbox', 'start', 'n1');
  await sandbox.answers(3);
  await place(sandbox, KEPT, ['n1', 'n2']);
  await sandbox.applied();
  await cli.must(0, 'backup', '--data');
  await cli.must(0, 'sandbox', 'wipe', ...LOST);
  // The rebuild must not fill the holes from the archive.
  await rename(`${cli.dir}.repo`, `${cli.dir}.repo.away`);
  await mkdir(`${cli.dir}.repo`);

  const { needs } = await cli.json(3, 'rebuild-metastore', '--without-silent');
  const consents = needs.flatMap((flag) => flag.split(' '));
  const result = await cli.json(3, 'rebuild-metastore', '--without-silent', ...consents, '--apply', '--yes');
  await rm(`${cli.dir}.repo`, { recursive: true });
  await rename(`${cli.dir}.repo.away`, `${cli.dir}.repo`);
  return { sandbox, blocker, callers, listCallees, result };
}

test('the recovery lists the callers that have forgotten a call, and killing them saves their partition', async () => {
  const { sandbox, blocker, callers, listCallees, result } = await rollBackCallers();
  const advised = describeApplication(result)
    .join('\n')
    .match(/(?<=restate invocations kill )\S+/g);
  expect(advised?.sort()).toEqual(callers);
  await sandbox.bank.kill(advised);
  await sandbox.bank.kill([blocker]);
  await expect.poll(listCallees).toEqual([]);
  await sandbox.applied();
  expect(await sandbox.cluster.answers(ROLLED_BACK)).toEqual({ state: 'yes' });
  expect(await sandbox.said(/no corresponding command/)).toEqual([]);
});

// The advice to kill a caller is justified only while Restate behaves like this.
test('Restate stops a partition at the result of a forgotten call, and assess leads to a restore', async () => {
  const { sandbox, blocker, listCallees } = await rollBackCallers();
  const { cli } = sandbox;
  await sandbox.bank.kill([blocker]);
  await eventually(
    'repeated failures',
    async () => (await sandbox.said(/no corresponding command/)).length > 1,
  );
  expect(await sandbox.cluster.answers(ROLLED_BACK)).toMatchObject({ state: 'no' });

  // The operator recognises this cause by the words that the finding quotes from the node's log.
  const { findings, next } = await cli.json(3, 'assess');
  const { message } = findings.find(({ code }) => code === 'PARTITION_UNDER_REPLICATED');
  expect(await sandbox.said(new RegExp(/says "(.+?)"/.exec(message)[1]))).not.toEqual([]);
  expect(next.command).toBe('vlog-dr empty-nodes');

  const { stdout } = await cli.must(3, 'empty-nodes', '--set-aside', 'n1', '--apply', '--yes');
  await cli.must(0, 'sandbox', 'lose-metastore');
  const [restore] = /restore --to \S+ --nearest-proven/.exec(stdout);
  await cli.must(0, ...restore.split(' '), '--apply', '--yes');
  await sandbox.bank.kill([blocker]);
  await expect.poll(listCallees).toEqual([]);
  expect(await sandbox.cluster.answers(ROLLED_BACK)).toEqual({ state: 'yes' });
});
