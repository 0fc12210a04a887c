import type { DataObject } from '../../../core/archive.ts';
import { sha256 } from '../../../core/canonical.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { LogletLocation } from '../../../core/native/inheritance.ts';
import { mayBeRestored } from '../../../core/native/restorePoint.ts';
import { sha256InBackground } from '../../../system/hashing.ts';
import type { Repository } from '../../repository.ts';
import { expandObject, isCompressed } from '../data/compression.ts';
import {
  type DecodedObject,
  decodeDataObject,
  encodeDataObject,
  padHead,
  readAuthor,
} from '../data/dataObject.ts';
import { locateObject, objectOfKey } from '../data/format.ts';
import type { ArchiveLocation, LogletRef } from '../location.ts';
import { toLocation } from './record.ts';

/** Lists a loglet, followed by those through which it has inherited the object. The last one is the object's author. */
export async function listHolders(
  repository: Repository,
  restored: LogletLocation,
  object: DataObject,
): Promise<LogletLocation[]> {
  const holders = [restored];
  // The loop also visits the holders that it adds.
  for (const holder of holders) {
    const earlier = (await repository.inheritances?.find(holder))?.findHolder(object);
    if (earlier !== undefined) holders.push(earlier);
  }
  return holders;
}

/** Encodes these entries as this very object. Returns `undefined` if the object holds other entries. */
export async function encodeAs(
  { repository, clusterId }: ArchiveLocation,
  { logId, logletId }: LogletRef,
  object: DataObject,
  entries: Iterable<Entry>,
): Promise<Buffer | undefined> {
  const own = { clusterId, logId, logletId };
  const author = (await listHolders(repository, own, object)).at(-1) ?? own;
  const plain = encodeDataObject({ ...author, from: object.from }, entries);
  const bytes = padHead(plain, object.sizeBytes - plain.length);
  return sha256(bytes) === object.sha256 ? bytes : undefined;
}

/** Returns the key under which an object was first written, which an operator needs to put it back. */
export async function findOriginalKey(repository: Repository, key: string): Promise<string> {
  const location = toLocation(key);
  const object = objectOfKey(key);
  if (location === undefined || object === undefined) return key;
  return locateObject((await listHolders(repository, location, object)).at(-1) ?? location, object);
}

/**
 * Throws `corrupt` unless the stored bytes are this object of this loglet. The answer depends on no other object, so
 * a listing that shows this one shows all that its reader needs.
 */
export async function decodeStored(
  own: LogletLocation,
  object: DataObject,
  stored: Buffer,
): Promise<DecodedObject> {
  const bytes = await expandObject(stored, object.sizeBytes);
  const computed = { sha256: await sha256InBackground(bytes), checksums: isCompressed(stored) };
  // An inherited object keeps the head of its author, and so does the copy with which a repair replaces it.
  const author = mayBeRestored(own.logletId) ? readAuthor(bytes) : undefined;
  return decodeDataObject(bytes, { ...own, ...author, ...object }, computed);
}
