import type { DataObject, Span } from '../../../core/archive.ts';
import type { Entry } from '../../../core/chain.ts';
import { smallest } from '../../../core/compare.ts';
import { attempt, ignorePortError, isPortError } from '../../../core/errors.ts';
import type { ClusterId, LogletId } from '../../../core/ids.ts';
import { restoredPrefix } from '../../../core/restorePoint.ts';
import { toArray } from '../../../system/concurrency.ts';
import { listRestoresFrom } from '../inheritance/heirs.ts';
import type { ArchiveLocation, LogletRef } from '../location.ts';
import type { Origin } from '../origins.ts';
import { dataPrefix, logletOfKey, objectKey } from './format.ts';
import { LogArchive } from './logArchive.ts';
import { hasFixedEntries } from './replacements.ts';

/** The part of an object that a point needs. */
export interface ObjectSpan extends LogletRef, Span {
  readonly object: DataObject;
}

interface Spare {
  readonly object: DataObject;
  read(): Promise<readonly Entry[]>;
}

/**
 * Finds a point's entries elsewhere if one of its objects cannot be read (protocol §9). Two places hold the same
 * entries: the objects of a loglet that never reassigns a position, including those that an heir has uploaded again,
 * and the backups of a loglet that was restored from this point, which never takes an append. No request is made
 * until an object has failed.
 */
export class SpareEntries {
  /** The keys of the objects whose entries were found elsewhere. A restored cluster must not inherit them. */
  readonly bypassed: Set<string> = new Set();
  readonly #source: LogArchive;
  readonly #pointId: string;
  readonly #listings = new Map<LogletId, readonly Spare[]>();
  readonly #archives = new Map<ClusterId, LogArchive>();
  #restores: readonly Origin[] | undefined;

  constructor(source: ArchiveLocation, pointId: string) {
    this.#source = new LogArchive(source);
    this.#pointId = pointId;
  }

  /** Returns `undefined` unless every position of the span can be read. */
  async find(span: ObjectSpan): Promise<readonly Entry[] | undefined> {
    const overlaps = ({ object }: Spare): boolean => object.from < span.to && span.from < object.to;
    const untried = new Set((await this.#list(span)).filter(overlaps));
    const pieces: Entry[][] = [];
    for (let { from } = span; from < span.to; ) {
      const spare = [...untried].find(({ object }) => object.from <= from && from < object.to);
      if (spare === undefined) return undefined;
      untried.delete(spare);
      const entries = await ignorePortError(spare.read, 'corrupt', 'notFound');
      if (entries === undefined) continue;
      const to = smallest(spare.object.to, span.to);
      pieces.push(selectEntries(entries, { from, to }));
      from = to;
    }
    this.bypassed.add(objectKey(this.#source.clusterId, span.logId, span.logletId, span.object));
    return pieces.flat();
  }

  /** Lists the objects in which `find` looks for the entries of a loglet. */
  async listObjects(loglet: LogletRef): Promise<DataObject[]> {
    return (await this.#list(loglet)).map(({ object }) => object);
  }

  async #list(loglet: LogletRef): Promise<readonly Spare[]> {
    const { logId, logletId } = loglet;
    const known = this.#listings.get(logletId);
    if (known !== undefined) return known;
    const { repository, clusterId } = this.#source;
    const isFixed = await hasFixedEntries(this.#source, logId, logletId);
    const listings = isFixed ? [await listSpares(this.#source, loglet)] : [];
    this.#restores ??= await listRestoresFrom(repository, [clusterId]);
    for (const restore of this.#restores) {
      if (!isFixed && restore.point.id !== this.#pointId) continue;
      // An account may be limited to the prefixes of some clusters.
      listings.push((await ignorePortError(() => this.#listRestored(restore, loglet), 'denied')) ?? []);
    }
    const spares = listings.flat();
    this.#listings.set(logletId, spares);
    return spares;
  }

  /** Of the restore of another point, only the objects that were inherited from this loglet count. */
  async #listRestored({ clusterId, point }: Origin, { logId, logletId }: LogletRef): Promise<Spare[]> {
    const { repository } = this.#source;
    const archive = this.#archives.get(clusterId) ?? new LogArchive({ repository, clusterId });
    this.#archives.set(clusterId, archive);
    const keys = await toArray(
      repository.list(`${dataPrefix(clusterId, logId)}objects/${restoredPrefix(point.id, logId)}`),
    );
    const listings: Spare[][] = [];
    for (const restored of new Set(keys.flatMap((key) => logletOfKey(key)?.logletId ?? []))) {
      const heir = { clusterId, logId, logletId: restored };
      const inheritance = await repository.inheritances?.find(heir);
      const isInherited = ({ object }: Spare): boolean =>
        inheritance?.findHolder(object)?.logletId === logletId;
      const all = await listSpares(archive, heir);
      listings.push(point.id === this.#pointId ? all : all.filter(isInherited));
    }
    return listings.flat();
  }
}

/** Reads a span from its object, or else from `spares`. If neither has it, throws the object's `PortError`. */
export async function readSpan(
  archive: LogArchive,
  span: ObjectSpan,
  spares: SpareEntries | undefined,
): Promise<readonly Entry[]> {
  const read = () => archive.recoverObject(span.logId, span.logletId, span.object);
  const own = await attempt(read, 'corrupt', 'notFound');
  if (!isPortError(own)) return selectEntries(own, span);
  const found = await spares?.find(span);
  if (found === undefined) throw own;
  return found;
}

async function listSpares(archive: LogArchive, { logId, logletId }: LogletRef): Promise<Spare[]> {
  const objects = await archive.objects(logId, logletId);
  return objects.map((object) => ({ object, read: () => archive.readObject(logId, logletId, object) }));
}

function selectEntries(entries: readonly Entry[], { from, to }: Span): Entry[] {
  return entries.filter(({ position }) => position >= from && position < to);
}
