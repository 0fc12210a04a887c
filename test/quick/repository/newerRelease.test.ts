import { describe, expect, test } from 'vitest';
import { UnknownVersion } from '../../../src/core/errors.ts';
import { choosePruneRetention, FollowerRetention } from '../../../src/engines/clusters/retention.ts';
import { readMark } from '../../../src/engines/restate/standby/switchoverMark.ts';
import { encodeDocument, withDigest } from '../../../src/repository/native/snapshots/format.ts';
import { originKey, readOrigin } from '../../../src/repository/restate/bases/origins.ts';
import {
  readPromotion,
  withdrawPromotion,
  writePromotion,
} from '../../../src/repository/restate/bases/promotions.ts';
import { listRetentionKeys, updateRetention } from '../../../src/repository/retentionPolicy.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { addBranch } from '../../support/restate/sampleBranches.ts';

describe.each([{ schemaVersion: 2 }, { isHeld: true }])('an intact document with %j', (change) => {
  async function rewrite(repository: MemoryRepository, key: string) {
    const { digest: _, ...content } = JSON.parse(new TextDecoder().decode(await repository.get(key)));
    await repository.put(key, encodeDocument(withDigest({ ...content, ...change })));
  }

  test('a retention stops every prune, and no option replaces it', async () => {
    const repository = new MemoryRepository();
    await updateRetention(repository, ['7'], () => ({ keepPoints: 500 }));
    const [key] = await listRetentionKeys(repository, '7');
    await rewrite(repository, key);
    const deps = { repository, clock: { now: () => 200 }, reporter: silentReporter };
    await expect(new FollowerRetention(deps, { keepPoints: 1 }).read('7')).rejects.toThrow(UnknownVersion);
    await expect(choosePruneRetention(silentReporter, repository, '7', { keep: 1 })).rejects.toThrow(
      UnknownVersion,
    );
    expect(await listRetentionKeys(repository, '7')).toEqual([key]);
  });

  test.each(['7/promotion.json', '8/withdrawn.json'])('%s is not ignored', async (name) => {
    const repository = new MemoryRepository();
    await writePromotion(repository, { fingerprint: '7', successor: '8', promotedAt: 1 });
    await withdrawPromotion(repository, '8');
    await rewrite(repository, `restate-bases/${name}`);
    await expect(readPromotion(repository, 7n)).rejects.toThrow(UnknownVersion);
  });

  test('the origin of a Restate cluster is not reported as damaged', async () => {
    const repository = new MemoryRepository();
    await addBranch(repository, { fingerprint: 8n, replaces: 7n, restoredAt: 120 }, { isBackedUp: false });
    await rewrite(repository, originKey(8n));
    await expect(readOrigin(repository, 8n)).rejects.toThrow(UnknownVersion);
  });
});

test("a newer release's switchover is not mistaken for an abandoned one", async () => {
  const read = (mark: object) =>
    readMark({ registers: { get: async () => ({ version: 1, bytes: Buffer.from(JSON.stringify(mark)) }) } });
  expect(await read({})).toBeUndefined();
  await expect(read({ schemaVersion: 2, sealedAt: 1 })).rejects.toThrow(UnknownVersion);
});

test('a wrong bit in the version is damage, so the retention can be replaced', async () => {
  const repository = new MemoryRepository();
  await updateRetention(repository, ['7'], () => ({ keepPoints: 500 }));
  const [key] = await listRetentionKeys(repository, '7');
  const document = JSON.parse(new TextDecoder().decode(await repository.get(key)));
  await repository.put(key, encodeDocument({ ...document, schemaVersion: 3 }));
  expect(await updateRetention(repository, ['7'], () => ({ keepPoints: 9 }))).toEqual({ keepPoints: 9 });
});
