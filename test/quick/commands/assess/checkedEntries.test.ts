import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { spanAt } from '../../../../src/core/archive.ts';
import { dataFile } from '../../../../src/log/server/lmdb/open.ts';
import { LOG, payloads, TestCluster } from '../../../support/cluster.ts';
import { all, entries, openLoglet, value } from '../../../support/contract/logServerWorld.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { applied, operationsOn, planned } from '../../../support/recovery.ts';

const CHECK = { extra: { checkMs: 60_000 } };
const UNREAD = expect.stringContaining('copies were not read for this plan');

describe('a rebuild that checks every entry', () => {
  async function lostMetaStore() {
    const cluster = await TestCluster.start();
    const client = cluster.client();
    await client.append(payloads('a', 'b', 'c'));
    await client.reconfigure();
    await client.append(payloads('d'));
    const first = (await cluster.metaStore.get(LOG))?.segments[0];
    if (first === undefined) throw new Error('no segment');
    return { cluster, ops: operationsOn(cluster), first };
  }

  it('does not list the assumption about unread copies, unlike a rebuild without the check', async () => {
    const { ops } = await lostMetaStore();
    expect((await planned(ops, CHECK)).assumptions).not.toContainEqual(UNREAD);
    expect((await planned(ops)).assumptions).toContainEqual(UNREAD);
  });

  it('reports an entry as lost when every copy of it is corrupt', async () => {
    const { cluster, ops, first } = await lostMetaStore();
    for (const { serverId } of first.nodeset) cluster.server(serverId).disk.damage(first.logletId, 1n);
    expect((await planned(ops)).logs[0]?.loss.lost).toEqual([]);
    const [log] = (await planned(ops, CHECK)).logs;
    expect(log?.loss.lost).toEqual([{ from: 1n, to: 2n }]);
    // The servers remember the corruption, so a later plan sees it without reading the entries.
    expect((await planned(ops)).logs[0]?.loss.lost).toEqual([{ from: 1n, to: 2n }]);
  });

  it('reports no loss for a corrupt copy while another copy is intact', async () => {
    const { cluster, ops, first } = await lostMetaStore();
    const [one] = first.nodeset;
    cluster.server(one?.serverId ?? '').disk.damage(first.logletId, 1n);
    const into = new MemoryMetaStore();
    const plan = await planned(ops, { ...CHECK, into });
    expect(plan.logs[0]).toMatchObject({ verdict: 'proven', loss: { lost: [] } });
    await applied(ops, plan, { into });
    const { findings } = await assess(operationsOn(cluster, { metaStore: into }));
    expect(findings.map(({ code }) => code)).toContain('ENTRIES_CORRUPT');
  });
});

describe('a LogServer that checks its entries during an inventory', () => {
  let servers: HttpCluster;
  beforeEach(async () => {
    servers = await HttpCluster.create();
  });
  afterEach(() => servers.close());

  it('reports corrupt entries, sends progress items and remembers the corruption', async () => {
    const server = await servers.startAdmitted('s1');
    const descriptor = await openLoglet([server]);
    const { logletId } = descriptor;
    value(await server.store({ logletId, entries: entries(0n, 9_000n), knownCommitted: 9_000n }));
    await rot(join(servers.dir, 's1'), 'entry 4321');
    const [loglet] = (await all(server.inventory())).filter(({ item }) => item === 'loglet');
    expect(loglet).not.toMatchObject({ state: { corrupt: expect.anything() } });
    const checked = await all(server.inventory({ checkMs: 60_000 }));
    expect(checked.filter(({ item }) => item === 'checking').length).toBeGreaterThan(1);
    expect(checked.find(({ item }) => item === 'loglet')).toMatchObject({
      state: { corrupt: [spanAt(4_321n)], checkedTo: 9_000n },
    });
    const later = (await all(server.inventory())).find(({ item }) => item === 'loglet');
    expect(later).toMatchObject({ state: { corrupt: [spanAt(4_321n)] } });
    expect(later).not.toMatchObject({ state: { checkedTo: expect.anything() } });
  });

  it('reports no entries as checked when the time limit has already expired', async () => {
    const server = await servers.startAdmitted('s1', { clock: hasty() });
    const { logletId } = await openLoglet([server]);
    value(await server.store({ logletId, entries: entries(0n, 9n), knownCommitted: 9n }));
    const loglet = (await all(server.inventory({ checkMs: 5 }))).find(({ item }) => item === 'loglet');
    expect(loglet).not.toMatchObject({ state: { checkedTo: expect.anything() } });
  });
});

/** Returns a clock that advances by one hour each time it is read. */
function hasty() {
  let now = 0;
  return {
    now: () => {
      now += 3_600_000;
      return now;
    },
    sleep: async () => {},
  };
}

async function rot(dataDir: string, text: string): Promise<void> {
  const path = dataFile(dataDir);
  const bytes = await readFile(path);
  const file = await open(path, 'r+');
  for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1))
    await file.write(Buffer.from('E'), 0, 1, at);
  await file.close();
}
