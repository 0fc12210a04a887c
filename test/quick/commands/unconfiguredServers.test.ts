import { expect, test } from 'vitest';
import { nextAfterAssess } from '../../../src/commands/assess/text.ts';
import { adviseBringingBack } from '../../../src/commands/rebuild-metastore/native/advice.ts';
import { refuseUnlessApplicable } from '../../../src/commands/rebuild-metastore/native/refusals.ts';
import { rebuildText } from '../../../src/commands/rebuild-metastore/native/text.ts';
import { planSeal, sealKind } from '../../../src/commands/seal/native/plan.ts';
import { sealText } from '../../../src/commands/seal/native/text.ts';
import { describeService } from '../../../src/core/findings/service.ts';
import { serverId } from '../../../src/core/ids.ts';
import { assessNative } from '../../../src/engines/assess/native.ts';
import { examineNative } from '../../../src/engines/doctor/native.ts';
import { observeSeal } from '../../../src/engines/native/registers/seal.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster } from '../../support/cluster.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { operationsOn, planned } from '../../support/recovery.ts';

const ADDED = ['s4', 's5', 's6'].map(serverId);
const typed = { command: 'COMMAND' } as never;

/** The log has moved to servers that were added with another copy of the configuration. */
async function openWithOldFile() {
  const nextRules = [{ durability: { kind: 'all' }, minNodesetSize: 3, minZones: 0 }] as const;
  const cluster = await TestCluster.empty({ servers: 6, nextRules });
  const client = cluster.client();
  await client.create({ clusterId: CLUSTER_ID, servers: ['s1', 's2', 's3'].map(serverId) });
  await client.append(payloads('old'));
  await client.reconfigure({ servers: ADDED });
  await client.append(payloads('new'));
  const all = operationsOn(cluster);
  const onlyOld = <T>(servers: ReadonlyMap<string, T>) =>
    new Map([...servers].filter(([id]) => !ADDED.includes(serverId(id))));
  return { ...all, logServers: onlyOld(all.logServers), locations: onlyOld(all.locations) } as typeof all;
}

test('assess gives the lines for LogServers that the file lacks, before any recovery', async () => {
  const assessment = await assessNative(await openWithOldFile());
  expect(assessment.findings.filter(({ code }) => code === 'CONFIG_OUTDATED')).toMatchObject([
    { servers: ADDED, message: expect.stringContaining('`{id: s5, url: URL, location: ') },
  ]);
  expect(nextAfterAssess(assessment)).toMatch(/^add s4, s5 and s6 to the configuration/);
});

test('assess does not claim that a log on those servers takes no appends', async () => {
  const assessment = await assessNative(await openWithOldFile());
  expect(describeService(assessment)).toBe('Appends to log 1 could not be examined.');
  expect(assessment.findings.map(({ message }) => message).join()).not.toContain('no appends');
});

test('doctor fails, and gives the same lines', async () => {
  const checks = await examineNative(await openWithOldFile(), 'vlog-dr', async () => []);
  expect(checks.filter(({ state }) => state === 'failed')).toMatchObject([
    { detail: expect.stringContaining('`{id: s5, url: URL, location: ') },
  ]);
});

test('a rebuild advises adding them, and does not call them unreachable', async () => {
  const plan = await planned(await openWithOldFile(), { into: new MemoryMetaStore() });
  expect(rebuildText(plan)).toContain('s4, s5, s6 not in the configuration');
  expect(() => refuseUnlessApplicable(plan)).toThrow(
    expect.objectContaining({ hint: expect.stringMatching(/^Add s4, s5 and s6 to the configuration/) }),
  );
  expect(adviseBringingBack(plan, typed)).toMatch(/^add s4, s5 and s6 to `logServers`/);
});

test('a seal advises adding them, and does not call them unreachable', async () => {
  const cluster = await openWithOldFile();
  const plan = planSeal({
    cluster: { id: cluster.clusterId, name: cluster.name },
    state: await observeSeal(cluster, { logId: LOG }),
    consent: { acceptLoss: new Set(), metaStoreDown: false },
  });
  expect(sealText(plan)).toContain('s5  NOT IN THE CONFIGURATION');
  expect(sealKind.wayWithoutLoss?.(plan, typed)).toMatch(/^add s\d, s\d and s\d to `logServers`/);
});
