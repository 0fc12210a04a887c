import { expect, test } from 'vitest';
import { findNewestCut } from '../../../../src/engines/native/restore/cuts.ts';
import { findArchivedMoment } from '../../../../src/repository/native/moments/moments.ts';
import { BatchWriter } from '../../../../src/repository/native/moments/writer.ts';
import { startAgedSite } from '../../../support/agedSite.ts';
import { CLUSTER_ID, LOG, payloads } from '../../../support/cluster.ts';

/** The log has four entries. `writeMoment` stores a moment with the given end, and the chain of this time. */
async function start() {
  const { site, archive, clock, createPoint } = await startAgedSite(4);
  const { id, logs } = (await findArchivedMoment(archive)).moment;
  const deps = { archive, clock, random: site.world.random, clusterName: site.name, writtenBy: 'a test' };
  return {
    log: site.log(),
    createPoint,
    async writeMoment(end: bigint, changes = {}) {
      const writer = new BatchWriter(deps, { periodMs: 60_000, periodBytes: 1_000 });
      const log = { layout: { ...logs.get(LOG).layout, ...changes }, end };
      await writer.write([], { id, at: writer.clock.steady.now(), pauseMs: 0, logs: new Map([[LOG, log]]) });
    },
    findNewestEnd: async () => (await findNewestCut(site.open().points, CLUSTER_ID)).logs[0].end,
  };
}

test('a moment with more entries is later than a point, even if it has not seen the last trim', async () => {
  const { log, createPoint, writeMoment, findNewestEnd } = await start();
  await log.trim(2n);
  await createPoint();
  await writeMoment(6n);
  expect(await findNewestEnd()).toBe(6n);
});

test('a point with more entries is later than a moment, even if it has not seen the last trim', async () => {
  const { log, createPoint, writeMoment, findNewestEnd } = await start();
  await log.append(payloads('a', 'b'));
  const [{ chain }] = (await createPoint()).logs;
  await writeMoment(5n, { from: 2n, chain: { ...chain, version: chain.version + 1 } });
  expect(await findNewestEnd()).toBe(6n);
});

test('a point is later than a moment whose last entries a reconfiguration has given up', async () => {
  const { log, createPoint, writeMoment, findNewestEnd } = await start();
  await writeMoment(6n);
  await log.reconfigure();
  await createPoint();
  expect(await findNewestEnd()).toBe(4n);
});
