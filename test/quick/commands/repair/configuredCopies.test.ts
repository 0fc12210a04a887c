import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyRepair } from '../../../../src/commands/repair/native/apply.ts';
import { payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { operationsOn } from '../../../support/recovery.ts';
import { newJournal, planned, repair, replaceDisk } from '../../../support/repairs.ts';

/** The log has `a` on three servers, and `b` in an open segment that was created while s3 was down. */
async function failOver() {
  const cluster = await TestCluster.start({ servers: 3 });
  await cluster.client().append(payloads('a'));
  await cluster.client().reconfigure();
  cluster.server('s3').kill();
  await cluster.client().reconfigure();
  await cluster.client().append(payloads('b'));
  return { cluster, ops: operationsOn(cluster) };
}

async function listAdvice(ops): Promise<string[]> {
  const { findings } = await assess(ops);
  return findings.filter(({ code }) => code === 'REPLICATION_TOO_LOW').map(({ next }) => String(next));
}

async function countCopies(ops): Promise<number[]> {
  const [{ segments }] = (await assess(ops)).logs;
  return segments
    .filter(({ start, end }) => start !== end)
    .map(({ responders, laterCopies = [] }) => responders.length + laterCopies.length);
}

test('asks for no copy that no server could hold', async () => {
  const { ops } = await failOver();
  expect(await listAdvice(ops)).toEqual([]);
  expect((await planned(ops)).decision).toBe('nothing to do');
});

test.each([
  ['an open', false],
  ['an ended', true],
])('gives %s segment from a failover its configured copies', async (_, isEnded) => {
  const { cluster, ops } = await failOver();
  cluster.server('s3').restart();
  if (isEnded) await cluster.client().reconfigure();
  expect(await listAdvice(ops)).toEqual(['vlog-dr repair']);
  expect(await repair(ops)).toMatchObject({ added: 1, failed: [], left: [], again: false });
  expect(await countCopies(ops)).toEqual([3, 3, 3]);
  expect(await listAdvice(ops)).toEqual([]);
  await cluster.client().append(payloads('c'));
  expect(await texts(cluster.client())).toEqual(['a', 'b', 'c']);
});

test('restores the copy that an open segment has lost with a disk', async () => {
  const cluster = await TestCluster.start({ servers: 3, durability: { kind: 'majority' } });
  const ops = operationsOn(cluster);
  await cluster.client().append(payloads('a'));
  await replaceDisk(cluster, ops, 's3');
  expect(await listAdvice(ops)).toEqual(['vlog-dr repair']);
  expect(await repair(ops)).toMatchObject({ added: 1, failed: [], left: [], again: false });
  expect(await countCopies(ops)).toEqual([3, 3]);
});

test('does not move a log to a server that is being replaced', async () => {
  const { cluster, ops } = await failOver();
  cluster.server('s3').restart();
  expect((await planned(ops, 's3')).toEnd).toBeUndefined();
});

test('reports a log that cannot be reconfigured as a failed step', async () => {
  const { cluster, ops } = await failOver();
  cluster.server('s3').restart();
  const plan = await planned(ops);
  for (const id of ['s1', 's2']) cluster.server(id).kill();
  const { failed } = await applyRepair({ cluster: ops, plan, journal: newJournal(ops).journal });
  expect(failed.map(({ step }) => step)).toContain('log 1: reconfigure');
});
