import { mkdir, mkdtemp, readdir, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { checkLastRehearsal } from '../../../src/engines/doctor/lastRehearsal.ts';
import { rehearse } from '../../../src/engines/doctor/rehearsal.ts';
import { describeLosses } from '../../../src/engines/metastore/etcd/private/carryOver.ts';
import { chooseRevision } from '../../../src/engines/metastore/etcd/private/newCluster.ts';
import { chooseInstallation } from '../../../src/engines/metastore/etcd/private/programs.ts';
import { assertCarriedOver } from '../../../src/engines/metastore/privateRestore.ts';
import { recordRehearsal } from '../../../src/engines/metastore/rehearsalRecord.ts';
import { WorkDir } from '../../../src/engines/metastore/workDir.ts';
import { listDiffering } from '../../../src/engines/metastore/zookeeper/znodeTree.ts';
import { toArray } from '../../../src/system/concurrency.ts';

const NOW = Date.UTC(2030, 0, 1);
const DAY_MS = 86_400_000;
const GIB = 1024 ** 3;

describe('the etcd for the private restore', () => {
  const choose = (installed: string[], data?: string, members: string[] = []) =>
    chooseInstallation(
      installed.map((version) => ({ version, dir: '/opt' })),
      data,
      members.map((version, index) => ({ version, name: `m${index + 1}` })),
    ).version;

  test('is the oldest one between the data and the members', () => {
    expect(choose(['3.4.23', '3.10.0', '3.5.30'], '3.5.0')).toBe('3.5.30');
    expect(choose(['3.5.30'], '3.4.0', ['3.5.1', '3.6.0'])).toBe('3.5.30');
    expect(choose(['3.3.25', '3.4.23'], '3.3.0')).toBe('3.4.23');
  });

  test('never downgrades the data, here or on a member', () => {
    expect(() => choose(['3.4.23'], '3.5.0')).toThrow('needs etcd 3.5 on this machine');
    expect(() => choose(['3.6.1'], undefined, ['3.5.30'])).toThrow('needs etcd 3.5 on this machine');
    expect(() => choose(['3.5.30'], '3.5.0', ['3.5.30', '3.4.23'])).toThrow('m2 has etcd 3.4.23');
    expect(() => choose([])).toThrow('Cannot find `etcd`');
  });
});

describe('the revision of a new cluster', () => {
  test('exceeds that of an earlier recovery that the survivor does not know', () => {
    expect(chooseRevision(NOW + DAY_MS, 5n)).toBeGreaterThan(chooseRevision(NOW, 5n) + 86_400n * 5_000n);
  });

  test.each([5n, chooseRevision(NOW, 5n)])('is far above %s even if the clock was reset', (survivor) => {
    expect(chooseRevision(0, survivor)).toBeGreaterThan(survivor + 900_000_000n);
  });
});

test('the plan names a small or unknown quota, an upgrade and a CORRUPT alarm', () => {
  const survivor = {
    sizeBytes: GIB,
    version: '3.4.0',
    requiresLogin: true,
    leases: 0,
    alarms: [],
    v2Keys: [],
  };
  const hosts = [{ name: 'm1', quotaBytes: 8 * GIB }, { name: 'm2', quotaBytes: 2 * GIB }, { name: 'm3' }];
  const site = { user: 'dr', localVersion: '3.4.23', versions: [], hosts };
  expect(describeLosses(survivor, site)).toEqual([]);
  expect(describeLosses({ ...survivor, sizeBytes: 3 * GIB }, site).join()).toMatch(
    /quota of m2 .*, m3 \(unknown/,
  );
  expect(describeLosses(survivor, { ...site, localVersion: '3.5.30' }).join()).toContain(
    'upgrades it to 3.5',
  );
  expect(describeLosses({ ...survivor, alarms: ['CORRUPT'] }, site).join()).toContain('may be wrong');
});

test('the comparison of znodes skips only later writes and the registers', () => {
  const znode = (mzxid: bigint, checksum = 1) => ({ mzxid, checksum });
  const paths = ['/same', '/ours-too', '/older', '/damaged', '/ours/log'];
  const original = new Map(paths.map((path) => [path, znode(5n)])).set('/later', znode(6n));
  const restored = new Map(
    Object.entries({ '/same': znode(5n), '/older': znode(4n), '/damaged': znode(5n, 2) }),
  );
  expect(listDiffering(original, restored, 5n, '/ours')).toEqual(['/ours-too', '/older', '/damaged']);
});

describe('a rehearsal', () => {
  async function listObjections({ member = {}, host = {}, differing = [] as string[] }) {
    const status = (name: string) => ({
      name,
      peerUrl: name,
      state: 'serves',
      clusterId: '1',
      peers: ['m1', 'm2'],
    });
    const admin = {
      kind: 'etcd',
      observe: async () => [status('m1'), { ...status('m2'), ...member }],
      inspectHosts: async () => [{ name: 'm1', state: 'ready', hasData: true, freeBytes: 3 * GIB, ...host }],
      checkPrograms: async () => 'etcd',
      rehearse: async () => {
        assertCarriedOver('etcd', differing);
        return { keys: 1, sizeBytes: GIB, warnings: [] };
      },
    };
    const context = { clock: { now: () => NOW }, reporter: { stage: () => ({ done() {}, failed() {} }) } };
    const { checks } = await rehearse(context as never, admin as never, async () => {});
    return checks.flatMap(({ check, state }) => (state === 'ok' ? [] : `${check}: ${state}`));
  }

  test.each([
    [{}, []],
    [{ member: { peerUrl: 'mistyped' } }, ['Members: failed']],
    [{ member: { peers: ['m2'] } }, ['Members: failed']],
    [{ member: { state: 'silent' } }, ['Members: warning']],
    [{ differing: ['/billing'] }, ['Restore: failed']],
    [{ host: { state: 'blocked' } }, ['Host of m1: failed']],
    [{ host: { hasData: false } }, ['Host of m1: failed']],
    [{ host: { freeBytes: 2 * GIB } }, ['Host of m1: failed']],
    [{ host: { state: 'unchecked' } }, ['Host of m1: warning']],
  ])('on a site with %j reports %j', async (site, expected) => {
    expect(await listObjections(site)).toEqual(expected);
  });

  test('is never taken for an unfinished recovery, and removes only abandoned temporary copies', async () => {
    const workDir = await mkdtemp(join(tmpdir(), 'vlog-dr-rehearsal-'));
    onTestFinished(() => rm(workDir, { recursive: true }));
    for (const [name, days] of Object.entries({ '01RUN': 9, 'look-1-old': 2, 'look-2-busy': 0 })) {
      await mkdir(join(workDir, name));
      await utimes(join(workDir, name), 0, new Date(NOW - days * DAY_MS));
    }
    const work = new WorkDir({ workDir, clock: { now: () => NOW } as never });
    expect(await work.withTrialRun(() => toArray(work.unfinished()))).toMatchObject([{ runId: '01RUN' }]);
    expect(await readdir(workDir)).toEqual(['01RUN', 'look-2-busy']);
  });

  test('copies that outlast a command are named, and its own temporary ones are not', async () => {
    const workDir = await mkdtemp(join(tmpdir(), 'vlog-dr-rehearsal-'));
    onTestFinished(() => rm(workDir, { recursive: true }));
    const work = new WorkDir({ workDir, clock: { now: () => NOW } as never });
    await mkdir(await work.reserve('programs'));
    expect(await work.describeCopies()).toBeUndefined();
    await mkdir(work.run('01RUN').dir);
    expect(await work.describeCopies()).toContain(`kept in ${workDir}.`);
  });

  test('appears in doctor with its age and outcome', async () => {
    const stateDir = await mkdtemp(join(tmpdir(), 'vlog-dr-rehearsal-'));
    onTestFinished(() => rm(stateDir, { recursive: true }));
    const site = (more = {}) => ({ stateDir, metaStore: { kind: 'etcd', ...more } }) as never;
    const show = async (now: number, more = {}) =>
      (await checkLastRehearsal(site(more), now)).map(({ state, detail }) => `${state}: ${detail}`).join();
    expect(await show(NOW, { kind: 'file' })).toBe('');
    expect(await show(NOW)).toMatch(/^ok: none/);
    await recordRehearsal(site(), NOW, 'passed');
    expect(await show(NOW + 3 * DAY_MS)).toBe('ok: passed 3 days ago');
    expect(await show(NOW - DAY_MS)).toContain('in the future');
    expect(await show(NOW, { username: 'dr' })).toContain('other `metaStore` settings');
    await recordRehearsal(site(), NOW, 'failed');
    expect(await show(NOW)).toMatch(/^warning: failed/);
    await writeFile(join(stateDir, 'rehearsal.json'), '{');
    expect(await show(NOW)).toMatch(/^warning: .* cannot be read/);
  });
});
