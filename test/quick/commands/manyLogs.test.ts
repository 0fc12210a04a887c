import { expect, it, vi } from 'vitest';
import type { Output } from '../../../src/cli/app.ts';
import { assess } from '../../../src/commands/assess/native.ts';
import { rebuildText, restoredText } from '../../../src/commands/rebuild-metastore/native/text.ts';
import { matchesRequest } from '../../../src/commands/reconfigure/draft.ts';
import { planReconfigure, reconfigureKind } from '../../../src/commands/reconfigure/plan.ts';
import { applySeveral, planEach, selectLogs } from '../../../src/commands/shared/severalLogs.ts';
import {
  planSeveral,
  severalDoneText,
  severalLogsText,
} from '../../../src/commands/shared/severalLogsPlan.ts';
import type { LogId } from '../../../src/core/ids.ts';
import { logId, serverId } from '../../../src/core/ids.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { observeReconfigure } from '../../../src/engines/native/reconfigure/observe.ts';
import { proveRegisters } from '../../../src/engines/native/registers/rebuild.ts';
import { printedAssessment } from '../../support/assessment.ts';
import { MemoryChainCache } from '../../support/chainCache.ts';
import { CLUSTER_ID, payloads, TestCluster } from '../../support/cluster.ts';
import { memoryJournal } from '../../support/memoryJournal.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

/** The length of the output does not depend on the number of logs, so 60 logs test as much as 1000 would. */
const LOGS = 60;
/** Two screens of 80 × 50. */
const TWO_SCREENS = 100;

async function clusterOf(logs: number) {
  const cluster = await TestCluster.empty();
  for (let log = 1; log <= logs; log += 1)
    await cluster.client({ logId: logId(String(log)) }).create({ clusterId: CLUSTER_ID });
  return { cluster, ops: operationsOn(cluster) };
}

const linesIn = (text: string) => text.split('\n').length;

it('summarizes the findings, plan and result for a dead server, and reconfigures all affected logs in one run', async () => {
  const { cluster, ops } = await clusterOf(LOGS);
  cluster.server('s1').kill();
  const assessment = await assess(ops);
  expect(printedAssessment(assessment)).toMatchInlineSnapshot(`
    "test: CRITICAL. 30 logs (1, 3, 5, 7, 9, 11, 13, 15, …) take no appends; the
    other 30 do. Everything can be read.
      CRITICAL LOG_NOT_WRITABLE: 30 logs (1, 3, 5, 7, 9, 11, 13, 15, …) take no
               appends: without s1, too few servers are left for their last loglets.
      WARN     SERVER_UNREACHABLE: s1 does not answer (s1 inventory: the server is
               down). It has copies of 30 segments; it serves the last loglet of 30
               logs (1, 3, 5, 7, 9, 11, 13, 15, …).

    MetaStore   OK    memory, generation 1
    LogServers  WARN  unreachable: s1
                OK    s2, s3, s4, s5
    Backup      none
    Total loss  INFO  would cost every entry (0 now): none is backed up
    Logs        WARN  If the MetaStore were lost now: the reachable servers do not
                      prove the chains of 30 logs (1, 3, 5, 7, 9, 11, 13, 15, …).

      INFO     BACKUP_MISSING: No repository is configured: if the MetaStore is
               lost, the chains must be proven from the loglets alone.

    One log in full: \`vlog-dr assess --log 1\`
    Next: \`vlog-dr reconfigure --all\` (playbook logservers-lost)"
  `);
  expect(assessment.findings.filter(({ code }) => code === 'LOG_NOT_WRITABLE')).toHaveLength(LOGS / 2);

  const logs = (await selectLogs(ops, 'reconfigure')).logs;
  const plan = await planFor(ops, logs);
  expect(severalLogsText(plan, reconfigureKind, { isVerbose: false } as Output)).toMatchInlineSnapshot(`
    "Plan 63ff619af0e8 for test: reconfigure 30 logs (1, 3, 5, 7, 9, 11, 13, 15, …)
    30 logs (1, 3, 5, 7, 9, 11, 13, 15, …): a new last loglet on s3,s4,s5 (all).

    What will be done:
      1. 30 logs (1, 3, 5, 7, 9, 11, 13, 15, …): check the plan; seal the last loglet, and continue in a new one"
  `);
  const { journal } = memoryJournal({ runId: 'run', clock: cluster.clock });
  const results = await applySeveral(reconfigureKind, { cluster: ops, plan, journal });
  expect(severalDoneText(plan, results)).toMatchInlineSnapshot(
    `"Done: 30 logs (1, 3, 5, 7, 9, 11, 13, 15, …) reconfigured."`,
  );
  expect(journal.report().map(({ step }) => step)).toContain(`log ${LOGS - 1}: reconfigure`);
  expect((await assess(ops)).logs.every((log) => log.writable)).toBe(true);
  expect((await selectLogs(ops, 'reconfigure')).logs).toEqual([]);
  expect(
    (await selectLogs(ops, 'reconfigure', (last) => matchesRequest(last, { exclude: [serverId('s3')] })))
      .logs,
  ).toHaveLength(LOGS);
});

it('a rebuild proves the MetaStore writable only once, and caches each chain only once', async () => {
  const { cluster, ops } = await clusterOf(LOGS);
  cluster.metaStore.lose();
  const prove = vi.spyOn(cluster.metaStore, 'proveWritable');
  const chainCache = new MemoryChainCache();
  const save = vi.spyOn(chainCache, 'save');
  const plan = await planned(ops, { into: cluster.metaStore, reconfigure: true });
  await proveRegisters(plan, cluster.metaStore);
  expect(prove).toHaveBeenCalledTimes(1);
  await applied({ ...ops, chainCache }, plan, { into: cluster.metaStore });
  expect(save).toHaveBeenCalledTimes(LOGS);
  for (const id of await cluster.metaStore.list())
    expect(await chainCache.load(id)).toEqual(await cluster.metaStore.get(id));
});

it('fits the assessment and the rebuild plan for a lost MetaStore on two screens each', async () => {
  const { cluster, ops } = await clusterOf(LOGS);
  cluster.metaStore.lose();
  expect(linesIn(printedAssessment(await assess(ops)))).toBeLessThan(TWO_SCREENS);
  const plan = await planned(ops, { into: cluster.metaStore });
  expect(plan.actions.length).toBeGreaterThan(3 * LOGS);
  expect(linesIn(rebuildText(plan))).toBeLessThan(TWO_SCREENS);
  expect(rebuildText(plan)).toContain(`Logs 1–${LOGS}: PROVEN`);
  const results = await applied(ops, plan, { into: cluster.metaStore });
  expect(restoredText(plan, results)).toContain(`Logs 1–${LOGS}: accepts appends`);
});

it('fails only the log that another client reconfigured after planning', async () => {
  const { cluster, ops } = await clusterOf(3);
  const plan = await planFor(ops, [logId('1'), logId('2'), logId('3')]);
  await cluster.client({ logId: logId('2') }).reconfigure();
  const { journal } = memoryJournal({ runId: 'run', clock: cluster.clock });
  const results = await applySeveral(reconfigureKind, { cluster: ops, plan, journal });
  expect(results.map(({ outcome, code }) => code ?? outcome)).toEqual(['done', 'E_PLAN_OUT_OF_DATE', 'done']);
});

it('`reconfigure --all` selects the logs that `assess` reports when sequencers find their loglets sealed', async () => {
  const rule = { durability: { kind: 'all' as const }, minNodesetSize: 3, minZones: 0 };
  const cluster = await TestCluster.empty({ servers: 3, nextRules: [rule] });
  const ops = operationsOn(cluster);
  const logs = ['1', '2', '3', '4', '5', '6'].map((id) => cluster.client({ logId: logId(id) }));
  for (const log of logs) await log.create({ clusterId: CLUSTER_ID });
  cluster.server('s3').kill();
  // Each append fails, and the client seals the loglet only on its sequencer.
  await Promise.all(logs.map((log) => log.append(payloads('a')).catch(() => undefined)));
  cluster.server('s3').restart();
  const { next, findings } = await assess(ops);
  expect(next?.command.toString()).toBe('vlog-dr reconfigure --all');
  const named = findings.filter(({ next }) => next?.verb === 'reconfigure').map(({ logId }) => logId);
  expect((await selectLogs(ops, 'reconfigure')).logs).toEqual([...new Set(named)].sort());
});

it('skips a log that cannot be planned, and plans the others', async () => {
  const { cluster, ops } = await clusterOf(3);
  const ids = await cluster.metaStore.list();
  const chains = await Promise.all(ids.map((id) => cluster.metaStore.get(id)));
  await cluster.client({ logId: logId('2') }).reconfigure();
  // Restore an old copy of the MetaStore, in which log 2 lacks a segment.
  cluster.metaStore.lose();
  for (const chain of chains)
    if (chain !== undefined) await cluster.metaStore.compareAndSet(chain.logId, undefined, chain);
  const planned = await planEach(ids, (log) => partFor(ops, log));
  const plan = planSeveral({ cluster: clusterOfPlan(ops), command: 'reconfigure', ...planned });
  expect(plan.decision).toBe('apply');
  expect(plan.logs.map((part) => part.logId)).toEqual(['1', '3']);
  expect(severalLogsText(plan, reconfigureKind, { isVerbose: false } as Output)).toContain(
    'Log 2: NOT CHANGED.',
  );
  // If no log can be planned, the error is thrown as it is for a single log.
  const alone = planEach([logId('2')], (log) => partFor(ops, log));
  await expect(alone).rejects.toMatchObject({ code: 'E_STALE_REGISTER' });
});

async function planFor(ops: Cluster, logs: readonly LogId[]) {
  const parts = await Promise.all(logs.map((log) => partFor(ops, log)));
  return planSeveral({ cluster: clusterOfPlan(ops), command: 'reconfigure', logs: parts });
}

async function partFor(ops: Cluster, log: LogId) {
  const state = await observeReconfigure(ops, log, {});
  return planReconfigure({ cluster: clusterOfPlan(ops), state, wish: {} });
}

function clusterOfPlan({ clusterId: id, name }: Cluster) {
  return { id, name };
}
