import { coverageOf, type DataObject, spanAt } from '../../../core/archive.ts';
import { sha256 } from '../../../core/canonical.ts';
import { smallest } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterId, LogletId } from '../../../core/ids.ts';
import type { LogletLocation } from '../../../core/inheritance.ts';
import type { LogletRef } from '../location.ts';
import { DataObjectBuilder, type DecodedObject, decodeDataObject } from './dataObject.ts';

interface Source {
  readonly clusterId: ClusterId;
  openCluster(clusterId: ClusterId): Substitutes;
  /** Returns the loglet that the object's header names. */
  findAuthor(loglet: LogletRef, object: DataObject): Promise<LogletLocation>;
  list(loglet: LogletRef): Promise<readonly DataObject[]>;
  read(loglet: LogletRef, object: DataObject): Promise<DecodedObject>;
}

/**
 * Assembles an object from the objects that overlap it, so that a reader may outlast a merge. The digest in the
 * object's name proves that they hold the same entries.
 */
export class Substitutes {
  readonly #source: Source;
  readonly #listed = new Map<LogletId, readonly DataObject[]>();
  readonly #authors = new Map<ClusterId, Substitutes>();

  constructor(source: Source) {
    this.#source = source;
  }

  /** The objects that overlap an inherited one are not inherited with it, so this also searches its author's cluster. */
  async find(loglet: LogletRef, object: DataObject): Promise<DecodedObject | undefined> {
    const own = await this.#findInLoglet(loglet, object);
    if (own !== undefined) return own;
    const { clusterId, ...original } = await this.#source.findAuthor(loglet, object);
    if (clusterId === this.#source.clusterId) return undefined;
    const author = this.#authors.get(clusterId) ?? this.#source.openCluster(clusterId);
    this.#authors.set(clusterId, author);
    return await author.#findInLoglet(original, object);
  }

  async #findInLoglet(loglet: LogletRef, object: DataObject): Promise<DecodedObject | undefined> {
    const known = this.#listed.get(loglet.logletId) ?? [];
    // A merge cannot have filled a gap, so a large loss does not cost a listing for each object.
    const isInGap =
      known.some(({ from }) => from >= object.to) && listOverlapping(known, object).length === 0;
    if (isInGap) return undefined;
    const found = await this.#assemble(loglet, object, known);
    if (found !== undefined) return found;
    const listed = await this.#source.list(loglet);
    this.#listed.set(loglet.logletId, listed);
    return await this.#assemble(loglet, object, listed);
  }

  async #assemble(
    loglet: LogletRef,
    object: DataObject,
    listed: readonly DataObject[],
  ): Promise<DecodedObject | undefined> {
    const others = new Set(listOverlapping(listed, object).filter((other) => other.sha256 !== object.sha256));
    const expected = { ...(await this.#source.findAuthor(loglet, object)), ...object };
    const builder = new DataObjectBuilder(expected, 0);
    for (let { from } = object; from < object.to; ) {
      const [other] = coverageOf([...others], spanAt(from)).used;
      if (other === undefined) return undefined;
      others.delete(other);
      const decoded = await ignorePortError(() => this.#source.read(loglet, other), 'corrupt', 'notFound');
      if (decoded === undefined) continue;
      const to = smallest(other.to, object.to);
      for (const entry of decoded.copyEntries({ from, to })) builder.add(entry);
      from = to;
    }
    const { bytes } = builder.finish();
    return sha256(bytes) === object.sha256 ? decodeDataObject(bytes, expected) : undefined;
  }
}

function listOverlapping(objects: readonly DataObject[], { from, to }: DataObject): DataObject[] {
  return objects.filter((other) => other.from < to && from < other.to);
}
