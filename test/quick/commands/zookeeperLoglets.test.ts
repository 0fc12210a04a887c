import { describe, expect, test } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { applyRetire, observeRetire } from '../../../src/commands/retire/apply.ts';
import { planRetire } from '../../../src/commands/retire/plan.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { lastSegment } from '../../../src/core/native/chain.ts';
import { EnsembleSplit } from '../../../src/core/native/ensemble.ts';
import { pauseLogs } from '../../../src/engines/native/backup/moment.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { printedAssessment } from '../../support/assessment.ts';
import { LOG, payloads, texts } from '../../support/cluster.ts';
import type { EnsembleWorld } from '../../support/ensemble.ts';
import { startWithEnsemble, ZK } from '../../support/ensemble.ts';
import { runCommand } from '../../support/followAdvice.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { applied, planned as planRebuild } from '../../support/recovery.ts';
import { newJournal, planned as planRepair, repair, replaceDisk } from '../../support/repairs.ts';

/**
 * Creates a log with one native segment, and then one segment of each given kind. Each segment holds one
 * entry.
 */
async function logOn(...kinds: ('native' | 'zookeeper')[]): Promise<EnsembleWorld> {
  const world = await startWithEnsemble();
  const log = world.client();
  await log.append(payloads('first'));
  for (const kind of kinds) {
    await log.reconfigure({ kind });
    await log.append(payloads(kind));
  }
  return world;
}

async function codes(ops: Cluster): Promise<string[]> {
  const { findings } = await assess(ops);
  return findings.map(({ code }) => code).filter((code) => !code.startsWith('BACKUP_'));
}

describe('assess', () => {
  test('reports nothing about a healthy ensemble, whether or not a log is on it', async () => {
    for (const { ops } of [await logOn('zookeeper'), await logOn('zookeeper', 'native')]) {
      expect(await codes(ops)).toEqual([]);
      expect((await planRepair(ops)).decision).toBe('nothing to do');
    }
  });

  test('reports an ensemble with a failed member, and a standalone server', async () => {
    const { ops, members } = await logOn('zookeeper');
    members[1] = { address: 'b:2181', problem: 'ECONNREFUSED' };
    expect(await codes(ops)).toEqual(['ENSEMBLE_DEGRADED']);
    members.length = 1;
    expect(await codes(ops)).toEqual(['LOGLET_ONE_LOSS_FROM_UNSEALABLE']);
  });

  test('reports a split as critical, stops appends at once, and accepts no loss while it lasts', async () => {
    const { ops, members, zookeeper, client, cluster } = await logOn('zookeeper');
    members[0] = { address: 'a:2181', mode: 'standalone' };
    zookeeper.failure = new EnsembleSplit('a:2181 runs standalone', members);
    const { findings, next } = await assess(ops);
    expect(findings[0]).toMatchObject({ code: 'ENSEMBLE_SPLIT', severity: 'critical' });
    expect(findings.map(({ code }) => code)).not.toContain('SERVER_UNREACHABLE');
    expect(next).toBe(null);
    const before = cluster.clock.now();
    await expect(client().append(payloads('lost'))).rejects.toThrow('the ensemble is split');
    expect(cluster.clock.now()).toBe(before);
    await expect(runCommand(ops, nextCommand('seal'))).rejects.toMatchObject({ code: 'E_SERVER_ALIVE' });
  });

  test('advises starting an unreachable ensemble, and proposes no recovery', async () => {
    const { ops, zookeeper } = await logOn('zookeeper');
    zookeeper.isDown = true;
    const assessment = await assess(ops);
    expect(assessment.next).toBe(null);
    expect(printedAssessment(assessment).replace(/\s+/g, ' ')).toContain('Start a majority of its members');
  });

  test('does not advise waiting for an ensemble that was wiped', async () => {
    const { ops, zookeeper } = await logOn('zookeeper');
    zookeeper.wipe();
    const { findings } = await assess(ops);
    expect(findings.find(({ code }) => code === 'LOGLET_UNSEALABLE')).toMatchObject({
      message: expect.stringContaining('no longer holds it'),
      next: nextCommand('seal', LOG),
    });
  });

  test('proposes the ensemble if too few LogServers are left, but no client moves there by itself', async () => {
    const { ops, cluster, client } = await logOn();
    for (const id of ['s1', 's2']) cluster.server(id).kill();
    expect((await assess(ops)).next?.command).toEqual(nextCommand('reconfigure', LOG, '--kind', 'zookeeper'));
    await expect(client().reconfigure()).rejects.toMatchObject({ code: 'E_NO_ADMISSIBLE_NODESET' });
    await client().reconfigure({ kind: 'zookeeper' });
    await client().append(payloads('second'));
    expect(await texts(client())).toEqual(['first', 'second']);
  });

  test('does not count the ensemble as a LogServer that could widen a nodeset', async () => {
    const { ops, cluster, client } = await logOn();
    cluster.server('s3').kill();
    await client().reconfigure();
    expect(await codes(ops)).not.toContain('REPLICATION_TOO_LOW');
  });
});

describe('repair and retire', () => {
  test('never put a later copy on the ensemble', async () => {
    const { ops, cluster } = await logOn('native');
    cluster.server('s3').kill();
    expect((await planRepair(ops, 's3')).logs).toEqual([]);
  });

  test('copy the segments of an ensemble to LogServers, and keep those copies replicated after it is retired', async () => {
    const { ops, cluster, zookeeper, client } = await logOn('zookeeper', 'native');
    const retiring = async () =>
      planRetire(await observeRetire(ops, ZK, { acceptLoss: new Set(), destroyed: false }));
    expect((await retiring()).needs).toEqual(['--accept-loss 1']);
    await repair(ops, ZK);
    await applyRetire({ cluster: ops, plan: await retiring(), journal: newJournal(ops).journal });
    zookeeper.isDown = true;
    expect(await codes(ops)).toEqual([]);
    const copies = (await cluster.metaStore.get(LOG))?.segments[1]?.copies ?? [];
    expect(copies).toHaveLength(2);
    await replaceDisk(cluster, ops, copies[0]?.serverId ?? '');
    await repair(ops);
    cluster.server(copies[1]?.serverId ?? '').kill();
    expect(await texts(client())).toEqual(['first', 'zookeeper', 'native']);
  });
});

describe('a rebuild from loglets', () => {
  test.each([[['zookeeper']], [['zookeeper', 'native']]] as const)(
    'of %j is proven although the last loglet is sealed and a LogServer is down',
    async (kinds) => {
      const { ops, cluster } = await logOn(...kinds);
      const before = await cluster.metaStore.get(LOG);
      if (before === undefined) throw new Error('no chain');
      for (const server of ops.logServers.values())
        await server.seal(before.generation, [lastSegment(before).logletId]);
      cluster.server('s1').kill();
      const plan = await planRebuild(ops);
      expect(plan.logs.map(({ verdict }) => verdict)).toEqual(['proven']);
      const into = new MemoryMetaStore();
      await applied(ops, plan, { into });
      expect((await into.get(LOG))?.segments.map(({ kind }) => kind)).toEqual([
        'native',
        ...kinds,
        kinds.at(-1),
      ]);
      const log = cluster.client({ logServers: ops.logServers, metaStore: into });
      expect(await texts(log)).toEqual(['first', ...kinds]);
    },
  );

  test.each(['unreachable', 'wiped'])(
    'is unproven if the log may have moved to an ensemble that is %s',
    async (fate) => {
      const { ops, cluster, zookeeper } = await logOn();
      const chain = await cluster.metaStore.get(LOG);
      if (chain === undefined) throw new Error('no chain');
      await cluster.server('s1').seal(chain.generation, [lastSegment(chain).logletId]);
      if (fate === 'wiped') zookeeper.wipe();
      else zookeeper.isDown = true;
      expect((await planRebuild(ops)).logs.map(({ verdict }) => verdict)).toEqual(['unproven']);
    },
  );

  test('keeps an ended segment on an unreachable ensemble, and reads it when the ensemble returns', async () => {
    const { ops, cluster, zookeeper } = await logOn('zookeeper', 'native');
    const snapshot = await cluster.metaStore.get(LOG);
    if (snapshot === undefined) throw new Error('no chain');
    zookeeper.isDown = true;
    const extra = { caches: [{ source: 'cache', name: 'a client', chain: snapshot }] } as const;
    const plan = await planRebuild(ops, { extra });
    expect(plan.logs.map(({ verdict }) => verdict)).toEqual(['proven']);
    const into = new MemoryMetaStore();
    await applied(ops, plan, { into, extra });
    zookeeper.isDown = false;
    expect((await into.get(LOG))?.segments[1]).toEqual(snapshot.segments[1]);
    expect(await codes({ ...ops, metaStore: into })).toContain('SERVER_STALE');
    const log = cluster.client({ logServers: ops.logServers, metaStore: into });
    expect(await texts(log)).toEqual(['first', 'zookeeper', 'native']);
  });
});

test('a restore point pauses a ZooKeeper loglet without reconfiguring it', async () => {
  const { ops, cluster } = await logOn('zookeeper');
  expect((await pauseLogs(ops)).cut).toEqual({ shown: true, ends: new Map([[LOG, 2n]]) });
  expect((await cluster.metaStore.get(LOG))?.segments).toHaveLength(2);
});
