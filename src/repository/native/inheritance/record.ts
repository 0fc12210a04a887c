import type { DataObject } from '../../../core/archive.ts';
import { grouped, largest, smallest } from '../../../core/compare.ts';
import type { ClusterId, LogletId } from '../../../core/ids.ts';
import {
  INHERITED_DIGITS,
  Inheritance,
  type InheritanceRecord,
  inheritanceSchema,
  type LogletLocation,
} from '../../../core/native/inheritance.ts';
import { createObject } from '../../documents.ts';
import { type Repository, readUnlessNewer } from '../../repository.ts';
import { logletOfKey, objectsPrefix } from '../data/format.ts';
import { decodeSigned, encodeDocument, withDigest } from '../snapshots/format.ts';

export function toPrefix({ clusterId, logId, logletId }: LogletLocation): string {
  return objectsPrefix(clusterId, logId, logletId);
}

/** Returns `undefined` unless the key or prefix is among the objects of a loglet. */
export function toLocation(key: string): LogletLocation | undefined {
  const loglet = logletOfKey(key);
  return loglet && { clusterId: key.split('/')[1] as ClusterId, ...loglet };
}

/** The record is stored twice, because a whole history depends on it. Both keys sort before the loglet's objects. */
export function listRecordKeys(restored: LogletLocation): string[] {
  return ['a', 'b'].map((copy) => `${toPrefix(restored)}0-${copy}.inherited`);
}

export function isRecordKey(key: string): boolean {
  return key.endsWith('.inherited');
}

export async function readInheritance(
  repository: Repository,
  restored: LogletLocation,
): Promise<Inheritance | undefined> {
  const record = await readRecord(repository, restored);
  return record && new Inheritance(record);
}

async function readRecord(
  repository: Repository,
  restored: LogletLocation,
): Promise<InheritanceRecord | undefined> {
  for (const key of listRecordKeys(restored)) {
    const found = await readUnlessNewer(repository, key, (bytes) => decodeSigned(inheritanceSchema, bytes));
    if (found?.ok && toPrefix(found.value.heir) === toPrefix(restored)) return found.value;
  }
  return undefined;
}

/** A record never changes, so this returns the one of an earlier or concurrent run if there is any. */
export async function writeInheritance(
  repository: Repository,
  restored: LogletLocation,
  source: ClusterId,
  objects: readonly { readonly logletId: LogletId; readonly object: DataObject }[],
): Promise<Inheritance | undefined> {
  const loglets = [...grouped(objects, ({ logletId }) => logletId)].map(([logletId, own]) => ({
    logletId,
    from: own.map(({ object }) => object.from).reduce(smallest),
    to: own.map(({ object }) => object.to).reduce(largest),
    objects: own.map(({ object }) => object.sha256.slice(0, INHERITED_DIGITS)),
  }));
  const proposed = withDigest({
    schemaVersion: 1,
    kind: 'inheritance',
    heir: restored,
    source,
    loglets,
  } as const);
  let stored: InheritanceRecord | undefined;
  for (const key of listRecordKeys(restored)) {
    const { outcome } = await createObject(repository, key, encodeDocument(stored ?? proposed));
    stored ??= outcome === 'created' ? proposed : await readRecord(repository, restored);
  }
  return stored && new Inheritance(stored);
}
