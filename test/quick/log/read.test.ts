import { describe, expect, test } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import { identityOf, segmentAt } from '../../../src/core/native/chain.ts';
import type { VirtualLog } from '../../../src/log/client/virtualLog.ts';
import type { LogServer } from '../../../src/log/logServer.ts';
import { LOG, payloads, seenThrough, TestCluster, texts } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';

const failsWith = (code: string) => expect.objectContaining({ code });

/** Options for a client whose appends time out quickly and that never reconfigures. */
const hasty = { append: { mayReconfigure: false }, patience: { appendTimeoutMs: 100 } } as const;

async function membersAt(cluster: TestCluster, position: bigint) {
  const chain = await cluster.metaStore.get(LOG);
  const segment = chain && segmentAt(chain, position);
  if (segment === undefined) throw new Error('no segment');
  return {
    logletId: segment.logletId,
    servers: segment.nodeset.map((member) => cluster.server(member.serverId)),
  };
}

describe('reading', () => {
  test('returns ranges across loglets, and stops after the last determined entry', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client();
    for (const text of ['a', 'b', 'c', 'd']) {
      await log.append(payloads(text));
      await log.reconfigure();
    }
    expect(await texts(log, { from: 1n, to: 3n })).toEqual(['b', 'c']);
    expect(await texts(log, { from: 2n, to: 100n })).toEqual(['c', 'd']);
    expect(await texts(log, { from: 4n })).toEqual([]);
  });

  test('fails with E_POSITIONS_LOST before the first segment, instead of ending there', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client();
    await log.append(payloads('a', 'b'));
    await log.reconfigure();
    await log.append(payloads('c'));
    const chain = await cluster.metaStore.get(LOG);
    if (chain === undefined) throw new Error('no chain');
    // A recovery leaves such a chain if no server holds the start of the log any more.
    const headless = { ...chain, version: chain.version + 1, segments: chain.segments.slice(1) };
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), headless);
    await expect(texts(cluster.client())).rejects.toEqual(failsWith('E_POSITIONS_LOST'));
    expect(await texts(cluster.client(), { from: 2n })).toEqual(['c']);
  });

  test('fetches a large log in chunks', async () => {
    const cluster = await TestCluster.start({ nodesetSize: 1 });
    const log = cluster.client();
    const block = new Uint8Array(400_000);
    await log.append([block, block, block, block, block, block]);
    let largest = 0;
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, async (name, call) => {
        const answer = await call();
        if (name === 'read') largest = Math.max(largest, entriesIn(answer));
        return answer;
      }),
    );
    expect((await texts(cluster.client({ logServers }))).length).toBe(6);
    expect([1, 2, 3]).toContain(largest);
  });

  test('uses another copy when one is damaged, unreachable or wiped', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client();
    await log.append(payloads('a', 'b', 'c'));
    await log.reconfigure();
    const { logletId, servers } = await membersAt(cluster, 0n);
    servers[0]?.disk.damage(logletId, 1n);
    expect(await texts(cluster.client())).toEqual(['a', 'b', 'c']);
    servers[1]?.kill();
    expect(await texts(cluster.client())).toEqual(['a', 'b', 'c']);
    servers[0]?.wipe();
    expect(await texts(cluster.client())).toEqual(['a', 'b', 'c']);
  });

  test('never returns bytes that fail their checksum, even if a server reports success', async () => {
    const cluster = await TestCluster.start();
    await cluster.client().append(payloads('a'));
    const logServers = seenThrough(cluster.servers, (server) => around(server, tampering));
    await expect(texts(cluster.client({ logServers }))).rejects.toEqual(failsWith('E_CORRUPT'));
  });

  test.each([
    { name: 'that is damaged on every copy', code: 'E_CORRUPT', hurt: 'damage' },
    { name: 'on unreachable servers', code: 'E_UNREACHABLE', hurt: 'kill' },
    { name: 'on wiped disks', code: 'E_POSITIONS_LOST', hurt: 'wipe' },
  ] as const)('a position $name fails with $code', async ({ code, hurt }) => {
    const cluster = await TestCluster.start({ servers: 6 });
    const log = cluster.client();
    await log.append(payloads('a'));
    const { logletId, servers } = await membersAt(cluster, 0n);
    const others = [...cluster.servers.values()].filter((one) => !servers.includes(one));
    await log.reconfigure({ servers: others.map((one) => one.serverId) });
    for (const server of servers) {
      if (hurt === 'damage') server.disk.damage(logletId, 0n);
      if (hurt === 'kill') server.kill();
      if (hurt === 'wipe') server.wipe();
      if (hurt === 'wipe') server.restart();
    }
    await expect(texts(cluster.client())).rejects.toEqual(failsWith(code));
  });

  test('returns an entry that the client finds on a commit quorum, even if no store knows that it is committed', async () => {
    const cluster = await TestCluster.start({ durability: { kind: 'majority' } });
    const [, , last] = await cluster.members();
    // No store records the acknowledgement, so that knowledge dies with the sequencer.
    for (const server of cluster.servers.values())
      server.disk.beforeCommit = async (writes) => {
        for (const write of writes)
          if (write.write === 'loglet' && write.record.knownCommitted > 0n) throw new Error('disk full');
      };
    await cluster.client().append(payloads('a'));
    (await cluster.sequencer()).kill();
    expect(await texts(cluster.client())).toEqual(['a']);
    // If fewer servers than a commit quorum answer, the entry is not yet determined.
    last?.kill();
    expect(await texts(cluster.client())).toEqual([]);
  });

  test('does not return an entry that only some stores have', async () => {
    const cluster = await TestCluster.start();
    const [, second] = await cluster.members();
    second?.kill();
    expect(await cluster.client(hasty).append(payloads('a'))).toMatchObject({ outcome: 'unknown' });
    second?.restart();
    expect(await texts(cluster.client())).toEqual([]);
    expect(await cluster.client().checkTail()).toEqual({ kind: 'lowerBound', tail: 0n });
  });

  test('never returns a quarantined entry at or above the end of its loglet', async () => {
    const cluster = await TestCluster.start();
    const [, second] = await cluster.members();
    second?.kill();
    await cluster.client(hasty).append(payloads('ghost'));
    second?.restart();
    await cluster.client().reconfigure();
    await cluster.client().append(payloads('a'));
    expect(await texts(cluster.client())).toEqual(['a']);
  });

  test('returns only determined entries from an ended loglet whose successor is not active', async () => {
    const cluster = await TestCluster.start({ durability: { kind: 'majority' } });
    const [first, second, third] = await cluster.members();
    second?.kill();
    third?.kill();
    await cluster.client(hasty).append(payloads('a'));
    second?.restart();
    // The loglet is sealed while `third` is unreachable, so `a` may have been acknowledged there. The repair
    // and the activation both fail.
    const logServers = seenThrough(cluster.servers, (server) => without(server, 'repair', 'activate'));
    await expect(cluster.client({ logServers }).reconfigure()).rejects.toEqual(failsWith('E_UNREACHABLE'));
    expect((await cluster.metaStore.get(LOG))?.segments[0]?.end).toBe(1n);
    expect(await texts(cluster.client())).toEqual([]);
    expect(first?.running).toBe(true);
    await cluster.client().complete();
    expect(await texts(cluster.client())).toEqual(['a']);
  });

  test('below the trim point fails with E_TRIMMED', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client();
    await log.append(payloads('a', 'b'));
    await log.reconfigure();
    const late = cluster.client();
    await late.chain();
    await log.trim(1n);
    await expect(texts(log, { from: 0n })).rejects.toEqual(failsWith('E_TRIMMED'));
    await expect(texts(late, { from: 0n })).rejects.toEqual(failsWith('E_TRIMMED'));
    expect(await texts(late)).toEqual(['b']);
  });

  test('from the beginning starts at the current trim point, even while the MetaStore is down', async () => {
    const cluster = await TestCluster.start();
    let isDown = false;
    const metaStore = around(cluster.metaStore, (name, call) =>
      isDown ? Promise.reject(new PortError('unavailable', { subject: name, message: 'down' })) : call(),
    );
    const [reader, cutOff] = [cluster.client(), cluster.client({ metaStore })];
    await reader.append(payloads('a', 'b'));
    expect([await texts(reader), await texts(cutOff)]).toEqual([
      ['a', 'b'],
      ['a', 'b'],
    ]);
    await cluster.client().reconfigure();
    await cluster.client().trim(1n);
    isDown = true;
    expect([await texts(reader), await texts(cutOff)]).toEqual([['b'], ['b']]);
    await expect(texts(cutOff, { from: 0n })).rejects.toEqual(failsWith('E_TRIMMED'));
  });

  test('continues after segments that were trimmed in the meantime', async () => {
    const cluster = await TestCluster.start();
    const reader = cluster.client();
    await reader.append(payloads('a'));
    await cluster.client().reconfigure();
    await cluster.client().append(payloads('b'));
    await cluster.client().trim(1n);
    expect(await texts(reader)).toEqual(['b']);
  });
});

describe('reading to the end', () => {
  test('reports an unread range while unreachable servers may hold more entries', async () => {
    const cluster = await TestCluster.start();
    await cluster.client().append(payloads('a', 'b'));
    const members = await cluster.members();
    for (const member of members) member.kill();
    const unread = { from: 0n, servers: members.map((one) => one.serverId) };
    expect(await readToEnd(cluster.client())).toEqual({ read: [], unread });
  });

  test('finishes after the entries that existed at the start, even if appends continue', async () => {
    const cluster = await TestCluster.start();
    let written = 0;
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, async (name, call) => {
        // Append an entry between the client's read and its request for the tail.
        if (name === 'acknowledgedTail' && written < 5)
          await cluster.client().append(payloads(`${written++}`));
        return await call();
      }),
    );
    expect(await readToEnd(cluster.client({ logServers }))).toEqual({ read: ['0'] });
    expect(written).toBe(1);
  });
});

async function readToEnd(log: VirtualLog): Promise<{ read: string[]; unread?: unknown }> {
  const read: string[] = [];
  const reading = log.readToEnd();
  for (;;) {
    const { done, value } = await reading.next();
    if (done === true) return { read, ...(value && { unread: value }) };
    read.push(...value.map(({ payload }) => new TextDecoder().decode(payload)));
  }
}

function without(server: LogServer, ...names: string[]): LogServer {
  return around(server, (name, call) =>
    names.includes(name)
      ? Promise.reject(new PortError('unavailable', { subject: name, message: 'no answer' }))
      : call(),
  );
}

type ReadAnswer = Awaited<ReturnType<LogServer['read']>>;

function entriesIn(answer: unknown): number {
  const read = answer as ReadAnswer;
  return read.ok ? read.value.entries.length : 0;
}

async function tampering(name: string, call: () => unknown): Promise<unknown> {
  const answer = await call();
  if (name !== 'read' || !(answer as ReadAnswer).ok) return answer;
  const { value } = answer as Extract<ReadAnswer, { ok: true }>;
  const entries = value.entries.map((entry) => ({ ...entry, payload: Uint8Array.of(1, 2, 3) }));
  return { ok: true, value: { ...value, entries } };
}
