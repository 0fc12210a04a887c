import { beforeEach, describe, expect, test } from 'vitest';
import { logId, logletId, recoveryId } from '../../../src/core/ids.ts';
import { type Chain, lastSegment, trimChain } from '../../../src/core/native/chain.ts';
import { logsPrefix, partsPrefix } from '../../../src/repository/native/snapshots/format.ts';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import { aChain, CLUSTER, extended } from '../../support/chains.ts';
import { longChain, longer } from '../../support/longChains.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { collect, fixedParts } from '../../support/snapshots.ts';

const FIRST = aChain();
const SECOND = extended(FIRST);

/** The same version with another last loglet, as a restored register would have installed it. */
function forked(chain: Chain): Chain {
  const sibling = { ...lastSegment(chain), logletId: logletId(`01J${'Z'.repeat(23)}`) };
  return { ...chain, segments: [...chain.segments.slice(0, -1), sibling] };
}

describe('the snapshots of one generation', () => {
  let repository: MemoryRepository;
  let snapshots: Snapshots;

  beforeEach(() => {
    repository = new MemoryRepository();
    snapshots = new Snapshots({ repository, ...fixedParts });
  });

  async function write(...chains: Chain[]): Promise<void> {
    for (const chain of chains) await snapshots.ensureSnapshot(chain, { fillGaps: true });
  }

  async function expectRefused(attempt: () => Promise<unknown>): Promise<void> {
    const before = await collect(repository.list(logsPrefix(CLUSTER)));
    await expect(attempt()).rejects.toMatchObject({
      code: 'E_CONTRADICTION',
      message: expect.stringContaining('different branch'),
    });
    expect(await collect(repository.list(logsPrefix(CLUSTER)))).toEqual(before);
  }

  test.each([
    ['has another loglet at the same index', trimChain(forked(SECOND), 1n)],
    ['lacks the newest loglet', trimChain(trimChain(FIRST, 1n), 2n)],
    ['would leave a gap first', trimChain(trimChain(forked(SECOND), 1n), 2n)],
    ['has only its own loglet left', trimChain(forked(SECOND), 10n)],
  ])('reject a higher version that %s', async (_, chain) => {
    await write(FIRST, SECOND);
    await expectRefused(() => write(chain));
  });

  test('reject another branch from a writer that skips the lookups', async () => {
    await write(FIRST);
    const { document: after } = await snapshots.ensureSnapshot(SECOND);
    await expectRefused(() => snapshots.ensureSnapshot(trimChain(forked(SECOND), 1n), { after }));
  });

  test('reject another branch at a version that was pruned', async () => {
    await write(FIRST, SECOND, extended(SECOND));
    for (const pruned of [FIRST, SECOND]) await snapshots.remove(pruned);
    await expectRefused(() => write(forked(SECOND)));
    expect(await snapshots.ensureSnapshot(SECOND)).toMatchObject({ outcome: 'superseded' });
  });

  test('reject another branch of a long chain whose parts are lost', async () => {
    const long = longChain(330);
    await write(long);
    const parts = await collect(repository.list(partsPrefix(CLUSTER, logId('1'))));
    expect(parts).not.toEqual([]);
    for (const key of parts) await repository.delete(key);
    await expectRefused(() => write(longer(forked(long))));
    expect(await snapshots.ensureSnapshot(longer(long))).toMatchObject({ outcome: 'written' });
  });

  test('accept a chain from which a trim has removed the newest stored loglet', async () => {
    await write(FIRST, SECOND, trimChain(extended(extended(SECOND)), 30n));
    expect((await snapshots.newest(FIRST.logId))?.ref.version).toBe(5);
  });

  test('do not bind the recovery that chooses another branch', async () => {
    const generation = { number: 2, recoveryId: recoveryId(`01J${'A'.repeat(23)}`) };
    await write(FIRST, SECOND, { ...forked(SECOND), generation, version: 1002, generationStart: 1002 });
    expect((await snapshots.newest(FIRST.logId))?.ref.version).toBe(1002);
  });
});
