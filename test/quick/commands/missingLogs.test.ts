import { expect, it } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { assessText } from '../../../src/commands/assess/text.ts';
import { logId, serverId } from '../../../src/core/ids.ts';
import { FIRST_GENERATION } from '../../../src/core/native/generation.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import { CLUSTER_ID, payloads, seenThrough, TestCluster } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';
import { followAdvice, openFindings } from '../../support/followAdvice.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';
import { wipe } from '../../support/repairs.ts';

const FOUR = logId('4');
const LOST = ['s4', 's5', 's6'];

/**
 * Log 1 is on s1 to s3, log 4 is on s4 to s6, and `ops` has an empty MetaStore. Clients of earlier releases
 * do not record their logs on the other servers.
 */
async function start({ isRecorded }: { readonly isRecorded: boolean }) {
  const cluster = await TestCluster.empty({ servers: 6 });
  const logServers = seenThrough(cluster.servers, (server) =>
    around(server, (name, call) => (name === 'trim' ? Promise.resolve({ ok: true }) : call())),
  );
  for (const [log, servers] of [
    [FOUR, LOST],
    [logId('1'), ['s1', 's2', 's3']],
  ] as const) {
    const client = cluster.client({ logId: log, logServers });
    await client.create({ clusterId: CLUSTER_ID, servers: servers.map(serverId) });
    await client.append(payloads('a'));
  }
  if (isRecorded) await cluster.server('s1').trim(FIRST_GENERATION, FOUR, 0n);
  return { cluster, ops: operationsOn(cluster, { metaStore: new MemoryMetaStore() }) };
}

const flat = (text: string): string => text.replaceAll(/\s+/g, ' ');

it('names a log whose servers are all lost, even after every advised command', async () => {
  const { cluster, ops } = await start({ isRecorded: true });
  for (const id of LOST) wipe(cluster, id);
  await followAdvice(ops);
  const assessment = await assess(ops);
  expect(assessment.findings[0]).toMatchObject({ severity: 'critical', code: 'SEGMENT_LOST', logId: FOUR });
  const text = flat(assessText(assessment));
  expect(text).toContain('Log 4 is missing.');
  expect(text).toContain('Log 4: MISSING');
  expect(text).toContain('Other logs may be missing');
  expect((await verify(ops)).verdict).toBe('loss');
});

it('does not call a named log lost while its servers are only unreachable', async () => {
  const { cluster, ops } = await start({ isRecorded: true });
  for (const id of LOST) cluster.server(id).kill();
  const { findings } = await assess(ops);
  expect(findings.filter((one) => one.logId === FOUR)).toMatchObject([
    { code: 'SEGMENT_UNREADABLE', servers: LOST },
  ]);
});

it('says that whole logs may be missing if none is named, and keeps a note after the recovery', async () => {
  const { cluster, ops } = await start({ isRecorded: false });
  for (const id of LOST) wipe(cluster, id);
  const warning =
    'Whole logs may be missing from this report, if they were stored only on earlier disks of s4, s5 and s6.';
  expect(flat(assessText(await assess(ops)))).toContain(warning);
  const into = ops.metaStore;
  const consent = { oldMetaStoreDestroyed: true, acceptUnproven: new Set([logId('1')]) };
  await applied(ops, await planned(ops, { into, consent }), { into });
  expect(flat(assessText(await assess(ops)))).toContain(warning);
  await followAdvice(ops);
  expect(await openFindings(ops)).toEqual([]);
  expect(flat(assessText(await assess(ops)))).toContain(warning);
});

it('suspects no missing log while the MetaStore is intact, or every disk answers', async () => {
  const { cluster, ops } = await start({ isRecorded: true });
  expect(flat(assessText(await assess(ops)))).not.toContain('missing');
  for (const id of LOST) wipe(cluster, id);
  expect(flat(assessText(await assess(operationsOn(cluster))))).not.toContain('logs may be missing');
});
