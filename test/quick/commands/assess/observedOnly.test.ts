import { beforeEach, describe, expect, it } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { assessmentPage } from '../../../../src/commands/assess/page/page.ts';
import { assessText } from '../../../../src/commands/assess/text.ts';
import { PortError, type PortFailure } from '../../../../src/core/errors.ts';
import type { Assessment } from '../../../../src/core/findings/assessment.ts';
import { serverId } from '../../../../src/core/ids.ts';
import { identityOf } from '../../../../src/core/native/chain.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import type { MetaStoreHealth } from '../../../../src/log/metaStore.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster } from '../../../support/cluster.ts';
import { around, failingWith } from '../../../support/faults.ts';
import { operationsOn } from '../../../support/recovery.ts';

const MEMBERS = ['s1', 's2', 's3'];
let cluster: TestCluster;

/** A log with an ended segment and an active one, both on s1, s2 and s3. */
beforeEach(async () => {
  cluster = await TestCluster.empty();
  const servers = MEMBERS.map(serverId);
  await cluster.client().create({ clusterId: CLUSTER_ID, servers });
  await cluster.client().append(payloads('one'));
  await cluster.client().reconfigure({ servers });
  await cluster.client().append(payloads('two'));
});

function failure(kind: PortFailure, cause?: Error): PortError {
  return new PortError(kind, { subject: 'call', message: 'it failed', cause });
}

function failingFor(ids: readonly string[], error: PortError): Cluster {
  const logServers = new Map(
    [...cluster.servers].map(([id, server]) => [id, ids.includes(id) ? failingWith(server, error) : server]),
  );
  return operationsOn(cluster, { logServers });
}

function problems({ causes }: Assessment): string[] {
  return causes.filter(({ severity }) => severity !== 'info').map(({ code }) => code);
}

describe('servers that are running and cannot be examined', () => {
  const expired = Object.assign(new Error('expired'), { code: 'CERT_HAS_EXPIRED' });

  it.each([
    ['CREDENTIALS_REFUSED', failure('denied')],
    ['TLS_FAILED', failure('denied', expired)],
    ['SERVER_UNREACHABLE_FROM_HERE', failure('unavailable')],
  ])('cause only the finding %s, and the tail is reported as unknown', async (code, error) => {
    const assessment = await assess(failingFor(MEMBERS, error));
    expect(problems(assessment)).toEqual([code]);
    expect(String(assessment.next?.command)).toBe('vlog-dr doctor');
    expect(assessment.logs).toMatchObject([{ tail: null, tailKind: 'unknown', taking: 'not examined' }]);
    expect(assessText(assessment)).toContain('tail unknown');
    expect([...assessmentPage(assessment)].join('')).toContain('Its tail is not known.');
  });

  it('do not hide a server that is really down', async () => {
    cluster.server('s3').kill();
    const found = problems(await assess(failingFor(['s2'], failure('denied'))));
    expect(found).toEqual(
      expect.arrayContaining(['LOG_NOT_WRITABLE', 'CREDENTIALS_REFUSED', 'SERVER_UNREACHABLE']),
    );
  });
});

it('does not report a MetaStore as lost when it rejects the credentials', async () => {
  const metaStore = Object.assign(Object.create(cluster.metaStore), {
    list: () => Promise.reject(failure('denied')),
    getRestore: () => Promise.reject(failure('denied')),
    health: () => Promise.reject(failure('denied')),
  });
  expect(problems(await assess(operationsOn(cluster, { metaStore })))).toEqual(['METASTORE_ACCESS_FAILED']);
});

it('does not count a server whose store has failed as a working copy', async () => {
  const { disk } = cluster.server('s2');
  disk.beforeCommit = () => Promise.reject(new Error('input/output error'));
  await cluster
    .server('s2')
    .pledge((await cluster.server('s1').status()).generation as never)
    .catch(() => undefined);
  const assessment = await assess(operationsOn(cluster));
  expect(problems(assessment)).toEqual(['LOG_NOT_WRITABLE', 'DISK_FILLING']);
  expect(String(assessment.next?.command)).toBe('vlog-dr reconfigure 1');
  await cluster.client().reconfigure();
  expect((await assess(operationsOn(cluster))).logs).toMatchObject([{ writable: true }]);
});

it('warns of a log that an earlier release created below its minimum', async () => {
  const { chain } = await cluster.client().reconfigure({ servers: [serverId('s1')] });
  const nextRules = [{ durability: { kind: 'all' }, minNodesetSize: 2, minZones: 0 }] as const;
  await cluster.metaStore.compareAndSet(LOG, identityOf(chain), {
    ...chain,
    version: chain.version + 1,
    nextRules,
  });
  expect(problems(await assess(operationsOn(cluster)))).toEqual(['REPLICATION_TOO_LOW']);
  await cluster.client().reconfigure();
  expect(problems(await assess(operationsOn(cluster)))).toEqual([]);
});

it('raises no alarm if the log is reconfigured after the servers have answered', async () => {
  let isReconfigured = false;
  const reconfigureOnce = async (): Promise<void> => {
    if (isReconfigured) return;
    isReconfigured = true;
    await cluster.client().append(payloads('three'));
    await cluster.client().reconfigure();
  };
  const metaStore = around(cluster.metaStore, (name, call) =>
    name === 'get' ? reconfigureOnce().then(call) : call(),
  );
  expect(problems(await assess(operationsOn(cluster, { metaStore })))).toEqual([]);
});

describe('an etcd', () => {
  function withMembers(health: MetaStoreHealth): Promise<Assessment> {
    const metaStore = around(cluster.metaStore, (name, call) =>
      name === 'health' ? Promise.resolve(health) : call(),
    );
    return assess(operationsOn(cluster, { metaStore }));
  }
  const member = (id: string, clusterId: string) => ({
    id,
    endpoint: `http://${id}`,
    state: 'ok' as const,
    clusterId,
  });

  it('that is split is reported as split, and no rebuild of one side is proposed', async () => {
    cluster.metaStore.lose();
    const assessment = await withMembers({ health: 'ok', members: [member('m1', '7'), member('m2', '8')] });
    expect(assessment.findings[0]).toMatchObject({ code: 'METASTORE_SPLIT', severity: 'critical' });
    expect(problems(assessment)).toEqual(['METASTORE_SPLIT']);
  });

  it('gets a finding about the configuration when a configured member is no longer in its member list', async () => {
    const removed = { id: 'm3', endpoint: 'http://m3', state: 'unreachable', isMember: false } as const;
    const { findings } = await withMembers({ health: 'degraded', members: [member('m1', '7'), removed] });
    expect(findings[0]?.message).toMatch(/^The configuration names m3, but etcd's member list has only m1\./);
  });
});
