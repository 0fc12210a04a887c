import { grouped } from '../../../core/compare.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { allDataPrefix } from '../../../repository/native/data/format.ts';
import { logsPrefix } from '../../../repository/native/snapshots/format.ts';
import type { Repository } from '../../../repository/repository.ts';
import { toArray } from '../../../system/concurrency.ts';
import { withMethods } from '../../../system/ports.ts';

/**
 * Spares the follower's assessments their requests for each log. A listing of one log is taken from the last
 * listing of all logs, and a chain snapshot is downloaded only if the previous assessment did not need it. The
 * repository's checks, which do not use this view, find a snapshot that was damaged since.
 */
export class SharedReads {
  readonly #clusterId: ClusterId;
  #documents = new Map<string, Uint8Array>();

  constructor(clusterId: ClusterId) {
    this.#clusterId = clusterId;
  }

  /** Returns the view for one assessment. */
  openView(repository: Repository): Repository {
    const [chains, data] = [logsPrefix(this.#clusterId), allDataPrefix(this.#clusterId)];
    const listings = new Map<string, Promise<Map<string, string[]>>>();
    const [previous, documents] = [this.#documents, new Map<string, Uint8Array>()];
    this.#documents = documents;
    return withMethods(repository, {
      async *list(prefix, range) {
        const root = [chains, data].find((one) => prefix.startsWith(one));
        if (root === undefined || range !== undefined) return yield* repository.list(prefix, range);
        const toLog = (key: string): string => key.slice(root.length, key.indexOf('/', root.length));
        const shared = prefix === root ? undefined : listings.get(root);
        // With a catalogue, the assessment never lists all data objects.
        if (root === data && prefix !== root && shared === undefined) return yield* repository.list(prefix);
        const listing = shared ?? toArray(repository.list(root)).then((keys) => grouped(keys, toLog));
        listings.set(root, listing);
        const byLog = await listing;
        const keys = prefix === root ? [...byLog.values()].flat() : (byLog.get(toLog(prefix)) ?? []);
        yield* keys.filter((key) => key.startsWith(prefix));
      },
      get: async (key) => {
        if (!key.startsWith(chains)) return await repository.get(key);
        const bytes = documents.get(key) ?? previous.get(key) ?? (await repository.get(key));
        // A prune has overtaken the listing.
        if (bytes === undefined) listings.delete(chains);
        else documents.set(key, bytes);
        return bytes && Buffer.from(bytes);
      },
    });
  }

  /** Makes the next assessment read everything again, so that it sees the repair of a damaged snapshot. */
  forget(): void {
    this.#documents = new Map();
  }
}
