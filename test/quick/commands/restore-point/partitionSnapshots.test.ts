import { expect, test } from 'vitest';
import {
  beginWith,
  isThere,
  readNewest,
} from '../../../../src/engines/restate/observe/partitionSnapshots.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';

const listed = (index: number) => ({
  snapshot_id: `s${index}`,
  min_applied_lsn: index * 10,
  path: `at-${index}`,
});
const snapshot = (index: number) => ({ id: `s${index}`, lsn: BigInt(index * 10), path: `at-${index}` });

test('a restore to a later point finds the snapshots that a restore to an earlier point skipped', async () => {
  const repository = new MemoryRepository();
  const retained_snapshots = [3, 2, 1].map(listed);
  const latest = { version: 'V2', ...listed(3), retained_snapshots };
  await repository.put('0/latest.json', Buffer.from(JSON.stringify(latest)));
  await repository.put('0/at-3/metadata.json', Buffer.from('{}'));
  const partitionId = 0;
  for (const [run, place] of [1, 3, 2].entries()) {
    await beginWith(repository, { partitionId, snapshot: snapshot(place), runId: `run${run}` });
    expect(await readNewest(repository, partitionId)).toEqual(snapshot(place));
  }
  await beginWith(repository, { partitionId, runId: 'without' });
  expect(await readNewest(repository, partitionId)).toBeUndefined();
  await beginWith(repository, { partitionId, snapshot: snapshot(3), runId: 'last' });
  expect(await readNewest(repository, partitionId)).toEqual(snapshot(3));
  expect([await isThere(repository, 0, snapshot(3)), await isThere(repository, 0, snapshot(2))]).toEqual([
    true,
    false,
  ]);
});
