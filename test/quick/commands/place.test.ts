import { expect, it } from 'vitest';
import { placeText } from '../../../src/commands/place/text.ts';
import { clusterId, logId, serverId } from '../../../src/core/ids.ts';
import { assessPlacement, type PlaceReport } from '../../../src/core/placement/members.ts';
import { readChains } from '../../../src/engines/native/observe/observePlacement.ts';
import { TestCluster } from '../../support/cluster.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { operationsOn } from '../../support/recovery.ts';

const fatal = { losses: [{ level: 'server', names: ['s1', 's2'] }], complete: true } as const;
const losses = [{ level: 'zone', names: ['eu/a'] }] as const;

/**
 * Builds a report in which each log is on one of three nodesets, and a tolerated failure would destroy any of
 * them.
 */
function report(count: number): PlaceReport {
  const logs = Array.from({ length: count }, (_, index) => ({
    logId: logId(String(index + 1)),
    chainFrom: 'register' as const,
    segmentsAtRisk: [],
    logletId: null,
    durability: 'all',
    sequencer: null,
    outcome: null,
    nodeset: [{ serverId: serverId(`s${(index % 3) + 1}`), location: 'eu/a' }],
    fatalForData: fatal,
    fatalForAppends: fatal,
  }));
  return {
    cluster: { id: clusterId('c'), name: 'prod' },
    asked: [],
    tolerate: { region: 0, zone: 1, server: 0 },
    newLoglet: null,
    problems: [],
    metaStore: { kind: 'etcd', members: [], fatal, quorum: null },
    logs,
    notSurvived: logs.map((log) => ({
      of: `log ${log.logId}`,
      logId: log.logId,
      what: 'data',
      losses,
      tolerated: true,
    })),
    verdict: 'attention',
  };
}

it('groups logs that have the same placement or risk in the report', () => {
  expect(placeText(report(1))).toContain('\nLog 1: all on s1 in eu/a\n  acknowledged entries may be lost');
  const text = placeText(report(999));
  expect(text).toContain('333 logs (1, 4, 7, 10, 13, 16, 19, 22, …): all on s1 in eu/a\n');
  expect(text).toContain('NOT SURVIVED Logs 1–999: acknowledged entries may be lost with the loss of');
  expect(text.split('\n').length).toBeLessThan(20);
  expect(placeText(report(999), true).split('\n').length).toBeGreaterThan(999);
});

it('distinguishes a MetaStore that lost its registers from a cluster without logs', async () => {
  const cluster = await TestCluster.start({ snapshots: 'best-effort' });
  const lost = operationsOn(cluster, { metaStore: new MemoryMetaStore() });
  expect(await readChains(lost)).toMatchObject({
    chains: [{ from: 'snapshot' }],
    problems: [expect.stringContaining('it holds no logs, although the servers have been given loglets')],
  });
  expect(await readChains(operationsOn(await TestCluster.empty()))).toEqual({ chains: [], problems: [] });
});

it('assumes that a member without a location may be in any failed zone', () => {
  const members = [{ id: 'm1', location: 'eu/a' }, { id: 'm2', location: 'eu/b' }, { id: 'm3' }];
  const { fatal } = assessPlacement(members.map((member) => ({ ...member, exists: true })));
  const zones = fatal.losses.filter(({ level }) => level === 'zone');
  expect(zones.map(({ names }) => names)).toEqual([['eu/a'], ['eu/b']]);
});
