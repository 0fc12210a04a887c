import { expect, test } from 'vitest';
import { logletId } from '../../../../src/core/ids.ts';
import { isDisposable, type StoreReport } from '../../../../src/core/native/siblingCheck.ts';
import { LOG, payloads, TestCluster } from '../../../support/cluster.ts';
import { only, random, value } from '../../../support/contract/logServerWorld.ts';

test('does not take a damaged store for one that never activated an orphan', async () => {
  const cluster = await TestCluster.start({ servers: 3 });
  await cluster.client().append(payloads('a'));
  const chain = await cluster.metaStore.get(LOG);
  if (chain === undefined) throw new Error('the register is empty');
  const [member] = await cluster.members();
  const { activatedAt: _, ...held } = value(only(await member.states([chain.segments[0].logletId])));
  const descriptor = {
    ...held.descriptor,
    logletId: logletId(random.ulid()),
    durability: { kind: 'majority' },
  } as const;
  const report = (index: number, changes: Partial<StoreReport>): StoreReport => ({
    ...descriptor.nodeset[index],
    outsiders: [{ ...held, descriptor, localTail: 0n, knownCommitted: 0n }],
    trim: undefined,
    isDamaged: false,
    ...changes,
  });
  expect(isDisposable(descriptor, chain, [report(0, {}), report(1, {})])).toBe(true);
  const damaged = report(1, { outsiders: [], isDamaged: true });
  expect(isDisposable(descriptor, chain, [report(0, {}), damaged])).toBe(false);
});
