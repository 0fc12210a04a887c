import { expect, test } from 'vitest';
import { verifyBranch } from '../../../src/engines/restate/backup/branches.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import type { HistoryWriter } from '../../../src/repository/restate/records/historyWriter.ts';
import { systemClock } from '../../../src/system/machine.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { SampleArchive } from '../../support/restate/sampleArchive.ts';
import { appendUpTo, emptyHistory, keysWith } from '../../support/restateRecords.ts';

const MINUTE_MS = 60_000;

class DatedRepository extends MemoryRepository {
  now = 0;
  readonly #storedAt = new Map<string, number>();

  override async putIfAbsent(key: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    this.#storedAt.set(key, this.now);
    return await super.putIfAbsent(key, bytes);
  }

  async storedAt(key: string): Promise<number | undefined> {
    return this.#storedAt.get(key);
  }
}

/** Starts an archive that is restorable from 15 to 21. Each `compact` adds ten records, and cleans up. */
async function startFollower() {
  const repository = new DatedRepository();
  const sample = new SampleArchive(repository);
  const writer = (await sample.archive.begin(emptyHistory(1, 0), 'a')) as HistoryWriter;
  let next = 21n;
  await appendUpTo(writer, next);
  await sample.addBase(15);
  const compact = async (times: number, everyMs: number) => {
    for (let round = 0; round < times; round += 1) {
      repository.now += everyMs;
      next += 10n;
      await appendUpTo(writer, next);
      await writer.compact();
      await writer.cleanUp();
    }
  };
  return { repository, sample, compact };
}

/** Copies those of the listed objects that still exist, as a sync tool does. */
async function copyListed(source: Repository, keys: readonly string[]): Promise<SampleArchive> {
  const copy = new SampleArchive();
  for (const key of keys) {
    const bytes = await source.get(key);
    if (bytes !== undefined) await copy.repository.put(key, bytes);
  }
  return copy;
}

test.each([
  [0, 21],
  [20, 221],
])(
  'a sync that begins after %i compactions and takes under an hour reaches its start',
  async (earlier, end) => {
    const { repository, sample, compact } = await startFollower();
    await compact(earlier, 5 * MINUTE_MS);
    const listed = await keysWith(repository, '');
    await compact(11, 5 * MINUTE_MS);
    await sample.prune(0, { now: repository.now });
    expect(await (await copyListed(repository, listed)).restorable()).toEqual([[15, end]]);
  },
);

test('replaced batches and checkpoints are deleted after an hour', async () => {
  const { repository, sample, compact } = await startFollower();
  await compact(30, 5 * MINUTE_MS);
  expect(await keysWith(repository, '/batches/')).toHaveLength(13);
  await sample.prune(0, { now: repository.now + 60 * MINUTE_MS });
  expect(await keysWith(repository, '/batches/')).toHaveLength(1);
  expect(await keysWith(repository, '/checkpoints/')).toHaveLength(2);
});

test('verification fails if no moment is restorable, although every object is intact', async () => {
  const { repository } = await startFollower();
  const keys = (await keysWith(repository, '')).filter((key) => !key.includes('/batches/'));
  const report = { fingerprint: '7', state: 'current', restorePoints: 0 } as const;
  const verify = (sample: SampleArchive) =>
    verifyBranch(
      sample.sets(),
      { fingerprint: 7n, report, problems: [] },
      { reporter: silentReporter, clock: systemClock },
    );
  expect(await verify(await copyListed(repository, keys))).toMatchObject({
    restorable: [],
    problems: [{ problem: expect.stringContaining('they cannot be restored') }],
  });
  // A cluster whose records are not archived is not expected to have a restorable moment.
  expect((await verify(new SampleArchive())).problems).toEqual([]);
});
