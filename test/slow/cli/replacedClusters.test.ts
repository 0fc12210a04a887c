import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { DAY_MS } from '../../../src/core/quantities.ts';
import { findProduction } from '../../../src/engines/restate/standby/observe.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { writePromotion } from '../../../src/repository/restate/bases/promotions.ts';
import {
  findLineage,
  listRecentlyReplaced,
  listRunningBeside,
} from '../../../src/repository/restate/lineage.ts';
import { runMain } from '../../support/inProcess.ts';
import { LATER, SampleArchive } from '../../support/restate/sampleArchive.ts';
import { addBranch } from '../../support/restate/sampleBranches.ts';

let dir: string;
/** Cluster 7, whose last backup is at 101. */
let first: SampleArchive;

// The commands share a repository in which a standby, cluster 8, has replaced cluster 7.
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-replaced-'));
  first = await SampleArchive.filled(await openFileRepository(`file://${dir}/repository`, { create: true }));
  await first.addSet(1);
  await promote(7n, 8n, 120);
});
afterAll(() => rm(dir, { recursive: true }));
beforeEach(async () => {
  first = await SampleArchive.filled();
  await first.addSet(1);
});

function restore(replaces: bigint, fingerprint: bigint, restoredAt: number, isBackedUp = true) {
  return addBranch(first.repository, { fingerprint, replaces, restoredAt }, { isBackedUp });
}

async function promote(replaces: bigint, fingerprint: bigint, promotedAt: number) {
  const promotion = { fingerprint: String(replaces), successor: String(fingerprint), promotedAt };
  await writePromotion(first.repository, promotion);
  await restore(replaces, fingerprint, promotedAt);
}

const UNCONTESTED = { withLaterData: [], otherCandidates: [], inDoubt: [] };
const succeed = (fingerprint: bigint) => findLineage(first.sets(), fingerprint);

const run = (...args: string[]) => runAs('7', 'repository', args);

async function runAs(fingerprint: string, repository: string, args: string[]) {
  const config = {
    driver: 'restate',
    cluster: { name: 'lab', fingerprint },
    addresses: [`unix:${dir}/node.sock`],
    repository: { url: `file://${dir}/${repository}` },
    stateDir: 'state',
  };
  await writeFile(join(dir, 'vlog-dr.yaml'), stringify(config));
  return await runMain([...args, '--config', join(dir, 'vlog-dr.yaml')]);
}

test('a failback leads from both earlier clusters to the newest one', async () => {
  await promote(7n, 8n, 120);
  await promote(8n, 9n, 200);
  expect(await succeed(7n)).toEqual({ current: 9n, isPromoted: true, ...UNCONTESTED });
  expect(await succeed(8n)).toEqual({ current: 9n, isPromoted: true, ...UNCONTESTED });
  expect(await succeed(9n)).toEqual({ current: 9n, isPromoted: false, ...UNCONTESTED });
});

test('a restore does not replace a cluster that was backed up afterwards, but a promotion does', async () => {
  await restore(7n, 8n, 80);
  expect(await succeed(7n)).toEqual({
    current: 7n,
    isPromoted: false,
    withLaterData: [8n],
    otherCandidates: [8n],
    inDoubt: [],
  });
  await promote(7n, 9n, 90);
  expect(await succeed(7n)).toMatchObject({ current: 9n, withLaterData: [] });
});

test('of two replacements, the one with the later data is current', async () => {
  await promote(7n, 8n, 120);
  await restore(7n, 9n, 200, false);
  expect(await succeed(7n)).toMatchObject({ current: 8n });
  await restore(7n, 10n, 300);
  expect(await succeed(7n)).toMatchObject({ current: 10n, otherCandidates: [] });
  expect(await succeed(8n)).toMatchObject({ current: 8n, withLaterData: [10n] });
});

test('a restored cluster competes with a source that has outlived it, unless it did so by a day', async () => {
  await restore(7n, 8n, 120);
  await first.addBase(200);
  expect(await succeed(7n)).toMatchObject({ current: 7n, withLaterData: [], otherCandidates: [8n] });
  expect(await succeed(8n)).toMatchObject({ current: 8n, ...UNCONTESTED });
  await first.addBase(200 + LATER);
  expect(await succeed(7n)).toMatchObject({ current: 7n, ...UNCONTESTED });
});

test("a restore with a rehearsal's fingerprint asks if production has kept running", async () => {
  const repository = await openFileRepository(`file://${dir}/rehearsed`, { create: true });
  const production = await SampleArchive.filled(repository);
  await production.addSet(1);
  await addBranch(repository, { fingerprint: 8n, replaces: 7n, restoredAt: 120 });
  const ask = async (...args: string[]) => {
    const { stdout } = await runAs('8', 'rehearsed', ['restore', '--to', 'latest', '--json', ...args]);
    return JSON.parse(stdout).error?.context?.histories?.map(({ clusterId }) => clusterId);
  };
  expect(await ask('--from', 'repository')).toBeUndefined();
  await production.addBase(200);
  expect(await ask('--from', 'repository')).toEqual(['7', '8']);
  expect(await ask('--from', '7')).toBeUndefined();
});

test('a source that ran beside a restored cluster is given up after a day, or by the next restore', async () => {
  const restored = await restore(7n, 8n, 120);
  await first.addBase(200);
  await restore(8n, 9n, 300);
  expect(await listRunningBeside(first.sets(), 8n)).toEqual([7n]);
  expect(await listRunningBeside(first.sets(), 9n)).toEqual([]);
  await restored.addBase(200 + LATER);
  expect(await listRunningBeside(first.sets(), 8n)).toEqual([]);
});

test('two replacements compete if they ran at the same time', async () => {
  await restore(7n, 8n, 120);
  await restore(7n, 9n, 150);
  expect(await succeed(7n)).toMatchObject({ current: 9n, otherCandidates: [8n] });
});

test('a restore under another name neither replaces its source nor competes with it', async () => {
  await addBranch(first.repository, { fingerprint: 8n, replaces: 7n, restoredAt: 120 }, { name: 'staging' });
  expect(await succeed(7n)).toMatchObject({ current: 7n, ...UNCONTESTED });
});

test('a promotion that was interrupted before its first backup has no data to follow', async () => {
  await writePromotion(first.repository, { fingerprint: '7', successor: '8', promotedAt: 120 });
  expect(await succeed(7n)).toMatchObject({ current: 7n });
});

test('a restore may have been a rehearsal, unless it has no data of its own', async () => {
  await restore(7n, 8n, 120, false);
  expect(await succeed(7n)).toMatchObject({ current: 8n, inDoubt: [] });
  await promote(8n, 9n, 200);
  await restore(9n, 10n, 300);
  expect(await succeed(7n)).toMatchObject({ current: 10n, inDoubt: [7n, 9n] });
  expect(await succeed(10n)).toMatchObject({ inDoubt: [] });
});

test('init offers a replaced cluster until its replacement has run for a week', async () => {
  const offer = () => listRecentlyReplaced(first.sets(), 8n);
  const restored = await restore(7n, 8n, 120);
  expect(await offer()).toEqual([7n]);
  await restored.addBase(8 * DAY_MS);
  expect(await offer()).toEqual([]);
});

test('history show reads the archive of the replacement', async () => {
  const { stdout, stderr } = await run('history', 'show', 'cart', 'alice', '--json');
  expect(JSON.parse(stdout)).toMatchObject({ archivedUntil: 181 });
  expect(stderr).toContain('Cluster 8 has replaced cluster 7');
});

test.each([
  ['backup'],
  ['restore-point', 'create'],
  ['restore', '--to', 'latest', '--from', 'volumes'],
  ['restore', '--to', 'latest', '--service', 'cart', '--key', 'alice'],
])('%s refuses a replaced cluster, and names the replacement (case %#)', async (...args) => {
  const { code, stdout } = await run(...args, '--json');
  expect(code).toBe(4);
  expect(JSON.parse(stdout).error).toMatchObject({ code: 'E_WRONG_CLUSTER', context: { successor: '8' } });
});

test('a restore asks whether the last replacement was a rehearsal, for every kind of moment', async () => {
  const repository = await openFileRepository(`file://${dir}/repository`);
  await addBranch(repository, { fingerprint: 9n, replaces: 8n, restoredAt: 200 });
  const plan = async (...args: string[]) =>
    JSON.parse((await run('restore', ...args, '--json')).stdout).error;
  for (const args of [['latest'], ['nightly'], ['1970-01-01T00:00:00.150Z'], ['latest', '--as-copy']]) {
    const { context } = await plan('--from', 'repository', '--to', ...args);
    expect(context.histories.map(({ clusterId }) => clusterId)).toEqual(['8', '9']);
  }
  expect((await plan('--to', 'latest', '--from', '7')).message).toContain(
    '--from takes the id of one cluster',
  );
  expect((await plan('--to', 'latest', '--from', '8'))?.context?.histories).toBeUndefined();
});

test('a standby is seeded through promotions, but from a restored cluster only if it is configured', async () => {
  await promote(7n, 8n, 120);
  expect(await findProduction(first.sets(), 7n)).toBe(8n);
  await restore(8n, 9n, 200);
  await expect(findProduction(first.sets(), 7n)).rejects.toThrow('If it was a rehearsal');
  expect(await findProduction(first.sets(), 9n)).toBe(9n);
  await new SampleArchive(first.repository, 8n).addBase(400);
  expect(await findProduction(first.sets(), 7n)).toBe(8n);
});
