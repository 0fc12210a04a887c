import type { LogId } from '../../src/core/ids.ts';
import type { Chain } from '../../src/core/native/chain.ts';
import type { ChainCache } from '../../src/log/metaStore.ts';

/** An in-memory version of the chain cache that a machine keeps on disk. */
export class MemoryChainCache implements ChainCache {
  readonly #saved = new Map<LogId, Chain>();

  async list() {
    return [...this.#saved.keys()];
  }

  async load(logId: LogId) {
    return this.#saved.get(logId);
  }

  async save(chain: Chain) {
    this.#saved.set(chain.logId, chain);
  }
}
