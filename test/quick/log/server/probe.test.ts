import { afterEach, beforeEach, expect, it } from 'vitest';
import { serverId } from '../../../../src/core/ids.ts';
import { HttpLogServer } from '../../../../src/log/http/httpLogServer.ts';
import { parseAccess } from '../../../../src/log/serving/access.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';

let cluster: HttpCluster;
beforeEach(async () => {
  cluster = await HttpCluster.create();
});
afterEach(() => cluster.close());

const urlOf = (name: string): string => cluster.running.get(serverId(name))?.url ?? '';

async function metric(server: string, name: string): Promise<string[]> {
  const text = await (await fetch(`${urlOf(server)}/metrics`)).text();
  return text.split('\n').filter((line) => line.startsWith(`vlog_dr_logserver_${name}`));
}

it('reports for each peer whether entries could be stored there, and writes nothing', async () => {
  const s1 = await cluster.startAdmitted('s1');
  const { incarnation } = await (await cluster.startAdmitted('s2')).status();
  await cluster.start('s3');
  await cluster.stop('s3');
  const writes = await metric('s2', 'writes_total');
  expect(await s1.probePeers(['s2', 's3', 's4'].map(serverId))).toEqual([
    { serverId: 's2', outcome: 'reached', incarnation },
    { serverId: 's3', outcome: 'unreachable' },
    { serverId: 's4', outcome: 'no address' },
  ]);
  expect(await metric('s2', 'writes_total')).toEqual(writes);
});

it('probes the addresses of the current configuration, even if it has not used them yet', async () => {
  const s2 = await cluster.start('s2');
  let peer: HttpLogServer | undefined;
  const reloadPeers = async () => {
    peer = await Promise.resolve(s2);
  };
  const s1 = await cluster.start('s1', { connect: () => peer, reloadPeers });
  expect(await s1.probePeers([s2.serverId])).toMatchObject([{ outcome: 'reached' }]);
});

it.each([
  ['monitor', 'denied'],
  ['operate', 'reached'],
])('finds that a peer which grants the role %s is %s', async (role, outcome) => {
  const token = 'a-token-0123456789abcdef';
  const s2 = serverId('s2');
  const s1 = await cluster.start('s1');
  await (await cluster.start('s2', { access: parseAccess(`${role} ${token}`) })).disconnect();
  cluster.clients.set(
    s2,
    new HttpLogServer({ serverId: s2, url: urlOf('s2'), credentials: () => ({ token }) }),
  );
  expect(await s1.probePeers([s2])).toMatchObject([{ outcome }]);
});

it('never contacts an address that only the request names', async () => {
  await cluster.start('s1', { connect: () => undefined });
  await cluster.start('s2');
  const url = urlOf('s2');
  const bodies = [{ serverIds: [url] }, { serverIds: ['s2'], url }, { serverIds: [{ id: 's2', url }] }];
  for (const body of bodies) {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' } };
    const reply = await fetch(`${urlOf('s1')}/v1/probePeers`, { ...request, body: JSON.stringify(body) });
    expect(await reply.text()).toMatch(/invalid|no address/);
  }
  expect(await metric('s2', 'requests_total')).toEqual([]);
});
