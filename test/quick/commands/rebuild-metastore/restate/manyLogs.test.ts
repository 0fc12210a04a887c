import { expect, test } from 'vitest';
import { planRegisters, registersKind } from '../../../../../src/commands/rebuild-metastore/restate/plan.ts';
import { logId } from '../../../../../src/core/ids.ts';
import type { NodeControl } from '../../../../../src/engines/restate/cluster.ts';
import { observeRestate } from '../../../../../src/engines/restate/observe/observe.ts';
import { exists, standingCluster } from '../../../../support/restate/standingCluster.ts';

const stated = { nodes: [], plannedAt: 1_800_000_000 };
const consent = {
  acceptLoss: new Set<string>(),
  acceptUnproven: new Set<string>(),
  oldMetaStoreDestroyed: false,
};

test('a plan for 24 logs groups the unremarkable ones on one line, and details the one that loses records', async () => {
  const held = { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [exists(1n, 9n)] };
  const cluster = standingCluster({ held, tail: 10n, store: 'lost' });
  const parts = {
    name: 'lab',
    cluster,
    processControl: { controlledBy: 'operator', locations: [] } as unknown as NodeControl,
  };
  const observation = await observeRestate(parts, {
    useRepository: false,
    backups: [],
    dataDirs: [],
    stated,
  });
  const { plan } = planRegisters({ command: 'rebuild-metastore', observation, consent, stated });
  const [log] = plan.logs;
  if (log === undefined) throw new Error('The plan has no log.');
  const logs = Array.from({ length: 24 }, (_, id) => ({ ...log, logId: logId(String(id)) }));
  logs[8] = { ...log, logId: logId('8'), completed: 2 };
  logs[9] = { ...log, logId: logId('9'), loss: { lost: [], possiblyLost: [{ from: 8n, to: 9n }] } };
  logs[7] = { ...log, logId: logId('7'), loss: { ...log.loss, lost: [{ from: 5n, to: 6n }] } };
  const said = (isVerbose: boolean) =>
    registersKind.text({ ...plan, logs }, { isVerbose } as never).split('\n');
  const aboutLogs = said(false).filter((line) => /^(Logs? | {2}LOST)/.test(line));
  expect(aboutLogs).toEqual([
    'Logs 0–6 and 10–23: PROVEN; the last segment is active',
    expect.stringMatching(/^Log 8: PROVEN; .*found on the log-servers$/),
    expect.stringMatching(/^Log 9: PROVEN; .*may never have been acknowledged$/),
    'Log 7: PROVEN, 1 segment; the last one is active',
    expect.stringContaining('LOST'),
  ]);
  expect(said(true).filter((line) => line.startsWith('Log '))).toHaveLength(24);
  const needs = logs.map((one) => `--accept-loss ${one.logId}`);
  const refused = { ...plan, logs, needs, given: [], decision: 'refuse' as const, problems: [] };
  const text = registersKind.text(refused, { isVerbose: false } as never);
  expect(text).toContain('Requires: --accept-loss all\n');
});
