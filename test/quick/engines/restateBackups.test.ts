import { expect, test } from 'vitest';
import { CHAINS, RULES } from '../../../src/core/restate/values.ts';
import type { NodeControl } from '../../../src/engines/restate/cluster.ts';
import { observeRestate } from '../../../src/engines/restate/observe/observe.ts';
import { SetBackups } from '../../../src/repository/restate/registerSets.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { FINGERPRINT } from '../../support/restate/evidence.ts';
import { exists, registersOfThree, standingCluster } from '../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../support/virtualClock.ts';

const OWNER = { name: 'lab', fingerprint: FINGERPRINT };
const rules = { version: 2, bytes: Buffer.from('rules') };

async function observed(damaged: 'none' | 'newest') {
  const repository = new MemoryRepository();
  const backups = new SetBackups({ repository, clock: new VirtualClock(), writtenBy: 'a test' });
  await backups.write(OWNER, new Map([...registersOfThree(), [RULES, rules]]), 'store');
  const { ref } = await backups.write(OWNER, registersOfThree(), 'caches');
  if (damaged === 'newest') await repository.put(ref.key, new Uint8Array([1, 2, 3]));
  const parts = {
    name: 'lab',
    fingerprint: FINGERPRINT,
    backups,
    cluster: standingCluster({ held: { 1: [exists(1n, 9n)] }, tail: 10n, store: 'lost' }),
    processControl: { controlledBy: 'operator', locations: [] } as unknown as NodeControl,
  };
  const stated = { nodes: [] };
  const extra = { useRepository: true, backups: [], dataDirs: [], stated };
  const { evidence, damaged: problems } = await observeRestate(parts, extra);
  return { sets: evidence.sets.filter(({ source }) => source === 'backup'), problems };
}

test('a damaged newest backup is reported and skipped, and an older one is used', async () => {
  const { sets, problems } = await observed('newest');
  expect(sets.map(({ registers }) => registers.has(CHAINS))).toEqual([true]);
  expect(problems).toEqual([expect.stringContaining('is not used')]);
});

test('a register that no node caches comes from the newest backup of the store, even if a backup of caches is newer', async () => {
  const { sets } = await observed('none');
  expect(sets.map(({ registers }) => registers.get(RULES)?.version)).toEqual([undefined, 2]);
});
