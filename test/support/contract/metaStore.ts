import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { logId } from '../../../src/core/ids.ts';
import { type Chain, type ChainIdentity, identityOf } from '../../../src/core/native/chain.ts';
import type { MetaStore } from '../../../src/log/metaStore.ts';
import { aChain, chainVersions, extended } from '../chains.ts';
import { collect } from '../snapshots.ts';

/** A new, empty store, and a way to open more clients of it. */
export interface MetaStoreUnderTest {
  readonly store: MetaStore;
  /** Opens an independent client, as another process would. */
  another(): Promise<MetaStore>;
  stop(): Promise<void>;
}

const LOG = logId('1');

/** The contract tests that every MetaStore must pass (src/log/metaStore.ts). */
export function metaStoreContract(name: string, start: () => Promise<MetaStoreUnderTest>): void {
  describe(`MetaStore contract: ${name}`, () => {
    let subject: MetaStoreUnderTest;
    let store: MetaStore;

    beforeEach(async () => {
      subject = await start();
      store = subject.store;
    });
    afterEach(() => subject.stop());

    const set = (chain: Chain, expected?: ChainIdentity) => store.compareAndSet(LOG, expected, chain);
    const install = async (chains: readonly Chain[], before?: Chain) => {
      for (const [index, chain] of chains.entries()) {
        const previous = chains[index - 1] ?? before;
        expect(await set(chain, previous && identityOf(previous))).toEqual({ outcome: 'installed' });
      }
    };

    test('a register that was never written is empty', async () => {
      expect(await store.get(LOG)).toBeUndefined();
      expect(await store.list()).toEqual([]);
      expect(await collect(store.history(LOG))).toEqual([]);
    });

    test('changes the record of a restore only from the expected value, and lists no log for it', async () => {
      expect(await store.getRestore()).toBeUndefined();
      expect(await store.compareAndSetRestore('first', 'second')).toBe(false);
      const won = await Promise.all(
        ['a', 'b', 'c'].map((text) => store.compareAndSetRestore(undefined, text)),
      );
      expect(won.filter(Boolean)).toHaveLength(1);
      const winner = 'abc'[won.indexOf(true)];
      expect(await store.getRestore()).toBe(winner);
      expect(await store.compareAndSetRestore(winner, 'next')).toBe(true);
      expect(await store.compareAndSetRestore(winner, 'late')).toBe(false);
      expect([await store.getRestore(), await store.list()]).toEqual(['next', []]);
    });

    test('returns exactly the value that was set', async () => {
      const chain = aChain({ trimPoint: 2n ** 62n, frozen: true });
      await install([chain]);
      expect(await store.get(LOG)).toEqual(chain);
    });

    test('makes a written value visible to another client', async () => {
      await install([aChain()]);
      expect(await (await subject.another()).get(LOG)).toEqual(aChain());
    });

    test('returns the current value on a conflict, and changes nothing', async () => {
      const [first, second] = chainVersions(aChain(), 2) as [Chain, Chain];
      await install([first]);
      expect(await set(second)).toEqual({ outcome: 'conflict', current: first });
      expect(await set(second, identityOf(second))).toEqual({ outcome: 'conflict', current: first });
      expect(await store.get(LOG)).toEqual(first);
      expect(await collect(store.history(LOG))).toEqual([first]);
    });

    test('reports a conflict when a value is expected but the register is empty', async () => {
      expect(await set(extended(aChain()), identityOf(aChain()))).toEqual({
        outcome: 'conflict',
        current: undefined,
      });
    });

    test('compares the digest, not only the version', async () => {
      await install([aChain()]);
      const sameVersion = identityOf(aChain({ trimPoint: 1n }));
      expect(await set(extended(aChain()), sameVersion)).toMatchObject({ outcome: 'conflict' });
    });

    test('accepts a version jump, such as a recovery makes', async () => {
      const jumped = { ...extended(aChain()), version: 1_002 };
      await install([aChain(), jumped]);
      expect(await store.get(LOG)).toEqual(jumped);
    });

    test('accepts setting the same value again, which proves that the register is writable', async () => {
      await install([aChain()]);
      expect(await set(aChain(), identityOf(aChain()))).toEqual({ outcome: 'installed' });
      expect(await store.get(LOG)).toEqual(aChain());
    });

    test('keeps registers separate, and lists those that were written', async () => {
      const other = aChain({ logId: logId('log-b.2_x') });
      await install([aChain()]);
      await store.compareAndSet(other.logId, undefined, other);
      expect(await store.get(LOG)).toEqual(aChain());
      expect(await store.get(other.logId)).toEqual(other);
      expect(await store.list()).toEqual([LOG, other.logId]);
      expect(await collect(store.history(LOG))).toEqual([aChain()]);
    });

    test("changes a register's mark when it is written, and leaves the other marks unchanged", async () => {
      const other = aChain({ logId: logId('2') });
      const [first, second] = chainVersions(aChain(), 2) as [Chain, Chain];
      await install([first]);
      await store.compareAndSet(other.logId, undefined, other);
      const before = await (await subject.another()).marks();
      await install([second], first);
      const after = await store.marks();
      expect([...after.keys()]).toEqual(await store.list());
      expect(after.get(LOG)).not.toBe(before.get(LOG));
      expect(after.get(other.logId)).toBe(before.get(other.logId));
    });

    test('lets one of 20 concurrent writes from two clients win, and returns the winner to the others', async () => {
      const another = await subject.another();
      await install([aChain()]);
      const candidates = Array.from({ length: 20 }, (_, index) => extended(aChain(), BigInt(index + 1)));
      const outcomes = await Promise.all(
        candidates.map((chain, index) =>
          (index % 2 === 0 ? store : another).compareAndSet(LOG, identityOf(aChain()), chain),
        ),
      );
      const winners = candidates.filter((_, index) => outcomes[index]?.outcome === 'installed');
      expect(winners).toHaveLength(1);
      expect(await store.get(LOG)).toEqual(winners[0]);
      for (const outcome of outcomes)
        if (outcome.outcome === 'conflict') expect(outcome.current).toEqual(winners[0]);
    });

    test('keeps past values, oldest first', async () => {
      const chains = chainVersions(aChain(), 6);
      await install(chains);
      expect(await collect(store.history(LOG))).toEqual(chains);
    });

    test('proves that it is writable without leaving a trace', async () => {
      await store.proveWritable(LOG);
      expect(await store.get(LOG)).toBeUndefined();
      expect(await store.list()).toEqual([]);
      await install([aChain()]);
      await store.proveWritable(LOG);
      expect(await collect(store.history(LOG))).toEqual([aChain()]);
    });

    test('returns the versions after a given one, and includes that version if its digest differs', async () => {
      const chains = chainVersions(aChain(), 5);
      await install(chains);
      const third = identityOf(chains[2] as Chain);
      expect(await collect(store.history(LOG, third))).toEqual(chains.slice(3));
      const another = { ...third, digest: 'f'.repeat(64) };
      expect(await collect(store.history(LOG, another))).toEqual(chains.slice(2));
      expect(await collect(store.history(LOG, identityOf(chains[4] as Chain)))).toEqual([]);
    });

    test('reports itself as healthy', async () => {
      expect(await store.health()).toMatchObject({ health: 'ok' });
      expect((await store.health()).members.length).toBeGreaterThan(0);
    });
  });
}
