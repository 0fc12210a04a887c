import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import type { ForceNewClusterPlan } from '../../../../../src/commands/force-new-cluster/schema.ts';
import type { Assessment } from '../../../../../src/core/findings/assessment.ts';
import { logId } from '../../../../../src/core/ids.ts';
import type { PlaceReport } from '../../../../../src/core/placement/members.ts';
import { EtcdCalls } from '../../../../../src/engines/metastore/etcd/cluster.ts';
import { EtcdGateway } from '../../../../../src/log/metastore/etcd/gateway.ts';
import { aChain } from '../../../../support/chains.ts';
import { CliSandbox } from '../../../../support/cli.ts';
import { Etcd } from '../../../../support/etcd.ts';
import { describeWith } from '../../../../support/programs.ts';

describeWith(['etcd', 'etcdctl'], 'an etcd whose first member is a learner that was never promoted', () => {
  let etcd: Etcd;
  let sandbox: CliSandbox;
  let learnerId: string;

  beforeAll(async () => {
    [etcd, sandbox] = await Promise.all([Etcd.start(), CliSandbox.up('--servers', '3')]);
    const members = ['m1', 'm2', 'm3'].map((name) => ({
      name,
      clientUrl: etcd.endpointOf(name),
      peerUrl: etcd.peerOf(name),
      dataDir: etcd.dataDirOf(name),
    }));
    const metaStore = { kind: 'etcd', endpoints: etcd.endpoints, members };
    const config = parse(await sandbox.text('vlog-dr.yaml'));
    await writeFile(sandbox.file('vlog-dr.yaml'), stringify({ ...config, metaStore }));
    await sandbox.must(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
    await sandbox.must(0, 'verify', '--apply');
    learnerId = await etcd.replaceByLearner('m1');
  });
  afterAll(() => Promise.all([etcd?.stop(), sandbox?.down()]));

  test('is reported with its real margin and the command that promotes the learner', async () => {
    const { findings } = await sandbox.json<Assessment>(3, 'assess');
    const { message } = findings.find(({ code }) => code === 'METASTORE_DEGRADED') ?? {};
    expect(message).toContain('m1 is a learner without a vote. Only m2 and m3 vote, so the next failure');
    expect(message).toContain(`member promote ${BigInt(learnerId).toString(16)}`);
  });

  test('is not said to survive the loss of a voter', async () => {
    const afterVoter = await sandbox.json<PlaceReport>(3, 'place', '--lose', 'server=m2');
    expect(afterVoter.metaStore.quorum).toBe('lost');
    const afterLearner = await sandbox.json<PlaceReport>(0, 'place', '--lose', 'server=m1');
    expect(afterLearner.metaStore.quorum).toBe('kept');
  });

  test('names the limit of learners if another one is added', async ({ onTestFinished }) => {
    const calls = new EtcdCalls((url) => new EtcdGateway({ endpoints: [url], requestTimeoutMs: 5_000 }));
    onTestFinished(() => calls.close());
    const voter = { name: 'm2', clientUrl: etcd.endpointOf('m2'), peerUrl: etcd.peerOf('m2') };
    // etcd gives another reason until its members have been connected for five seconds.
    const add = () => calls.addLearner(voter, 'http://127.0.0.1:1').catch(String);
    await expect.poll(add, { interval: 500 }).toContain('Promote or remove a learner');
  });

  test('accepts a write that is sent to the learner first', async () => {
    const written = await etcd.store().compareAndSet(logId('1'), undefined, aChain());
    expect(written).toEqual({ outcome: 'installed' });
    await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
  });

  test('reports the voters as reachable when the learner cannot issue a token', async () => {
    const user = { name: 'root', password: 'root' };
    const voter = etcd.endpointOf('m2');
    await etcd.call('/v3/auth/user/add', user, voter);
    await etcd.call('/v3/auth/role/add', { name: 'root' }, voter);
    await etcd.call('/v3/auth/user/grant', { user: 'root', role: 'root' }, voter);
    await etcd.call('/v3/auth/enable', {}, voter);
    const { health, members } = await etcd.store({ user }).health();
    const { token } = await etcd.call<{ token: string }>('/v3/auth/authenticate', user, voter);
    await fetch(`${voter}/v3/auth/disable`, {
      method: 'POST',
      headers: { authorization: token },
      body: '{}',
    });
    expect(health).toBe('degraded');
    expect(members.map(({ id, state, isVoter }) => [id, state, isVoter])).toEqual([
      ['m1', 'ok', false],
      ['m2', 'ok', undefined],
      ['m3', 'ok', undefined],
    ]);
  });

  test('needs consent for a new cluster when only the learner answers, and can use its data', async () => {
    await etcd.kill('m2', 'm3');
    const plan = await sandbox.json<ForceNewClusterPlan>(3, 'force-new-cluster');
    expect(plan.members[0]).toMatchObject({ name: 'm1', state: 'alone', isVoter: false });
    expect(plan.problems.join(' ')).toContain(
      'm2, m3 are unreachable from this machine, and form a majority',
    );

    // Depending on its version, a running learner serves no snapshot. The plan must then name a way that works.
    for (const { chosen, problems } of plan.survivors)
      expect(chosen || problems.join(' ').includes('--snapshot DIR/member/snap/db')).toBe(true);
    await etcd.kill('m1');
    const stopped = await sandbox.json<ForceNewClusterPlan>(
      3,
      'force-new-cluster',
      '--data-dir',
      etcd.dataDirOf('m1'),
    );
    expect(stopped.survivors).toMatchObject([{ chosen: true, registers: [{ logId: '1' }] }]);
    const file = join(etcd.dataDirOf('m1'), 'member/snap/db');
    const { survivors } = await sandbox.json<ForceNewClusterPlan>(3, 'force-new-cluster', '--snapshot', file);
    expect(survivors).toMatchObject([{ chosen: true, registers: [{ logId: '1' }] }]);
  });

  test('needs a consent to go without a learner that the configuration does not list', async () => {
    const config = parse(await sandbox.text('vlog-dr.yaml'));
    config.metaStore.members.shift();
    config.metaStore.endpoints = config.metaStore.members.map(({ clientUrl }) => clientUrl);
    await writeFile(sandbox.file('vlog-dr.yaml'), stringify(config));
    const { stdout } = await sandbox.must(
      3,
      'force-new-cluster',
      '--json',
      '--data-dir',
      etcd.dataDirOf('m2'),
    );
    expect(JSON.parse(stdout).needs).toContain('--set-aside learner.m1');
  });
});
