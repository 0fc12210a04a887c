import { expect, it } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { blocksPlaybooks } from '../../../src/guide/advice.ts';
import { comesBefore, fitting } from '../../../src/guide/choose.ts';
import { payloads, TestCluster } from '../../support/cluster.ts';
import { shippedPlaybooks } from '../../support/playbooks.ts';
import { operationsOn } from '../../support/recovery.ts';
import { RestoredSite } from '../../support/restoredSite.ts';

it('the playbook for a lost MetaStore takes priority over earlier runs, unless they also recover the MetaStore', async () => {
  const cluster = await TestCluster.start();
  await cluster.client().append(payloads('a'));
  cluster.metaStore.lose();
  const assessment = await assess(operationsOn(cluster));
  const playbooks = [...shippedPlaybooks().values()];
  const [worst] = fitting(playbooks, assessment);
  const waits = (id: string) => {
    const old = playbooks.find((playbook) => playbook.id === id);
    return worst !== undefined && old !== undefined && comesBefore(worst, old, assessment);
  };
  expect(worst?.id).toBe('metastore-lost');
  for (const id of ['entries-corrupt', 'server-returned', 'under-replicated', 'log-stuck'])
    expect([id, waits(id)]).toEqual([id, true]);
  expect(waits('metastore-lost')).toBe(false);
  expect(waits('metastore-lost-backup')).toBe(false);
});

it('no playbook is proposed while a restore has not opened its logs', async () => {
  const site = await RestoredSite.withHistory();
  const isBlocked = async () => blocksPlaybooks(await assess(site.open().cluster));
  site.lose();
  expect(await isBlocked()).toBe(false);
  await site.killRestore('latest', 'compareAndSet');
  expect(await isBlocked()).toBe(true);
  await site.restore();
  expect(await isBlocked()).toBe(false);
});
