import type { DataObject, Span } from '../../../core/archive.ts';
import { grouped, largest } from '../../../core/compare.ts';
import type { ClusterId, LogId, LogletId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { toArray } from '../../../system/concurrency.ts';
import type { UnlistedKeys } from '../../keyRange.ts';
import type { DataListing } from '../catalogue/listData.ts';
import { listData } from '../catalogue/listData.ts';
import type { ManifestRef, NamedData } from '../data/format.ts';
import {
  allDataPrefix,
  dataOfKey,
  dataPrefix,
  isTwin,
  logletOfKey,
  objectsPrefix,
  objectsStartingIn,
  SET_ASIDE,
  toManifestRef,
} from '../data/format.ts';
import type { ArchiveLocation, LogletRef } from '../location.ts';
import type { StoredLoglet } from '../moments/stored.ts';
import { groupStored, listHeldSpans } from '../moments/stored.ts';
import { type Need, toWholeNeed } from './needs.ts';

const NOTHING_STORED: StoredLoglet = { objects: [], pages: [], setAside: 0 };

const nameSpan = ({ from, to }: Span): string => `${from} ${to}`;

/** A listing of data objects and manifests that may use the catalogue. It cannot show that an object still exists. */
export class DataOutline {
  /** The keys of the objects and manifests. They include those that were set aside, which older points still name. */
  readonly keys: ReadonlySet<string>;
  /** The pages of the catalogue that the listing has skipped. */
  readonly unlisted: readonly UnlistedKeys[];
  readonly #stored: ReadonlyMap<LogletId, StoredLoglet>;
  readonly #manifests: ReadonlyMap<LogletId, readonly NamedData[]>;
  readonly #dismissed: ReadonlySet<LogletId | undefined>;
  readonly #held = new Map<LogletId, Span[]>();

  protected constructor(clusterId: ClusterId, listing: DataListing) {
    const names = listing.keys.flatMap((key) => dataOfKey(key) ?? []);
    this.keys = new Set(names.map(({ key }) => key));
    this.unlisted = listing.skipped.flatMap((loglet) => {
      const prefix = objectsPrefix(clusterId, loglet.logId, loglet.logletId);
      return loglet.pages.map((page) => ({ prefix, ...objectsStartingIn(clusterId, loglet, page) }));
    });
    this.#stored = groupStored(listing);
    const markers = listing.keys.filter((key) => key.endsWith(SET_ASIDE));
    this.#dismissed = new Set(markers.map((key) => logletOfKey(key)?.logletId));
    this.#manifests = grouped(
      names.filter(({ kind }) => kind !== 'object'),
      ({ logletId }) => logletId,
    );
  }

  /** Lists all logs, and skips the catalogue's pages if the repository offers them. */
  static async list(location: ArchiveLocation): Promise<DataOutline> {
    const { clusterId } = location;
    const listing = await listData(location, allDataPrefix(clusterId));
    return listing.skipped.length === 0
      ? new DataIndex(clusterId, listing.keys)
      : new DataOutline(clusterId, listing);
  }

  get(logletId: LogletId): StoredLoglet {
    return this.#stored.get(logletId) ?? NOTHING_STORED;
  }

  /** Whether an operator has dismissed entries of the loglet, so that its objects may disagree. */
  hasDismissal(logletId: LogletId): boolean {
    return this.#dismissed.has(logletId);
  }

  /** The positions that the loglet's objects and pages cover. */
  listHeld(logletId: LogletId): readonly Span[] {
    const held = this.#held.get(logletId) ?? listHeldSpans(this.get(logletId));
    this.#held.set(logletId, held);
    return held;
  }

  hasTwin(key: string): boolean {
    const damaged = dataOfKey(key);
    if (damaged === undefined) return false;
    const { logletId } = damaged;
    const objects = this.get(logletId).objects.map(
      (object): NamedData => ({ key: '', kind: 'object', logletId, object }),
    );
    return [...objects, ...(this.#manifests.get(logletId) ?? [])].some((other) => isTwin(damaged, other));
  }

  listManifests(logletId: LogletId): ManifestRef[] {
    return (this.#manifests.get(logletId) ?? []).flatMap((named) => toManifestRef(named) ?? []);
  }

  /** Lists the untrimmed entries of a chain's segments that a manifest declares completely stored. */
  listWholeSegments({ logId, segments, trimPoint }: Chain): Need[] {
    return segments.flatMap(({ logletId }) =>
      (this.#manifests.get(logletId) ?? []).flatMap((named) => {
        const need = toWholeNeed(logId, named);
        return need && largest(need.from, trimPoint) < need.to
          ? { ...need, from: largest(need.from, trimPoint) }
          : [];
      }),
    );
  }
}

/** A listing that has skipped nothing. Only such a listing may decide what is read, locked or deleted. */
export class DataIndex extends DataOutline {
  readonly #bySpan = new Map<LogletId, ReadonlyMap<string, readonly DataObject[]>>();

  constructor(clusterId: ClusterId, keys: readonly string[]) {
    super(clusterId, { keys, skipped: [] });
  }

  /** Lists every object of one log, or of all logs. */
  static async listAll({ clusterId, repository }: ArchiveLocation, logId?: LogId): Promise<DataIndex> {
    const prefix = logId === undefined ? allDataPrefix(clusterId) : dataPrefix(clusterId, logId);
    return new DataIndex(clusterId, await toArray(repository.list(prefix)));
  }

  exists(key: string): boolean {
    return this.keys.has(key);
  }

  /** Lists an object, and the others with the same positions. A repair has stored one of them in place of another. */
  listWithTwins({ logletId }: LogletRef, object: DataObject): DataObject[] {
    const bySpan = this.#bySpan.get(logletId) ?? grouped(this.get(logletId).objects, nameSpan);
    this.#bySpan.set(logletId, bySpan);
    return [object, ...(bySpan.get(nameSpan(object)) ?? []).filter(({ sha256 }) => sha256 !== object.sha256)];
  }
}
