import { describe, expect, it } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { toJson } from '../../../../src/core/codec/common.ts';
import { nextCommand } from '../../../../src/core/commandLine.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { assessmentSchema } from '../../../../src/core/findings/assessment.ts';
import { serverId } from '../../../../src/core/ids.ts';
import { chainDigest, extendChain, identityOf } from '../../../../src/core/native/chain.ts';
import { LOG, payloads, TestCluster, type World } from '../../../support/cluster.ts';
import { operationsOn } from '../../../support/recovery.ts';
import { listWithoutRemedy } from '../../../support/withoutRemedy.ts';

/** Starts a cluster whose log has `segments` segments with two entries each. */
async function grown(segments: number, world: World = {}) {
  const cluster = await TestCluster.start(world);
  const client = cluster.client();
  for (let segment = 0; segment < segments; segment += 1) {
    if (segment > 0) await client.reconfigure();
    await client.append(payloads(`${segment}a`, `${segment}b`));
  }
  return cluster;
}

async function assessed(cluster: TestCluster) {
  const assessment = await assess(operationsOn(cluster));
  expect(listWithoutRemedy(assessment.findings)).toEqual([]);
  // The JSON output must match the schema.
  assessmentSchema.parse(JSON.parse(toJson(assessment)));
  return assessment;
}

async function codes(cluster: TestCluster): Promise<string[]> {
  return (await assessed(cluster)).findings.filter((one) => one.severity !== 'info').map((one) => one.code);
}

async function register(cluster: TestCluster) {
  const chain = await cluster.metaStore.get(LOG);
  if (chain === undefined) throw new Error('the register is empty');
  return chain;
}

describe('a healthy cluster', () => {
  it('is reported as ok, with the chain from the register', async () => {
    const cluster = await grown(3);
    const assessment = await assessed(cluster);
    expect(assessment.verdict).toBe('ok');
    expect(assessment.metaStore.health).toBe('ok');
    expect(assessment.logServers.map((one) => one.state)).toEqual(['ok', 'ok', 'ok', 'ok', 'ok']);
    expect(assessment.logs).toMatchObject([
      {
        logId: '1',
        chainFrom: 'register',
        version: 3,
        tail: 6n,
        tailKind: 'acknowledged',
        writable: true,
        ifMetaStoreLost: { verdict: 'proven' },
        segments: [
          { index: 0, start: 0n, end: 2n, state: 'sealed', sealable: true, underReplicated: false },
          { index: 1, start: 2n, end: 4n, state: 'sealed' },
          { index: 2, start: 4n, end: null, state: 'active', lossesUntilUnsealable: 3, durability: 'all' },
        ],
      },
    ]);
  });

  it('lists the single failures that would make the last loglet unsealable', async () => {
    const cluster = await grown(1, {
      servers: 3,
      zones: 2,
      durability: { kind: 'majority' },
    });
    const [log] = (await assessed(cluster)).logs;
    expect(log?.segments.at(-1)?.lossesUntilUnsealable).toBe(2);
    // Two of the three servers share a zone. They form a majority, which every seal quorum must intersect.
    expect(log?.unsealableAfterLossOf).toEqual({ servers: [], zones: ['r1/z1'] });
  });
});

describe('the MetaStore', () => {
  it('is lost when its register is empty and a chain exists', async () => {
    const cluster = await grown(4);
    cluster.metaStore.lose();
    const assessment = await assessed(cluster);
    expect(assessment.metaStore.health).toBe('lost');
    expect(assessment.findings[0]).toMatchObject({
      code: 'METASTORE_LOST',
      severity: 'critical',
      playbook: 'metastore-lost',
      logId: '1',
    });
    expect(assessment.logs[0]).toMatchObject({ chainFrom: 'evidence', writable: true });
    expect(assessment.logs[0]?.segments).toHaveLength(4);
  });

  it('is reported as unreachable when it is down, and the chain is taken from the servers', async () => {
    const cluster = await grown(2);
    const down = async () => {
      throw new PortError('unavailable', { subject: 'metastore', message: 'connection refused' });
    };
    const metaStore = Object.assign(cluster.metaStore, { get: down, list: down, health: down });
    const assessment = await assess(operationsOn(cluster, { metaStore }));
    expect(assessment.metaStore).toMatchObject({ health: 'lost', problem: 'metastore: connection refused' });
    expect(assessment.findings.map((one) => one.code)).toContain('METASTORE_UNREACHABLE');
    expect(assessment.findings.map((one) => one.code)).not.toContain('METASTORE_LOST');
    expect(assessment.logs[0]?.segments).toHaveLength(2);
  });

  it('gets a finding when a register is unreadable, and the chain is still shown', async () => {
    const cluster = await grown(2);
    const get = async () => {
      throw new PortError('corrupt', { subject: 'metastore get', message: 'its digest does not match' });
    };
    const metaStore = Object.assign(cluster.metaStore, { get });
    const assessment = await assess(operationsOn(cluster, { metaStore }));
    expect(assessment.findings[0]).toMatchObject({ code: 'REGISTER_UNREADABLE', logId: '1' });
    expect(assessment.logs[0]?.segments).toHaveLength(2);
  });

  it('is stale when an old register was restored', async () => {
    const cluster = await grown(2);
    const old = await register(cluster);
    await cluster.client().reconfigure();
    cluster.metaStore.lose();
    await cluster.metaStore.compareAndSet(LOG, undefined, old);
    const assessment = await assessed(cluster);
    expect(assessment.findings[0]).toMatchObject({ code: 'METASTORE_STALE', logId: '1' });
    expect(assessment.logs[0]?.segments).toHaveLength(3);
  });

  it('is not reported as stale when the log is reconfigured during the assessment', async () => {
    const cluster = await grown(2);
    const servers = new Map(cluster.servers);
    const [first] = servers.values();
    if (first === undefined) throw new Error('no server');
    let isFirst = true;
    const racing = {
      ...first,
      serverId: first.serverId,
      async *inventory() {
        // The registers have already been read, so the inventory looks newer than they do.
        if (isFirst) await cluster.client().reconfigure();
        isFirst = false;
        yield* first.inventory();
      },
    };
    const logServers = new Map<typeof first.serverId, typeof first | typeof racing>(servers).set(
      first.serverId,
      racing,
    );
    const assessment = await assess(operationsOn(cluster, { logServers: logServers as never }));
    expect(isFirst).toBe(false);
    expect(assessment.findings.map((one) => one.code)).not.toContain('METASTORE_STALE');
    expect(assessment.logs[0]?.segments).toHaveLength(3);
  });
});

describe('servers', () => {
  it('are reported as unreachable when down, together with the effect on the log', async () => {
    const cluster = await grown(2, { servers: 3 });
    cluster.server('s2').kill();
    const assessment = await assessed(cluster);
    expect(assessment.logServers.find((one) => one.id === 's2')?.state).toBe('unreachable');
    expect(assessment.findings.map((one) => one.code)).toEqual(
      expect.arrayContaining(['LOG_NOT_WRITABLE', 'SERVER_UNREACHABLE', 'SEGMENT_UNDER_REPLICATED']),
    );
    expect(assessment.logs[0]).toMatchObject({
      writable: false,
      tail: 2n,
      tailIfSealed: 4n,
      loss: { unknownOutcomeResolved: [{ from: 2n, to: 4n }] },
      segments: [{ state: 'sealed' }, { state: 'active', end: null }],
    });
  });

  it('are stale with an older generation, and unadmitted with a new disk', async () => {
    const cluster = await grown(1, { servers: 5 });
    const later = { number: 2, recoveryId: cluster.random.ulid() as never };
    for (const name of ['s1', 's2', 's3', 's4']) await cluster.server(name).adopt(later);
    cluster.server('s4').wipe();
    cluster.server('s4').restart();
    const assessment = await assessed(cluster);
    expect(assessment.cluster.generation).toEqual(later);
    expect(Object.fromEntries(assessment.logServers.map((one) => [one.id, one.state]))).toMatchObject({
      s1: 'ok',
      s4: 'unadmitted',
      s5: 'stale',
    });
    const next = assessment.findings.map((one) => one.next);
    expect(next).toContainEqual(nextCommand('fence'));
    expect(next).toContainEqual(nextCommand('admit', 's4'));
  });

  it('of another cluster are reported as foreign, and cause E_WRONG_CLUSTER if every server is foreign', async () => {
    const cluster = await grown(1, { servers: 3 });
    const other = '00000000-0000-4000-8000-0000000000ff' as never;
    await expect(assess({ ...operationsOn(cluster), clusterId: other })).rejects.toMatchObject({
      code: 'E_WRONG_CLUSTER',
    });
    const stranger = cluster.server('s3');
    const own = stranger.inventory.bind(stranger);
    stranger.inventory = async function* (query) {
      for await (const item of own(query))
        yield item.item === 'server' ? { ...item, status: { ...item.status, clusterId: other } } : item;
    };
    const { logServers } = await assessed(cluster);
    expect(logServers.map((one) => one.state)).toEqual(['ok', 'ok', 'foreign']);
  });

  it('lead to the verdict unreachable when all of them and the MetaStore are down', async () => {
    const cluster = await grown(1);
    for (const server of cluster.servers.values()) server.kill();
    const list = async () => {
      throw new PortError('unavailable', { subject: 'metastore', message: 'connection refused' });
    };
    const metaStore = Object.assign(cluster.metaStore, { list });
    expect((await assess(operationsOn(cluster, { metaStore }))).verdict).toBe('unreachable');
  });
});

describe('the last loglet', () => {
  it('is unsealable when the unreachable servers form a commit quorum, and the finding names them', async () => {
    const cluster = await grown(2, { servers: 3, durability: { kind: 'majority' } });
    cluster.server('s1').kill();
    cluster.server('s2').kill();
    const assessment = await assessed(cluster);
    const finding = assessment.findings.find((one) => one.code === 'LOGLET_UNSEALABLE');
    expect(finding).toMatchObject({ severity: 'critical', servers: ['s1', 's2'] });
    expect(finding?.message).toContain('s1, or s2');
    expect(assessment.logs[0]?.segments.at(-1)).toMatchObject({ sealable: false, lossesUntilUnsealable: 0 });
  });

  it('is one failure away from unsealable when one of three members is down', async () => {
    const cluster = await grown(1, { servers: 3, durability: { kind: 'majority' } });
    cluster.server('s1').kill();
    const assessment = await assessed(cluster);
    expect(assessment.findings).toContainEqual(
      expect.objectContaining({
        code: 'LOGLET_ONE_LOSS_FROM_UNSEALABLE',
        severity: 'warning',
        servers: ['s2', 's3'],
      }),
    );
  });

  it('leaves the log stuck when it is sealed without a successor', async () => {
    const cluster = await grown(1);
    const chain = await register(cluster);
    const [segment] = chain.segments;
    const [member] = await cluster.members();
    if (segment === undefined || member === undefined) throw new Error('no segment');
    await member.seal(chain.generation, [segment.logletId]);
    expect(await codes(cluster)).toContain('LOG_STUCK_SEALED');
  });

  it('leaves the log stuck when it is installed but not activated', async () => {
    const cluster = await grown(1);
    const chain = await register(cluster);
    const members = await cluster.members();
    const [segment] = chain.segments;
    if (segment?.sequencer === undefined) throw new Error('no segment');
    const sequencer = segment.sequencer;
    const descriptor = {
      clusterId: chain.clusterId,
      logId: LOG,
      logletId: cluster.random.ulid() as typeof segment.logletId,
      kind: 'native' as const,
      index: 1,
      start: 2n,
      nodeset: segment.nodeset,
      durability: segment.durability,
      nextRules: chain.nextRules,
      snapshots: chain.snapshots,
      sequencer,
      chainVersion: 2,
      generation: chain.generation,
      lineage: [],
      chainDigest: chainDigest(chain),
      retired: [],
      stores: [],
      createdAt: 0,
    };
    for (const member of members) await member.seal(chain.generation, [segment.logletId]);
    for (const member of members) await member.provision(chain.generation, descriptor);
    const { kind, index, start, nodeset, durability, logletId, nextRules, snapshots } = descriptor;
    const next = extendChain(
      chain,
      { kind, index, start, nodeset, durability, logletId, sequencer },
      { nextRules, snapshots },
    );
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), next);
    expect(await codes(cluster)).toEqual(['LOG_NOT_ACTIVATED']);
  });

  it('is reported without a sequencer after a restart, until the log is reconfigured', async () => {
    const cluster = await grown(1);
    (await cluster.sequencer()).restart();
    expect(await codes(cluster)).toEqual(['SEQUENCER_GONE']);
    await cluster.client().reconfigure();
    expect(await codes(cluster)).toEqual([]);
  });
});

describe('data', () => {
  it('is unreadable, not lost, when all servers that hold it are unreachable', async () => {
    const cluster = await grown(2, { servers: 6, durability: { kind: 'all' } });
    const [first] = (await register(cluster)).segments;
    for (const member of first?.nodeset ?? []) cluster.server(member.serverId).kill();
    const assessment = await assessed(cluster);
    expect(assessment.findings.map((one) => one.code)).toContain('SEGMENT_UNREADABLE');
    expect(assessment.findings.map((one) => one.code)).not.toContain('SEGMENT_LOST');
    expect(assessment.logs[0]?.segments[0]?.missing).toEqual([{ from: 0n, to: 2n }]);
  });

  it('is lost when every disk that held it was replaced', async () => {
    const cluster = await grown(2, { servers: 6 });
    const [first] = (await register(cluster)).segments;
    for (const member of first?.nodeset ?? []) {
      cluster.server(member.serverId).wipe();
      cluster.server(member.serverId).restart();
    }
    const lost = (await assessed(cluster)).findings.find((one) => one.code === 'SEGMENT_LOST');
    expect(lost).toMatchObject({ severity: 'critical', logId: '1' });
  });

  it('is reported as corrupt once a read has detected the damage', async () => {
    const cluster = await grown(2);
    const [first] = (await register(cluster)).segments;
    const [member] = first?.nodeset ?? [];
    if (first === undefined || member === undefined) throw new Error('no segment');
    const server = cluster.server(member.serverId);
    server.disk.damage(first.logletId, 1n);
    await server.read({ logletId: first.logletId, from: 1n, to: 2n, uncommitted: true });
    const finding = (await assessed(cluster)).findings.find((one) => one.code === 'ENTRIES_CORRUPT');
    expect(finding).toMatchObject({ servers: [member.serverId], next: nextCommand('repair') });
  });
});

describe('the loss estimate', () => {
  it('is empty while the register exists, even if the servers alone could not prove the chain', async () => {
    const cluster = await grown(3);
    (await cluster.members())[0]?.kill();
    expect((await assessed(cluster)).logs[0]).toMatchObject({
      ifMetaStoreLost: { verdict: 'unproven' },
      loss: { lost: [], possiblyLost: [] },
    });
    // Without the register, the unreachable server might hold an unknown successor.
    cluster.metaStore.lose();
    expect((await assessed(cluster)).logs[0]?.loss.possiblyLost).toEqual([{ from: 4n }]);
  });

  it('covers all positions after the surviving entries when the last loglet is unsealable', async () => {
    const cluster = await grown(1, { servers: 3, durability: { kind: 'majority' } });
    cluster.server('s1').kill();
    cluster.server('s2').kill();
    expect((await assessed(cluster)).logs[0]?.loss.possiblyLost).toEqual([{ from: 2n }]);
  });
});

describe('backups', () => {
  it('are up to date when every version has a snapshot', async () => {
    const cluster = await grown(3, { snapshots: 'required' });
    const assessment = await assessed(cluster);
    expect(assessment.backup).toMatchObject({ lastVersion: 3, behind: 0 });
    expect(assessment.verdict).toBe('ok');
  });

  it('are behind by the number of versions without a snapshot', async () => {
    const cluster = await grown(2, { snapshots: 'best-effort' });
    await cluster.clientWithoutRepository().reconfigure();
    const assessment = await assessed(cluster);
    expect(assessment.backup).toMatchObject({ lastVersion: 2, behind: 1 });
    expect(assessment.findings).toContainEqual(
      expect.objectContaining({ code: 'BACKUP_BEHIND', next: nextCommand('backup') }),
    );
  });

  it('are reported as broken when a snapshot is corrupt', async () => {
    const cluster = await grown(2, { snapshots: 'required' });
    for await (const key of cluster.repository.list(''))
      if (/0002\.json$/.test(key)) await cluster.repository.put(key, new TextEncoder().encode('{}'));
    expect(await codes(cluster)).toContain('SNAPSHOT_BROKEN');
  });
});

describe('the chain', () => {
  it('is reported as an unverified recovery while it is frozen', async () => {
    const cluster = await grown(1);
    const chain = await register(cluster);
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), { ...chain, version: 2, frozen: true });
    const finding = (await assessed(cluster)).findings.find((one) => one.code === 'RECOVERY_NOT_VERIFIED');
    expect(finding?.next).toEqual(nextCommand('verify', '--apply'));
  });

  it('is reported with the reason for a loss that an operator accepted', async () => {
    const cluster = await grown(2);
    const chain = await register(cluster);
    const [first, last] = chain.segments;
    if (first === undefined || last === undefined) throw new Error('no segments');
    const loss = { from: 1n, fencedOutside: [serverId('s9')], reason: 'the datacenter burnt' };
    const next = { ...chain, version: 3, segments: [{ ...first, loss }, last] };
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), next);
    const finding = (await assessed(cluster)).findings.find((one) => one.code === 'LOSS_RECORDED');
    expect(finding?.message).toContain('the datacenter burnt');
  });
});
