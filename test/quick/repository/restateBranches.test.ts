import { expect, test } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { originKey } from '../../../src/repository/restate/bases/origins.ts';
import {
  applyBranchesPrune,
  type BranchesPolicy,
  planBranchesPrune,
} from '../../../src/repository/restate/records/pruneBranches.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { LATER, SampleArchive } from '../../support/restate/sampleArchive.ts';
import { addBranch } from '../../support/restate/sampleBranches.ts';
import { keysWith } from '../../support/restateRecords.ts';

/** Branch 7 is restorable from 15 to 101. Branch 8 replaces it at 120, and is restorable from 135 to 181. */
async function restored({ isBackedUp = true, restoredAt = 120 } = {}) {
  const first = await SampleArchive.filled();
  await first.addSet(1);
  const { repository } = first;
  const second = await addBranch(repository, { fingerprint: 8n, replaces: 7n, restoredAt }, { isBackedUp });
  return { repository, first, second };
}

async function prune(branch: SampleArchive, keepMs: number, policy: Partial<BranchesPolicy> = {}) {
  const sets = { keep: 1, keepMs };
  const plan = await planBranchesPrune(branch.sets(), branch.archive.fingerprint, {
    keepMs,
    sets,
    now: LATER,
    ...policy,
  });
  await applyBranchesPrune(plan);
  return plan;
}

test('the retention shortens a replaced branch, and finally deletes all of it', async () => {
  const { repository, first, second } = await restored();
  await prune(second, 90);
  expect(await first.restorable()).toEqual([[45, 101]]);
  await prune(second, 10);
  expect(await keysWith(repository, '/7/')).toEqual([]);
  expect(await second.restorable()).toEqual([[135, 181]]);
});

test('the number of bases to keep counts across all branches', async () => {
  const { first, second } = await restored();
  await prune(second, 0, { keepBases: 3 });
  expect([await first.baseTimes(), await second.baseTimes()]).toEqual([[75], [135, 165]]);
});

test('a restore point of an expired branch keeps its data', async () => {
  const { first, second } = await restored();
  await first.addBase(20, { isPoint: true });
  await prune(second, 0);
  expect(await first.baseTimes()).toEqual([20]);
  expect(await first.restorable()).toEqual([]);
});

test('a replaced branch keeps its newest moment until the new branch has a backup', async () => {
  const { first, second } = await restored({ isBackedUp: false });
  await prune(second, 0);
  expect(await first.restorable()).toEqual([[75, 101]]);
});

test('a replaced branch keeps its newest moment while the retained range starts before the new branch', async () => {
  const { first, second } = await restored();
  await prune(second, 35);
  expect(await first.restorable()).toEqual([[75, 101]]);
  await prune(second, 30);
  expect(await first.restorable()).toEqual([]);
});

test('a replaced branch keeps its newest moment if the snapshots of the new branch are missing', async () => {
  const { repository, first, second } = await restored();
  for (const key of await keysWith(repository, '/8/chunks/')) await repository.delete(key);
  await prune(second, 0);
  expect(await first.restorable()).toEqual([[75, 101]]);
});

test('the time between a disaster and its restore does not age the replaced branch', async () => {
  const { first, second } = await restored({ restoredAt: 400 });
  await prune(second, 140);
  expect(await first.restorable()).toEqual([[15, 101]]);
});

test('a staging copy does not prune a cluster that was backed up after the copy was made', async () => {
  const { repository, second } = await restored({ restoredAt: 80 });
  const before = await keysWith(repository, '/7/');
  await prune(second, 0);
  expect(await keysWith(repository, '/7/')).toEqual(before);
});

test('a cluster that was restored under another name does not prune its source', async () => {
  const first = await SampleArchive.filled();
  await first.addSet(1);
  const { repository } = first;
  const origin = { fingerprint: 8n, replaces: 7n, restoredAt: 120 };
  const before = await keysWith(repository, '/7/');
  await prune(await addBranch(repository, origin, { name: 'staging' }), 0);
  expect(await keysWith(repository, '/7/')).toEqual(before);
});

test('a damaged origin is reported, and the current branch is still pruned', async () => {
  const { repository, first, second } = await restored();
  await repository.put(originKey(8n), Buffer.from('{'));
  expect((await prune(second, 0)).skipped).toEqual([expect.stringContaining(originKey(8n))]);
  expect([await first.baseTimes(), await second.baseTimes()]).toEqual([[15, 45, 75], [165]]);
});

test('an unreadable base is reported, because it keeps every chunk from being deleted', async () => {
  const setup = await SampleArchive.filled();
  const key = (await setup.bases.list()).at(-1)?.key ?? '';
  await setup.repository.put(key, Buffer.from('{'));
  expect((await prune(setup, 20)).skipped).toEqual([expect.stringContaining(key)]);
});

test.each([101, 1_000 * LATER])(
  'a prune at the local time %d counts back from the newest base',
  async (now) => {
    const setup = await SampleArchive.filled();
    await prune(setup, 20, { now });
    expect(await setup.restorable()).toEqual([[45, 101]]);
  },
);

test('a base from a clock that was ahead does not expire the others if the store dates it correctly', async () => {
  const { repository } = await SampleArchive.filled();
  const setup = new SampleArchive(withMethods(repository, { storedAt: async () => 80 }));
  await setup.addBase(LATER);
  await prune(setup, 30, { now: LATER });
  expect(await setup.restorable()).toEqual([[45, 101]]);
});

test('a base whose snapshot is missing does not replace the intact base before it', async () => {
  const setup = await SampleArchive.filled();
  await setup.repository.delete(setup.bases.chunkKey(sha256('snapshot at 75')));
  await prune(setup, 0);
  expect(await setup.baseTimes()).toEqual([45, 75]);
});

test("a clock that jumps a year ahead does not make the follower's prune delete the earlier moments", async () => {
  const setup = await SampleArchive.filled();
  const [day, before] = [86_400_000, await setup.baseTimes()];
  await setup.addBase(365 * day);
  await prune(setup, 7 * day, { now: 365 * day, isUnattended: true });
  expect(await setup.baseTimes()).toEqual([...before, 365 * day]);
  await prune(setup, 7 * day, { now: 365 * day });
  expect(await setup.baseTimes()).not.toContain(before[0]);
});
