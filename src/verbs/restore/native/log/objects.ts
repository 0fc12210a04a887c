import type { DataObject } from '../../../../core/archive.ts';
import { digestOf } from '../../../../core/canonical.ts';
import type { Entry } from '../../../../core/chain.ts';
import { ignorePortError } from '../../../../core/errors.ts';
import type { LogId, LogletId } from '../../../../core/ids.ts';
import type { LogArchive } from '../../../../repository/native/data/logArchive.ts';

/** A digest that identifies these objects and their order. */
export function namesDigest(objects: readonly DataObject[]): string {
  return digestOf(objects.map(({ sha256 }) => sha256));
}

/**
 * Reads the entries of an object. Returns `undefined` if the object is missing or does not match its digest.
 */
export async function readSound(
  archive: LogArchive,
  { logId, logletId, object }: { logId: LogId; logletId: LogletId; object: DataObject },
): Promise<readonly Entry[] | undefined> {
  return await ignorePortError(() => archive.readObject(logId, logletId, object), 'corrupt', 'notFound');
}
