import { expect, test, vi } from 'vitest';
import { PortError } from '../../../../../src/core/errors.ts';
import type { Archiver, Round } from '../../../../../src/engines/native/archive/archiver.ts';
import { LOG, payloads, texts } from '../../../../support/cluster.ts';
import { Life } from '../../../../support/faults.ts';
import { archivedLog } from '../../../../support/nativeArchive.ts';

async function runFor(archiver: Archiver, seconds: number): Promise<Round[]> {
  const rounds: Round[] = [];
  while (rounds.length < seconds) {
    await archiver.writer.clock.steady.sleep(1_000);
    rounds.push(await archiver.runRound());
  }
  return rounds;
}

/** The sequencer dies after it has acknowledged `a`, but before the stores learn that `a` is committed. */
async function withUnconfirmedEntry() {
  const world = await archivedLog('native', { durability: { kind: 'all' } });
  const sequencer = await world.cluster.sequencer();
  await world.append('a');
  sequencer.kill();
  return world;
}

test('moments continue after an idle log is left with an unconfirmed entry', async () => {
  const { archiver, readMoment, client } = await withUnconfirmedEntry();
  const rounds = await runFor(archiver, 20);
  expect(rounds[5].momentAt).toBeUndefined();
  expect(rounds.flatMap(({ reconfigured }) => reconfigured)).toEqual([LOG]);
  expect(await readMoment()).toEqual({ 1: ['first', 'a'] });
  expect(await texts(client())).toEqual(['first', 'a']);
});

test.each(['native', 'separately striped', 'zookeeper'] as const)(
  'moments continue after a client is killed at any step of replacing a %s loglet',
  async (layout) => {
    let interventions = 0;
    for (let calls = 1; ; calls += 1) {
      const { archiver, append, createLog, cluster, ops, readMoment } = await archivedLog(layout);
      const other = await createLog('other');
      await append('a');
      const life = new Life(calls, true);
      const logServers = new Map([...ops.logServers].map(([id, server]) => [id, life.of(server)]));
      await Promise.allSettled([
        cluster.client({ logServers, metaStore: life.of(cluster.metaStore) }).reconfigure(),
      ]);
      if (!life.ended) return expect(interventions).toBeGreaterThan(0);
      await other.append(payloads('b'));
      const rounds = await runFor(archiver, 20);
      expect(await readMoment(), `${calls} calls`).toEqual({ 1: ['first', 'a'], other: ['b'] });
      interventions += rounds.flatMap(({ reconfigured }) => reconfigured).length;
    }
  },
);

test('two followers replace an abandoned loglet only once', async () => {
  const { archiver, startArchiver, cluster, readMoment } = await withUnconfirmedEntry();
  await Promise.all([runFor(archiver, 30), runFor(startArchiver(), 30)]);
  expect((await cluster.metaStore.get(LOG)).segments).toHaveLength(3);
  expect(await readMoment()).toEqual({ 1: ['first', 'a'] });
});

test('reports why it cannot reconfigure a log, and retries at growing intervals', async () => {
  const { archiver, cluster, readMoment } = await withUnconfirmedEntry();
  const denied = vi
    .spyOn(cluster.metaStore, 'proveWritable')
    .mockRejectedValue(new PortError('denied', { subject: 'etcd', message: 'permission denied' }));
  expect((await runFor(archiver, 60)).at(-1).obstacle).toMatch(/permission denied.*reconfigure 1 --apply/);
  expect(denied).toHaveBeenCalledTimes(2);
  denied.mockRestore();
  await runFor(archiver, 30);
  expect(await readMoment()).toEqual({ 1: ['first', 'a'] });
});

test('does not reconfigure a log whose stores have gone back in time', async () => {
  const { archiver, append, archiveEntries, takeCopy, cluster } = await archivedLog('native', {
    durability: { kind: 'all' },
  });
  await append('a');
  const putBack = takeCopy();
  await archiveEntries('b');
  putBack();
  (await cluster.sequencer()).kill();
  const chain = await cluster.metaStore.get(LOG);
  await runFor(archiver, 60);
  expect(await cluster.metaStore.get(LOG)).toEqual(chain);
});

test('does not reconfigure an idle log without a sequencer if its end is certain', async () => {
  const { archiver, archiveEntries, cluster } = await archivedLog();
  await archiveEntries('a');
  (await cluster.sequencer()).kill();
  const chain = await cluster.metaStore.get(LOG);
  expect((await runFor(archiver, 30)).at(-1).obstacle).toBeUndefined();
  expect(await cluster.metaStore.get(LOG)).toEqual(chain);
});
