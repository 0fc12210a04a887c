import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyRepair } from '../../../../src/commands/repair/native/apply.ts';
import { planRepair } from '../../../../src/commands/repair/native/plan.ts';
import { nextCommand } from '../../../../src/core/commandLine.ts';
import { serverId } from '../../../../src/core/ids.ts';
import { lastSegment } from '../../../../src/core/native/chain.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { observeCluster } from '../../../../src/engines/native/observe/clusterState.ts';
import { payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { memoryJournal } from '../../../support/memoryJournal.ts';
import { operationsOn } from '../../../support/recovery.ts';

async function repair(ops: Cluster) {
  const plan = planRepair({
    cluster: { id: ops.clusterId, name: ops.name },
    observed: await observeCluster(ops),
  });
  const { journal } = memoryJournal({ runId: ops.random.ulid(), clock: ops.clock });
  return { plan, result: await applyRepair({ cluster: ops, plan, journal }) };
}

test('restores a damaged descriptor from another replica', async () => {
  const cluster = await TestCluster.start({ servers: 3 });
  const client = cluster.client();
  await client.append(payloads('a', 'b'));
  const { logletId } = lastSegment(await client.chain());
  await client.reconfigure();
  const { disk } = cluster.server('s2');
  const before = { descriptor: disk.descriptors.get(logletId), record: disk.loglets.get(logletId) };
  disk.descriptors.delete(logletId);
  const ops = operationsOn(cluster);

  const sick = await assess(ops);
  expect(sick.findings.map(({ code }) => code)).toContain('RECORDS_DAMAGED');
  expect(sick.next?.command).toEqual(nextCommand('repair'));
  const { plan, result } = await repair(ops);
  // No entries are copied for a replica that lacks only its descriptor.
  expect(plan).toMatchObject({ logs: [], descriptors: [{ server: 's2', logletId, sources: ['s1', 's3'] }] });
  expect(result).toMatchObject({ failed: [], again: false });
  expect(disk.descriptors.get(logletId)).toEqual(before.descriptor);
  expect(disk.loglets.get(logletId)).toEqual(before.record);
  expect(await assess(ops)).toMatchObject({ next: null });
  expect(await texts(cluster.client())).toEqual(['a', 'b']);
});

test('repairs a descriptor of the last loglet even when the register is lost, and then recommends a rebuild', async () => {
  const cluster = await TestCluster.start({ servers: 3 });
  const client = cluster.client();
  await client.append(payloads('a'));
  const { logletId } = lastSegment(await client.chain());
  cluster.server('s1').disk.descriptors.delete(logletId);
  const ops = operationsOn(cluster, { metaStore: new MemoryMetaStore() });
  expect((await assess(ops)).next?.command).toEqual(nextCommand('repair'));
  expect((await repair(ops)).result.failed).toEqual([]);
  expect((await assess(ops)).next?.command).toEqual(nextCommand('rebuild-metastore', '--from-loglets'));
});

test('seals a replica with a damaged descriptor together with the others', async () => {
  const cluster = await TestCluster.start({ servers: 3 });
  const client = cluster.client();
  await client.append(payloads('a'));
  const { logletId } = lastSegment(await client.chain());
  const { disk } = cluster.server('s3');
  disk.descriptors.delete(logletId);
  await client.reconfigure();
  expect(disk.loglets.get(logletId)).toMatchObject({ sealed: true, tailAtSeal: 1n });
});

test('recommends no command when no server has the descriptor', async () => {
  const cluster = await TestCluster.start({ servers: 3 });
  const client = cluster.client();
  await client.append(payloads('a'));
  const { logletId } = lastSegment(await client.chain());
  for (const id of ['s1', 's2', 's3']) cluster.server(serverId(id)).disk.descriptors.delete(logletId);
  const { findings } = await assess(operationsOn(cluster));
  expect(findings.filter(({ code }) => code === 'RECORDS_DAMAGED').map(({ next }) => next)).toEqual([
    null,
    null,
    null,
  ]);
});
