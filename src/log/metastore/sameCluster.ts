import { orDamaged, refusal } from '../../core/errors.ts';
import type { ClusterId, LogId } from '../../core/ids.ts';
import { type Chain, type ChainIdentity, chainDigest } from '../../core/native/chain.ts';
import { compareMoments } from '../../core/native/generation.ts';
import { withMethods } from '../../system/ports.ts';
import type { ChainCache, MetaStore } from '../metaStore.ts';

/**
 * Wraps a MetaStore so that it throws on a chain of another cluster, which means that the address or the
 * configuration is wrong.
 */
export function ofCluster(clusterId: ClusterId, store: MetaStore): MetaStore {
  const ours = <C extends Chain | undefined>(chain: C): C => {
    if (chain === undefined || chain.clusterId === clusterId) return chain;
    throw refusal('E_WRONG_CLUSTER', {
      message:
        `The MetaStore at ${store.description.endpoints.join(', ')} holds log ${chain.logId} of ` +
        `cluster ${chain.clusterId}, but the configuration is for cluster ${clusterId}.`,
      context: { found: chain.clusterId, configured: clusterId },
    });
  };
  async function* allOurs(chains: AsyncIterable<Chain>): AsyncGenerator<Chain> {
    for await (const chain of chains) yield ours(chain);
  }
  return withMethods(store, {
    get: async (logId) => ours(await store.get(logId)),
    compareAndSet: (logId, expected, chain) => store.compareAndSet(logId, expected, ours(chain)),
    history: (logId, after) => allOurs(store.history(logId, after)),
  });
}

/**
 * Wraps a cache that may hold the chains of another cluster, as it does after a restore under the same name.
 * Such a chain is never used, because it would direct appends into the other cluster's log. It may be evidence
 * for a rebuild of that cluster, so it is moved to that cluster's own cache, `aside`, before it is overwritten.
 */
export function cacheOfCluster(
  clusterId: ClusterId,
  cache: ChainCache,
  aside: (clusterId: ClusterId) => ChainCache,
): ChainCache {
  const saved = new Set<LogId>();
  return {
    list: () => cache.list(),
    load: async (logId) => {
      const chain = await cache.load(logId);
      return chain === undefined || chain.clusterId === clusterId
        ? chain
        : await aside(clusterId).load(logId);
    },
    save: async (chain) => {
      const held = saved.has(chain.logId) ? undefined : await cache.load(chain.logId).catch(orDamaged);
      if (held !== undefined && held.clusterId !== clusterId) await aside(held.clusterId).save(held);
      await cache.save(chain);
      saved.add(chain.logId);
    },
  };
}

/** Whether a register holds exactly what is expected; `undefined` stands for an empty one. */
export function holds(current: Chain | undefined, expected: ChainIdentity | undefined): boolean {
  if (current === undefined || expected === undefined) return current === undefined && expected === undefined;
  return compareMoments(current, expected) === 0 && chainDigest(current) === expected.digest;
}

/**
 * The index in a register's values at which a history starts: just past the last value that equals `after`.
 * If that value is no longer stored, the index is found by chain order, so that no newer value is missed.
 */
export async function indexAfter(
  after: ChainIdentity | undefined,
  count: number,
  valueAt: (index: number) => Promise<Chain | undefined> | Chain | undefined,
): Promise<number> {
  if (after === undefined) return 0;
  let firstLater = count;
  for (let place = count - 1; place >= 0; place -= 1) {
    const value = await valueAt(place);
    if (value === undefined) continue;
    if (holds(value, after)) return place + 1;
    if (compareMoments(value, after) >= 0) firstLater = place;
  }
  return firstLater;
}
