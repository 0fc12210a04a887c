import { describe, expect, it } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { nextAfterVerify } from '../../../../src/commands/verify/text.ts';
import { toJson } from '../../../../src/core/codec/common.ts';
import { nextCommand } from '../../../../src/core/commandLine.ts';
import { identityOf } from '../../../../src/core/native/chain.ts';
import { verificationSchema } from '../../../../src/core/verification.ts';
import { verify } from '../../../../src/engines/native/verify/verify.ts';
import type { LogServer } from '../../../../src/log/logServer.ts';
import { entryKey } from '../../../../src/log/server/groupCommit.ts';
import type { World } from '../../../support/cluster.ts';
import { LOG, payloads, seenThrough, TestCluster, texts } from '../../../support/cluster.ts';
import { around } from '../../../support/faults.ts';
import type { MemoryLogServer } from '../../../support/memory/logServer.ts';
import { operationsOn, planned } from '../../../support/recovery.ts';

/** A log of three segments with four entries each. */
async function grown(world: World = {}) {
  const cluster = await TestCluster.start(world);
  const client = cluster.client();
  for (let segment = 0; segment < 3; segment += 1) {
    if (segment > 0) await client.reconfigure();
    await client.append(
      payloads('a', 'b', 'c', 'd').map((payload, index) => Uint8Array.of(segment, index, ...payload)),
    );
  }
  return cluster;
}

async function verified(cluster: TestCluster, options: Parameters<typeof verify>[1] = {}) {
  const result = await verify(operationsOn(cluster), options);
  verificationSchema.parse(JSON.parse(toJson(result)));
  return result;
}

async function register(cluster: TestCluster) {
  const chain = await cluster.metaStore.get(LOG);
  if (chain === undefined) throw new Error('the register is empty');
  return chain;
}

/** A segment, and the servers that hold it. */
async function segmentOf(cluster: TestCluster, index: number) {
  const segment = (await register(cluster)).segments[index];
  if (segment === undefined) throw new Error(`no segment ${index}`);
  return { segment, servers: segment.nodeset.map((member) => cluster.server(member.serverId)) };
}

/**
 * Copies the entry at `from` to position `to`. The result is a wrong payload with a valid checksum, as a bug
 * or tampering would leave it.
 */
function forge(
  server: MemoryLogServer,
  logletId: Parameters<MemoryLogServer['disk']['damage']>[0],
  from: bigint,
  to: bigint,
) {
  const copy = server.disk.loglets.get(logletId)?.copy ?? 0;
  const other = server.disk.entries.get(entryKey(copy, from));
  if (other === undefined) throw new Error('nothing to forge from');
  server.disk.entries.set(entryKey(copy, to), { ...other, position: to });
}

describe('verify reads every entry', () => {
  it('from every copy of every segment, the active one included', async () => {
    const cluster = await grown({ snapshots: 'required' });
    // In the last segment, only entries that the stores know to be committed can be compared.
    await cluster.client().reconfigure();
    const result = await verified(cluster);
    expect(result).toMatchObject({ ok: true, verdict: 'ok', problems: [] });
    expect(result.checked).toMatchObject({ logs: 1, segments: 4, positions: 12, entries: 36, snapshots: 4 });
  });

  it('in chunks when a segment is larger than one window, and counts all damaged entries', async () => {
    const cluster = await TestCluster.start();
    const client = cluster.client();
    const many = Array.from({ length: 2_500 }, (_, index) => new TextEncoder().encode(`entry ${index}`));
    for (let from = 0; from < many.length; from += 500) await client.append(many.slice(from, from + 500));
    await client.reconfigure();
    const { segment, servers } = await segmentOf(cluster, 0);
    for (let position = 900n; position < 2_077n; position += 1n)
      servers[1]?.disk.damage(segment.logletId, position);
    const result = await verified(cluster);
    expect(result.checked).toMatchObject({ positions: 2_500, entries: 6_323 });
    expect(result.problems).toMatchObject([
      {
        kind: 'damaged',
        message: expect.stringContaining('1177 positions starting at 900'),
        positions: [{ from: 900n, to: 2_077n }],
      },
    ]);
  });
});

describe('a copy', () => {
  it('with a damaged entry is a risk as long as another copy is intact', async () => {
    const cluster = await grown();
    const { segment, servers } = await segmentOf(cluster, 1);
    servers[0]?.disk.damage(segment.logletId, 5n);
    const result = await verified(cluster);
    expect(result.verdict).toBe('risk');
    expect(result.problems).toMatchObject([
      { weighs: 'risk', kind: 'damaged', servers: [servers[0]?.serverId], next: nextCommand('repair') },
    ]);
  });

  it('with an entry that is damaged on every server is a loss, which is reported only once', async () => {
    const cluster = await grown();
    const { segment, servers } = await segmentOf(cluster, 1);
    for (const server of servers) server.disk.damage(segment.logletId, 5n);
    const first = await verified(cluster);
    expect(first.verdict).toBe('loss');
    expect(first.problems.filter((one) => one.weighs === 'loss')).toMatchObject([
      { kind: 'lost', positions: [{ from: 5n, to: 6n }] },
    ]);
    // The stores have now recorded the damage. Their states report it, and the read pass must not report it
    // again.
    const second = await verified(cluster);
    expect(second.problems.filter((one) => one.weighs === 'loss')).toMatchObject([{ code: 'SEGMENT_LOST' }]);
  });

  it('with a damaged entry is a risk, not a loss, if an unreachable server may hold the entry intact', async () => {
    const cluster = await grown();
    const { segment, servers } = await segmentOf(cluster, 1);
    const [silent, ...others] = servers;
    silent?.kill();
    for (const server of others) server.disk.damage(segment.logletId, 5n);
    const result = await verified(cluster);
    expect(result.verdict).toBe('risk');
    const found = result.problems.find((one) => one.kind === 'unreachable');
    expect(found?.message).toContain(`${silent?.serverId} may have them`);
  });

  it('with different bytes and a valid checksum is a loss, because the correct copy is unknown', async () => {
    const cluster = await grown();
    const { segment, servers } = await segmentOf(cluster, 0);
    if (servers[0] === undefined) throw new Error('no server');
    forge(servers[0], segment.logletId, 0n, 2n);
    const result = await verified(cluster);
    expect(result.problems).toMatchObject([
      { weighs: 'loss', kind: 'different', positions: [{ from: 2n, to: 3n }] },
    ]);
  });

  it('whose server stops answering during the read is reported as unreadable', async () => {
    const cluster = await grown();
    const { servers } = await segmentOf(cluster, 0);
    const [dying] = servers;
    const logServers = seenThrough(cluster.servers, (server) =>
      server.serverId !== dying?.serverId
        ? server
        : around<LogServer>(server, (name, call) => {
            if (name === 'digest') dying.kill();
            return call();
          }),
    );
    const result = await verify(operationsOn(cluster, { logServers }));
    expect(result.verdict).toBe('risk');
    expect(result.problems).toContainEqual(
      expect.objectContaining({ kind: 'unreadable copy', servers: [dying?.serverId] }),
    );
  });

  it.each([2n, 6n])(
    'that is trimmed to %i during the read is not reported as missing entries',
    async (trimPoint) => {
      const cluster = await grown();
      const trimmed = new Map<string, Promise<unknown>>();
      const logServers = seenThrough(cluster.servers, (server) =>
        around<LogServer>(server, (name, call) => {
          if (name !== 'digest') return call();
          if (trimmed.size === 0) trimmed.set(name, cluster.client().trim(trimPoint));
          return trimmed.get(name)?.then(call);
        }),
      );
      expect(await verify(operationsOn(cluster, { logServers }))).toMatchObject({
        verdict: 'ok',
        problems: [],
      });
    },
  );

  it('that matches the others is compared by digest, without transferring its entries', async () => {
    const cluster = await grown();
    const calls: string[] = [];
    const logServers = seenThrough(cluster.servers, (server) =>
      around<LogServer>(server, (name, call) => {
        calls.push(name);
        return call();
      }),
    );
    expect((await verify(operationsOn(cluster, { logServers }))).verdict).toBe('ok');
    expect(calls).toContain('digest');
    expect(calls).not.toContain('read');
  });

  it('that does not record the end of its segment is reported as a note', async () => {
    const cluster = await grown();
    const { segment, servers } = await segmentOf(cluster, 0);
    const record = servers[0]?.disk.loglets.get(segment.logletId);
    if (record === undefined) throw new Error('no record');
    const { close: _, ...open } = record;
    servers[0]?.disk.loglets.set(segment.logletId, open);
    const result = await verified(cluster);
    expect(result).toMatchObject({ verdict: 'ok', problems: [{ weighs: 'note', kind: 'not closed' }] });
  });
});

describe('the chain', () => {
  it('is reported as a risk when it describes a loglet differently from the stores', async () => {
    const cluster = await grown();
    const chain = await register(cluster);
    const [first, ...rest] = chain.segments;
    if (first === undefined) throw new Error('no segment');
    const wrong = { ...first, durability: { kind: 'majority' as const } };
    const next = { ...chain, version: chain.version + 1, segments: [wrong, ...rest] };
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), next);
    const found = (await verified(cluster)).problems.find((one) => one.kind === 'descriptor');
    expect(found).toMatchObject({ weighs: 'risk', logletId: first.logletId });
  });

  it('that a recovery froze is released on request when nothing is lost', async () => {
    const cluster = await grown();
    const chain = await register(cluster);
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), {
      ...chain,
      version: chain.version + 1,
      frozen: true,
    });
    expect((await verified(cluster)).released).toEqual([]);
    for (const server of cluster.servers.values()) server.kill();
    expect(await verified(cluster, { release: true })).toMatchObject({
      verdict: 'unreachable',
      released: [],
    });
    for (const server of cluster.servers.values()) server.restart();
    expect(await verified(cluster, { release: true })).toMatchObject({ released: ['1'], problems: [] });
    expect((await register(cluster)).frozen).toBeUndefined();
  });

  it('that a recovery froze stays frozen after a loss until the loss is accepted', async () => {
    const cluster = await grown();
    const chain = await register(cluster);
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), {
      ...chain,
      version: chain.version + 1,
      frozen: true,
    });
    const { segment, servers } = await segmentOf(cluster, 1);
    for (const server of servers) server.disk.damage(segment.logletId, 5n);
    const first = await verified(cluster, { release: true });
    expect(first).toMatchObject({ verdict: 'loss', released: [] });
    expect((await register(cluster)).frozen).toBe(true);
    const next = nextCommand('verify', '--apply', '--accept-loss', '1');
    expect(first.problems).toContainEqual(expect.objectContaining({ code: 'RECOVERY_NOT_VERIFIED', next }));
    expect((await assess(operationsOn(cluster))).next?.command).toEqual(next);

    const acceptLoss = () => new Set([LOG]);
    expect(await verified(cluster, { acceptLoss })).toMatchObject({ released: [] });
    expect(await verified(cluster, { release: true, acceptLoss })).toMatchObject({
      verdict: 'ok',
      released: ['1'],
    });
    expect((await register(cluster)).frozen).toBeUndefined();
    expect((await assess(operationsOn(cluster))).next).toBeNull();
  });

  it('records an accepted loss, which is then only a note, and a later loss is still reported', async () => {
    const cluster = await grown();
    const ops = operationsOn(cluster);
    const { segment, servers } = await segmentOf(cluster, 1);
    const lose = (position: bigint) => {
      for (const server of servers) server.disk.damage(segment.logletId, position);
      return verified(cluster);
    };
    await lose(5n);
    const next = nextCommand('verify', '--apply', '--accept-loss', '1');
    expect((await assess(ops)).next).toMatchObject({ because: 'SEGMENT_LOST', command: next });
    const accepting = { release: true, acceptLoss: () => new Set([LOG]) };
    const result = await verified(cluster, accepting);
    expect(result).toMatchObject({
      verdict: 'ok',
      accepted: [{ logId: LOG, positions: [{ from: 5n, to: 6n }] }],
      problems: [{ weighs: 'note', code: 'LOSS_RECORDED' }],
    });
    expect(nextAfterVerify(result)).toBe('nothing to do.');
    expect((await register(cluster)).segments[1]?.lost).toEqual([{ from: 5n, to: 6n }]);
    const after = await assess(ops);
    expect(after).toMatchObject({ verdict: 'ok', next: null });
    await expect(texts(cluster.client())).rejects.toMatchObject({
      code: 'E_POSITIONS_LOST',
      message: expect.stringContaining('an operator accepted the loss'),
      hint: 'Continue reading at 6.',
    });
    const told = after.findings.find(({ code }) => code === 'LOSS_RECORDED');
    expect(told?.message).toContain('Positions 5 to 6 (exclusive) of log 1');
    expect(await verified(cluster)).toMatchObject({ verdict: 'ok', problems: [{ weighs: 'note' }] });

    // A rebuild keeps the recorded loss if any of its evidence contains it.
    const caches = [{ source: 'cache' as const, name: 'a cache', chain: await register(cluster) }];
    const plan = await planned(ops, { extra: { caches } });
    expect(plan.logs[0]?.chain?.segments[1]?.lost).toEqual([{ from: 5n, to: 6n }]);

    expect((await lose(6n)).verdict).toBe('loss');
    const again = (await assess(ops)).findings.find(({ code }) => code === 'SEGMENT_LOST');
    expect(again?.message).toContain('Positions 6 to 7 (exclusive) of log 1');
  });

  it('stays frozen when copies contradict each other, even if the loss is accepted', async () => {
    const cluster = await grown();
    const chain = await register(cluster);
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), {
      ...chain,
      version: chain.version + 1,
      frozen: true,
    });
    const { segment, servers } = await segmentOf(cluster, 0);
    if (servers[0] === undefined) throw new Error('no server');
    forge(servers[0], segment.logletId, 0n, 2n);
    const result = await verified(cluster, { release: true, acceptLoss: () => new Set([LOG]) });
    expect(result.released).toEqual([]);
    expect(result.problems).toContainEqual(
      expect.objectContaining({ code: 'RECOVERY_NOT_VERIFIED', next: null }),
    );
  });
});

describe('backups', () => {
  it('are reported as a problem when a snapshot differs from the chain that a loglet was created from', async () => {
    const cluster = await grown({ snapshots: 'required' });
    const { segment, servers } = await segmentOf(cluster, 2);
    for (const server of servers) {
      const descriptor = server.disk.descriptors.get(segment.logletId);
      const record = server.disk.loglets.get(segment.logletId);
      if (descriptor === undefined || record === undefined) throw new Error('not held');
      const forged = { ...descriptor, chainDigest: 'f'.repeat(64) };
      const { descriptorDigest } = await import('../../../../src/core/native/descriptor.ts');
      server.disk.descriptors.set(segment.logletId, forged);
      server.disk.loglets.set(segment.logletId, { ...record, descriptorDigest: descriptorDigest(forged) });
    }
    const found = (await verified(cluster)).problems.filter((one) => one.kind === 'backup');
    expect(found).toHaveLength(1);
    expect(found[0]?.message).toContain(
      'Segment 2 was created from a version 2 of the chain of log 1 that differs',
    );
  });
});

it('the verdict is unreachable, rather than loss or ok, when no server answers', async () => {
  const cluster = await grown();
  for (const server of cluster.servers.values()) server.kill();
  expect(await verified(cluster)).toMatchObject({ ok: false, verdict: 'unreachable' });
});
