import type { DataObject } from '../../../core/archive.ts';
import { sha256 } from '../../../core/canonical.ts';
import type { Entry } from '../../../core/chain.ts';
import type { LogletLocation } from '../../../core/inheritance.ts';
import type { Repository } from '../../repository.ts';
import { encodeDataObject } from '../data/dataObject.ts';
import { objectKey, objectOfKey } from '../data/format.ts';
import type { ArchiveLocation, LogletRef } from '../location.ts';
import { toLocation } from './record.ts';

/** Returns the loglet for which an object was first written. The object's header names that one, even in an heir. */
export async function findAuthor(
  { repository, clusterId }: ArchiveLocation,
  { logId, logletId }: LogletRef,
  object: DataObject,
): Promise<LogletLocation> {
  let author = { clusterId, logId, logletId };
  for (;;) {
    const holder = (await repository.inheritances?.find(author))?.findHolder(object);
    if (holder === undefined) return author;
    author = holder;
  }
}

/** Encodes these entries as this very object. Returns `undefined` if the object holds other entries. */
export async function encodeAs(
  location: ArchiveLocation,
  loglet: LogletRef,
  object: DataObject,
  entries: readonly Entry[],
): Promise<Buffer | undefined> {
  const bytes = encodeDataObject(
    { ...(await findAuthor(location, loglet, object)), from: object.from },
    entries,
  );
  return sha256(bytes) === object.sha256 ? bytes : undefined;
}

/** Returns the key under which an object was first written, which an operator needs to put it back. */
export async function findOriginalKey(repository: Repository, key: string): Promise<string> {
  const location = toLocation(key);
  const object = objectOfKey(key);
  if (location === undefined || object === undefined) return key;
  const { clusterId, logId, logletId } = await findAuthor({ ...location, repository }, location, object);
  return objectKey(clusterId, logId, logletId, object);
}
