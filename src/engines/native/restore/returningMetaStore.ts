import { isPortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { type Chain, type ChainIdentity, identityOf } from '../../../core/native/chain.ts';
import { durationText } from '../../../core/text.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import { withMethods } from '../../../system/ports.ts';
import { retry } from '../../../system/retry.ts';
import type { Cluster } from '../cluster.ts';
import { POLL_MS, RETURN_MS } from './returningServers.ts';

/**
 * Waits for the MetaStore of a restore while it restarts. Only calls that had no effect are repeated, so the caller
 * still settles a write whose outcome is unknown. All calls of a run share one instance, and therefore one wait.
 */
export class ReturningMetaStore {
  readonly #runtime: Pick<Cluster, 'clock' | 'reporter'>;
  /** A MetaStore that was down from the start is reported at once. */
  #hasAnswered = false;
  #unreachableSince: number | undefined;

  constructor(runtime: Pick<Cluster, 'clock' | 'reporter'>) {
    this.#runtime = runtime;
  }

  wrap(cluster: Cluster): Cluster {
    const store = cluster.metaStore;
    const metaStore = withMethods(store, {
      get: (logId) => this.#call(() => store.get(logId)),
      list: () => this.#call(() => store.list()),
      marks: () => this.#call(() => store.marks()),
      compareAndSet: (...args) => this.#call(() => store.compareAndSet(...args)),
      proveWritable: (...args) => this.#call(() => store.proveWritable(...args)),
      history: (logId, after) => this.#readHistory(store, logId, after),
      getRestore: () => this.#call(() => store.getRestore()),
      compareAndSetRestore: (...args) => this.#call(() => store.compareAndSetRestore(...args)),
    });
    return { ...cluster, metaStore };
  }

  async #call<T>(call: () => Promise<T>): Promise<T> {
    const schedule = { everyMs: POLL_MS, forMs: RETURN_MS };
    const result = await retry(this.#runtime.clock, schedule, call, (error) => this.#mustWait(error));
    this.#hasAnswered = true;
    this.#unreachableSince = undefined;
    return result;
  }

  /** A stream that has failed is opened again after its last value. */
  async *#readHistory(store: MetaStore, logId: LogId, after?: ChainIdentity): AsyncIterable<Chain> {
    let last: Chain | undefined;
    let chains: AsyncIterator<Chain> | undefined;
    const readNext = async (): Promise<IteratorResult<Chain>> => {
      const open = chains ?? store.history(logId, last ? identityOf(last) : after)[Symbol.asyncIterator]();
      chains = undefined;
      const next = await open.next();
      chains = open;
      return next;
    };
    try {
      for (let next = await this.#call(readNext); !next.done; next = await this.#call(readNext)) {
        last = next.value;
        yield last;
      }
    } finally {
      await chains?.return?.();
    }
  }

  #mustWait(error: unknown): boolean {
    if (!this.#hasAnswered || !isPortError(error, 'unavailable') || !error.isTransient) return false;
    const { clock, reporter } = this.#runtime;
    if (this.#unreachableSince === undefined)
      reporter.warn(
        `The MetaStore is unreachable. The restore waits up to ${durationText(RETURN_MS)} for it to return.`,
      );
    this.#unreachableSince ??= clock.now();
    return clock.now() - this.#unreachableSince < RETURN_MS;
  }
}
