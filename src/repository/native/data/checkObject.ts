import type { DataObject } from '../../../core/archive.ts';
import { toBuffer } from '../../../core/codec/common.ts';
import { attempt, ignoreCorruption, ignorePortError, isPortError } from '../../../core/errors.ts';
import type { LogId, LogletId } from '../../../core/ids.ts';
import { recycleBuffer } from '../../../system/bufferPool.ts';
import type { Semaphore } from '../../../system/concurrency.ts';
import { decodeDataObject } from './dataObject.ts';
import { objectKey } from './format.ts';
import type { LogArchive } from './logArchive.ts';

/** `reported` means that the object was not downloaded, because the store reports the right digest. */
export type ObjectCheck = 'read' | 'reported' | 'damaged';

interface Subject {
  readonly logId: LogId;
  readonly logletId: LogletId;
  readonly object: DataObject;
}

/** A smaller object is always verified completely, because a shortcut would save little. */
export const LARGE_OBJECT_BYTES: number = 1024 * 1024;

/**
 * Checks an object whose entries are not needed yet. Readers verify the SHA-256 of whatever they return.
 *
 * Anyone who can write to an unsigned repository can forge an object together with its digest, so there the
 * check is only for accidents. The store's record of the digest, or else the checksums of all entries, find
 * those at a fraction of the cost. With `isThorough`, the SHA-256 is verified in any case.
 */
export async function checkObject(
  archive: LogArchive,
  subject: Subject,
  { isThorough, downloads }: { readonly isThorough: boolean; readonly downloads: Semaphore },
): Promise<ObjectCheck> {
  const { repository, clusterId } = archive;
  const { logId, logletId, object } = subject;
  const key = objectKey(clusterId, logId, logletId, object);
  if (isThorough || repository.signed !== undefined || object.sizeBytes < LARGE_OBJECT_BYTES)
    return await downloads.take(() => verify(archive, subject));
  // A store may reject the request for a checksum in any way. If it is down, the download fails too.
  const reported = await ignorePortError(async () => await repository.storedDigest?.(key));
  if (reported === object.sha256) return 'reported';
  const check = reported === undefined ? verifyChecksums : verify;
  return await downloads.take(() => check(archive, subject));
}

async function verifyChecksums(
  { repository, clusterId }: LogArchive,
  { logId, logletId, object }: Subject,
): Promise<ObjectCheck> {
  const key = objectKey(clusterId, logId, logletId, object);
  const bytes = await ignorePortError(() => repository.get(key), 'corrupt');
  if (bytes?.length !== object.sizeBytes) return 'damaged';
  const expected = { clusterId, logId, logletId, ...object };
  const decoded = ignoreCorruption(() => decodeDataObject(toBuffer(bytes), expected, object.sha256));
  recycleBuffer(bytes);
  return decoded === undefined ? 'damaged' : 'read';
}

async function verify(archive: LogArchive, { logId, logletId, object }: Subject): Promise<ObjectCheck> {
  const read = () => archive.verifyObject(logId, logletId, object);
  return isPortError(await attempt(read, 'corrupt', 'notFound')) ? 'damaged' : 'read';
}
