import { expect, test } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { applyRepair } from '../../../src/commands/repair/native/apply.ts';
import { planRepair } from '../../../src/commands/repair/native/plan.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { deriveState } from '../../../src/core/findings/native/clusterState.ts';
import { identityOf } from '../../../src/core/native/chain.ts';
import { observeCluster } from '../../../src/engines/native/observe/clusterState.ts';
import { type ExportSummary, findHeld, heldLines } from '../../../src/engines/native/observe/heldEntries.ts';
import { LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { laterGeneration } from '../../support/contract/logServerWorld.ts';
import { followAdvice, openFindings } from '../../support/followAdvice.ts';
import { memoryJournal } from '../../support/memoryJournal.ts';
import { operationsOn } from '../../support/recovery.ts';

/**
 * `a b c` were acknowledged, and an operator accepted the loss of everything after `a`. The servers that hold
 * those entries are back.
 */
async function returned(): Promise<TestCluster> {
  const cluster = await TestCluster.start();
  await cluster.client().append(payloads('a', 'b', 'c'));
  await cluster.acceptLoss(1n);
  return cluster;
}

test('a log ends at the accepted loss, even if servers return with later entries', async () => {
  const cluster = await returned();
  expect(await texts(cluster.client())).toEqual(['a']);
  expect(await cluster.client().checkTail()).toEqual({ kind: 'lowerBound', tail: 1n });
});

test('an append after an accepted loss goes into a new loglet, even if the old sequencer is alive', async () => {
  const cluster = await returned();
  expect(await cluster.client().append(payloads('d'))).toMatchObject({ positions: [1n] });
  await cluster.client().reconfigure();
  expect(await texts(cluster.client())).toEqual(['a', 'd']);
});

test('entries accepted as lost are not served once the log has continued, even to a client with an old chain', async () => {
  const cluster = await TestCluster.start();
  await cluster.client().append(payloads('a', 'b', 'c'));
  const late = cluster.client();
  await late.chain();
  await cluster.acceptLoss(1n);
  await cluster.client().append(payloads('d'));
  expect(await texts(late)).toEqual(['a', 'd']);
  expect(cluster.warnings).toEqual([]);
});

test.each([1n, 0n])(
  '`repair` closes the loglet at %s on a server that missed the accepted loss, even though the server holds more entries',
  async (from) => {
    const cluster = await TestCluster.start();
    await cluster.client().append(payloads('a', 'b', 'c'));
    await cluster.client().append(payloads('told what was acknowledged'));
    const [sleeper] = await cluster.members();
    sleeper?.kill();
    await cluster.acceptLoss(from);
    await cluster.client().append(payloads('d'));
    sleeper?.restart();
    const ops = operationsOn(cluster);
    expect((await assess(ops)).next).toMatchObject({
      command: nextCommand('repair'),
      because: 'GIVEN_UP_SERVED',
    });
    const plan = planRepair({
      cluster: { id: ops.clusterId, name: ops.name },
      observed: await observeCluster(ops),
    });
    const { journal } = memoryJournal({ runId: ops.random.ulid(), clock: ops.clock });
    expect(await applyRepair({ cluster: ops, plan, journal })).toMatchObject({ failed: [] });
    const [record] = [...(sleeper?.disk.loglets.values() ?? [])];
    expect(record).toMatchObject({ close: { end: from }, knownCommitted: from });
    const { next, findings } = await assess(ops);
    expect(next).toBeNull();
    // The server came back with the entries that were accepted as lost, so they can still be exported.
    const loglet = record?.logletId;
    expect(findings.find(({ code }) => code === 'LOSS_RECORDED')?.message).toContain(
      `${sleeper?.serverId}, s2 and s3 returned with entries ${from} to 4. ` +
        `\`vlog-dr log export 1 --loglet ${loglet} `,
    );
    const { held, readers } = await findHeld(ops, { logId: LOG, logletId: loglet as never, stopped: [] });
    const written: ExportSummary = { entries: 0, missing: [] };
    for await (const line of heldLines(readers, [held], written)) expect(line).toContain('"perhaps"');
    expect(written).toEqual({ entries: 4 - Number(from), missing: [] });
  },
);

test('a trim point from before a recovery does not remove entries that were appended after it', async () => {
  const cluster = await TestCluster.start();
  await cluster.client().append(payloads('a', 'b', 'c', 'd', 'e'));
  const before = await cluster.client().chain();
  for (const server of cluster.servers.values()) await server.trim(before.generation, LOG, 5n);
  // A recovery that reached none of the servers continues the log at position 1. Then the servers come back.
  const recovered = { ...before, generation: laterGeneration(2), version: 1_001, generationStart: 1_001 };
  await cluster.metaStore.compareAndSet(LOG, identityOf(before), recovered);
  await cluster.acceptLoss(1n);
  for (const text of ['x', 'y', 'z']) await cluster.client().append(payloads(text));
  await cluster.client().reconfigure();
  await cluster.client().trim(2n);
  expect(await texts(cluster.client())).toEqual(['y', 'z']);
  // The new trim point can be rebuilt from the loglets alone, so `x` counts as trimmed, not lost.
  cluster.metaStore.lose();
  expect(deriveState(await observeCluster(operationsOn(cluster))).logs[0]?.rebuilt.trimPoint).toBe(2n);
});

/**
 * A server misses an accepted loss of `b c d` and the trim that deletes every record of it, and then returns.
 */
async function returnedAfterTrim(trimPoint: bigint) {
  const cluster = await TestCluster.start();
  await cluster.client().append(payloads('a', 'b', 'c'));
  await cluster.client().append(payloads('d'));
  const [{ logletId }] = (await cluster.client().chain()).segments;
  const [sleeper] = await cluster.members();
  sleeper.kill();
  await cluster.acceptLoss(1n);
  await cluster.client().append(payloads('w', 'x', 'y', 'z'));
  await cluster.client().trim(trimPoint);
  sleeper.restart();
  return { cluster, logletId, ops: operationsOn(cluster) };
}

test('given-up entries of a trimmed segment are reported until they are dismissed, and can be exported', async () => {
  const { cluster, ops, logletId } = await returnedAfterTrim(2n);
  expect(await openFindings(ops)).toEqual(['POSITIONS_REUSED']);
  const { held, readers } = await findHeld(ops, { logId: LOG, logletId, stopped: [] });
  const written: ExportSummary = { entries: 0, missing: [] };
  for await (const line of heldLines(readers, [held], written)) expect(line).toContain(logletId);
  expect([held.from, written]).toEqual([1n, { entries: 3, missing: [] }]);
  expect(await followAdvice(ops)).toEqual(['log export', 'log dismiss']);
  expect(await openFindings(ops)).toEqual([]);
  expect(await texts(cluster.client())).toEqual(['x', 'y', 'z']);
});

test.each([2n, 4n])(
  'a rebuild is unproven if a trim to %s may have deleted the record of a loss',
  async (to) => {
    const { cluster, ops } = await returnedAfterTrim(to);
    cluster.metaStore.lose();
    expect(deriveState(await observeCluster(ops)).logs[0].rebuilt.problems).toMatchObject([
      { kind: 'committed beyond the tail', weighs: 'unproven' },
    ]);
  },
);
