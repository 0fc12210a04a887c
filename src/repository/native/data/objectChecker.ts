import type { DataObject } from '../../../core/archive.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { LogletLocation } from '../../../core/native/inheritance.ts';
import { toArray } from '../../../system/concurrency.ts';
import { listHolders } from '../inheritance/author.ts';
import { dataPrefix, locateObject } from './format.ts';
import type { LogArchive } from './logArchive.ts';
import { Recent } from './recent.ts';

/** Checks the data objects of related clusters. It downloads an intact object once, however many have inherited it. */
export class ObjectChecker {
  readonly #archive: LogArchive;
  readonly #intact = new Set<string>();
  readonly #stored = new Recent<string, ReadonlySet<string>>(Infinity);

  /** `archive` may be that of any cluster in the repository. */
  constructor(archive: LogArchive) {
    this.#archive = archive;
  }

  /** Throws what `LogArchive.verifyObject` throws for this loglet's object. */
  async verify(loglet: LogletLocation, object: DataObject): Promise<void> {
    const holder = await this.#findHolder(loglet, object);
    if (this.#intact.has(locateObject(holder, object))) return;
    if (holder === loglet) return await this.#download(loglet, object);
    await ignorePortError(() => this.#download(holder, object), 'corrupt', 'notFound');
    // A failure is repeated as the heir would meet it, because its damage is recorded under the heir's key.
    if (!this.#intact.has(locateObject(holder, object))) await this.#read(loglet, object);
  }

  async #download(holder: LogletLocation, object: DataObject): Promise<void> {
    await this.#read(holder, object);
    this.#intact.add(locateObject(holder, object));
  }

  async #read({ clusterId, logId, logletId }: LogletLocation, object: DataObject): Promise<void> {
    await this.#archive.withCluster(clusterId).verifyObject(logId, logletId, object);
  }

  /** Returns the loglet whose copy a reader gets. An heir's own copy, which a repair has written, hides the inherited one. */
  async #findHolder(loglet: LogletLocation, object: DataObject): Promise<LogletLocation> {
    const { repository } = this.#archive;
    const holders = await listHolders(repository, loglet, object);
    const stored = repository.inheritances?.stored ?? repository;
    for (const holder of holders.slice(0, -1)) {
      const prefix = dataPrefix(holder.clusterId, holder.logId);
      const keys = await this.#stored.get(prefix, async () => new Set(await toArray(stored.list(prefix))));
      if (keys.has(locateObject(holder, object))) return holder;
    }
    return holders.at(-1) ?? loglet;
  }
}
