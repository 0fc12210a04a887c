import type { DataObject, Span } from '../../../core/archive.ts';
import { coverageOf, spanAt } from '../../../core/archive.ts';
import { ignorePortError, PortError } from '../../../core/errors.ts';
import type { LogletLocation } from '../../../core/native/inheritance.ts';
import { type DecodedObject, joinEntries } from '../data/dataObject.ts';
import { locateObject } from '../data/format.ts';
import type { LogArchive } from '../data/logArchive.ts';
import { encodeAs, listHolders } from '../inheritance/author.ts';

type ListOverlapping = (holder: LogletLocation, span: Span) => Promise<readonly DataObject[]>;

/**
 * Assembles a lost object from the objects that overlap it: the parts of a merged object, or the merged object of a
 * part. The digest in the lost object's name proves that they hold the same entries.
 */
export class Assembler {
  readonly #archive: LogArchive;
  readonly #list: ListOverlapping;
  /** Whether each object could be assembled at the last attempt. */
  readonly #outcomes = new Map<string, boolean>();

  constructor(archive: LogArchive, list: ListOverlapping) {
    this.#archive = archive;
    this.#list = list;
  }

  async canAssemble(loglet: LogletLocation, object: DataObject): Promise<boolean> {
    return this.#outcomes.get(object.sha256) ?? (await this.#find(loglet, object)) !== undefined;
  }

  async listSourceKeys(loglet: LogletLocation, object: DataObject): Promise<string[]> {
    return [...(await this.#listSources(loglet, object))].map(([other, holder]) =>
      locateObject(holder, other),
    );
  }

  /** Throws `notFound` if other objects no longer reproduce this one. */
  async assemble(loglet: LogletLocation, object: DataObject): Promise<DecodedObject[]> {
    const entries = await this.#find(loglet, object);
    if (entries !== undefined) return entries;
    throw new PortError('notFound', {
      subject: `read ${locateObject(loglet, object)}`,
      message: 'no intact object has its entries',
    });
  }

  async #find(loglet: LogletLocation, object: DataObject): Promise<DecodedObject[] | undefined> {
    const entries = await this.#collect(loglet, object);
    const location = this.#archive.withCluster(loglet.clusterId);
    const isSame =
      entries !== undefined && (await encodeAs(location, loglet, object, joinEntries(entries))) !== undefined;
    this.#outcomes.set(object.sha256, isSame);
    return isSame ? entries : undefined;
  }

  /** The objects that overlap an inherited one are not inherited with it, so the earlier clusters are searched too. */
  async #listSources(loglet: LogletLocation, object: DataObject): Promise<Map<DataObject, LogletLocation>> {
    const sources = new Map<DataObject, LogletLocation>();
    for (const holder of await listHolders(this.#archive.repository, loglet, object))
      for (const other of await this.#list(holder, object))
        if (other.sha256 !== object.sha256) sources.set(other, holder);
    return sources;
  }

  async #collect(loglet: LogletLocation, object: DataObject): Promise<DecodedObject[] | undefined> {
    const untried = await this.#listSources(loglet, object);
    if (coverageOf([...untried.keys()], object).gaps.length > 0) return undefined;

    const parts: DecodedObject[] = [];
    for (let { from } = object; from < object.to; ) {
      const [other] = coverageOf([...untried.keys()], spanAt(from)).used;
      const holder = other && untried.get(other);
      if (other === undefined || holder === undefined) return undefined;
      untried.delete(other);
      const read = () =>
        this.#archive.withCluster(holder.clusterId).readObject(holder.logId, holder.logletId, other);
      const entries = await ignorePortError(read, 'corrupt', 'notFound');
      if (entries === undefined) continue;
      parts.push(entries.slice({ from, to: object.to }));
      from = other.to;
    }
    return parts;
  }
}
