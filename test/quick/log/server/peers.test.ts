import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { draftConfig } from '../../../../src/config/draft.ts';
import { serverId } from '../../../../src/core/ids.ts';
import { Peers } from '../../../../src/peers.ts';
import { CLUSTER_ID } from '../../../support/cluster.ts';

const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-peers-'));
const ending: (() => unknown)[] = [() => rm(dir, { recursive: true })];
afterAll(async () => {
  for (const end of ending) await end();
});

/** Starts a server that counts requests and answers each with 503. */
async function place(): Promise<{ readonly url: string; asked: number }> {
  const found = { url: '', asked: 0 };
  const server = createServer((_, response) => {
    found.asked += 1;
    response.writeHead(503).end();
  });
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening));
  ending.push(() => server.close());
  found.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return found;
}

it('picks up changed addresses and new servers from the configuration file', async () => {
  const [old, now, added] = [await place(), await place(), await place()];
  const file = join(dir, 'vlog-dr.yaml');
  const write = (urls: Record<string, string>) =>
    writeFile(
      file,
      draftConfig({
        cluster: { name: 'prod', id: CLUSTER_ID },
        metaStore: { dir: join(dir, 'metastore') },
        logServers: Object.entries(urls).map(([id, url]) => ({ id, url, location: 'eu/a/r1' })),
      }),
    );
  await write({ s1: old.url });
  const peers = await Peers.from(file, console.warn);
  ending.push(() => peers.disconnect());
  const ask = async (id: string) =>
    peers
      .connect(serverId(id))
      ?.status()
      .catch(() => 'asked');
  expect([await ask('s1'), await ask('s2')]).toEqual(['asked', undefined]);
  expect([old.asked, now.asked]).toEqual([1, 0]);

  await write({ s1: now.url, s2: added.url });
  await expect.poll(() => ask('s2')).toBe('asked');
  await write({ s1: now.url, s3: added.url });
  await peers.reload();
  expect([await ask('s2'), await ask('s3')]).toEqual([undefined, 'asked']);
  const before = old.asked;
  await ask('s1');
  expect([old.asked, now.asked]).toEqual([before, 1]);
});
