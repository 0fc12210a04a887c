import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { WatchedReads } from '../../../src/engines/assess/failedReads.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { KnownDamage } from '../../../src/repository/checks/knownDamage.ts';
import { toArray } from '../../../src/system/concurrency.ts';

test('an assessment reports an empty chunk that it has only listed, until the damage is recorded', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-reads-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const repository = await openFileRepository(`file://${dir}`, { create: true });
  const key = `restate-bases/7/chunks/sha256-${sha256(Buffer.from('state'))}.chunk`;
  const assess = async () => {
    const reads = new WatchedReads(repository, '7');
    await toArray(reads.view.list('restate-bases/7/'));
    return await reads.reportDamage(7n, []);
  };
  await repository.put(key, Buffer.from('state'));
  expect(await assess()).toEqual([]);
  await repository.put(key, Buffer.alloc(0));
  expect(await assess()).toMatchObject([{ code: 'ARCHIVE_DAMAGED', message: expect.stringContaining(key) }]);

  const damage = await KnownDamage.read(repository, 7n);
  await damage.add(key, 'It is empty.');
  await damage.save(7n, Date.now());
  expect(await assess()).toEqual([]);
});
