import { describe, expect, it } from 'vitest';
import type { Output } from '../../../src/cli/app.ts';
import { assess } from '../../../src/commands/assess/native.ts';
import { nextAfterAssess } from '../../../src/commands/assess/text.ts';
import { reconfigureKind } from '../../../src/commands/reconfigure/plan.ts';
import { planRepair, repairKind, repairText } from '../../../src/commands/repair/native/plan.ts';
import { selectLogs, severalLogsKind } from '../../../src/commands/shared/severalLogs.ts';
import { planSeveral } from '../../../src/commands/shared/severalLogsPlan.ts';
import { verifyText } from '../../../src/commands/verify/text.ts';
import { PortError, UnexpectedReply } from '../../../src/core/errors.ts';
import type { AnyConnection } from '../../../src/engines/clusters/connection.ts';
import { examineNative } from '../../../src/engines/doctor/native.ts';
import { describeUnusableServers } from '../../../src/engines/doctor/unusable.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { observeCluster } from '../../../src/engines/native/observe/clusterState.ts';
import { assertNotAlive } from '../../../src/engines/native/observe/liveness.ts';
import { findFailingRequest } from '../../../src/engines/native/observe/requestProbe.ts';
import { changeChain } from '../../../src/engines/native/registers/currentRegister.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import { LOG, payloads, seenThrough, TestCluster } from '../../support/cluster.ts';
import { startWithEnsemble } from '../../support/ensemble.ts';
import { around } from '../../support/faults.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { realClock } from '../../support/realClock.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

const ALL = ['s1', 's2', 's3'];
const forbid = (subject: string) => new PortError('denied', { subject, message: 'answered 403' });
const garble = (subject: string) => new UnexpectedReply('corrupt', { subject, message: 'it is HTML' });
const drop = (subject: string) => new PortError('unavailable', { subject, message: 'timeout' });

/** Starts a healthy cluster, in which the `calls` to the `servers` fail as they would behind a proxy. */
async function start(servers: readonly string[], calls: RegExp, fail = forbid) {
  const cluster = await TestCluster.start({ servers: 3 });
  await cluster.client().append(payloads('a', 'b'));
  await cluster.clock.sleep(2_000);
  const logServers = seenThrough(cluster.servers, (server) =>
    around(server, (name, call) => {
      if (!servers.includes(server.serverId) || !calls.test(name)) return call();
      const reject = () => Promise.reject(fail(`${server.serverId} ${name}`));
      return name === 'inventory' ? { [Symbol.asyncIterator]: () => ({ next: reject }) } : reject();
    }),
  );
  const { nodeset } = (await cluster.client().chain()).segments[0];
  return { cluster, nodeset, ops: operationsOn(cluster, { logServers }) };
}

const identify = ({ clusterId, name }: Cluster) => ({ id: clusterId, name });

describe('verify', () => {
  it.each([
    [ALL, /read|digest/, 'ATTENTION, some entries could not be read, so they are not verified'],
    [['s3'], /read|digest/, 'ATTENTION, no loss was found, but some copies could not be read'],
    [['s3'], /inventory/, 'ATTENTION, no loss was found, but some copies could not be read'],
    [ALL, /inventory/, 'UNKNOWN, no server could be examined; nothing was read'],
  ])('does not say that nothing is lost if %s deny %s', async (servers, calls, headline) => {
    const { ops } = await start(servers, calls);
    expect(verifyText(await verify(ops)).split('\n')[0]).toBe(`test: ${headline}`);
  });

  it.each([
    [ALL, []],
    [['s3'], [LOG]],
  ])(
    'releases a frozen log only if every position was read, with %s denying reads',
    async (servers, released) => {
      const { ops } = await start(servers, /read|digest/);
      await changeChain(ops, LOG, { effect: '', next: (chain) => ({ ...chain, frozen: true }) });
      expect(await verify(ops, { release: true })).toMatchObject({ released });
    },
  );
});

it('assess names the refusal if a sequencer denies the question about its peers', async () => {
  const { ops } = await start(ALL, /Peers/);
  const assessment = await assess(ops);
  expect(assessment.findings[0]).toMatchObject({
    code: 'CREDENTIALS_REFUSED',
    message: expect.stringContaining('answered 403'),
  });
  expect(JSON.stringify(assessment.findings)).not.toContain('did not answer');
  expect(nextAfterAssess(assessment)).not.toContain('load');
});

describe('a selection of all logs', () => {
  it('reports the logs that depend on an unusable server, and exits with 3', async () => {
    const { ops } = await start(['s3'], /./, garble);
    const { logs, unexamined } = await selectLogs(ops, 'reconfigure');
    expect(logs).toEqual([]);
    const plan = planSeveral({ cluster: identify(ops), command: 'reconfigure', logs: [], unexamined });
    const kind = severalLogsKind(reconfigureKind);
    const text = kind.text(plan, { isVerbose: false } as Output);
    expect(text).toMatch(/Log 1: NOT CHANGED.*s3 answers, but not as expected.*it is HTML/);
    expect(text).not.toContain('No action is needed');
    expect(() => kind.refuseUnlessApplicable(plan)).not.toThrow();
    expect(kind.exitCode?.(plan)).toBe(3);
  });

  it('reports nothing in a healthy cluster', async () => {
    const { ops } = await start([], /./);
    expect(await selectLogs(ops, 'reconfigure')).toMatchObject({ logs: [], unexamined: [] });
  });

  it('fails if the MetaStore cannot be read', async () => {
    const { ops } = await start([], /./);
    const metaStore = around(ops.metaStore, (name) => {
      throw forbid(name);
    });
    await expect(selectLogs({ ...ops, metaStore }, 'reconfigure')).rejects.toMatchObject({
      code: 'E_METASTORE_UNAVAILABLE',
    });
  });
});

it('repair gives no all-clear while a server cannot be examined', async () => {
  const { ops } = await start(['s3'], /./, garble);
  const plan = planRepair({ cluster: identify(ops), observed: await observeCluster(ops) });
  expect(repairText(plan)).toContain('s3 answers, but not as expected');
  expect(repairText(plan)).not.toContain('No action is needed');
  expect(() => repairKind.refuseUnlessApplicable(plan)).not.toThrow();
  expect(repairKind.exitCode?.(plan)).toBe(3);
});

describe.each(['inventory', 'states', 'read'])('a server that reports its status, but denies %s', (call) => {
  const calls = new RegExp(`^${call}$`);

  it('is named with the request that failed', async () => {
    const { ops } = await start(['s2', 's3'], calls);
    const connection = { engine: 'native', cluster: ops } as AnyConnection;
    expect(await describeUnusableServers(connection, realClock)).toMatch(
      new RegExp(`cannot use s2 and s3, although they answer .*s2 ${call}.*403`),
    );
  });

  it('cannot be declared lost', async () => {
    const { ops, nodeset } = await start(['s3'], calls);
    await expect(assertNotAlive(ops, nodeset)).rejects.toMatchObject({
      code: 'E_SERVER_ALIVE',
      context: { servers: ['s3'] },
    });
  });
});

it.each([
  ['inventory', forbid],
  ['inventory', drop],
  ['read', forbid],
  ['probePeers', forbid],
])('doctor fails a server whose %s request fails', async (call, fail) => {
  const { cluster, ops } = await start(ALL, new RegExp(`^${call}$`), fail);
  const sequencer = await cluster.sequencer();
  const checks = await examineNative(ops, (await sequencer.status()).software, async () => []);
  expect(checks.find(({ check }) => check === `LogServer ${sequencer.serverId}`)).toMatchObject({
    state: 'failed',
    detail: expect.stringContaining(call),
  });
});

it('finds no failing request on healthy LogServers or on a healthy ensemble', async () => {
  const { ops } = await startWithEnsemble();
  for (const server of ops.logServers.values()) expect(await findFailingRequest(server)).toBeUndefined();
});

it('an unproven chain is not installed while servers deny their inventory', async () => {
  const { ops } = await start(['s2', 's3'], /inventory/);
  const into = new MemoryMetaStore();
  const lost = { ...ops, metaStore: into };
  const plan = await planned(lost, {
    consent: { acceptUnproven: new Set([LOG]), oldMetaStoreDestroyed: true },
  });
  expect(plan.logs).toMatchObject([{ verdict: 'unproven', decision: 'install' }]);
  await expect(applied(lost, plan, { into })).rejects.toMatchObject({ code: 'E_SERVER_ALIVE' });
  expect(await into.list()).toEqual([]);
});
