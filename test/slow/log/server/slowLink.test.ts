import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { crc32c } from '../../../../src/core/codec/common.ts';
import { HttpLogServer } from '../../../../src/log/http/httpLogServer.ts';
import { entries, GENERATION, openLoglet, value } from '../../../support/contract/logServerWorld.ts';
import { LOOPBACK, Network } from '../../../support/distance/network.ts';
import { Link } from '../../../support/faults/links.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';

const TIMEOUT_MS = 2_000;

/** A sealed, empty copy, and a client that reaches it through a network that can also drop all data. */
async function connectToCopy() {
  const cluster = await HttpCluster.create();
  const near = await cluster.startAdmitted('s1');
  const { logletId } = await openLoglet([near]);
  await near.seal(GENERATION, [logletId]);
  const link = await Link.to(cluster.running.get('s1').url);
  const network = await Network.to(undefined, [link.url]);
  const far = new HttpLogServer({
    serverId: 's1',
    url: network.locate(link.url),
    requestTimeoutMs: TIMEOUT_MS,
  });
  onTestFinished(async () => {
    network.close();
    await Promise.all([far.disconnect(), link.stop(), cluster.close()]);
  });
  await far.status();
  return { far, link, network, repair: (...args) => far.repair(GENERATION, logletId, ...args) };
}

function createRandomEntry(bytes) {
  const payload = randomBytes(bytes);
  return { position: 0n, payload, crc: crc32c(payload) };
}

test('a repair may take several timeouts while its bytes move', async () => {
  const { network, repair } = await connectToCopy();
  network.distance = { ...LOOPBACK, uplink: 200_000 };
  expect(value(await repair([createRandomEntry(1_000_000)])).localTail).toBe(1n);
});

test('a repair fails if the server becomes unreachable, long before its bytes could have arrived', async () => {
  const { link, network, repair } = await connectToCopy();
  network.distance = { ...LOOPBACK, uplink: 20_000 };
  const outcome = repair([createRandomEntry(1_000_000)]).catch((error) => error);
  link.weather = 'silent';
  expect(await Promise.race([outcome, sleep(10 * TIMEOUT_MS, 'waiting', { ref: false })])).toMatchObject({
    failure: 'outcomeUnknown',
  });
});

test('entries are compressed on the network, as far as the client has predicted', async () => {
  const { far, network, repair } = await connectToCopy();
  const payload = Buffer.from('the same text '.repeat(50_000));
  const chunk = [{ position: 0n, payload, crc: crc32c(payload) }];
  const predicted = await far.measureRepair(chunk);
  network.take();
  expect(value(await repair(chunk)).localTail).toBe(1n);
  const { bytesToServers } = network.take();
  expect(bytesToServers).toBeLessThan(payload.length / 10);
  expect(bytesToServers - predicted).toBeLessThan(1_000);
});

test('a repair that has overtaken its predecessor waits for it, but only if it asks to', async () => {
  const { repair } = await connectToCopy();
  expect(await repair(entries(2n, 4n))).toMatchObject({ refusal: { code: 'gap' } });
  const early = repair(entries(2n, 4n), { mayWait: true });
  await sleep(100);
  await repair(entries(0n, 2n));
  expect(value(await early).localTail).toBe(4n);
  expect(await repair(entries(9n, 10n), { mayWait: true })).toMatchObject({ refusal: { code: 'gap' } });
});
