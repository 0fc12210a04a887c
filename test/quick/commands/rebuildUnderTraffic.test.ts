import { expect, test, vi } from 'vitest';
import { applyRebuild } from '../../../src/commands/rebuild-metastore/native/apply.ts';
import { payloads, TestCluster, texts } from '../../support/cluster.ts';
import { memoryJournal } from '../../support/memoryJournal.ts';
import { operationsOn, planned } from '../../support/recovery.ts';

test('a rebuild resumes after a client has continued the chain that it wrote', async () => {
  const world = await TestCluster.start({ snapshots: 'required' });
  const [cluster, into] = [operationsOn(world), world.metaStore];
  await world.client().append(payloads('a'));
  (await world.sequencer()).kill();
  into.lose();
  const plan = await planned(cluster, { into });
  const run = { runId: world.random.ulid(), clock: world.clock };
  const first = memoryJournal(run);
  const write = into.compareAndSet.bind(into);
  vi.spyOn(into, 'compareAndSet').mockImplementationOnce(async (...args) => {
    await write(...args);
    throw new Error('killed');
  });
  const input = { cluster, plan, into, extra: {} };
  await expect(applyRebuild({ ...input, journal: first.journal })).rejects.toThrow('killed');
  await world.client().append(payloads('b'));
  const { journal } = memoryJournal({ ...run, earlier: first.records });
  expect(await applyRebuild({ ...input, journal })).toMatchObject([{ verdict: 'proven', writable: true }]);
  expect((await into.get(plan.logs[0].logId)).frozen).toBeUndefined();
  expect(await texts(world.client())).toEqual(['a', 'b']);
});
