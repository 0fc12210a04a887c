import { describe, expect, it } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { recoveryId } from '../../../src/core/ids.ts';
import { lastSegment } from '../../../src/core/native/chain.ts';
import { summarize } from '../../../src/guide/summary.ts';
import { LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { operationsOn } from '../../support/recovery.ts';

const next = async (cluster: TestCluster) => (await assess(operationsOn(cluster))).next?.command;

describe('the next command', () => {
  it('is reconfigure and then repair when the last loglet is damaged', async () => {
    const cluster = await TestCluster.start();
    const client = cluster.client();
    await client.append(payloads('a', 'b'));
    const [member] = await cluster.members();
    const { logletId } = lastSegment(await client.chain());
    member?.disk.damage(logletId, 1n);
    await member?.read({ logletId, from: 1n, to: 2n, uncommitted: true }).catch(() => undefined);
    expect(await next(cluster)).toEqual(nextCommand('reconfigure', '1'));
    await client.reconfigure();
    expect(await next(cluster)).toEqual(nextCommand('repair'));
  });

  it('is admit when servers have new disks', async () => {
    const cluster = await TestCluster.start({ servers: 3 });
    await cluster.client().append(payloads('a'));
    for (const name of ['s1', 's2']) {
      cluster.server(name).kill();
      cluster.server(name).wipe();
      cluster.server(name).restart();
    }
    expect(await next(cluster)).toEqual(nextCommand('admit', 's1'));
  });

  it('is the rebuild of a lost register, although some servers missed an interrupted recovery', async () => {
    const cluster = await TestCluster.start();
    await cluster.client().append(payloads('a'));
    cluster.metaStore.lose();
    await cluster.server('s2').adopt({ number: 2, recoveryId: recoveryId(cluster.random.ulid()) });
    expect(await next(cluster)).toEqual(nextCommand('rebuild-metastore', '--from-loglets'));
  });

  it('is absent when only the return of a server can help', async () => {
    const rule = { durability: { kind: 'all' as const }, minNodesetSize: 3, minZones: 0 };
    const cluster = await TestCluster.start({ servers: 3, nextRules: [rule] });
    await cluster.client().append(payloads('a'));
    cluster.server('s3').kill();
    const assessment = await assess(operationsOn(cluster));
    expect(assessment.findings.map(({ code }) => code)).toContain('LOG_NOT_WRITABLE');
    expect(assessment.next).toBeNull();
  });

  it('is rebuild-metastore --repository-destroyed when a required repository is gone', async () => {
    const cluster = await TestCluster.start({ snapshots: 'required' });
    await cluster.client().append(payloads('a'));
    for await (const key of cluster.repository.list('')) await cluster.repository.delete(key);
    // The advice is the same when the log also needs a reconfiguration, which would fail without the
    // repository.
    (await cluster.sequencer()).restart();
    expect(await next(cluster)).toEqual(nextCommand('rebuild-metastore', '--repository-destroyed'));
  });

  it.each([0, 1, 2])(
    'is reconfigure when only member %i is sealed, because that stops the sequencer',
    async (place) => {
      const cluster = await TestCluster.start({ durability: { kind: 'majority' } });
      await cluster.client().append(payloads('a'));
      const member = (await cluster.members())[place];
      const chain = await cluster.client().chain();
      // The other members still form a commit quorum, but no sequencer assigns positions.
      await member?.seal(chain.generation, [lastSegment(chain).logletId]);
      const assessment = await assess(operationsOn(cluster));
      expect(assessment.logs[0]?.writable).toBe(false);
      expect(assessment.next).toMatchObject({
        because: 'SEQUENCER_GONE',
        command: nextCommand('reconfigure', LOG),
      });
    },
  );
});

describe('readable positions', () => {
  it('reports the end of a log as unread when unreachable servers may hold more entries', async () => {
    const cluster = await TestCluster.start();
    const client = cluster.client();
    await client.append(payloads('a', 'b'));
    expect(await client.unreadFrom(2n)).toBeUndefined();
    expect(summarize(await assess(operationsOn(cluster))).works).toContain('positions 0 to 2 can be read.');

    const members = await cluster.members();
    for (const member of members) member.kill();
    const reader = cluster.client();
    expect(await texts(reader)).toEqual([]);
    expect(await reader.unreadFrom(0n)).toEqual({ from: 0n, servers: members.map((one) => one.serverId) });
    expect(summarize(await assess(operationsOn(cluster))).works).toContain('none of its entries can be read');
  });

  it('reports the range of an ended segment whose servers are all unreachable', async () => {
    const cluster = await TestCluster.start({ servers: 6 });
    const client = cluster.client();
    await client.append(payloads('a', 'b'));
    const first = await cluster.members();
    const others = [...cluster.servers.keys()].filter((id) => !first.some(({ serverId }) => serverId === id));
    await client.reconfigure({ servers: others });
    await client.append(payloads('c'));
    for (const member of first) member.kill();
    const reader = cluster.client();
    const servers = first.map((one) => one.serverId);
    expect(await reader.unreadFrom(0n)).toEqual({ from: 0n, to: 2n, servers });
  });
});
