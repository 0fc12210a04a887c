import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { refuseUnlessApplicable } from '../../../../src/commands/rebuild-metastore/native/refusals.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { describeService } from '../../../../src/core/findings/service.ts';
import { logId } from '../../../../src/core/ids.ts';
import { firstChain } from '../../../../src/log/client/createLog.ts';
import { hasWork } from '../../../../src/plans/plan.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { CLUSTER_ID, LOG, payloads, texts } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { applied, planned } from '../../../support/recovery.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

const SECOND = logId('2');

async function interruptRestore(method, options, { hasSecondLog = true } = {}) {
  const site = await RestoredSite.start();
  if (hasSecondLog) {
    await site.log(SECOND).create({ clusterId: CLUSTER_ID });
    await site.log(SECOND).append(payloads('x'));
  }
  await site.archive('a');
  await site.compact();
  await site.archive('b');
  site.lose();
  await site.killRestore('latest', method, options);
  return site;
}

async function rebuild(site, into = site.open().cluster.metaStore, consent = {}) {
  const { cluster } = site.open();
  const request = { into, consent, extra: { useRepository: true } };
  const plan = await planned(cluster, request);
  refuseUnlessApplicable(plan);
  if (hasWork(plan)) await applied(cluster, plan, request);
}

test.each([
  ['provision', { after: 4 }],
  ['seal', { after: 4 }],
  ['repair', { after: 3 }],
  ['repair', { after: 6 }],
  ['repair', { after: 7 }],
  ['compareAndSet', { after: 0 }],
  ['compareAndSet', { after: 1 }],
  ['seal', { after: 3, appendFirst: true }],
])(
  'a restore that is killed at %s %o finishes after a recovery of the MetaStore',
  async (method, options) => {
    const site = await interruptRestore(method, options);
    await rebuild(site);
    expect(await site.restore('latest', options)).toBe('ab');
    expect(await texts(site.log(SECOND))).toEqual(['x']);
    await site.archive('c');
    expect(await site.codes()).toEqual([]);
    const { logs } = await planned(site.open().cluster, { extra: { useRepository: true } });
    expect(logs.map(({ verdict }) => verdict)).toEqual(['proven', 'proven']);
  },
);

test.each([0, 1, 2, 3])(
  'the advice finishes a restore whose MetaStore is lost after %i writes of registers',
  async (after) => {
    const site = await interruptRestore('compareAndSet', { after });
    const { point } = await site.plan();
    site.lose([]);
    expect(await site.advice()).not.toContain('latest');
    for (let round = 0; round < 3; round += 1) {
      const [, verb, , wanted] = (await site.advice()).split(' ');
      if (verb === 'rebuild-metastore') await rebuild(site);
      if (wanted === point.id) await site.restore(wanted);
    }
    expect(await texts(site.log(SECOND))).toEqual(['x']);
    await site.archive('c');
    expect(await site.codes()).toEqual([]);
    site.lose();
    expect(await site.restore()).toBe('abc');
  },
);

/** The MetaStore is put back from a snapshot that was taken during the restore. The log has `abc` by then. */
async function putBackSnapshot(method, { isReadOnly = false, ...options }) {
  const site = await interruptRestore(method, { isReadOnly, ...options });
  const putBack = await site.snapshotMetaStore();
  await site.apply(await site.plan(), isReadOnly ? site.readOnly : undefined);
  // A backup would write the origin that a restore with read-only access leaves out.
  if (isReadOnly) await site.log().append(payloads('c'));
  else await site.archive('c');
  putBack();
  return site;
}

test.each([
  ['repair', { after: 3 }],
  ['repair', { after: 3, isReadOnly: true }],
  ['compareAndSet', { after: 0 }],
  ['compareAndSet', { after: 1 }],
  ['compareAndSet', { after: 2 }],
  ['compareAndSet', { after: 2, isReadOnly: true }],
  ['compareAndSet', { after: 0, appendFirst: true }],
])('the advice repairs a MetaStore that is a snapshot from %s %o of the restore', async (method, options) => {
  const site = await putBackSnapshot(method, options);
  const { next } = await assess(site.open().cluster);
  // The playbooks for the MetaStore end with commands that are refused until the restore is repeated.
  expect([next.command.verb, next.playbook]).toEqual(['rebuild-metastore', null]);
  expect((await site.plan()).problems).toEqual([expect.stringContaining('rebuild')]);
  await rebuild(site);
  const [, verb, , wanted] = (await site.advice()).split(' ');
  expect(verb).toBe('restore');
  expect(await site.restore(wanted)).toBe('abc');
  expect(await texts(site.log(SECOND))).toEqual(['x']);
  await site.archive('d');
  expect(await site.codes()).toEqual([]);
});

test('a finished restore cannot be abandoned because an old MetaStore says that it is copying', async () => {
  const site = await putBackSnapshot('repair', { after: 3 });
  await rebuild(site);
  expect((await assess(site.open().cluster)).findings[0].message).not.toContain('--abandon');
  const plan = await site.plan('latest', { abandon: true });
  expect([plan.decision, plan.abandons]).toEqual(['refuse', undefined]);
});

test('an old MetaStore does not return a cluster that has lost its disks to the moment of its last restore', async () => {
  const site = await putBackSnapshot('repair', { after: 3 });
  const putBack = await site.snapshotMetaStore();
  site.lose();
  putBack();
  expect(await site.advice()).toBe('vlog-dr restore --to latest');
  expect(await site.restore()).toBe('abc');
});

test.each([
  ['etcd', 'vlog-dr force-new-cluster'],
  ['file', 'vlog-dr doctor'],
])('an unfinished restore waits for its unreachable MetaStore (%s)', async (kind, command) => {
  const site = await interruptRestore('compareAndSet', {});
  const { cluster } = site.open();
  const fail = () => Promise.reject(new PortError('unavailable', { subject: kind, message: 'no answer' }));
  const health = async () => ({ kind, health: 'lost', members: [] });
  const metaStore = withMethods(cluster.metaStore, { list: fail, get: fail, getRestore: fail, health });
  const { next } = await assess({ ...cluster, metaStore });
  expect([String(next?.command), next?.playbook]).toEqual([command, null]);
});

test('the summary of `assess` does not speak for the logs that a restore has not opened', async () => {
  const site = await interruptRestore('compareAndSet', { after: 1 });
  const assessment = await assess(site.open().cluster);
  expect(assessment.logs).toHaveLength(1);
  expect(describeService(assessment)).toContain('only the logs that the restore has opened');
});

test('a restore that lost its MetaStore just before its end is reported, and finishes after appends and a trim', async () => {
  const site = await interruptRestore('compareAndSet', { after: 3 });
  const { point } = await site.plan();
  site.lose([]);
  await rebuild(site);
  await site.archive('c', 'd');
  await site.log().trim(3n);
  expect(await site.codes()).toEqual(['RESTORE_UNFINISHED']);
  expect(await site.advice()).toBe(`vlog-dr restore --to ${point.id}`);
  expect(await site.restore(point.id)).toBe('d');
  await site.archive('e');
  expect(await site.codes()).toEqual([]);
  site.lose();
  expect(await site.restore()).toBe('de');
});

test('a rebuild during a restore keeps the trim point of a log that was not open yet', async () => {
  const site = await RestoredSite.start();
  await site.archive('a', 'b');
  await site.log().trim(1n);
  await site.archive('c');
  site.lose();
  await site.killRestore('latest', 'compareAndSet');
  const { point } = await site.plan();
  site.lose([]);
  await rebuild(site);
  expect(await site.log().chain()).toMatchObject({ trimPoint: 1n });
  expect(await site.restore(point.id)).toBe('bc');
});

test('a restore does not open a log that a recovery has continued in another MetaStore', async () => {
  const site = await interruptRestore('compareAndSet', {});
  const saved = await site.plan();
  await rebuild(site, new MemoryMetaStore());
  await expect(site.apply(saved)).rejects.toMatchObject({ code: 'E_STALE_GENERATION' });
  expect(await site.open().cluster.metaStore.list()).toEqual([]);
});

test('a restore reports no success if an unproven rebuild has opened its logs without their history', async () => {
  const site = await interruptRestore('compareAndSet', { appendFirst: true });
  await expect(rebuild(site)).rejects.toMatchObject({ code: 'E_CONSENT_MISSING' });
  const all = new Set([LOG, SECOND]);
  await rebuild(site, undefined, { acceptUnproven: all, acceptLoss: all });
  expect(await site.apply(await site.plan())).toMatchObject({ exit: 3 });
  expect(await site.advice()).toBe('vlog-dr restore 1');
});

test('a restore fails if a log was continued before the end of its entries', async () => {
  // With a second log, the order of the copies would decide which of them are complete.
  const site = await interruptRestore('repair', { after: 4 }, { hasSecondLog: false });
  const { logServers, metaStore } = site.open().cluster;
  const inventory = await toArray(logServers.get('s1').inventory({ logId: LOG }));
  const { descriptor } = inventory.find(({ item }) => item === 'loglet').state;
  // A rebuild by 0.6.0 installs the loglet if one of its copies is complete.
  await metaStore.compareAndSet(LOG, undefined, firstChain(descriptor));
  await site.log().append(payloads('X'));
  await expect(site.restore()).rejects.toMatchObject({ code: 'E_CONTRADICTION' });
});
