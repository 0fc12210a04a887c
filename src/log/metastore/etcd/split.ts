import { DrError } from '../../../core/errors.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import { systemClock } from '../../../system/machine.ts';

/**
 * After the first answer, slower endpoints get this long. A hung member must not delay every write by a full
 * timeout.
 */
const GRACE_MS = 300;
/**
 * One check covers the writes that follow it immediately, such as those of a thousand logs in one recovery.
 */
const VALID_MS = 1_000;

/**
 * Refuses writes while the endpoints belong to different etcd clusters, for example after one member was
 * restored from a snapshot by itself. Each client would write to whichever cluster it happened to ask.
 */
export class SplitGuard {
  readonly #product: string;
  readonly #endpoints: readonly string[];
  readonly #readClusterId: (endpoint: string) => Promise<string>;
  /**
   * The last answer of each endpoint. An answer that misses the grace period still counts for the next check.
   */
  readonly #clusterIds = new Map<string, string>();
  #check: Promise<void> | undefined;
  #validUntil = 0;

  constructor(
    endpoints: readonly string[],
    readClusterId: (endpoint: string) => Promise<string>,
    product = 'etcd',
  ) {
    this.#product = product;
    this.#endpoints = endpoints;
    this.#readClusterId = readClusterId;
  }

  /** Throws `E_METASTORE_SPLIT`. An endpoint that does not answer is no evidence of a split. */
  async assertOneCluster(): Promise<void> {
    if (this.#endpoints.length < 2) return;
    if (performance.now() >= this.#validUntil) {
      this.#check ??= this.#askAll().finally(() => {
        this.#check = undefined;
        this.#validUntil = performance.now() + VALID_MS;
      });
      await this.#check;
    }
    if (new Set(this.#clusterIds.values()).size <= 1) return;
    const found = [...this.#clusterIds].sort().map(([endpoint, id]) => `${endpoint} is in cluster ${id}`);
    throw new DrError('E_METASTORE_SPLIT', {
      message:
        `The MetaStore's endpoints belong to different ${this.#product} clusters: ${found.join(', ')}. ` +
        'Nothing was written to any of them.',
      context: { clusters: Object.fromEntries(this.#clusterIds) },
    });
  }

  async #askAll(): Promise<void> {
    const answers = this.#endpoints.map(async (endpoint) => {
      try {
        this.#clusterIds.set(endpoint, await this.#readClusterId(endpoint));
      } catch (error) {
        this.#clusterIds.delete(endpoint);
        throw error;
      }
    });
    await Promise.any(answers).catch(() => undefined);
    await waitAtMost(systemClock, GRACE_MS, Promise.allSettled(answers));
  }
}
