import { expect, it } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { observeRetire } from '../../../src/commands/retire/apply.ts';
import { planRetire } from '../../../src/commands/retire/plan.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import type { ServerId } from '../../../src/core/ids.ts';
import { logId } from '../../../src/core/ids.ts';
import type { Chain } from '../../../src/core/native/chain.ts';
import { lastSegment } from '../../../src/core/native/chain.ts';
import { proveRegisters } from '../../../src/engines/native/registers/rebuild.ts';
import { CLUSTER_ID, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

it('a rebuild rewrites a damaged register, and leaves every log writable', async () => {
  const cluster = await TestCluster.empty();
  const logs = ['1', '2', '3'].map((id) => cluster.client({ logId: logId(id) }));
  for (const log of logs) {
    await log.create({ clusterId: CLUSTER_ID });
    await log.append(payloads('a'));
  }
  const holder = lastSegment((await cluster.metaStore.get(logId('1'))) as Chain).nodeset[0]
    ?.serverId as ServerId;
  cluster.metaStore.damage(logId('1'));
  const ops = operationsOn(cluster);
  const { findings } = await assess(ops);
  expect(findings[0]).toMatchObject({
    code: 'REGISTER_UNREADABLE',
    logId: '1',
    next: nextCommand('rebuild-metastore', '--from-loglets'),
  });

  // Without a readable register, there is no way to tell which parts of the log a server holds.
  const consent = { acceptLoss: new Set<never>(), destroyed: false };
  const retire = planRetire(await observeRetire(ops, holder, consent));
  expect(retire.problems.join()).toContain('log 1, whose register is missing or damaged');

  const into = cluster.metaStore;
  const plan = await planned(ops, { into });
  expect(plan.rejectedEvidence).toEqual([expect.stringContaining('the register of log 1: ')]);
  await proveRegisters(plan, into);
  const results = await applied(ops, plan, { into });
  expect(results.map(({ writable }) => writable)).toEqual([true, true, true]);
  expect((await assess(ops)).findings.filter(({ severity }) => severity !== 'info')).toEqual([]);
  expect(await texts(cluster.client({ logId: logId('1') }))).toEqual(['a']);
});
