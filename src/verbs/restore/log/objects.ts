import type { DataObject } from '../../../core/archive.ts';
import { digestOf } from '../../../core/canonical.ts';
import type { Entry } from '../../../core/chain.ts';
import { isPortError } from '../../../core/errors.ts';
import type { LogId, LogletId } from '../../../core/ids.ts';
import type { LogArchive } from '../../../repository/data/LogArchive.ts';

/** Which objects these are, in their order. */
export function namesDigest(objects: readonly DataObject[]): string {
  return digestOf(objects.map(({ sha256 }) => sha256));
}

/** The entries of an object, unless it fails its digest or is gone. */
export async function readSound(
  archive: LogArchive,
  { logId, logletId, object }: { logId: LogId; logletId: LogletId; object: DataObject },
): Promise<readonly Entry[] | undefined> {
  try {
    return await archive.readObject(logId, logletId, object);
  } catch (error) {
    if (isPortError(error, 'corrupt', 'notFound')) return undefined;
    throw error;
  }
}
