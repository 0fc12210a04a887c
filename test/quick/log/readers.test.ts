import { describe, expect, test, vi } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import { logId } from '../../../src/core/ids.ts';
import { identityOf } from '../../../src/core/native/chain.ts';
import { decodeCursor } from '../../../src/core/native/cursor.ts';
import { clientPorts } from '../../../src/engines/native/cluster.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import type { LogReader, ReaderOptions } from '../../../src/log/client/reader/logReader.ts';
import { VirtualLog } from '../../../src/log/client/virtualLog.ts';
import { cacheOfCluster, ofCluster } from '../../../src/log/metastore/sameCluster.ts';
import { RestorePoints } from '../../../src/repository/restorePoints.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import { Bucket } from '../../simulation/backups/bucket.ts';
import {
  admit,
  backUp,
  createPoint,
  rebuildWithLoss,
  repair,
  restoreLog,
  restorePoint,
  sealWithLoss,
} from '../../simulation/backups/commands.ts';
import { replaceDisks } from '../../simulation/backups/incidents.ts';
import { Site } from '../../simulation/backups/site.ts';
import { BackupWorld } from '../../simulation/backups/world.ts';
import { MemoryChainCache } from '../../support/chainCache.ts';
import { forwardTo } from '../../support/forwardTo.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';

const LOG = logId('map');

/** Runs a test in virtual time, on a cluster whose log holds five entries that are backed up. */
function scenario(name: string, run: (site: Site) => Promise<void>): void {
  test(name, async () => {
    const world = new BackupWorld(1, false);
    await world.scheduler.drive(async () => {
      const site = new Site(world, await Bucket.create(world));
      await site.client(LOG).create({ clusterId: site.clusterId });
      await append(site, 5);
      await backUp(site.open());
      await run(site);
    }, 200_000);
  });
}

/** All entries are equal, so that no comparison of payloads could find a difference. Returns the last cursor. */
async function append(site: Site, count: number): Promise<string> {
  const { positions } = await site.client(LOG).append(Array.from({ length: count }, () => Buffer.from('+1')));
  return (await read(site, { from: positions[0] ?? 0n })).at(-1)?.cursor ?? '';
}

async function read(source: Site | LogReader, options: ReaderOptions = {}) {
  const reader = source instanceof Site ? source.client(LOG).reader() : source;
  return (await toArray(reader.readWhole(options))).flat();
}

async function cursorBefore(site: Site, to: bigint): Promise<string> {
  return (await read(site, { to })).at(-1)?.cursor ?? '';
}

function withoutRepository(site: Site, metaStore = site.open().metaStore) {
  const { archive: _, snapshots: __, ...rest } = site.open();
  const cluster = { ...rest, metaStore };
  return { cluster, reader: new VirtualLog({ ...clientPorts(cluster), logId: LOG }).reader() };
}

function differsAt(position: number, isExact = true) {
  return { code: 'E_READER_DIVERGED', context: { position: String(position), isExact } };
}

async function loseDisks(site: Site): Promise<Site> {
  await replaceDisks(site, [...site.servers.keys()]);
  await sealWithLoss(site.open(), LOG);
  await site.client(LOG).reconfigure();
  await restoreLog(site.open(), LOG, true);
  return site;
}

async function restoreInPlace(lost: Site, bucket = lost.bucket): Promise<Site> {
  const site = new Site(lost.world, bucket, lost);
  for (const id of site.servers.keys()) await admit(site.open(), id);
  await rebuildWithLoss(site.open(), [LOG]);
  await restoreLog(site.open(), LOG, true);
  await verify(site.open(), { release: true, acceptLoss: (logs) => new Set(logs) });
  return site;
}

async function restoreCluster({ world, bucket }: Site, { id }: { id: string }): Promise<Site> {
  const site = new Site(world, bucket);
  expect(await restorePoint(site.open(), id)).toBe(true);
  return site;
}

async function reconfigure(site: Site, times: number): Promise<void> {
  for (let done = 0; done < times; done += 1) await site.client(LOG).reconfigure();
}

const RECOVERIES: Record<string, (site: Site, point: { id: string }) => Promise<Site>> = {
  'a forced seal': loseDisks,
  'the restore of one log': async (site) => {
    await replaceDisks(site, [...site.servers.keys()]);
    await restoreLog(site.open(), LOG, true);
    return site;
  },
  'a rebuild with an accepted loss': (site) => restoreInPlace(site),
  'the restore of a cluster': restoreCluster,
};

describe.each(Object.entries(RECOVERIES))('after %s', (_, recover) => {
  async function loseThree(site: Site) {
    const point = await createPoint(site.open());
    const intact = await cursorBefore(site, 5n);
    const after = await append(site, 3);
    return { intact, after, site: await recover(site, point) };
  }

  scenario(
    'only a cursor beyond the loss is refused, before and after its positions are reused',
    async (lost) => {
      const { site, intact, after } = await loseThree(lost);
      await expect(read(site, { after, to: 5n })).rejects.toMatchObject(differsAt(5));
      await append(site, 6);
      await expect(read(site, { after })).rejects.toMatchObject(differsAt(5));
      expect(await read(site, { after: intact })).toHaveLength(6);
    },
  );

  scenario('a trim does not hide the loss, even if a loglet now starts at the cursor', async (lost) => {
    const { site, intact, after } = await loseThree(lost);
    await site.client(LOG).trim(5n);
    expect(await read(site, { after: intact })).toEqual([]);
    await reconfigure(site, 9);
    await append(site, 3);
    await reconfigure(site, 1);
    await append(site, 2);
    await site.client(LOG).trim(8n);
    await expect(read(site, { after })).rejects.toMatchObject(differsAt(5));
    await expect(read(withoutRepository(site).reader, { after })).rejects.toMatchObject(differsAt(0, false));
    await site.client(LOG).trim(10n);
    await expect(read(site, { after })).rejects.toMatchObject(differsAt(5));
    await expect(read(site, { after: intact })).rejects.toMatchObject({ code: 'E_TRIMMED' });
  });

  scenario('a repair and a rebuild from the loglets alone do not hide the loss', async (lost) => {
    const { site, intact, after } = await loseThree(lost);
    await append(site, 6);
    await repair(site.open());
    const metaStore = new MemoryMetaStore();
    await rebuildWithLoss(withoutRepository(site, metaStore).cluster, [LOG]);
    const reader = new VirtualLog({ ...clientPorts(site.open()), metaStore, logId: LOG }).reader();
    await expect(read(reader, { after })).rejects.toMatchObject(differsAt(5));
    expect(await read(reader, { after: intact })).toHaveLength(6);
  });

  scenario(
    'a later restore of the cluster does not hide the loss, even once the points are deleted',
    async (lost) => {
      const { site, intact, after } = await loseThree(lost);
      await append(site, 6);
      const point = await createPoint(site.open());
      const later = await append(site, 1);
      const last = await restoreCluster(site, point);
      const points = new RestorePoints(site.bucket.open());
      for (const ref of await points.list()) await points.remove(ref);
      await expect(read(last, { after })).rejects.toMatchObject(differsAt(5));
      await expect(read(last, { after: later })).rejects.toMatchObject(differsAt(11));
      expect(await read(last, { after: intact })).toHaveLength(6);
    },
  );
});

describe('a saved cursor', () => {
  scenario('survives reconfigurations and a trim up to it, without a repository', async (site) => {
    const after = await cursorBefore(site, 5n);
    await reconfigure(site, 10);
    await append(site, 2);
    await site.client(LOG).trim(5n);
    expect(await read(withoutRepository(site).reader, { after })).toHaveLength(2);
    site.killAll();
    await expect(read(withoutRepository(site).reader, { after })).rejects.toMatchObject({
      code: 'E_UNREACHABLE',
    });
  });

  scenario('is refused if a rebuild knew nothing of its loglet', async (lost) => {
    const bucket = lost.bucket.copy();
    await reconfigure(lost, 10);
    const after = await append(lost, 3);
    const site = await restoreInPlace(lost, bucket);
    await append(site, 6);
    await expect(read(site, { after })).rejects.toMatchObject(differsAt(5));
  });

  scenario('is compared across two clusters that were restored from different points', async (lost) => {
    const early = await createPoint(lost.open());
    await append(lost, 3);
    const first = await restoreCluster(lost, await createPoint(lost.open()));
    const second = await restoreCluster(lost, early);
    await append(second, 4);
    await expect(read(second, { after: await cursorBefore(first, 7n) })).rejects.toMatchObject(differsAt(5));
    await expect(read(first, { after: await cursorBefore(second, 7n) })).rejects.toMatchObject(differsAt(5));
    expect(await read(second, { after: await cursorBefore(first, 4n) })).toHaveLength(5);
  });

  scenario('survives the restore of a log that was trimmed to its end', async (lost) => {
    const after = await cursorBefore(lost, 5n);
    await reconfigure(lost, 1);
    await lost.client(LOG).trim(5n);
    const site = await restoreCluster(lost, await createPoint(lost.open()));
    await append(site, 2);
    expect(await read(site, { after })).toHaveLength(2);
  });

  scenario('survives a restore that could not write to the repository', async (lost) => {
    const after = await cursorBefore(lost, 3n);
    const point = await createPoint(lost.open());
    const unchanged = lost.bucket.copy();
    const site = await restoreCluster(lost, point);
    site.bucket = unchanged;
    expect(await read(site, { after })).toHaveLength(2);
  });

  scenario(
    'of a lost cluster waits for an unreachable repository, which is then read only once',
    async (lost) => {
      const after = await cursorBefore(lost, 5n);
      const cluster = (await restoreCluster(lost, await createPoint(lost.open()))).open();
      const reader = new VirtualLog({ ...clientPorts(cluster), logId: LOG }).reader();
      const get = vi.spyOn(cluster.archive.repository, 'get');
      get.mockRejectedValueOnce(new PortError('unavailable', { subject: 'get', message: 'timed out' }));
      await expect(read(reader, { after })).rejects.toMatchObject({ code: 'E_REPOSITORY_UNAVAILABLE' });
      expect(await read(reader, { after })).toEqual([]);
      get.mockClear();
      expect(await read(reader, { after })).toEqual([]);
      expect(get).not.toHaveBeenCalled();
    },
  );

  scenario('is not refuted by a chain that is older than the cursor', async (site) => {
    const behind = site.client(LOG);
    const old = await behind.chain();
    await reconfigure(site, 1);
    await append(site, 3);
    const after = await cursorBefore(site, 6n);
    expect(await read(behind.reader(), { after })).toHaveLength(2);
    await site.metaStore.registers.compareAndSet(LOG, identityOf(await behind.chain()), old);
    await expect(read(site, { after })).rejects.toMatchObject({ code: 'E_STALE_REGISTER' });
  });

  scenario(
    'is refused if an entry before it becomes a gap, unless the reader has skipped that gap',
    async (site) => {
      const intact = await cursorBefore(site, 5n);
      await append(site, 3);
      await reconfigure(site, 1);
      const after = await cursorBefore(site, 8n);
      await loseDisks(site);
      await append(site, 2);
      await expect(read(site, { after })).rejects.toMatchObject(differsAt(5));
      await expect(read(site, { after: intact })).rejects.toMatchObject({ code: 'E_POSITIONS_LOST' });
      const [skipped] = await read(site, { after: intact, from: 8n });
      expect(await read(site, { after: skipped?.cursor })).toHaveLength(1);
    },
  );

  scenario('is rejected if it is truncated, belongs to another log, or lies beyond `from`', async (site) => {
    const cursor = await cursorBefore(site, 5n);
    const invalid = { code: 'E_USAGE' };
    for (const after of ['', '5', cursor.slice(0, -2), `${'9'.repeat(30)}${cursor}`, 5n, null])
      await expect(read(site, { after: after as string })).rejects.toMatchObject(invalid);
    await expect(read(site.client(logId('other')).reader(), { after: cursor })).rejects.toMatchObject(
      invalid,
    );
    await expect(read(site, { after: cursor, from: 4n })).rejects.toMatchObject(invalid);
  });
});

test('decodes a cursor in the documented format', () => {
  const body = {
    schemaVersion: 1,
    clusterId: '0b5f3e0e-6d3e-4a8e-9f5c-2d3f0a1b2c3d',
    logId: 'map',
    generation: { number: 1, recoveryId: '0'.repeat(26) },
    version: 3,
    loglets: [{ id: '1'.repeat(26), start: '4' }],
    from: '0',
    skipped: [{ from: '1', to: '2' }],
    addedLater: true,
  };
  const text = `7.${Buffer.from(JSON.stringify(body)).toString('base64url')}`;
  expect(decodeCursor(text)).toMatchObject({ next: 7n, loglets: [{ start: 4n }], skipped: [{ to: 2n }] });
});

describe('a running reader that passes only positions', () => {
  async function loseThree(site: Site): Promise<LogReader> {
    const reader = site.client(LOG).reader();
    await append(site, 3);
    await read(reader);
    await append(await loseDisks(site), 6);
    return reader;
  }

  scenario('is refused on every retry, until it reads the new entries', async (site) => {
    const reader = await loseThree(site);
    await expect(read(reader, { from: 8n })).rejects.toMatchObject(differsAt(5));
    await expect(read(reader, { from: 8n })).rejects.toMatchObject(differsAt(5));
    expect(await read(reader, { from: 5n, to: 8n })).toHaveLength(3);
    expect(await read(reader, { from: 8n })).toHaveLength(3);
  });

  scenario(
    'is refused although another consumer of its client has read the whole log again',
    async (site) => {
      const reader = await loseThree(site);
      expect(await read(reader)).toHaveLength(11);
      await expect(read(reader, { from: 8n })).rejects.toMatchObject(differsAt(5));
    },
  );

  scenario('does not join two histories within one read', async (site) => {
    await append(site, 3);
    const reading = site.client(LOG).readToEnd();
    for (let taken = 0; taken < 8; ) taken += ((await reading.next()).value as unknown[]).length;
    await append(await loseDisks(site), 6);
    await expect(reading.next()).rejects.toMatchObject(differsAt(5));
  });
});

describe('after a restore at the old addresses', () => {
  for (const isShared of [true, false])
    scenario(
      `an old client gets E_WRONG_CLUSTER if it finds ${isShared ? 'the new' : 'no'} register`,
      async (lost) => {
        let { logServers, metaStore } = lost.open();
        const log = new VirtualLog({
          ...clientPorts(lost.open()),
          logId: LOG,
          logServers: forwardTo(() => logServers),
          metaStore: forwardTo(() => metaStore),
        });
        await log.append([Buffer.from('old')]);
        const restored = (await restoreCluster(lost, await createPoint(lost.open()))).open();
        logServers = restored.logServers;
        metaStore = isShared ? ofCluster(lost.clusterId, restored.metaStore) : new MemoryMetaStore();
        const refused = { code: 'E_WRONG_CLUSTER', context: { found: restored.clusterId } };
        await expect(log.append([Buffer.from('late')])).rejects.toMatchObject(refused);
        await expect(log.checkTail({ finish: true })).rejects.toMatchObject(refused);
        await expect(toArray(log.reader().readAvailable({ from: 6n }))).rejects.toMatchObject(refused);
      },
    );

  scenario("a new client ignores the old cluster's cached chain, and preserves it", async (lost) => {
    const shared = new MemoryChainCache();
    const site = await restoreCluster(lost, await createPoint(lost.open()));
    const aside = { [lost.clusterId]: new MemoryChainCache(), [site.clusterId]: new MemoryChainCache() };
    const openCache = ({ clusterId }: Site) => cacheOfCluster(clusterId, shared, (id) => aside[id] ?? shared);
    await reconfigure(lost, 3);
    const old = await lost.client(LOG).chain();
    await openCache(lost).save(old);
    const log = new VirtualLog({ ...clientPorts(site.open()), logId: LOG, chainCache: openCache(site) });
    expect((await log.append([Buffer.from('new')])).positions).toEqual([5n]);
    expect(await openCache(site).load(LOG)).toEqual(await log.refresh());
    expect(await openCache(lost).load(LOG)).toEqual(old);
  });
});
