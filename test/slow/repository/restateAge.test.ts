import { beforeAll, describe, expect, test, vi } from 'vitest';
import { HOUR_MS } from '../../../src/core/quantities.ts';
import { describeArchive, describeFollowedArchive } from '../../../src/engines/restate/archive/summary.ts';
import { KnownDamage } from '../../../src/repository/checks/knownDamage.ts';
import { ArchiveCheck, findUsableBase } from '../../../src/repository/restate/records/check.ts';
import { listChunksFrom } from '../../../src/repository/restate/records/chunkListing.ts';
import { OutlineCache } from '../../../src/repository/restate/records/outlines.ts';
import { saveListing } from '../../../src/repository/restate/records/savedListing.ts';
import { type Cost, connectTo, PagedStore } from '../../support/meteredBucket.ts';
import { ageArchive } from '../../support/restate/aged/generate.ts';
import { SteadySite } from '../../support/restate/aged/site.ts';
import { WORK } from '../../support/restate/aged/work.ts';
import { LATER, SampleArchive } from '../../support/restate/sampleArchive.ts';
import { emptyHistory, keysWith } from '../../support/restateRecords.ts';

async function measure(days: number): Promise<Map<string, Cost>> {
  const store = new PagedStore();
  const site = new SteadySite(connectTo(store), await ageArchive(store, 1, days));
  const costs = new Map<string, Cost>();
  for (const work of WORK) await work(site, (part) => costs.set(part, site.repository.takeCost()));
  return costs;
}

describe('after four more days of retention', () => {
  const ADDED = { bases: 4 * 24, chunks: 4 * 288 };
  let growth: (part: string, what: keyof Cost) => number;

  beforeAll(async () => {
    // Both ages have more than a page of chunks, and enough register sets for a prune to delete one.
    const young = await measure(5);
    const old = await measure(9);
    growth = (part, what) => (old.get(part) as Cost)[what] - (young.get(part) as Cost)[what];
  }, 300_000);

  test.each(["the follower's start", 'five minutes of its rounds', 'its hourly base and prune', '`assess`'])(
    'the requests of %s do not grow',
    (part) => {
      expect(growth(part, 'requests')).toBe(0);
    },
  );

  test.each(["the follower's start", '`assess`'])('%s does not list the added chunks', (part) => {
    expect(growth(part, 'names')).toBeLessThan(ADDED.chunks);
  });

  test('the first prune and the first check together read each base once', () => {
    expect(growth('its first prune and check', 'requests')).toBe(ADDED.bases + 1);
  });

  test.each(['a later check', '`backups list`', '`assess` without a follower'])(
    '%s lists every chunk',
    (part) => {
      expect(growth(part, 'names')).toBeGreaterThanOrEqual(ADDED.chunks);
    },
  );
});

/** Saves a listing as the follower does for logs with many chunks. */
async function checkAsFollower({ repository, archive }: SampleArchive, at = LATER): Promise<void> {
  const { listings } = await new ArchiveCheck(new KnownDamage(repository), 7n).run();
  await saveListing(archive, { listings: listings.map((one) => ({ ...one, chunks: 2_000 })) }, at);
}

async function findKey({ repository }: SampleArchive, part: string, index: number): Promise<string> {
  return (await keysWith(repository, part)).at(index) as string;
}

/** The follower has saved a listing, and the records 21 to 30 of log 0 were lost afterwards. */
async function loseOldChunk(): Promise<SampleArchive> {
  const setup = await SampleArchive.filled();
  await checkAsFollower(setup);
  await setup.repository.delete(await findKey(setup, '/logs/0/', 2));
  return setup;
}

const REASONS_TO_LIST: Record<string, (setup: SampleArchive) => Promise<unknown>> = {
  'the follower has checked again': (setup) => checkAsFollower(setup, LATER + 1),
  'the listing is damaged': async (setup) =>
    setup.repository.put(await findKey(setup, '/listing/', -1), Buffer.from('damaged')),
  'the repository is a copy': async ({ repository }) => Object.assign(repository, { url: 'memory:copy' }),
  'the first chunk of the newest base is missing': async (setup) =>
    setup.repository.delete(await findKey(setup, '/logs/1/', 7)),
  'the last chunk is missing': async (setup) => setup.repository.delete(await findKey(setup, '/logs/1/', -1)),
  'the newest base is damaged': async (setup) =>
    setup.repository.put(await findKey(setup, '/bases/', -1), Buffer.from('damaged')),
  'an old chunk is known to be damaged': async (setup) => {
    const damage = new KnownDamage(setup.repository);
    await damage.add(await findKey(setup, '/logs/1/', 3), 'It does not match its checksum.');
    await damage.save(7n, LATER);
  },
};

describe("the follower's saved listing", () => {
  test('is used for an hour, and the report states its time', async () => {
    const { archive } = await loseOldChunk();
    expect(await describeFollowedArchive(archive, LATER + HOUR_MS - 1)).toMatchObject({
      olderCheckedAt: LATER,
    });
    for (const now of [LATER - HOUR_MS, LATER + HOUR_MS])
      expect(await describeFollowedArchive(archive, now)).toEqual(await describeArchive(archive));
  });

  test.each(Object.entries(REASONS_TO_LIST))('does not hide a lost chunk if %s', async (_, change) => {
    const setup = await loseOldChunk();
    await change(setup);
    const report = await describeFollowedArchive(setup.archive, LATER);
    expect(report).toEqual(await describeArchive(setup.archive));
    expect(report?.problems.map(({ records }) => records)).toContainEqual({ logId: '0', from: 21n, to: 31n });
  });

  test('is renewed every 15 minutes', async () => {
    const setup = await SampleArchive.filled();
    for (const minutes of [0, 14, 15, 29]) await checkAsFollower(setup, LATER + minutes * 60_000);
    expect(await keysWith(setup.repository, '/listing/')).toHaveLength(2);
  });
});

test('the newest base is usable until a chunk that it needs is lost', async () => {
  const setup = await loseOldChunk();
  expect(await findUsableBase(setup.archive, emptyHistory())).toMatchObject({ at: 75 });
  await setup.repository.delete(await findKey(setup, '/logs/1/', 7));
  expect(await findUsableBase(setup.archive, emptyHistory())).toBeUndefined();
});

test('a listing finds a chunk that begins long before the wanted record and overlaps a shorter one', async () => {
  const { repository, archive } = new SampleArchive();
  const keys = archive.keys(1);
  const toKey = (from: bigint, to: bigint): string => keys.chunk(0, { from, to, oldest: 0n, newest: 0n });
  const needed = [toKey(6_000n, 9_000n), toKey(9_000n, 9_100n)];
  for (const key of [toKey(1n, 6_000n), toKey(8_900n, 8_950n), ...needed])
    await repository.put(key, Buffer.of());
  const found = await listChunksFrom(repository, keys, { logId: 0, from: 1n, next: 9_100n }, 8_960n);
  expect(found.map(({ key }) => key)).toEqual(needed);
});

test('a remembered base that was damaged since does not let the base before it expire', async () => {
  const setup = await SampleArchive.filled();
  const outlines = new OutlineCache();
  await setup.prune(0, { outlines });
  await setup.repository.put(await findKey(setup, '/bases/', 1), Buffer.from('damaged'));
  await setup.prune(50, { outlines });
  expect((await describeArchive(setup.archive))?.restorable).toMatchObject([{ from: 15, until: 101 }]);
});

test('a writer does not list the checkpoints that it knows', async () => {
  const { repository, archive } = await SampleArchive.filled();
  const writer = await archive.resume(1, 'b');
  const list = vi.spyOn(repository, 'list');
  await writer?.adoptCheckpoints();
  expect(list.mock.calls).toEqual([[archive.keys(1).checkpoints, { after: archive.keys(1).checkpoint(10) }]]);
});

test('a repeated check forgets the keys of deleted objects', async () => {
  const { repository, archive } = await SampleArchive.filled();
  const check = new ArchiveCheck(new KnownDamage(repository), 7n, { depth: 'bases' });
  const start = archive.keys(1).checkpoint(0);
  await check.run();
  expect(check.hasListed(start)).toBe(true);
  await repository.delete(start);
  await check.run();
  expect(check.hasListed(start)).toBe(false);
});
