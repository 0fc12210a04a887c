import { expect, test } from 'vitest';
import { observeRetire } from '../../../src/commands/retire/apply.ts';
import { planRetire } from '../../../src/commands/retire/plan.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { serverId } from '../../../src/core/ids.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { payloads, TestCluster, texts } from '../../support/cluster.ts';
import { followAdvice, openFindings, runCommand } from '../../support/followAdvice.ts';
import { operationsOn } from '../../support/recovery.ts';

const ids = (...names: string[]) => names.map(serverId);

/** Segment 1 has one stripe on s1 and s2, and the other on s3 and s4. The log continues on s2 and s4. */
async function withEndedStripes(servers: number) {
  const cluster = await TestCluster.start({ servers, nodesetSize: 2 });
  const log = cluster.client();
  const striping = { kind: 'striped', stripes: 2, separateNodesets: true } as const;
  await log.reconfigure({ ...striping, servers: ids('s1', 's2', 's3', 's4') });
  await log.append(payloads('a', 'b', 'c', 'd'));
  await log.reconfigure({ kind: 'native', servers: ids('s2', 's4') });
  return { cluster, ops: operationsOn(cluster) };
}

async function noticesOfRetiring(ops: Cluster, server: string): Promise<readonly string[]> {
  const consent = { acceptLoss: new Set<never>(), destroyed: false };
  return planRetire(await observeRetire(ops, serverId(server), consent)).problems;
}

test.each([
  { servers: 4, retired: ['s1'], newCopies: 0 },
  { servers: 4, retired: ['s1', 's3'], newCopies: 0 },
  { servers: 5, retired: ['s1'], newCopies: 1 },
  { servers: 5, retired: ['s1', 's3'], newCopies: 1 },
])(
  'no finding remains after retiring $retired of $servers servers',
  async ({ servers, retired, newCopies }) => {
    const { cluster, ops } = await withEndedStripes(servers);
    for (const server of retired) await runCommand(ops, nextCommand('retire', server));
    await followAdvice(ops);
    expect((await cluster.client().chain()).segments[1].copies ?? []).toHaveLength(newCopies);
    expect(await openFindings(ops)).toEqual([]);
    for (const server of retired) cluster.server(server).kill();
    expect(await texts(cluster.client())).toEqual(['a', 'b', 'c', 'd']);
  },
);

test('the plan says so if no other server can take over the stripe', async () => {
  expect(await noticesOfRetiring((await withEndedStripes(5)).ops, 's1')).toEqual([]);
  expect(await noticesOfRetiring((await withEndedStripes(4)).ops, 's1')).toEqual([
    expect.stringContaining('segment 1 of log 1'),
  ]);
});

test('the stripe gets its copy back as soon as another server is added', async () => {
  const { cluster, ops } = await withEndedStripes(5);
  const logServers = new Map([...ops.logServers].filter(([id]) => id !== 's5'));
  await runCommand({ ...ops, logServers }, nextCommand('retire', 's1'));
  expect(await followAdvice(ops)).toContain('repair');
  for (const server of ['s1', 's2']) cluster.server(server).kill();
  expect(await texts(cluster.client(), { to: 4n })).toEqual(['a', 'b', 'c', 'd']);
});

test('a stripe whose member is only unreachable is still under-replicated', async () => {
  const { cluster, ops } = await withEndedStripes(4);
  cluster.server('s1').kill();
  expect(await openFindings(ops)).toContain('SEGMENT_UNDER_REPLICATED');
});
