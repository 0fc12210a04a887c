import { expect, test } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { ArchivedObject } from '../../../src/core/errors.ts';
import { Archiver } from '../../../src/engines/restate/archive/archiver.ts';
import { repairArchive } from '../../../src/engines/restate/archive/repairArchive.ts';
import { describeArchive } from '../../../src/engines/restate/archive/summary.ts';
import { convertGcsRule } from '../../../src/repository/backends/gcs/lifecycle.ts';
import { findDamage } from '../../../src/repository/checks/content.ts';
import { KnownDamage } from '../../../src/repository/checks/knownDamage.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { ArchiveCheck } from '../../../src/repository/restate/records/check.ts';
import { RecordArchive } from '../../../src/repository/restate/records/recordArchive.ts';
import { verifyArchive } from '../../../src/repository/restate/records/verify.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { FINGERPRINT } from '../../support/restate/evidence.ts';
import { SampleArchive } from '../../support/restate/sampleArchive.ts';
import { SimulatedLogs } from '../../support/restate/simulatedLogs.ts';
import { keysWith, readAll } from '../../support/restateRecords.ts';
import { SeededRandom } from '../../support/seededRandom.ts';

async function copy(source: Repository): Promise<SampleArchive> {
  const sample = new SampleArchive();
  for await (const key of source.list(''))
    await sample.repository.put(key, (await source.get(key)) as Uint8Array);
  return sample;
}

/** Damages an object, and stores that knowledge as a follower would. */
async function damageKnown(repository: Repository, key: string): Promise<void> {
  await repository.put(key, ((await repository.get(key)) as Uint8Array).subarray(1));
  const damage = await KnownDamage.read(repository, 7n);
  const problem = await findDamage(repository, key);
  expect(problem, key).toBeDefined();
  await damage.add(key, problem ?? '');
  await damage.save(7n, 0);
}

test('the listed ranges are those of a full verification, whichever objects are missing or known to be damaged', async () => {
  const { repository: intact } = await SampleArchive.filled();
  const keys = await keysWith(intact, '');
  for (const key of keys) expect(await findDamage(intact, key), key).toBeUndefined();
  const ranges = new Set<string>();
  for (let seed = 1; seed <= 20; seed += 1) {
    const random = new SeededRandom(seed);
    const { repository, archive } = await copy(intact);
    const chosen = new Set([1, 2, 3].map(() => keys[random.below(keys.length)] as string));
    for (const key of chosen)
      await (random.below(2) === 0 ? repository.delete(key) : damageKnown(repository, key));
    const { restorable = [] } = (await describeArchive(archive)) ?? {};
    expect(restorable, [...chosen].join()).toEqual((await verifyArchive(archive, true)).restorable);
    ranges.add(JSON.stringify(restorable));
  }
  expect(ranges.size).toBeGreaterThan(5);
});

test('a damaged object stays known if the repository keeps returning it after it was overwritten', async () => {
  const locked = withMethods<Repository>(new MemoryRepository(), { put: async () => {} });
  await locked.putIfAbsent('k', Uint8Array.of(1));
  const damage = new KnownDamage(locked);
  await damage.add('k', 'It is damaged.');
  await expect(damage.intact.putIfAbsent('k', Uint8Array.of(2))).rejects.toThrow('old content');
  expect(damage.problems).toHaveLength(1);
});

test.each([
  ['archived', 1],
  ['damaged', 1],
  ['intact', 0],
  ['deleted', 0],
])('a damaged object that was written again and is now %s counts as %i problems', async (state, count) => {
  const bytes = Uint8Array.of(1);
  const key = `restate-bases/7/chunks/1-${sha256(bytes)}.chunk`;
  let storedAt: number | undefined = 1;
  const memory = new MemoryRepository();
  const repository = withMethods<Repository>(memory, {
    storedAt: async () => storedAt,
    get: async (wanted) => {
      if (wanted !== key) return await memory.get(wanted);
      if (state === 'archived')
        throw new ArchivedObject('unavailable', { subject: key, message: 'archived' });
      return state === 'intact' ? bytes : Uint8Array.of(2);
    },
  });
  const damage = new KnownDamage(repository);
  await damage.add(key, 'It is damaged.');
  await damage.save(7n, 0);
  storedAt = state === 'deleted' ? undefined : 2;
  expect((await KnownDamage.read(repository, 7n)).problems).toHaveLength(count);
});

test.each([
  ['are archived again', false],
  ['are not taken from a log that a recovery has changed', true],
])('the records of a lost chunk %s', async (_, isRecovered) => {
  const [logs, repository] = [new SimulatedLogs(), new MemoryRepository()];
  const deps = logs.deps(repository);
  const archiver = new Archiver(deps, { isFollower: true });
  for (const logId of [0, 1]) logs.append(logId, 10);
  while ((await archiver.runRound()).hasMore);
  archiver.requestCompaction();
  await archiver.close();
  const [key = ''] = await keysWith(repository, '/logs/0/');
  await repository.delete(key);
  if (isRecovered) {
    logs.extend(0, 5n);
    logs.append(0, 20);
  }
  const archive = new RecordArchive(repository, FINGERPRINT);
  const checked = await new ArchiveCheck(new KnownDamage(repository), FINGERPRINT).run();
  const problem = { key, state: 'missing', problem: '' } as const;
  const holes = new Map([[1, [{ logId: 0, from: 1n, to: 11n, intactUntil: 0, problem }]]]);
  const solved = await repairArchive(deps, archive, { ...checked, holes });
  expect([...solved]).toEqual(isRecovered ? [] : [key]);
  if (isRecovered) expect(await keysWith(repository, '/logs/0/')).toEqual([]);
  else expect(await readAll(await archive.open(1), 0)).toEqual(logs.committed(0));
});

test('a Google Cloud rule is harmful only if it deletes live objects', () => {
  const rules = [
    { action: { type: 'Delete' }, condition: { age: 30, matchesPrefix: ['dr/'] } },
    { action: { type: 'Delete' }, condition: { age: 1, isLive: false } },
    { action: { type: 'Delete' }, condition: { daysSinceNoncurrentTime: 7 } },
    { action: { type: 'Delete' }, condition: { numNewerVersions: 2 } },
    { action: { type: 'SetStorageClass', storageClass: 'ARCHIVE' }, condition: { age: 30 } },
  ] as const;
  expect(rules.flatMap((rule, index) => convertGcsRule(structuredClone(rule) as never, index))).toEqual([
    { name: 'number 1', action: 'deletes', when: 'after 30 days', prefixes: ['dr/'] },
  ]);
});
