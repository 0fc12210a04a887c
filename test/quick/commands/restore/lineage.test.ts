import { describe, expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { clusterId } from '../../../../src/core/ids.ts';
import { DAY_MS } from '../../../../src/core/quantities.ts';
import { listClusters } from '../../../../src/engines/clusters/storedClusters.ts';
import { AmbiguousHistory } from '../../../../src/engines/common/ambiguousHistory.ts';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { prepareDataBackup } from '../../../../src/engines/native/backup/repairData.ts';
import { previewLatest } from '../../../../src/engines/native/restore/choosePoint.ts';
import { declareProduction } from '../../../../src/engines/native/restore/recordRestore.ts';
import { listRecords } from '../../../../src/repository/native/lineage/origins.ts';
import { SetBackups } from '../../../../src/repository/restate/registerSets.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster } from '../../../support/cluster.ts';
import { admit } from '../../../support/repairs.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

const STAGING = { name: 'staging', id: clusterId('00000000-0000-4000-8000-0000000000d1') };

/** Production has archived `a`, and after the returned time `b`. */
async function production() {
  const site = await RestoredSite.start();
  const time = await site.archive('a');
  await site.archive('b');
  return { site, time };
}

const COPIES = [
  ['under another name', STAGING, {}],
  ["with production's configuration and --as-copy", {}, { asCopy: true }],
  ["with production's name and --as-copy", { id: STAGING.id }, { asCopy: true }],
];

test.each(COPIES)(
  'a rehearsal %s changes neither what production restores nor what it keeps',
  async (_, config, options) => {
    const { site, time } = await production();
    site.lose();
    const copy = await site.beside(config);
    expect((await copy.plan(time, options)).replaces).toEqual([]);
    await copy.restore(time, options);
    const later = await copy.archive('t');
    expect(await copy.pruneReplaced()).toMatchObject([{ deleted: [] }]);

    expect(await (await site.beside({ id: clusterId(STAGING.id.replace('d1', 'd2')) })).plan()).toMatchObject(
      {
        point: { cluster: { id: site.configured } },
      },
    );
    expect((await site.plan(later)).point.cluster.id).toBe(site.configured);
    expect((await site.plan()).problems).toEqual([expect.stringContaining('has later moments')]);
    expect(await site.restore()).toBe('ab');
  },
);

test.each(COPIES)(
  'the name of a point that only a rehearsal %s has does not select it',
  async (_, config, options) => {
    const { site, time } = await production();
    const copy = await site.beside(config);
    await copy.restore(time, options);
    await copy.archive('t');
    await createNativePoint(copy.open(), 'before-upgrade');
    site.lose();
    await expect(site.plan('before-upgrade')).rejects.toBeInstanceOf(AmbiguousHistory);
    await expect(site.plan('before-upgrade', { from: site.configured })).rejects.toThrow(/no restore point/i);
    expect(await site.restore('before-upgrade', { from: copy.configured })).toBe('at');
  },
);

test('a lost staging cluster gets its own entries back, unless --as-copy asks for a new copy', async () => {
  const { site, time } = await production();
  const copy = await site.beside(STAGING);
  await copy.restore(time);
  await copy.archive('t');
  copy.lose();
  expect(await copy.restore()).toBe('at');
  await copy.archive('u');
  copy.lose();
  expect(await copy.restore('latest', { asCopy: true })).toBe('ab');
  expect(await site.codes()).not.toContain('RESTORED_ELSEWHERE');
});

test("asks which history is meant if a rehearsal has left its id in production's configuration", async () => {
  const { site, time } = await production();
  const original = site.configured;
  site.lose();
  await site.restore(time, { asCopy: true });
  await site.archive('t');
  site.lose();
  await expect(site.plan()).rejects.toThrow(/original cluster.*It is a copy/s);
  expect(await site.restore('latest', { from: original })).toBe('ab');
  await site.archive('c');
  site.lose();
  expect(await site.restore()).toBe('abc');
});

test.each([
  ['has backed up entries of its own', 'latest', 't'],
  ['has restored an earlier moment', 'earlier', undefined],
])('asks if production was down during a rehearsal without --as-copy that %s', async (_, to, entry) => {
  const { site, time } = await production();
  const rehearsal = await site.beside();
  await rehearsal.restore(to === 'latest' ? to : time);
  if (entry !== undefined) await rehearsal.archive(entry);
  site.lose();
  const [{ message }] = (await assess(site.open().cluster)).findings;
  expect(message).toMatch(/more than one history.*will ask which of these is production/);
  await expect(site.plan()).rejects.toBeInstanceOf(AmbiguousHistory);
  expect(await site.restore('latest', { from: site.configured })).toBe('ab');
  await site.archive('c');
  site.lose();
  expect(await site.restore()).toBe('abc');
});

describe("after a rehearsal without --as-copy has written its id into production's only configuration", () => {
  async function rehearse() {
    const { site } = await production();
    const rehearsal = await site.beside();
    await rehearsal.restore();
    await rehearsal.archive('t');
    return { site, rehearsal };
  }

  test.each([
    ['has outlived the rehearsal', ['c'], [], 'abc'],
    ['was idle, and has outlived the rehearsal', [], [], 'ab'],
    ['ran beside the rehearsal until the loss', ['c'], ['u'], 'abc'],
    ['was idle beside the rehearsal until the loss', [], ['u'], 'ab'],
  ])('a restore asks if production %s', async (_, entries, testEntries, expected) => {
    const { site, rehearsal } = await rehearse();
    await site.archive(...entries);
    if (testEntries.length > 0) await rehearsal.archive(...testEntries);
    site.lose();
    rehearsal.lose();
    const { histories } = await rehearsal.plan().catch((error) => error);
    expect(histories.map((one) => one.clusterId)).toEqual([site.configured, rehearsal.configured]);
    expect(await rehearsal.restore('latest', { from: site.configured })).toBe(expected);
    await rehearsal.archive('d');
    rehearsal.lose();
    expect(await rehearsal.restore()).toBe(`${expected}d`);
  });

  test.each([
    [
      'its entries',
      async (site) => {
        await site.log().append(payloads('c'));
        await backupData(await prepareDataBackup(site.open().cluster), [LOG]);
      },
    ],
    ['a new chain', (site) => site.log().reconfigure()],
  ])('a restore asks if production has backed up %s, but no moment', async (_, backUp) => {
    const { site, rehearsal } = await rehearse();
    await backUp(site);
    rehearsal.lose();
    await expect(rehearsal.plan()).rejects.toBeInstanceOf(AmbiguousHistory);
    expect(await rehearsal.restore('latest', { from: rehearsal.configured })).toBe('abt');
    await rehearsal.archive('d');
    rehearsal.lose();
    expect(await rehearsal.restore()).toBe('abtd');
  });

  test('the answer for the replacement is not asked for again', async () => {
    const { site, rehearsal: moved } = await rehearse();
    await site.archive('c');
    moved.lose();
    expect(await moved.restore('latest', { from: moved.configured })).toBe('abt');
    await moved.archive('d');
    moved.lose();
    expect(await moved.restore()).toBe('abtd');
  });

  test('a restore does not ask after the replacement was declared production', async () => {
    const { site, rehearsal: moved } = await rehearse();
    await site.archive();
    await moved.archive('u');
    await declareProduction(moved.open().cluster);
    moved.lose();
    expect(await moved.restore()).toBe('abtu');
  });

  test('a restore does not ask once the replacement has outlived the old cluster by a week', async () => {
    const { site, rehearsal: moved } = await rehearse();
    await site.archive('c');
    await site.world.clock.sleep(8 * DAY_MS);
    await moved.archive('u');
    moved.lose();
    expect(await moved.restore()).toBe('abtu');
  });

  // These are also the commands and the records of two real losses in a row, whose restore must need no option.
  test('the restored cluster is production if the old one is never backed up again', async () => {
    const { site, rehearsal } = await rehearse();
    site.lose();
    rehearsal.lose();
    expect(await rehearsal.restore()).toBe('abt');
  });
});

test('an idle old cluster that is stopped after a move does not come back', async () => {
  const { site: old, time } = await production();
  const moved = await old.beside();
  await moved.restore(time);
  await old.archive();
  expect(await old.codes()).toContain('RESTORED_ELSEWHERE');
  await moved.archive('n');
  expect(await moved.codes()).not.toContain('RESTORED_ELSEWHERE');
  old.lose();
  expect(await old.restoreReplacement()).toBe('an');
});

/** Saves the same addresses for all sites, as a second installation of one chart has them. */
async function listForInit(...sites: RestoredSite[]) {
  for (const site of sites) {
    const config = {
      cluster: { name: 'test', id: site.configured },
      metaStore: { kind: 'file', dir: 'meta' },
      logServers: [{ id: 's1', url: 'http://127.0.0.1:7000', location: 'eu/a/1' }],
      nodesetSize: 1,
      minNodesetSize: 1,
    };
    await site.open().cluster.snapshots.saveConfig(JSON.stringify(config));
  }
  const { repository, clock } = sites[0].world;
  const clusters = await listClusters(new SetBackups({ repository, clock, writtenBy: 'a test' }));
  return clusters.map(({ id }) => id).sort();
}

describe('after a rehearsal without --as-copy, during which production was down', () => {
  async function rehearse(site: RestoredSite) {
    const rehearsal = await site.beside();
    await rehearsal.restore('latest', { from: site.configured });
    await rehearsal.archive('t');
    site.lose();
    return rehearsal;
  }

  test('the name of a point that only the rehearsal has created does not select it', async () => {
    const { site } = await production();
    await createNativePoint((await rehearse(site)).open(), 'nightly');
    await expect(site.plan('nightly')).rejects.toBeInstanceOf(AmbiguousHistory);
  });

  test('a configuration from before an earlier restore is offered production too', async () => {
    const { site } = await production();
    site.lose();
    await site.restore();
    await site.archive('c');
    const current = site.configured;
    const rehearsal = await rehearse(site);
    site.configured = CLUSTER_ID;
    const { histories } = await site.plan().catch((error) => error);
    expect(histories.map((one) => one.clusterId)).toEqual([CLUSTER_ID, current, rehearsal.configured]);
  });

  test('init offers both configurations, until the replacement has run for a week', async () => {
    const { site } = await production();
    const rehearsal = await rehearse(site);
    expect(await listForInit(site, rehearsal)).toEqual([site.configured, rehearsal.configured].sort());
    await site.world.clock.sleep(8 * DAY_MS);
    await rehearsal.archive('u');
    expect(await listForInit(site, rehearsal)).toEqual([rehearsal.configured]);
  });

  test('a new configuration with the same name is asked too', async () => {
    const { site } = await production();
    await rehearse(site);
    const anew = await site.beside({ id: STAGING.id });
    await expect(anew.plan()).rejects.toBeInstanceOf(AmbiguousHistory);
    expect(await anew.restore('latest', { from: site.configured })).toBe('ab');
  });

  test('declaring the rehearsal production does not hide the real one', async () => {
    const { site } = await production();
    const rehearsal = await rehearse(site);
    await site.restore('latest', { from: CLUSTER_ID });
    await site.archive('c');
    const real = site.configured;
    await declareProduction(rehearsal.open().cluster);
    expect((await assess(site.open().cluster)).findings).toContainEqual(
      expect.objectContaining({
        code: 'RESTORED_ELSEWHERE',
        message: expect.stringContaining('made it a copy'),
      }),
    );
    expect(await listForInit(site, rehearsal)).toEqual([real, rehearsal.configured].sort());
    const stale = await site.beside({ id: CLUSTER_ID });
    const { histories } = await stale.plan().catch((error) => error);
    expect(histories.map((one) => one.clusterId)).toEqual([CLUSTER_ID, rehearsal.configured, real]);

    site.lose();
    expect(await site.restore('latest', { from: real })).toBe('abc');
    await site.archive('d');
    expect(await site.codes()).not.toContain('RESTORED_ELSEWHERE');
    site.lose();
    expect(await site.restore()).toBe('abcd');
  });
});

/** Both clusters have new entries. */
async function competition() {
  const { site: old, time } = await production();
  const moved = await old.beside();
  await moved.restore();
  await old.archive('o');
  await moved.archive('n');
  return { old, moved, time };
}

test('describes competing histories, and restores the chosen one without asking again later', async () => {
  const { old, moved, time } = await competition();
  const original = old.configured;
  expect(await moved.pruneReplaced()).toMatchObject([{ deleted: [] }]);
  old.lose();
  const { message } = await old.plan().catch((error) => error);
  expect(message).toContain(`--from ${original}: test, the original cluster.`);
  expect(message).toMatch(/1 entry since then.*1 entry of its own/s);
  // A later restore to a time after the split would follow the history that this one continues.
  await expect(old.plan(time)).rejects.toBeInstanceOf(AmbiguousHistory);
  await expect(old.plan('latest', { from: 'nonsense' })).rejects.toThrow('--from takes');

  expect(await old.restore('latest', { from: original })).toBe('abo');
  await old.archive('p');
  old.lose();
  expect(await old.restore()).toBe('abop');
});

test.each([
  ['old', 'abo'],
  ['moved', 'abn'],
])('declaring the %s cluster production ends the competition', async (which, expected) => {
  const sites = await competition();
  const { old } = sites;
  await declareProduction(sites[which].open().cluster);
  expect(await declareProduction(sites[which].open().cluster)).toEqual({ copies: [], replaced: [] });
  expect((await old.codes()).includes('RESTORED_ELSEWHERE')).toBe(which === 'moved');
  old.lose();
  await expect(declareProduction(old.open().cluster)).rejects.toMatchObject({ code: 'E_METASTORE_LOST' });
  expect(await (which === 'old' ? old.restore() : old.restoreReplacement())).toBe(expected);
});

test('a copy can become production', async () => {
  const { site, time } = await production();
  const copy = await site.beside(STAGING);
  await copy.restore(time);
  await copy.archive('t');
  await declareProduction(copy.open().cluster);
  site.lose();
  // The declaration may have been a mistake, so the configuration of the former production is asked.
  await expect(site.plan()).rejects.toBeInstanceOf(AmbiguousHistory);
  copy.lose();
  expect(await copy.restore()).toBe('at');
});

test('a copy stays production if the record of that decision is damaged', async () => {
  const { site, time } = await production();
  const copy = await site.beside(STAGING);
  await copy.restore(time);
  await declareProduction(copy.open().cluster);
  await copy.archive('t');
  await site.rot((await listRecords(site.world.repository, copy.configured))[0].key);
  site.lose();
  expect(await site.restoreReplacement()).toBe('at');
});

test('a restore never reuses the id of a cluster whose folders were deleted', async () => {
  const { site } = await production();
  const original = site.configured;
  site.lose();
  await site.restore();
  await site.archive('n');
  await site.compact();
  const replacement = site.configured;
  const { repository } = site.world;
  for (const key of await toArray(repository.list('')))
    if (key.includes(original) && !key.endsWith('.entries')) await repository.delete(key);
  site.lose();
  site.configured = original;
  expect(await site.restore()).toBe('abn');
  expect([original, replacement]).not.toContain(site.configured);
});

test('a restore with read-only access is recorded by the first backup', async () => {
  const { site, time } = await production();
  const original = site.configured;
  site.lose();
  const deny = () => Promise.reject(new PortError('denied', { subject: 'put', message: 'read-only' }));
  await site.apply(await site.plan(time), (port) =>
    'putIfAbsent' in port ? withMethods(port, { putIfAbsent: deny }) : port,
  );
  expect(await listRecords(site.world.repository)).toEqual([]);
  await site.archive('n');
  site.lose();
  site.configured = original;
  expect(await site.restoreReplacement()).toBe('an');
});

test('a copy stays a copy if the record of its end is damaged', async () => {
  const { site, time } = await production();
  const copy = await site.beside();
  await copy.restore(time, { asCopy: true });
  await copy.archive('t');
  for (const { key } of await listRecords(site.world.repository)) {
    await site.world.repository.put(key, Buffer.from('rotten'));
    expect((await site.plan()).point.cluster.id).toBe(site.configured);
  }
});

test('the choice lists no folder of cuts twice, and after a week the data of neither earlier clusters nor copies', async () => {
  const { site, time } = await production();
  await (await site.beside(STAGING)).restore(time);
  site.lose();
  await site.restore();
  await site.world.clock.sleep(8 * DAY_MS);
  await site.archive('c');
  const listed = [];
  const { points } = site.open((port) =>
    withMethods(port, {
      list: (prefix, range) => {
        listed.push(prefix);
        return port.list(prefix, range);
      },
    }),
  );
  await previewLatest(points, { clusterId: site.configured, name: site.name, isLost: true });
  const ofCuts = listed.filter((prefix) => /^(moments|restore-points)\//.test(prefix));
  expect(ofCuts).toEqual([...new Set(ofCuts)]);
  expect(listed.filter((prefix) => prefix.includes('/data/'))).toEqual([]);
});

test.each([
  ['an unrelated cluster', STAGING.id, 'ab'],
  ['the configured cluster', CLUSTER_ID, undefined],
])('a restore without access to the folder of %s', async (_, denied, entries) => {
  const { site } = await production();
  const other = await site.beside(STAGING);
  await other.restore();
  await other.archive('t');
  site.lose();
  const { repository } = site.world;
  const list = repository.list.bind(repository);
  repository.list = (prefix, range) => {
    if (!prefix.startsWith(`clusters/${denied}/`)) return list(prefix, range);
    throw new PortError('denied', { subject: 'list', message: 'not yours' });
  };
  if (entries === undefined) await expect(site.plan()).rejects.toThrow('not yours');
  else expect(await site.restore()).toBe(entries);
});

describe('after a failback from a second site', () => {
  /** Production has `ab`, the second site adds `s`, and production is then restored from it. */
  async function failBack(meanwhile) {
    const { site, time } = await production();
    const original = site.configured;
    const second = await site.beside(STAGING);
    await second.restore();
    const away = await second.archive('s');
    await meanwhile(site);
    await second.archive('t');
    second.lose();
    site.lose();
    await site.restore('latest', { from: STAGING.id });
    await site.archive('n');
    site.lose();
    return { site, time, away, original };
  }

  test('a time selects the cluster that was in use', async () => {
    const { site, time, away } = await failBack(async () => {});
    expect((await site.plan(time)).logs).toMatchObject([{ end: 1n }]);
    expect(await site.restore(away)).toBe('abs');
  });

  test('asks for the history if both sites were in use at the time', async () => {
    const { site, away, original } = await failBack((first) => first.archive('o'));
    const { histories } = await site.plan(away).catch((error) => error);
    expect(histories.map((one) => one.clusterId)).toEqual([original, STAGING.id]);
    expect((await site.plan(away, { from: original })).logs).toMatchObject([{ end: 2n }]);
    expect(await site.restore(away, { from: STAGING.id })).toBe('abs');
  });

  test('does not ask if both sites had the same entries at the time', async () => {
    const { site } = await production();
    const second = await site.beside(STAGING);
    await second.restore();
    await site.archive();
    const idle = await second.archive();
    await site.archive();
    await second.archive('s');
    site.lose();
    await site.restore('latest', { from: STAGING.id });
    site.lose();
    expect(await site.restore(idle)).toBe('ab');
  });
});

test('a copy of an earlier cut does not pass over the cluster that was in use afterwards', async () => {
  const { site, time } = await production();
  site.lose();
  await site.restore();
  const later = await site.archive('n');
  const second = await site.beside(STAGING);
  await second.restore(time, { from: site.configured });
  await second.archive('s');
  second.lose();
  await expect(second.plan(later)).rejects.toMatchObject({
    message: expect.stringContaining(`--from ${site.configured}`),
  });
  expect((await second.plan(time)).logs).toMatchObject([{ end: 1n }]);
  expect(await second.restore(later, { from: site.configured })).toBe('abn');
});

describe('a cluster that automation has set up with the name of a lost one', () => {
  async function provisionAgain() {
    const { site, time } = await production();
    site.lose();
    const provisioned = await site.beside({ id: STAGING.id });
    for (const server of provisioned.world.servers.keys()) await admit(provisioned.open().cluster, server);
    await provisioned.log().create({ clusterId: STAGING.id });
    await provisioned.open().cluster.snapshots.saveConfig('{}');
    await provisioned.archive('new');
    return { provisioned, lostId: site.configured, time };
  }

  test('is reported, and its restore asks for the history', async () => {
    const { provisioned, lostId } = await provisionAgain();
    expect(await provisioned.codes()).toEqual(['CLUSTER_RECREATED']);
    provisioned.lose();
    await expect(provisioned.plan()).rejects.toMatchObject({
      message: expect.stringContaining(`--from ${lostId}`),
    });
    expect(await provisioned.restore('latest', { from: lostId })).toBe('ab');
    expect(await provisioned.codes()).not.toContain('CLUSTER_RECREATED');
  });

  test.each([
    ['the operator has confirmed it', (site) => declareProduction(site.open().cluster)],
    ['it has run for a week', (site) => site.world.clock.sleep(7 * DAY_MS)],
  ])('is production once %s', async (_, settle) => {
    const { provisioned, lostId, time } = await provisionAgain();
    await settle(provisioned);
    await provisioned.archive('er');
    expect(await provisioned.codes()).not.toContain('CLUSTER_RECREATED');
    provisioned.lose();
    const option = expect.stringContaining(`--from ${lostId}`);
    await expect(provisioned.plan(time)).rejects.toMatchObject({ message: option });
    expect((await provisioned.plan()).problems).toEqual([option]);
    expect(await provisioned.restore()).toBe('newer');
  });
});

/** Returns an empty cluster with the same name and a new id. */
async function setUpAgain(site) {
  const id = clusterId('00000000-0000-4000-8000-0000000000e7');
  const { repository, clock } = site.world;
  const empty = new RestoredSite(
    await TestCluster.empty({ clusterId: id, servers: 3, snapshots: 'best-effort', repository, clock }),
  );
  empty.configured = id;
  return empty;
}

test('damaged moments do not hide the lost cluster from an empty cluster with its name', async () => {
  const { site } = await production();
  const batches = (await site.listArchiveKeys(site.configured)).filter((key) => key.endsWith('.batch'));
  await site.rot(batches[0]);
  expect(await (await setUpAgain(site)).codes()).toEqual(['RESTORE_AVAILABLE']);
});

describe('origins that 0.6.0 recorded', () => {
  async function renamed() {
    const { site, time } = await production();
    const other = await site.beside(STAGING);
    await other.restore(time);
    await other.forgetIntent();
    await other.archive('t');
    return { site, other };
  }

  test('a cluster with another name does not hide the lost one from an empty cluster with its name', async () => {
    const { site } = await renamed();
    expect(await (await setUpAgain(site)).codes()).toEqual(['RESTORE_AVAILABLE']);
  });

  test('a refresh of a cluster with another name does not make it production', async () => {
    const { site, other } = await renamed();
    other.lose();
    await other.restore('latest', { from: site.configured });
    await other.archive('u');
    site.lose();
    await expect(site.plan()).rejects.toBeInstanceOf(AmbiguousHistory);
  });

  test('a cluster with another name is a copy if its source has gained entries', async () => {
    const { site } = await renamed();
    await site.archive('c');
    site.lose();
    expect(await site.restore()).toBe('abc');
  });

  test.each([
    ['source', 'ab'],
    ['restored cluster', 'at'],
  ])(
    'if only the renamed cluster has continued, the operator chooses the %s once',
    async (chosen, entries) => {
      const { site, other } = await renamed();
      site.lose();
      await expect(site.plan()).rejects.toBeInstanceOf(AmbiguousHistory);
      const { repository, clock } = site.world;
      for (const one of [site, other]) await one.open().cluster.snapshots.saveConfig('');
      expect(await listClusters(new SetBackups({ repository, clock, writtenBy: 'a test' }))).toHaveLength(2);
      const from = (chosen === 'source' ? site : other).configured;
      expect(await site.restore('latest', { from })).toBe(entries);
      await site.archive('n');
      site.lose();
      expect(await site.restore()).toBe(`${entries}n`);
    },
  );

  test('a renamed cluster that has outlived its source competes, although the source got a late entry', async () => {
    const { site, other } = await renamed();
    await site.archive('late');
    site.lose();
    await other.archive('u');
    await expect(site.plan()).rejects.toBeInstanceOf(AmbiguousHistory);
  });

  test.each([
    ['source', 'ab'],
    ['restored cluster', 'at'],
  ])('--as-production on the %s settles that question', async (chosen, entries) => {
    const { site, other } = await renamed();
    const declared = chosen === 'source' ? site : other;
    await declareProduction(declared.open().cluster);
    declared.lose();
    expect(await declared.restore()).toBe(entries);
  });

  test.each([
    ['id', {}],
    ['name', { id: STAGING.id }],
  ])(
    "a cluster with its source's %s is a replacement, although the source recorded further moments",
    async (_, config) => {
      const { site, time } = await production();
      const moved = await site.beside(config);
      await moved.restore(time);
      await moved.forgetIntent();
      await site.archive();
      await moved.archive('n');
      site.lose();
      expect(await site.restoreReplacement()).toBe('an');
    },
  );

  test('a rehearsal that was never backed up is a copy if its source kept running', async () => {
    const { site } = await production();
    const rehearsal = await site.beside();
    await rehearsal.restore();
    await rehearsal.forgetIntent();
    await site.archive('c');
    site.lose();
    expect(await site.restore()).toBe('abc');
  });

  test('a rehearsal with the same name competes with a source that has new entries', async () => {
    const { site } = await production();
    const rehearsal = await site.beside();
    await rehearsal.restore();
    await rehearsal.forgetIntent();
    await rehearsal.archive('t');
    await site.archive('c');
    expect(await site.codes()).toEqual(['RESTORED_ELSEWHERE']);
    site.lose();
    await expect(site.plan()).rejects.toBeInstanceOf(AmbiguousHistory);
  });
});

test('a time at which only a passed-over cluster was in use needs a choice', async () => {
  const site = await RestoredSite.start();
  const early = await site.archive('a');
  site.lose();
  await site.restore();
  const between = site.configured;
  const time = await site.archive('b');
  site.lose();
  await site.restore('latest', { from: CLUSTER_ID });
  await site.archive('c');
  site.lose();
  await expect(site.plan(time)).rejects.toThrow(`--from ${between}`);
  expect((await site.plan(early)).decision).toBe('apply');
  expect(await site.restore(time, { from: between })).toBe('ab');
});

test('`assess` reports a replacement that has run, even if the record of its end is lost', async () => {
  const { site } = await production();
  const moved = await site.beside();
  await moved.restore();
  await moved.archive('n');
  const [newest] = await listRecords(site.world.repository, moved.configured);
  expect(newest.kind).toBe('replacement');
  await site.world.repository.delete(newest.key);
  expect(await site.codes()).toContain('RESTORED_ELSEWHERE');
});
