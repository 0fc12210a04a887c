import { describe, expect, it } from 'vitest';
import { typedIn } from '../../../src/cli/typed.ts';
import { assess } from '../../../src/commands/assess/native.ts';
import { nextForRebuild } from '../../../src/commands/rebuild-metastore/native/advice.ts';
import { rebuildKind } from '../../../src/commands/rebuild-metastore/native/plan.ts';
import { restoredText } from '../../../src/commands/rebuild-metastore/native/text.ts';
import { logId, type ServerId } from '../../../src/core/ids.ts';
import type { Chain } from '../../../src/core/native/chain.ts';
import { CLUSTER_ID, payloads, TestCluster, texts, type World } from '../../support/cluster.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

async function withLogs(count: number, world: World) {
  const cluster = await TestCluster.empty(world);
  const logs = Array.from({ length: count }, (_, index) => cluster.client({ logId: logId(`${index + 1}`) }));
  for (const log of logs) {
    await log.create({ clusterId: CLUSTER_ID });
    await log.append(payloads('a', 'b'));
  }
  return { cluster, logs };
}

async function lastNodeset(cluster: TestCluster, log: string): Promise<ServerId[]> {
  const chain = (await cluster.metaStore.get(logId(log))) as Chain;
  return (chain.segments.at(-1)?.nodeset ?? []).map(({ serverId }) => serverId);
}

const logsWith = (all: readonly { readonly logId: string }[]) => all.map((log) => log.logId);

describe('a rebuild restores the registers of the other logs', () => {
  it('when some logs must wait for unreachable servers', async () => {
    const { cluster } = await withLogs(10, { durability: { kind: 'majority' }, zones: 5 });
    const nodesets = await Promise.all(
      Array.from({ length: 10 }, (_, index) => lastNodeset(cluster, `${index + 1}`)),
    );
    const [one, other] = nodesets[1] as [ServerId, ServerId];
    const waiting = nodesets.flatMap((set, index) =>
      set.includes(one) && set.includes(other) ? `${index + 1}` : [],
    );
    expect(waiting.length).toBeLessThan(6);
    for (const id of [one, other]) cluster.server(id).kill();
    cluster.metaStore.lose();
    const ops = operationsOn(cluster);
    const into = cluster.metaStore;

    const plan = await planned(ops, { into });
    expect(logsWith(plan.logs.filter(({ decision }) => decision === 'left out'))).toEqual(waiting);
    expect(plan.assumptions.join()).not.toContain('The old MetaStore');
    expect(plan.assumptions.join()).toContain(
      `The other side of such a fork could be on ${[one, other].sort().join(' and ')}.`,
    );
    expect(nextForRebuild(plan, typedIn(['rebuild-metastore']))).toMatch(
      /^for all but logs .*, `vlog-dr rebuild-metastore --apply`$/,
    );
    expect(rebuildKind.exitCode?.(plan)).toBe(3);
    const results = await applied(ops, plan, { into });
    expect(results.every(({ writable }) => writable)).toBe(true);
    expect(restoredText(plan, results)).toMatch(/^Logs .*: LEFT OUT, and still without a register\./m);
    expect(await into.list()).toHaveLength(10 - waiting.length);
    const { findings } = await assess(ops);
    const lost = findings.filter(({ code }) => code === 'METASTORE_LOST');
    expect(logsWith(lost as { logId: string }[])).toEqual(waiting);

    // Only the waiting logs remain, so a second plan refuses them and leaves the rebuilt logs unchanged.
    const again = await planned(ops, { into });
    expect(new Set(again.logs.map(({ decision }) => decision))).toEqual(new Set(['refuse', 'nothing to do']));
    await expect(applied(ops, again, { into })).rejects.toMatchObject({ code: 'E_UNSEALABLE' });

    cluster.server(one).restart();
    expect(await applied(ops, await planned(ops, { into }), { into })).toHaveLength(10);
    for (const log of waiting) expect(await texts(cluster.client({ logId: logId(log) }))).toEqual(['a', 'b']);
  });

  it('when sealing one log reveals a loss that the plan did not predict', async () => {
    const { cluster, logs } = await withLogs(40, {
      nextRules: [{ durability: { kind: 'all' }, minNodesetSize: 3, minZones: 0 }],
    });
    const chain = (await cluster.metaStore.get(logId('2'))) as Chain;
    const sequencer = chain.segments[0]?.sequencer?.serverId;
    const [victim, silent] = (await lastNodeset(cluster, '2')).filter((id) => id !== sequencer);
    // A server comes back with an older disk, which lacks the entries that were acknowledged since.
    const { disk } = cluster.server(victim as string);
    const old = structuredClone({ loglets: disk.loglets, entries: disk.entries });
    await logs[1]?.append(payloads('c', 'd'));
    await logs[1]?.append(payloads('e'));
    for (const server of cluster.servers.values()) server.kill();
    for (const name of ['loglets', 'entries'] as const) {
      disk[name].clear();
      for (const [key, value] of old[name]) disk[name].set(key as never, value as never);
    }
    for (const server of cluster.servers.values()) if (server.serverId !== silent) server.restart();
    cluster.metaStore.lose();
    const ops = operationsOn(cluster);
    const into = cluster.metaStore;

    const plan = await planned(ops, { into });
    expect(plan.logs.every(({ decision }) => decision === 'install')).toBe(true);
    const results = await applied(ops, plan, { into });
    const failed = results.filter((log) => 'failed' in log);
    expect(failed).toMatchObject([{ logId: '2', failed: { code: 'E_CONTRADICTION' } }]);
    expect(restoredText(plan, results)).toMatch(/^Log 2: NOT FINISHED\. .* its register was not changed/m);
    expect(await into.list()).toHaveLength(39);
    await logs[39]?.append(payloads('f'));
  });
});
