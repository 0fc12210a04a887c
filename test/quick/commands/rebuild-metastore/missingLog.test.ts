import { describe, expect, it } from 'vitest';
import { applyAdmit, observeAdmit } from '../../../../src/commands/admit/apply.ts';
import { planAdmit } from '../../../../src/commands/admit/plan.ts';
import { exitOfRebuild } from '../../../../src/commands/rebuild-metastore/native/refusals.ts';
import { rebuildText, restoredText } from '../../../../src/commands/rebuild-metastore/native/text.ts';
import { applyReconfigure } from '../../../../src/commands/reconfigure/apply.ts';
import { planReconfigure } from '../../../../src/commands/reconfigure/plan.ts';
import { EXIT } from '../../../../src/core/errorCatalogue.ts';
import { logId, serverId } from '../../../../src/core/ids.ts';
import { observeReconfigure } from '../../../../src/engines/native/reconfigure/observe.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { memoryJournal } from '../../../support/memoryJournal.ts';
import { applied, operationsOn, planned } from '../../../support/recovery.ts';

const OTHER = logId('4');
const FIRST_HALF = ['s1', 's2', 's3'].map(serverId);
const SECOND_HALF = ['s4', 's5', 's6'].map(serverId);

/** Log 1 is on s1 to s3, and log 4 is on s4 to s6. */
async function twoLogs(): Promise<TestCluster> {
  const nextRules = [{ durability: { kind: 'all' }, minNodesetSize: 3, minZones: 0 }] as const;
  const cluster = await TestCluster.empty({ servers: 6, nextRules });
  for (const [id, servers] of [
    [LOG, FIRST_HALF],
    [OTHER, SECOND_HALF],
  ] as const) {
    const client = cluster.client({ logId: id });
    await client.create({ clusterId: CLUSTER_ID, servers });
    await client.append(payloads('entry'));
  }
  return cluster;
}

function replaceDisks(cluster: TestCluster, servers: readonly string[]): void {
  for (const id of servers) {
    cluster.server(id).wipe();
    cluster.server(id).restart();
  }
}

/** Earlier releases did not record their logs. */
function forgetRecords(cluster: TestCluster): void {
  for (const { disk } of cluster.servers.values()) disk.trims.clear();
}

const recorders = (cluster: TestCluster, id = OTHER) =>
  [...cluster.servers.values()].filter(({ disk }) => disk.trims.has(id)).map((one) => one.serverId);
const journalOf = ({ random, clock }: TestCluster) => memoryJournal({ runId: random.ulid(), clock }).journal;

describe('a log whose servers and register are all lost', () => {
  it('is named in the plan and in its result, and does not delay the other logs', async () => {
    const cluster = await twoLogs();
    replaceDisks(cluster, SECOND_HALF);
    const [ops, into] = [operationsOn(cluster), new MemoryMetaStore()];
    const plan = await planned(ops, { into });
    expect(plan).toMatchObject({
      logs: [{ logId: LOG, verdict: 'proven', decision: 'install' }],
      missingLogs: [{ logId: OTHER, recordedBy: FIRST_HALF }],
    });
    expect(rebuildText(plan)).toContain('Log 4: MISSING. Its name is recorded on s1, s2, s3,');
    expect(exitOfRebuild(plan)).toBe(EXIT.attention);
    expect(restoredText(plan, await applied(ops, plan, { into }))).toMatch(
      /except for log 4.*MISSING, and not rebuilt/s,
    );
  });

  it('is rebuilt when its servers return', async () => {
    const cluster = await twoLogs();
    for (const id of SECOND_HALF) cluster.server(id).kill();
    const [ops, into] = [operationsOn(cluster), new MemoryMetaStore()];
    const first = await planned(ops, { into });
    expect(rebuildText(first)).toContain('Bring back s4, s5, s6, and plan again.');
    await applied(ops, first, { into });
    for (const id of SECOND_HALF) cluster.server(id).restart();
    await applied(ops, await planned(ops, { into }), { into });
    expect(await texts(cluster.client({ logId: OTHER, metaStore: into }))).toEqual(['entry']);
  });

  it('is created again only if the operator accepts its loss', async () => {
    const cluster = await twoLogs();
    replaceDisks(cluster, SECOND_HALF);
    const client = cluster.client({ logId: OTHER, metaStore: new MemoryMetaStore() });
    await expect(client.chain()).rejects.toMatchObject({ code: 'E_METASTORE_LOST' });
    await expect(client.create({ clusterId: CLUSTER_ID })).rejects.toMatchObject({
      code: 'E_METASTORE_LOST',
      hint: expect.stringContaining('vlog-dr log create 4 --accept-loss 4'),
    });
    await client.create({ clusterId: CLUSTER_ID, isLossAccepted: true });
    await client.append(payloads('new'));
    expect(await texts(client)).toEqual(['new']);
  });

  it.each([
    ['holds its entries', () => {}, 'E_METASTORE_LOST'],
    ['is unreachable', (cluster: TestCluster) => cluster.server('s6').kill(), 'E_UNREACHABLE'],
  ])('is not created again, even with consent, while one of its servers %s', async (_, strike, code) => {
    const cluster = await twoLogs();
    replaceDisks(cluster, ['s4', 's5']);
    strike(cluster);
    const client = cluster.client({ logId: OTHER, metaStore: new MemoryMetaStore() });
    await expect(client.create({ clusterId: CLUSTER_ID, isLossAccepted: true })).rejects.toMatchObject({
      code,
    });
  });

  it('is still warned of if no store has recorded it', async () => {
    const cluster = await twoLogs();
    forgetRecords(cluster);
    replaceDisks(cluster, SECOND_HALF);
    const plan = await planned(operationsOn(cluster));
    expect(plan).toMatchObject({ logs: [{ logId: LOG }], unlistedLogsMayBeOn: SECOND_HALF });
    expect(rebuildText(plan)).toMatch(/whole log may be missing .* any earlier disk of s4, s5 and s6/);
  });

  it('does not leave a plan that calls every register correct if it was the only log', async () => {
    const cluster = await TestCluster.start();
    forgetRecords(cluster);
    for (const server of await cluster.members()) server.kill();
    const plan = await planned(operationsOn(cluster));
    expect(rebuildText(plan)).toMatch(/There is no register to write.\n.*A whole log may be missing/);
    expect(exitOfRebuild(plan)).toBe(EXIT.attention);
  });
});

describe('the record of a log', () => {
  it('reaches a new disk when it is admitted, even if the log is missing', async () => {
    const cluster = await twoLogs();
    replaceDisks(cluster, SECOND_HALF);
    const ops = operationsOn(cluster, { metaStore: new MemoryMetaStore() });
    const plan = planAdmit(await observeAdmit(ops, serverId('s4')));
    await applyAdmit({ cluster: ops, plan, journal: journalOf(cluster) });
    expect([...cluster.server('s4').disk.trims.keys()].sort()).toEqual([LOG, OTHER]);
  });

  it('is written for a log of an earlier release by `reconfigure`', async () => {
    const cluster = await twoLogs();
    forgetRecords(cluster);
    const ops = operationsOn(cluster);
    const state = await observeReconfigure(ops, OTHER, {});
    const plan = planReconfigure({ cluster: { id: CLUSTER_ID, name: 'test' }, state, wish: {} });
    await applyReconfigure({ cluster: ops, plan, journal: journalOf(cluster) });
    expect(recorders(cluster)).toEqual([...FIRST_HALF, ...SECOND_HALF]);
  });

  it('is written for a log of an earlier release by a failover', async () => {
    const cluster = await twoLogs();
    forgetRecords(cluster);
    cluster.server('s6').kill();
    await cluster.client({ logId: OTHER }).reconfigure();
    expect(recorders(cluster)).toEqual([...FIRST_HALF, 's4', 's5']);
  });
});

it.each([
  ['one server is down', (cluster: TestCluster) => cluster.server('s1').kill()],
  ['one disk is new', (cluster: TestCluster) => replaceDisks(cluster, ['s1'])],
])('a lost MetaStore is proven without consent if %s', async (_, strike) => {
  const cluster = await twoLogs();
  strike(cluster);
  const plan = await planned(operationsOn(cluster));
  expect(plan.logs).toMatchObject([LOG, OTHER].map(() => ({ verdict: 'proven', needs: [] })));
  expect(exitOfRebuild(plan)).toBe(EXIT.done);
});
