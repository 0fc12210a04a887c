import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { rebuildKind } from '../../../../src/commands/rebuild-metastore/native/plan.ts';
import { observeAndPlan, restoreKind } from '../../../../src/commands/restore/native/log/plan.ts';
import { observePast } from '../../../../src/commands/restore/native/past/observe.ts';
import { crc32c } from '../../../../src/core/codec/common.ts';
import { logId } from '../../../../src/core/ids.ts';
import { Archiver } from '../../../../src/engines/native/archive/archiver.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { admit } from '../../../simulation/backups/commands.ts';
import { LOG, payloads } from '../../../support/cluster.ts';
import { applied, planned } from '../../../support/recovery.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

/** The second segment has `cd`. Every snapshot that knows it is deleted, and then the whole cluster is lost. */
async function loseNewestSnapshots(...first: string[]): Promise<RestoredSite> {
  const site = await RestoredSite.start();
  const { repository } = site.world;
  const listSnapshots = async () =>
    (await toArray(repository.list(''))).filter((key) => key.includes('/logs/'));
  await site.archive(...first);
  const kept = await listSnapshots();
  await site.log().reconfigure({});
  await site.archive('c', 'd');
  for (const key of await listSnapshots()) if (!kept.includes(key)) await repository.delete(key);
  site.lose();
  for (const id of site.world.servers.keys()) await admit(site.open().cluster, id);
  return site;
}

async function rebuild(site: RestoredSite): Promise<void> {
  const { cluster } = site.open();
  const all = new Set([LOG]);
  const consent = { acceptLoss: all, acceptUnproven: all, oldMetaStoreDestroyed: true };
  const request = { into: cluster.metaStore, consent };
  await applied(cluster, await planned(cluster, request), request);
}

test('a rebuild whose chain lacks backed-up entries leads to the restore that has them', async () => {
  const site = await loseNewestSnapshots('a', 'b');
  const plan = await planned(site.open().cluster);
  expect(plan.logs[0]).toMatchObject({ restorableTo: 2n, outsideChainTo: 4n });
  expect(String(rebuildKind.wayWithoutLoss(plan, {}))).toBe('vlog-dr restore --to latest');
  expect(await site.restore()).toBe('abcd');
});

test('a rebuild does not advise a whole restore while a server is unreachable', async () => {
  const site = await loseNewestSnapshots('a', 'b');
  const render = async () => rebuildKind.text(await planned(site.open().cluster), {});
  expect(await render()).toContain('restore --to latest');
  site.world.server('s3').kill();
  expect(await render()).toContain('in a loglet that this chain lacks');
  expect(await render()).not.toContain('restore --to latest');
});

test.each([[['a', 'b']], [[]]])(
  'the restore of one log leads to the entries that its chain lacks, after %j',
  async (first) => {
    const site = await loseNewestSnapshots(...first);
    await rebuild(site);
    const { cluster, archive } = site.open();
    expect(await site.advice()).toBe(`vlog-dr restore ${LOG}`);
    // A later moment follows the rebuilt chain, so it lacks those entries.
    await new Archiver(site.open()).runRound({ isLast: true });
    const plan = await observeAndPlan({ cluster, archive }, LOG, new Set());
    expect(restoreKind.text(plan, {})).not.toMatch(/not backed up|LOST|holds none|verify --apply/);
    const [, , wanted, , as] = restoreKind.wayWithoutLoss(plan, {}).args;
    const { source } = await observePast(cluster, { source: LOG, logId: logId(as), wanted });
    expect(source).toMatchObject({ from: 0n, end: BigInt(first.length + 2) });
    expect(source.unreadable).toBeUndefined();
  },
);

test('the restore of one log promises only the positions that the advised moment has', async () => {
  const site = await loseNewestSnapshots('a', 'b');
  const { cluster, archive } = site.open();
  // A later backup has stored another entry of that loglet, but no moment.
  const { logletId } = (await archive.loglets()).find(({ to }) => to === 4n);
  const [payload] = payloads('e');
  await archive.putObject(LOG, logletId, [{ position: 4n, payload, crc: crc32c(payload) }]);
  await rebuild(site);
  const plan = await observeAndPlan({ cluster, archive }, LOG, new Set());
  expect(plan.outsideChain).toMatchObject({
    positions: [{ from: 2n, to: 5n }],
    notInCut: [{ from: 4n, to: 5n }],
  });
  expect(restoreKind.text(plan, {})).toMatch(/restores the log with positions 2 to 4\b/);
});

test('the cost of a total loss does not include the entries that follow a lost object', async () => {
  const site = await RestoredSite.withHistory();
  const [first] = await site.listObjects();
  site.lose();
  await site.restore();
  await site.archive('X');
  await site.world.repository.delete(first);
  expect((await assess(site.open().cluster)).ifAllLost).toEqual({ restorableAt: null, lostEntries: 2n });
});
