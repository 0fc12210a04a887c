import type { Chain } from '../../../src/core/native/chain.ts';
import type { MetaStore } from '../../../src/log/metaStore.ts';
import type { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { failure, type Network } from './network.ts';
import type { SimProcess } from './simProcess.ts';

const TIMEOUT_MS = 1_000;

/** A simulated MetaStore: in-memory registers that can be taken down. */
export class SimMetaStore {
  readonly name: string;
  readonly registers: MemoryMetaStore;
  /** Called with every value that is written to a register. */
  readonly onInstall: (name: string, chain: Chain, by: SimProcess) => void;
  down = false;

  constructor(
    name: string,
    registers: MemoryMetaStore,
    onInstall: (name: string, chain: Chain, by: SimProcess) => void,
  ) {
    this.name = name;
    this.registers = registers;
    this.onInstall = onInstall;
  }

  seenBy(from: SimProcess, network: Network): MetaStore {
    const call = <T>(what: string, run: () => Promise<T>, once = false): Promise<T> =>
      network.call(from, this.name, { what, timeoutMs: TIMEOUT_MS, once }, async () => {
        if (this.down) throw failure(this.name, what, 'unavailable', 'it is down');
        return run();
      });
    const { registers } = this;
    return {
      description: registers.description,
      get: (logId) => call('get', () => registers.get(logId)),
      list: () => call('list', () => registers.list()),
      marks: () => call('marks', () => registers.marks()),
      // A driver never retries a compare-and-set, but a delayed one may still arrive long after the caller
      // has timed out.
      compareAndSet: (logId, expected, chain) =>
        call(`compareAndSet ${chain.version}`, () => this.#set(from, logId, expected, chain), true),
      proveWritable: (logId) => call('proveWritable', () => registers.proveWritable(logId)),
      history: (...args) => registers.history(...args),
      getRestore: () => call('getRestore', () => registers.getRestore()),
      compareAndSetRestore: (...args) =>
        call('setRestore', () => registers.compareAndSetRestore(...args), true),
      health: () => call('health', () => registers.health()),
      close: async () => {},
    };
  }

  async #set(
    from: SimProcess,
    ...args: Parameters<MetaStore['compareAndSet']>
  ): ReturnType<MetaStore['compareAndSet']> {
    const outcome = await this.registers.compareAndSet(...args);
    if (outcome.outcome === 'installed') this.onInstall(this.name, args[2], from);
    return outcome;
  }
}
