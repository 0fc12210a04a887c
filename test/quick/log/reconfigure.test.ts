import { describe, expect, test } from 'vitest';
import { DrError, PortError } from '../../../src/core/errors.ts';
import { recoveryId, serverId } from '../../../src/core/ids.ts';
import { type Chain, lastSegment, type SnapshotPolicy } from '../../../src/core/native/chain.ts';
import { FIRST_GENERATION } from '../../../src/core/native/generation.ts';
import type { MetaStore } from '../../../src/log/metaStore.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import { LOG, payloads, seenThrough, TestCluster, texts } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';

async function chainOf(cluster: TestCluster): Promise<Chain> {
  const chain = await cluster.metaStore.get(LOG);
  if (chain === undefined) throw new Error('the register is empty');
  return chain;
}

const failsWith = (code: string) => expect.objectContaining({ code });

describe('a reconfiguration', () => {
  test('runs its steps in order: prove, seal, provision everywhere, install, snapshot, activate, close', async () => {
    const cluster = await TestCluster.start({ snapshots: 'required' });
    const calls: string[] = [];
    const traced = <T extends object>(port: T): T =>
      around(port, (name, call) => {
        calls.push(name);
        return call();
      });
    const log = cluster.client({
      metaStore: traced(cluster.metaStore),
      logServers: seenThrough(cluster.servers, traced),
      snapshots: traced(cluster.snapshots),
    });
    await log.refresh();
    calls.length = 0;
    await log.reconfigure();
    const steps = calls.filter((name) => !['get', 'status', 'states', 'repositoryId'].includes(name));
    expect(steps.join(' ')).toBe(
      'proveWritable ensureSnapshot seal seal seal provision provision provision compareAndSet ' +
        'ensureSnapshot activate activate activate close close close',
    );
  });

  test('seals nothing when the MetaStore is not writable, so appends continue', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client({ metaStore: readOnly(cluster.metaStore) });
    await log.append(payloads('a'));
    await expect(log.reconfigure()).rejects.toEqual(failsWith('E_METASTORE_UNAVAILABLE'));
    expect(await log.append(payloads('b'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
  });

  test('seals nothing when no nodeset is admissible for a successor', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client();
    await expect(log.reconfigure({ servers: [serverId('s9')] })).rejects.toEqual(
      failsWith('E_NO_ADMISSIBLE_NODESET'),
    );
    expect(await log.append(payloads('a'))).toEqual({ outcome: 'acknowledged', positions: [0n] });
    expect((await chainOf(cluster)).version).toBe(1);
  });

  test('seals nothing when a required repository is down', async () => {
    const cluster = await TestCluster.start({ snapshots: 'required' });
    const log = cluster.client({ snapshots: failing(cluster) });
    await expect(log.reconfigure()).rejects.toEqual(failsWith('E_REPOSITORY_UNAVAILABLE'));
    expect(await log.append(payloads('a'))).toEqual({ outcome: 'acknowledged', positions: [0n] });
  });
});

describe('the snapshot of a new version', () => {
  test('must succeed before the loglet is activated, if it is required', async () => {
    const cluster = await TestCluster.start({ snapshots: 'required' });
    const log = cluster.client({ snapshots: failing(cluster, { after: 1 }) });
    await expect(log.reconfigure()).rejects.toEqual(failsWith('E_REPOSITORY_UNAVAILABLE'));
    const chain = await chainOf(cluster);
    expect(chain.version).toBe(2);
    expect(await activeOn(cluster, chain)).toBe(0);
    await cluster.client().complete();
    expect(await activeOn(cluster, chain)).toBe(3);
    expect(await cluster.client().append(payloads('a'))).toEqual({
      outcome: 'acknowledged',
      positions: [0n],
    });
  });

  test('is required if the predecessor requires it, even if the new loglet does not', async () => {
    const cluster = await TestCluster.start({ snapshots: 'required' });
    const loose = { ...cluster.policy, snapshots: { mode: 'off' } as const };
    const log = cluster.client({ policy: loose, snapshots: failing(cluster, { after: 1 }) });
    await expect(log.reconfigure()).rejects.toEqual(failsWith('E_REPOSITORY_UNAVAILABLE'));
    // A client without a repository may not complete the reconfiguration either.
    await expect(cluster.clientWithoutRepository().complete()).rejects.toEqual(
      failsWith('E_REPOSITORY_UNAVAILABLE'),
    );
    expect(await activeOn(cluster, await chainOf(cluster))).toBe(0);
  });

  test('stays required for the next loglet, even if the repository was unavailable when the client connected', async () => {
    const cluster = await TestCluster.start({ snapshots: 'required' });
    const policy = { ...cluster.policy, snapshots: { mode: 'off' } as SnapshotPolicy };
    const renew = async () => {
      policy.snapshots = cluster.policy.snapshots;
    };
    const { chain } = await cluster.client({ policy: Object.assign(policy, { renew }) }).reconfigure();
    expect(chain.snapshots).toEqual(cluster.policy.snapshots);
  });

  test('is refused in a repository other than the one that the log names', async () => {
    const cluster = await TestCluster.start({ snapshots: 'required' });
    const elsewhere = { ...cluster.snapshots, repositoryId: async () => 'another' };
    const log = cluster.client({ snapshots: elsewhere });
    await expect(log.reconfigure()).rejects.toEqual(failsWith('E_WRONG_REPOSITORY'));
    expect((await chainOf(cluster)).version).toBe(1);
  });

  test('only causes a warning when it fails, if it is best-effort', async () => {
    const cluster = await TestCluster.start({ snapshots: 'best-effort' });
    const log = cluster.client({ snapshots: failing(cluster) });
    expect(await log.reconfigure()).toMatchObject({ outcome: 'installed' });
    expect(cluster.warnings).toEqual([expect.stringContaining('not in the repository')]);
  });
});

describe('two reconfigurers', () => {
  test("one wins, and the other adopts the winner's loglet and deletes its own", async () => {
    const cluster = await TestCluster.start();
    const [a, b] = [cluster.client(), cluster.client()];
    await a.append(payloads('x'));
    const results = await Promise.all([a.reconfigure(), b.reconfigure()]);
    expect(results.map((one) => one.outcome).sort()).toEqual(['installed', 'superseded']);
    const chain = await chainOf(cluster);
    expect(chain.version).toBe(2);
    const named = new Set(chain.segments.map((segment) => segment.logletId));
    for (const name of ['s1', 's2', 's3', 's4', 's5'])
      for (const held of await cluster.loglets(name)) expect(named).toContain(held);
    expect(await b.append(payloads('y'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
    expect(await texts(a)).toEqual(['x', 'y']);
  });

  test('a loglet that was installed by a write with a lost reply is not an orphan', async () => {
    const cluster = await TestCluster.start();
    // The write succeeds but its reply is lost. The client must discover that, and not discard its loglet.
    const log = cluster.client({ metaStore: losingAnswers(cluster.metaStore, 1) });
    expect(await log.reconfigure()).toMatchObject({ outcome: 'installed' });
    expect((await chainOf(cluster)).version).toBe(2);
    expect(await log.collectOrphans()).toEqual([]);
    expect(await log.append(payloads('a'))).toEqual({ outcome: 'acknowledged', positions: [0n] });
  });

  test('a write that arrives after its timeout does not lead to a second loglet', async () => {
    const cluster = await TestCluster.start();
    let delayed: (() => unknown) | undefined;
    const metaStore = around(cluster.metaStore, async (name, call) => {
      if (name !== 'compareAndSet') return call();
      if (delayed === undefined) {
        delayed = call;
        throw new PortError('outcomeUnknown', { subject: name, message: 'timed out' });
      }
      await delayed();
      return call();
    });
    expect(await cluster.client({ metaStore }).reconfigure()).toMatchObject({ outcome: 'installed' });
    const chain = await chainOf(cluster);
    expect([chain.version, chain.segments.length]).toEqual([2, 2]);
    expect(await cluster.client().collectOrphans()).toEqual([]);
  });

  test('a loglet whose register write may still arrive is not an orphan until another loglet takes its segment index', async () => {
    const cluster = await TestCluster.start();
    const metaStore = around(cluster.metaStore, (name, call) =>
      name === 'compareAndSet'
        ? Promise.reject(new PortError('outcomeUnknown', { subject: name, message: 'timed out' }))
        : call(),
    );
    const log = cluster.client({ metaStore });
    await expect(log.reconfigure()).rejects.toEqual(failsWith('E_OUTCOME_UNKNOWN'));
    expect(await cluster.client().collectOrphans()).toEqual([]);
    await cluster.client().reconfigure();
    expect(await cluster.client().collectOrphans()).toHaveLength(1);
  });

  test('a loglet that lost the race for its segment index is not an orphan until the winner is active', async () => {
    const cluster = await TestCluster.start();
    const metaStore = around(cluster.metaStore, (name, call) =>
      name === 'compareAndSet'
        ? Promise.reject(new PortError('outcomeUnknown', { subject: name, message: 'timed out' }))
        : call(),
    );
    await expect(cluster.client({ metaStore }).reconfigure()).rejects.toEqual(failsWith('E_OUTCOME_UNKNOWN'));
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, (name, call) => (name === 'activate' ? noAnswer(name) : call())),
    );
    await expect(cluster.client({ logServers }).reconfigure()).rejects.toEqual(failsWith('E_UNREACHABLE'));
    expect(await cluster.client().collectOrphans()).toEqual([]);
    await cluster.client().complete();
    expect(await cluster.client().collectOrphans()).toHaveLength(1);
  });

  test('a write with a lost reply counts as installed, even if another client extends the chain before it is read back', async () => {
    const cluster = await TestCluster.start();
    const other = cluster.client();
    const metaStore = losingAnswers(cluster.metaStore, 1, async () => {
      await other.reconfigure();
    });
    expect(await cluster.client({ metaStore }).reconfigure()).toMatchObject({ outcome: 'installed' });
    expect((await chainOf(cluster)).segments.length).toBe(3);
    expect(await other.append(payloads('a'))).toEqual({ outcome: 'acknowledged', positions: [0n] });
  });

  test('a concurrent trim that takes the next version only causes a retry', async () => {
    const cluster = await TestCluster.start();
    const other = cluster.client();
    await other.append(payloads('a', 'b'));
    const metaStore = around(cluster.metaStore, (name, call) =>
      name === 'compareAndSet' ? trimFirst(other).then(call) : call(),
    );
    expect(await cluster.client({ metaStore }).reconfigure()).toMatchObject({ outcome: 'installed' });
    const chain = await chainOf(cluster);
    expect([chain.trimPoint, chain.segments.length]).toEqual([1n, 2]);
    expect(await texts(other, { from: 1n })).toEqual(['b']);
    // The loglet of the first attempt is an orphan: the trim took its chain version, and the second attempt
    // took its segment index.
    expect((await other.collectOrphans()).length).toBe(1);
  });
});

/** Returns a log of two loglets with one entry each, and its chain from before the second loglet. */
async function extended() {
  const cluster = await TestCluster.start();
  const log = cluster.client();
  const before = await chainOf(cluster);
  await log.append(payloads('a'));
  await log.reconfigure();
  await log.append(payloads('b'));
  return { cluster, log, before };
}

describe('an out-of-date register', () => {
  test('is detected by the close record of the loglet that it lists as the last', async () => {
    const { cluster, log, before } = await extended();
    const fresh = cluster.client({ metaStore: holding(cluster.metaStore, before) });
    await expect(fresh.reconfigure()).rejects.toEqual(failsWith('E_STALE_REGISTER'));
    expect(await texts(log)).toEqual(['a', 'b']);
  });

  test.each(['read', 'readWhole'])('does not end the %s of a new client early', async (method) => {
    const { cluster, before } = await extended();
    const fresh = cluster.client({ metaStore: holding(cluster.metaStore, before) });
    await expect(toArray(fresh[method]())).rejects.toEqual(failsWith('E_STALE_REGISTER'));
  });

  test('does not pass for the whole log if the register is lost and the successor is unreachable', async () => {
    const cluster = await TestCluster.start({ servers: 6 });
    const [writer, reader] = [cluster.client(), cluster.client()];
    await writer.append(payloads('a'));
    const old = lastSegment(await reader.chain()).nodeset.map(({ serverId }) => serverId);
    const others = [...cluster.servers.keys()].filter((id) => !old.includes(id));
    await writer.reconfigure({ servers: others });
    await writer.append(payloads('b'));
    cluster.metaStore.lose();
    for (const id of others) cluster.server(id).kill();
    await expect(toArray(reader.readWhole())).rejects.toMatchObject({
      code: 'E_UNREACHABLE',
      context: { position: '1', servers: expect.arrayContaining(others) },
    });
  });

  test.each([
    ['lost', 'down', 'E_UNREACHABLE'],
    ['lost', 'up', 'E_UNREACHABLE'],
    ['old', 'up', 'E_STALE_REGISTER'],
  ])(
    'is not trusted if only a member that missed the seal responds: %s register, successor %s',
    async (register, successor, code) => {
      const cluster = await TestCluster.start({ servers: 6 });
      const writer = cluster.client();
      await writer.append(payloads('a'));
      const before = await chainOf(cluster);
      const reader = cluster.client(
        register === 'old' ? { metaStore: holding(cluster.metaStore, before) } : {},
      );
      await reader.chain();
      const [unaware, ...informed] = await cluster.members();
      const others = [...cluster.servers.values()].filter(
        (one) => one !== unaware && !informed.includes(one),
      );
      unaware.kill();
      await writer.reconfigure({ servers: others.map(({ serverId }) => serverId) });
      await writer.append(payloads('b'));
      unaware.restart();
      for (const server of successor === 'down' ? [...informed, ...others] : informed) server.kill();
      cluster.metaStore.lose();
      await expect(toArray(reader.readWhole({ from: 1n }))).rejects.toEqual(failsWith(code));
    },
  );

  test.each([1n, 2n])(
    'is noticed if a trim to %i has removed the only close record that is reachable',
    async (to) => {
      const cluster = await TestCluster.start({ servers: 6 });
      const writer = cluster.client();
      await writer.append(payloads('a'));
      const reader = cluster.client({ metaStore: holding(cluster.metaStore, await chainOf(cluster)) });
      const [unaware, trimmed, ...rest] = await cluster.members();
      const others = [...cluster.servers.values()].filter(
        (one) => ![unaware, trimmed, ...rest].includes(one),
      );
      unaware.kill();
      await writer.reconfigure({ servers: others.map(({ serverId }) => serverId) });
      await writer.append(payloads('b', 'c'));
      await writer.trim(to);
      unaware.restart();
      for (const server of [...rest, ...others]) server.kill();
      await expect(toArray(reader.readWhole({ from: 1n }))).rejects.toEqual(failsWith('E_STALE_REGISTER'));
    },
  );

  test('is accepted if a recovery wrote it without the successor, and the log continues at the recorded end', async () => {
    const { cluster, before } = await extended();
    const generation = { number: 2, recoveryId: recoveryId('0000000000000000000000000A') };
    for (const server of cluster.servers.values()) await server.adopt(generation);
    const recovered = { ...before, generation, version: 1_002, generationStart: 1_002 };
    cluster.metaStore.lose();
    await cluster.metaStore.compareAndSet(LOG, undefined, recovered);
    const fresh = cluster.client();
    expect((await toArray(fresh.readWhole())).flat()).toHaveLength(1);
    expect(await fresh.reconfigure()).toMatchObject({ outcome: 'installed', sealed: { tail: 1n } });
    expect(await fresh.append(payloads('c'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
    expect(await texts(fresh)).toEqual(['a', 'c']);
  });

  test('is refused by a client that has read a newer one, and appends continue', async () => {
    const cluster = await TestCluster.start();
    const old = await chainOf(cluster);
    let isOld = false;
    const metaStore = around(cluster.metaStore, (name, call) =>
      isOld && name === 'get' ? Promise.resolve(old) : call(),
    );
    const log = cluster.client({ metaStore });
    await log.reconfigure();
    isOld = true;
    await expect(log.reconfigure()).rejects.toEqual(failsWith('E_STALE_REGISTER'));
    expect(await log.append(payloads('a'))).toEqual({ outcome: 'acknowledged', positions: [0n] });
  });

  test('is reported as a lost MetaStore when it has become empty, and appends continue', async () => {
    const cluster = await TestCluster.start();
    const log = cluster.client();
    await log.append(payloads('a'));
    cluster.metaStore.lose();
    expect(await log.append(payloads('b'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
    await expect(log.reconfigure()).rejects.toEqual(failsWith('E_METASTORE_LOST'));
    expect(await texts(log)).toEqual(['a', 'b']);
  });

  test('is detected before anything is sealed when a server has a later generation', async () => {
    const cluster = await TestCluster.start();
    const later = { number: 2, recoveryId: recoveryId('0000000000000000000000000A') };
    await cluster.server('s5').adopt(later);
    await expect(cluster.client().reconfigure()).rejects.toEqual(failsWith('E_STALE_GENERATION'));
    expect(await cluster.client().append(payloads('a'))).toEqual({
      outcome: 'acknowledged',
      positions: [0n],
    });
  });
});

describe('the last loglet', () => {
  test('cannot be ended without a seal quorum, and the error names the servers that would complete one', async () => {
    const cluster = await TestCluster.start({ durability: { kind: 'majority' } });
    const [first, second] = await cluster.members();
    first?.kill();
    second?.kill();
    const failure = await cluster
      .client()
      .reconfigure()
      .then(
        () => undefined,
        (error: unknown) => error,
      );
    expect(failure).toEqual(failsWith('E_UNSEALABLE'));
    expect(failure instanceof DrError && failure.context.wouldSettle).toEqual([
      [first?.serverId],
      [second?.serverId],
    ]);
  });

  test('is not disturbed by a client that reaches too few of its servers', async () => {
    const cluster = await TestCluster.start({ durability: { kind: 'majority' } });
    const log = cluster.client();
    await log.append(payloads('a'));
    const [reached] = await cluster.members();
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, (name, call) =>
        server !== reached && name === 'status'
          ? Promise.reject(new PortError('unavailable', { subject: name, message: 'no route' }))
          : call(),
      ),
    );
    await expect(cluster.client({ logServers }).reconfigure()).rejects.toEqual(failsWith('E_UNSEALABLE'));
    expect(await log.append(payloads('b'))).toEqual({ outcome: 'acknowledged', positions: [1n] });
    expect((await chainOf(cluster)).version).toBe(1);
  });

  test('cannot be sealed by a server that returns with a new disk', async () => {
    const cluster = await TestCluster.start({ nodesetSize: 2, servers: 4 });
    await cluster.client().append(payloads('a'));
    const [first, second] = await cluster.members();
    second?.kill();
    first?.wipe();
    first?.restart();
    const status = await first?.status();
    if (first === undefined || status === undefined) throw new Error('no member');
    await first.admit(FIRST_GENERATION, status.storeId);
    await expect(cluster.client().reconfigure()).rejects.toEqual(failsWith('E_UNSEALABLE'));
  });

  test('gets only a successor that its rules allow, so a new policy takes two reconfigurations', async () => {
    const cluster = await TestCluster.start();
    const majority = { kind: 'majority' } as const;
    const rules = [...cluster.policy.nextRules, { durability: majority, minNodesetSize: 3, minZones: 0 }];
    const log = cluster.client({ policy: { ...cluster.policy, nextRules: rules } });
    await expect(log.reconfigure({ durability: majority })).rejects.toEqual(
      failsWith('E_NO_ADMISSIBLE_NODESET'),
    );
    await log.reconfigure();
    await log.reconfigure({ durability: majority });
    expect(lastSegment(await chainOf(cluster)).durability).toEqual(majority);
  });

  test('is not ended when the suspected loglet has already been replaced', async () => {
    const cluster = await TestCluster.start();
    const suspect = lastSegment(await chainOf(cluster)).logletId;
    await cluster.client().reconfigure();
    expect(await cluster.client().reconfigure({ suspect })).toMatchObject({ outcome: 'superseded' });
    expect((await chainOf(cluster)).version).toBe(2);
  });

  test('is provisioned again when a store of its nodeset fails during provisioning', async () => {
    const cluster = await TestCluster.start();
    let failed: string | undefined;
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, (name, call) => {
        if (name !== 'provision') return call();
        failed ??= server.serverId;
        return failed === server.serverId ? noAnswer(name) : call();
      }),
    );
    await cluster.client({ logServers }).reconfigure();
    const last = lastSegment(await chainOf(cluster));
    expect(last.nodeset.map((member) => member.serverId)).not.toContain(failed);
    expect(last.nodeset.length).toBe(3);
    for (const member of await cluster.members())
      expect(await cluster.loglets(member.serverId)).toContain(last.logletId);
  });

  test('is repaired to its end on every reachable store', async () => {
    const cluster = await TestCluster.start({ durability: { kind: 'majority' } });
    const sequencer = await cluster.sequencer();
    const members = await cluster.members();
    const lagging = members.find((member) => member !== sequencer);
    lagging?.kill();
    await cluster.client().append(payloads('a', 'b'));
    sequencer.kill();
    lagging?.restart();
    const { sealed } = await cluster.client().reconfigure();
    expect(sealed).toMatchObject({ tail: 2n, underReplicated: false });
    const { logletId } = (await chainOf(cluster)).segments[0] ?? {};
    const answer = logletId && (await lagging?.states([logletId]))?.[0]?.answer;
    expect(answer ? answer.ok && answer.value.localTail : undefined).toBe(2n);
  });
});

const noAnswer = (subject: string) =>
  Promise.reject(new PortError('unavailable', { subject, message: 'no answer' }));

function readOnly(metaStore: MetaStore): MetaStore {
  return around(metaStore, (name, call) =>
    name === 'proveWritable' || name === 'compareAndSet'
      ? Promise.reject(new PortError('unavailable', { subject: name, message: 'no quorum' }))
      : call(),
  );
}

/**
 * The first `count` writes succeed, but their replies are lost. `then` runs before the client can read the
 * register back.
 */
function losingAnswers(metaStore: MetaStore, count: number, then: () => Promise<void> = async () => {}) {
  let left = count;
  return around(metaStore, (name, call) => {
    if (name !== 'compareAndSet' || left === 0) return call();
    left -= 1;
    return Promise.resolve(call())
      .then(then)
      .then(() => {
        throw new PortError('outcomeUnknown', { subject: name, message: 'timed out' });
      });
  });
}

/** Simulates a MetaStore whose register was restored from an old backup. */
function holding(metaStore: MetaStore, old: Chain): MetaStore {
  return around(metaStore, (name, call) => (name === 'get' ? Promise.resolve(old) : call()));
}

function failing(cluster: TestCluster, { after = 0 } = {}) {
  let left = after;
  return around(cluster.snapshots, (name, call) => {
    if (name !== 'ensureSnapshot') return call();
    left -= 1;
    if (left >= 0) return call();
    return Promise.reject(new PortError('unavailable', { subject: 'repository', message: 'down' }));
  });
}

async function activeOn(cluster: TestCluster, chain: Chain): Promise<number> {
  const { logletId } = lastSegment(chain);
  const answers = await Promise.all(
    (await cluster.members()).map(async (server) => (await server.states([logletId]))[0]?.answer),
  );
  return answers.filter((answer) => answer?.ok && answer.value.activatedAt !== undefined).length;
}

async function trimFirst(log: ReturnType<TestCluster['client']>): Promise<void> {
  await log.trim(1n);
}
