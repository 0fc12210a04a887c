import { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import type { Repository } from '../../../repository/repository.ts';
import { withMethods } from '../../../system/ports.ts';

const KEYS_PER_REQUEST = 1_000;

/** A repository with its known damage. It counts the read requests that are made through `damage.intact`. */
export class CountedRepository {
  requests = 0;
  readonly repository: Repository;
  readonly damage: KnownDamage;

  constructor(repository: Repository) {
    this.repository = repository;
    this.damage = new KnownDamage(
      withMethods(repository, {
        get: (key) => {
          this.requests += 1;
          return repository.get(key);
        },
        storedAt: async (key) => {
          this.requests += 1;
          return await repository.storedAt?.(key);
        },
        list: (prefix) => this.#list(prefix),
      }),
    );
  }

  async *#list(prefix: string): AsyncIterable<string> {
    this.requests += 1;
    let keys = 0;
    for await (const key of this.repository.list(prefix)) {
      keys += 1;
      if (keys % KEYS_PER_REQUEST === 0) this.requests += 1;
      yield key;
    }
  }
}
