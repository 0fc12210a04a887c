import { PortError } from '../../../src/core/errors.ts';
import type { LogId } from '../../../src/core/ids.ts';
import type { Chain, ChainIdentity } from '../../../src/core/native/chain.ts';
import type { CompareAndSetOutcome, MetaStore, MetaStoreHealth } from '../../../src/log/metaStore.ts';
import { holds, indexAfter } from '../../../src/log/metastore/sameCluster.ts';

/**
 * An in-memory MetaStore. `lose` simulates the disaster: all registers disappear, and the empty store keeps
 * running.
 */
export class MemoryMetaStore implements MetaStore {
  readonly description = { kind: 'memory', endpoints: [] };
  #registers = new Map<LogId, Chain[]>();
  #restore: string | undefined;
  /** For each damaged register, the number of values that it had when its latest value was damaged. */
  readonly #damaged = new Map<LogId, number>();

  async get(logId: LogId): Promise<Chain | undefined> {
    if (this.#isDamaged(logId))
      throw new PortError('corrupt', { subject: `register of log ${logId}`, message: 'it is damaged.' });
    return this.#values(logId).at(-1);
  }

  async list(): Promise<LogId[]> {
    return [...this.#registers.keys()].sort();
  }

  async marks(): Promise<ReadonlyMap<LogId, string>> {
    return new Map((await this.list()).map((logId) => [logId, String(this.#values(logId).length)]));
  }

  async compareAndSet(
    logId: LogId,
    expected: ChainIdentity | undefined,
    chain: Chain,
  ): Promise<CompareAndSetOutcome> {
    const values = this.#values(logId);
    const isDamaged = this.#isDamaged(logId);
    if (isDamaged && expected !== undefined) await this.get(logId);
    const current = isDamaged ? undefined : values.at(-1);
    if (!holds(current, expected)) return { outcome: 'conflict', current };
    values.push(chain);
    this.#registers.set(logId, values);
    return { outcome: 'installed' };
  }

  async proveWritable(logId: LogId): Promise<void> {
    await this.get(logId);
  }

  async *history(logId: LogId, after?: ChainIdentity): AsyncIterable<Chain> {
    const values = [...this.#values(logId)];
    yield* values.slice(await indexAfter(after, values.length, (at) => values[at]));
  }

  async getRestore(): Promise<string | undefined> {
    return this.#restore;
  }

  async compareAndSetRestore(expected: string | undefined, text: string): Promise<boolean> {
    if (this.#restore !== expected) return false;
    this.#restore = text;
    return true;
  }

  async health(): Promise<MetaStoreHealth> {
    return { health: 'ok', members: [{ id: 'memory', endpoint: 'memory', state: 'ok' }] };
  }

  async close(): Promise<void> {}

  /** All registers are gone, as after the loss of every disk. */
  lose(): void {
    this.#registers = new Map();
    this.#restore = undefined;
  }

  /** Corrupts the register's current value, so that reading it fails from now on. */
  damage(logId: LogId): void {
    this.#damaged.set(logId, this.#values(logId).length);
  }

  #isDamaged(logId: LogId): boolean {
    const { length } = this.#values(logId);
    return length > 0 && this.#damaged.get(logId) === length;
  }

  #values(logId: LogId): Chain[] {
    return this.#registers.get(logId) ?? [];
  }
}
