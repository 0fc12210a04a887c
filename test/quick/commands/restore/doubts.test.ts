import { describe, expect, test } from 'vitest';
import { observePast } from '../../../../src/commands/restore/native/past/observe.ts';
import { planRestoreAs, restoreAsKind } from '../../../../src/commands/restore/native/past/plan.ts';
import { clusterId, logId } from '../../../../src/core/ids.ts';
import { formatTime } from '../../../../src/core/moment.ts';
import { DAY_MS } from '../../../../src/core/quantities.ts';
import { Archiver } from '../../../../src/engines/native/archive/archiver.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { verifyData } from '../../../../src/engines/native/backup/verifyData.ts';
import { previewLatest } from '../../../../src/engines/native/restore/choosePoint.ts';
import { warnOfStaleKey } from '../../../../src/engines/native/restore/doubts.ts';
import { prepareRestoredBackup } from '../../../../src/engines/native/restore/recordRestore.ts';
import {
  findDamagedConfig,
  findDamagedDocuments,
} from '../../../../src/repository/checks/documentProblems.ts';
import { KnownDamage } from '../../../../src/repository/checks/knownDamage.ts';
import { reportDamage } from '../../../../src/repository/checks/reportDamage.ts';
import { reportArchive } from '../../../../src/repository/native/moments/check.ts';
import { indexKey } from '../../../../src/repository/native/moments/format.ts';
import { pruneMoments } from '../../../../src/repository/native/moments/prune.ts';
import { configPrefix } from '../../../../src/repository/native/snapshots/format.ts';
import { updateRetention } from '../../../../src/repository/retentionPolicy.ts';
import { ageKeys, newIdentity } from '../../../../src/repository/signed/age.ts';
import { EncryptedRepository } from '../../../../src/repository/signed/encryptedRepository.ts';
import { PrivateKey } from '../../../../src/repository/signed/key.ts';
import { RekeyedRepository } from '../../../../src/repository/signed/rekeyedRepository.ts';
import { SignedRepository } from '../../../../src/repository/signed/signedRepository.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { LOG, payloads, TestCluster } from '../../../support/cluster.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { newJournal } from '../../../support/repairs.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

const OLD = PrivateKey.generate().key;
const NEW = PrivateKey.generate().key;
const ACCEPTED = { acceptLoss: new Set([LOG]) };
const OTHER_ID = clusterId('00000000-0000-4000-8000-0000000000d1');

/** Expects a doubt, and that the `--to` which it advises selects the same cut without one. */
async function expectDoubt(site: RestoredSite, wanted: string, text: string): Promise<void> {
  const plan = await site.plan(wanted);
  expect(plan).toMatchObject({
    decision: 'refuse',
    needs: ['--accept-loss 1'],
    doubts: [expect.stringContaining(text)],
  });
  const [, advised] = /`--to (\S+)`/.exec(plan.doubts[0]);
  expect(await site.plan(advised)).toMatchObject({ decision: 'apply', point: { id: plan.point.id } });
}

async function expectNoDoubt(site: RestoredSite, wanted = 'latest'): Promise<void> {
  expect(await site.plan(wanted)).toMatchObject({ decision: 'apply', needs: [] });
}

async function deleteKeys({ world: { repository } }: RestoredSite, pattern: RegExp): Promise<void> {
  for (const key of await toArray(repository.list(''))) if (pattern.test(key)) await repository.delete(key);
}

async function createPoint(site: RestoredSite, entry: string, name?: string): Promise<string> {
  await site.log().append(payloads(entry));
  await createNativePoint(site.open(), name);
  await site.world.clock.sleep(10_000);
  return formatTime(site.world.clock.now() - 5_000);
}

const archive = (site: RestoredSite, entry: string): Promise<string> => site.archive(entry);

/** Encryption takes real time, which a follower on the virtual clock does not wait for. Use it with `createPoint`. */
async function encrypt(below: MemoryRepository): Promise<EncryptedRepository> {
  const identity = await newIdentity();
  return new EncryptedRepository(below, ageKeys([identity.recipient], [identity]));
}

describe('with a key from before a rotation', () => {
  /** `useKeys` signs with the first key, and trusts all of them. */
  async function startSigned(wrap = async (below) => new EncryptedRepository(below), backUp = archive) {
    const below = new MemoryRepository();
    const inner = await wrap(below);
    const sign = (trusted, through = inner) => new SignedRepository(through, { trusted, own: trusted[0] });
    const source = {
      latest: sign([OLD]),
      forReading: async () => source.latest,
      forWriting: async () => source.latest,
    };
    const site = await RestoredSite.start(3, { repository: new RekeyedRepository(source) });
    const time = await backUp(site, 'a');
    const useKeys = (trusted, through?) => {
      source.latest = sign(trusted, through);
    };
    return { site, time, below, useKeys };
  }

  async function listWarnings(site: RestoredSite): Promise<string[]> {
    const warnings = [];
    await warnOfStaleKey(site.open().archive, { warn: (text) => warnings.push(text) });
    return warnings;
  }

  test.each([
    ['batches of the same period', (site) => site.archive('b')],
    ['an index', (site) => site.archive('b').then(() => site.compact())],
    ['a later period', (site) => site.compact().then(() => site.archive('b'))],
    ['a restore point', (site) => createPoint(site, 'b')],
  ])('needs a consent if the new key has signed %s', async (_, continueBackups) => {
    const { site, time, useKeys } = await startSigned();
    useKeys([NEW, OLD]);
    await continueBackups(site);
    site.lose();
    expect(await listWarnings(site)).toEqual([]);
    useKeys([OLD]);
    await expectDoubt(site, 'latest', 'repository.keys.trusted');
    await expectNoDoubt(site, time);
    const preview = await previewLatest(site.open().points, { clusterId: site.configured, isLost: true });
    expect(preview.doubts).toEqual((await site.plan()).doubts);
    expect(await listWarnings(site)).toEqual([expect.stringContaining('--repo-key')]);
    useKeys([OLD, NEW]);
    expect(await site.restore()).toBe('ab');
  });

  test('does not restore the original in place of a lost copy that only the new key has signed', async () => {
    const { site, useKeys } = await startSigned();
    useKeys([NEW, OLD]);
    const copy = await site.beside({ name: 'second site', id: '00000000-0000-4000-8000-0000000000d2' });
    await copy.restore();
    await copy.archive('b');
    copy.lose();
    useKeys([OLD]);
    await expect(copy.plan()).rejects.toThrow('no trusted key has signed');
    useKeys([OLD, NEW]);
    expect(await copy.restore()).toBe('ab');
  });

  test('needs no consent if the new key has signed only idle moments', async () => {
    const { site, useKeys } = await startSigned();
    useKeys([NEW, OLD]);
    await site.archive();
    await site.compact();
    site.lose();
    useKeys([OLD]);
    await expectNoDoubt(site);
  });

  test('restores one log only with a consent, and then exits with 3', async () => {
    const { site, useKeys } = await startSigned();
    useKeys([NEW, OLD]);
    await site.archive('b');
    useKeys([OLD]);
    const { cluster } = site.open();
    const observed = await observePast(cluster, { source: LOG, logId: logId('past'), wanted: 'latest' });
    expect(planRestoreAs(observed, new Set())).toMatchObject({
      decision: 'refuse',
      needs: ['--accept-loss 1'],
    });
    const plan = planRestoreAs(observed, new Set([LOG]));
    const result = await restoreAsKind.apply(plan, { cluster, journal: newJournal(cluster).journal });
    expect(result).toMatchObject({ exit: 3, text: expect.stringContaining('a later moment') });
  });

  test.each([
    ['a later cluster', 1, undefined, archive],
    ['two later clusters', 2, undefined, archive],
    ['a later, encrypted cluster', 1, encrypt, createPoint],
  ])('needs a consent if the new key has signed %s', async (_, count, wrap, backUp) => {
    const { site, time, useKeys } = await startSigned(wrap, backUp);
    const original = site.configured;
    await backUp(site, 'b');
    useKeys([NEW, OLD]);
    for (let restores = 0; restores < count; restores += 1) {
      site.lose();
      await site.restore(time);
    }
    await backUp(site, 'n');
    site.lose();
    site.configured = original;
    useKeys([OLD]);
    await expectDoubt(site, 'latest', 'repository.keys.trusted');
    await expectNoDoubt(site, time);
    expect(await listWarnings(site)).toHaveLength(1);
  });

  test('recognizes a later cluster that it cannot decrypt by its restored loglet', async () => {
    const { site, below, useKeys } = await startSigned();
    const original = site.configured;
    useKeys([NEW, OLD], await encrypt(below));
    site.lose();
    await site.restore();
    await createPoint(site, 'n');
    site.lose();
    site.configured = original;
    useKeys([OLD]);
    await expectDoubt(site, 'latest', 'repository.keys.trusted');
  });

  test.each([
    ['signs', async (below) => below],
    ['encrypts', encrypt],
  ])('ignores an unrelated, restored cluster that %s with its own keys', async (_, wrap) => {
    const { site, below } = await startSigned();
    site.lose();
    const repository = new SignedRepository(await wrap(below), { trusted: [NEW], own: NEW });
    const { clock } = site.world;
    const world = { clusterId: OTHER_ID, servers: 3, snapshots: 'best-effort', seed: 7, repository, clock };
    const other = new RestoredSite(await TestCluster.empty(world));
    other.configured = OTHER_ID;
    // The seeded ids are counters, which must not repeat those of the first cluster.
    for (let ids = 0; ids < 1_000; ids += 1) other.world.random.ulid();
    await other.log().create({ clusterId: OTHER_ID });
    await createPoint(other, 'x');
    other.lose();
    await other.restore();
    await createPoint(other, 'y');
    expect(await listWarnings(site)).toEqual([]);
    expect(await site.restore()).toBe('a');
  });

  test('ignores a copy that has its own key', async () => {
    const { site, useKeys } = await startSigned();
    useKeys([NEW, OLD]);
    const copy = await site.beside({ name: 'staging', id: OTHER_ID });
    await copy.restore();
    await copy.archive('t');
    site.lose();
    useKeys([OLD]);
    await expectNoDoubt(site);
  });

  test('explains a time of a cluster in between whose key is no longer trusted', async () => {
    const { site, time, useKeys } = await startSigned();
    site.lose();
    useKeys([NEW, OLD]);
    await site.restore();
    const between = await site.archive('b');
    site.lose();
    useKeys([OLD, NEW]);
    await site.restore(time);
    await site.archive('c');
    site.lose();
    useKeys([OLD]);
    await expectDoubt(site, between, 'repository.keys.trusted');
    await expectNoDoubt(site, time);
    await expectNoDoubt(site);
    useKeys([OLD, NEW]);
    expect(await site.restore(between)).toBe('ab');
  });

  test('needs a consent if only an untrusted restore links the configured cluster to a trusted one', async () => {
    const { site, useKeys } = await startSigned();
    const original = site.configured;
    for (const keys of [
      [NEW, OLD],
      [OLD, NEW],
    ]) {
      useKeys(keys);
      site.lose();
      await site.restore();
    }
    await site.archive('c');
    const from = site.configured;
    site.lose();
    site.configured = original;
    useKeys([OLD]);
    await expectDoubt(site, 'latest', `--from ${from}`);
    expect(await site.restore('latest', { from })).toBe('ac');
  });

  test('explains why there is no moment if all of them are untrusted', async () => {
    const { site, time, useKeys } = await startSigned();
    site.lose();
    useKeys([NEW]);
    for (const wanted of ['latest', time]) await expect(site.plan(wanted)).rejects.toThrow('keys.trusted');
  });
});

describe('damage', () => {
  const listKeys = async (site, suffix) =>
    (await site.listArchiveKeys(site.configured)).filter((key) => key.endsWith(suffix));

  test.each([
    ['rotten', (site, key) => site.rot(key)],
    ['missing', (site, key) => site.world.repository.delete(key)],
  ])('a %s batch needs a consent only if it hides new entries up to the time', async (_, spoil) => {
    const site = await RestoredSite.start();
    await site.archive('a');
    const { length } = await listKeys(site, '.batch');
    const idle = await site.archive();
    await spoil(site, (await listKeys(site, '.batch'))[length]);
    const copy = await site.beside();
    await expectNoDoubt(copy);
    await site.archive('b');
    await expectDoubt(copy, 'latest', 'the archive is damaged');
    await expectNoDoubt(copy, idle);
  });

  test('a damaged index needs no consent if a later point has its entries', async () => {
    const site = await RestoredSite.start();
    await site.archive('a');
    await site.compact();
    await createPoint(site, 'b');
    await site.rot((await listKeys(site, '.index'))[0]);
    site.lose();
    await expectNoDoubt(site);
  });

  test('an earlier point is restored in place of a damaged one only with a consent', async () => {
    const site = await RestoredSite.start();
    await createPoint(site, 'a');
    await createPoint(site, 'b');
    await site.rot((await site.open().points.list()).at(-1).key);
    site.lose();
    await expectDoubt(site, 'latest', 'the archive is damaged');
    expect(await site.restore('latest', ACCEPTED)).toBe('a');
  });

  test("a stranger's index does not prevent the restore of a cluster that has no moment yet", async () => {
    const site = await RestoredSite.start();
    await site.archive('a');
    site.lose();
    await site.restore();
    const summary = { batches: 1, firstAt: 1, lastAt: 2, rank: [9n, 9n, 0n] };
    await site.world.repository.put(indexKey(site.configured, '0'.repeat(26), summary), Buffer.from('x'));
    site.lose();
    await expectDoubt(site, 'latest', 'the archive is damaged');
    expect(await site.restore('latest', ACCEPTED)).toBe('a');
  });

  test.each([
    ['the only period', false],
    ['a later period', true],
  ])('the batches of %s need no consent if its marker is lost', async (_, isLater) => {
    const site = await RestoredSite.start();
    await site.archive('a');
    if (isLater) await site.compact();
    await site.archive('b');
    await site.world.repository.delete((await listKeys(site, '.open')).at(-1));
    site.lose();
    await expectNoDoubt(site);
    expect(await site.restore()).toBe('ab');
  });

  test('a period that a follower begins during the plan causes no doubt', async () => {
    const site = await RestoredSite.start();
    await site.archive('a');
    await site.compact();
    const { repository } = site.world;
    const { points } = site.open();
    let hasBegun = false;
    points.repository = withMethods(repository, {
      async *list(prefix, range) {
        if (prefix.endsWith('/batches/') && !hasBegun) {
          hasBegun = true;
          await site.archive('b');
        }
        yield* repository.list(prefix, range);
      },
    });
    expect((await previewLatest(points, { clusterId: site.configured })).doubts).toEqual([]);
    expect(hasBegun).toBe(true);
  });
});

describe('moments that the repository once had', () => {
  test.each([
    ['new entries', ['b'], (site, time) => expectDoubt(site, time, 'no longer')],
    ['no new entries', [], expectNoDoubt],
  ])('a time of a deleted cluster that had %s', async (_, entries, check) => {
    const site = await RestoredSite.start();
    const early = await site.archive('a');
    site.lose();
    await site.restore();
    const second = site.configured;
    const between = await site.archive(...entries);
    site.lose();
    await site.restore(early);
    await site.archive('c');
    await deleteKeys(site, new RegExp(`^(moments|clusters)/${second}/`));
    site.lose();
    await check(site, between);
    await expectNoDoubt(site, early);
  });

  async function expire(site: RestoredSite): Promise<void> {
    const { archive: location, cluster } = site.open();
    for (let days = 0; days < 2; days += 1) {
      await site.compact();
      await cluster.clock.sleep(2 * DAY_MS);
      await site.archive();
    }
    await updateRetention(location.repository, [site.configured], () => ({ keepPointsForMs: DAY_MS }));
    await pruneMoments(location, { now: cluster.clock.now(), keepMs: DAY_MS });
  }

  test('a time beyond the retention needs a consent, even if the retention was extended later', async () => {
    const site = await RestoredSite.start();
    await createPoint(site, 'a', 'release');
    const time = await site.archive('b');
    await expire(site);
    site.lose();
    await expectDoubt(site, time, 'expired');
    await expectNoDoubt(site, 'release');
    await updateRetention(site.world.repository, [site.configured], () => ({ keepPointsForMs: 30 * DAY_MS }));
    await expectDoubt(site, time, 'expired');
  });

  test('an expired time of a restored cluster does not silently return the restored moment', async () => {
    const site = await RestoredSite.start();
    await site.archive('a');
    site.lose();
    await site.restore();
    const time = await site.archive('b');
    await expire(site);
    site.lose();
    await expectDoubt(site, time, 'expired');
  });

  test('expired idle moments need no consent', async () => {
    const site = await RestoredSite.start();
    await createPoint(site, 'a', 'release');
    const time = await site.archive();
    await expire(site);
    site.lose();
    await expectNoDoubt(site, time);
  });

  test('a time between restore points needs a consent only if points have been pruned', async () => {
    const site = await RestoredSite.start();
    const { points, cluster } = site.open();
    const time = await createPoint(site, 'a', 'release');
    const pruned = await createPoint(site, 'b');
    await cluster.clock.sleep(2 * DAY_MS);
    await createPoint(site, 'c');
    await updateRetention(points.repository, [site.configured], () => ({
      keepPoints: 1,
      keepPointsForMs: 1,
    }));
    site.lose();
    const [, second] = await points.list();
    await expectNoDoubt(site, pruned);
    await points.remove(second);
    await expectDoubt(site, pruned, 'expired');
    await updateRetention(points.repository, [site.configured], (own) => ({ ...own, keepPoints: 100 }));
    await expectNoDoubt(site, time);
  });
});

describe('if the record of the last restore cannot be read', () => {
  async function restoreOnce(spoil: (site: RestoredSite, key: string) => Promise<void>) {
    const site = await RestoredSite.start();
    const original = site.configured;
    const time = await site.archive('a');
    await site.archive('b');
    site.lose();
    await site.restore(time);
    await site.archive('n');
    await site.compact();
    for (const key of await toArray(site.world.repository.list('')))
      if (/\.restore$|\/origin\.json$/.test(key)) await spoil(site, key);
    return { site, original, time };
  }

  const ACCIDENTS = [
    ['damaged', (site, key) => site.rot(key)],
    ['deleted', (site, key) => site.world.repository.delete(key)],
  ];

  test.each(ACCIDENTS)('because it is %s, the earlier configuration needs a consent', async (_, spoil) => {
    const { site, original, time } = await restoreOnce(spoil);
    const replacement = site.configured;
    site.lose();
    site.configured = original;
    await expectDoubt(site, 'latest', `--from ${replacement}`);
    await expectNoDoubt(site, time);
    expect(await site.restore('latest', { from: replacement })).toBe('an');
  });

  test.each(ACCIDENTS)('because it is %s, the next backup writes it again', async (state, spoil) => {
    const { site, original } = await restoreOnce(spoil);
    const { cluster, archive } = site.open();
    expect(await site.codes()).not.toContain('CLUSTER_RECREATED');
    expect(await findDamagedDocuments(archive)).toHaveLength(state === 'damaged' ? 1 : 0);
    await prepareRestoredBackup(cluster);
    expect(await findDamagedDocuments(archive)).toEqual([]);
    site.lose();
    site.configured = original;
    expect(await site.restoreReplacement()).toBe('an');
  });
});

test('a verification finds the damaged document of an older restore point', async () => {
  const site = await RestoredSite.start();
  await createPoint(site, 'a', 'audit');
  await createPoint(site, 'b');
  const [{ key }] = await site.open().points.list();
  await site.rot(key);
  expect(await findDamagedDocuments(site.open().archive)).toMatchObject([{ key }]);
});

test('a verification finds that no saved configuration is readable, until a backup saves one', async () => {
  const site = await RestoredSite.start();
  const { archive, cluster } = site.open();
  const { snapshots } = cluster;
  await snapshots.saveConfig('cluster: {}');
  expect(await findDamagedConfig(archive)).toEqual([]);
  for (const key of await toArray(archive.repository.list(configPrefix(archive.clusterId))))
    await site.rot(key);
  expect(await findDamagedConfig(archive)).toMatchObject([{ state: 'damaged' }]);
  await site.world.clock.sleep(1);
  await snapshots.saveConfig('cluster: {}');
  expect(await findDamagedConfig(archive)).toEqual([]);
});

test('a machine that lacks an identity records no damage', async () => {
  const below = new MemoryRepository();
  const [old, next] = [await newIdentity(), await newIdentity()];
  const open = (identities) =>
    new SignedRepository(new EncryptedRepository(below, ageKeys([identities[0].recipient], identities)), {
      trusted: [OLD],
      own: OLD,
    });
  const site = await RestoredSite.start(3, { repository: open([old]) });
  await createPoint(site, 'a');
  await createPoint(site, 'b');
  const { cluster } = site.open();
  const archive = cluster.archive.withRepository(open([next]));
  await archive.repository.putIfAbsent('new', Buffer.from('It can read and write later objects.'));
  await archive.repository.get('new');

  const results = new Map();
  expect((await verifyData(archive, LOG, { results })).problems).not.toEqual([]);
  await reportDamage(cluster, archive, results);
  expect((await KnownDamage.read(open([next, old]), cluster.clusterId)).problems).toEqual([]);
});

test('no restorable range bridges the moments of a damaged batch', async () => {
  const site = await RestoredSite.start();
  const { clock } = site.world;
  const archive = async (entry: string) => {
    const archiver = new Archiver(site.open());
    await archiver.runRound();
    await site.log().append(payloads(entry));
    await clock.sleep(1_000);
    await archiver.runRound({ isLast: true });
    archiver.abandon();
    await clock.sleep(1_000);
    return clock.now() - 500;
  };
  const time = await archive('a');
  const batches = (await site.listArchiveKeys(site.configured)).filter((key) => key.endsWith('.batch'));
  await archive('b');
  const isListed = async () =>
    (await reportArchive(site.open().archive)).archive.restorable.some(
      ({ from, until }) => from <= time && time <= until,
    );
  expect(await isListed()).toBe(true);
  await site.rot(batches.at(-1));
  expect(await isListed()).toBe(false);
});
