import { sha256 } from '../../core/canonical.ts';
import type { Decoded } from '../../core/codec/chain.ts';
import { ArchivedObject, attempt, isPortError, UnknownVersion } from '../../core/errors.ts';
import { processBudget } from '../../system/budget.ts';
import { decodeDataManifest, objectOfKey } from '../native/data/format.ts';
import { LogArchive } from '../native/data/logArchive.ts';
import { toLocation } from '../native/inheritance/record.ts';
import { decodeBatch } from '../native/moments/format.ts';
import { decodeLogDocument } from '../native/snapshots/format.ts';
import { decodePart, digestSegments } from '../native/snapshots/parts.ts';
import { type Repository, readObject } from '../repository.ts';
import { decodeBase } from '../restate/bases/format.ts';
import { readCheckpoint, readFloor, readRecordObject } from '../restate/records/format.ts';
import { HistoryKeys } from '../restate/records/keys.ts';
import { decodeRegisterSet } from '../restate/registerSet.ts';
import { decodeRestorePoint } from '../restorePoint.ts';
import { digestInKey } from '../signed/names.ts';
import { toSentence } from './problem.ts';

type Read = (repository: Repository, key: string, match: string[]) => Promise<Decoded<unknown> | undefined>;

const MISMATCH = { ok: false, problem: 'It does not match the digest in its name.' } as const;

function decodeWith(decode: (bytes: Uint8Array, key: string) => Decoded<unknown>): Read {
  return (repository, key) => readObject(repository, key, (bytes) => decode(bytes, key));
}

function checkDigest(value: Uint8Array, key: string): Decoded<unknown> {
  return sha256(value) === digestInKey(key) ? { ok: true, value } : MISMATCH;
}

/** A data object is intact only if the reader of a restore accepts it. */
async function readEntries(repository: Repository, key: string): ReturnType<Read> {
  const [location, object] = [toLocation(key), objectOfKey(key)];
  if (location === undefined || object === undefined) return undefined;
  const { clusterId, logId, logletId } = location;
  // A task that holds memory may report damage, so this read must not wait for the budget.
  const verify = () => new LogArchive({ repository, clusterId }).downloadObject(logId, logletId, object);
  const error = await attempt(verify, 'corrupt', 'notFound');
  return isPortError(error, 'corrupt') ? { ok: false, problem: toSentence(error.detail) } : undefined;
}

/** How each kind of object is read and validated, by the form of its key. */
const READERS: readonly (readonly [key: RegExp, read: Read])[] = [
  [/\.chunk$/, decodeWith(checkDigest)],
  [/\.entries$/, readEntries],
  [/\.(?:batch|index)$/, decodeWith((bytes, key) => decodeBatch(key, bytes))],
  // The key does not show whether the object holds a large record.
  [
    /\.records$/,
    (repository, key) =>
      processBudget.takeForObject(Infinity, () => readRecordObject(repository, key, () => false)),
  ],
  [/^restore-points\/.*\.json$/, decodeWith(decodeRestorePoint)],
  [/^restate\/\d+\/sets\/.*\.json$/, decodeWith(decodeRegisterSet)],
  [/^restate-bases\/\d+\/bases\/.*\.json$/, decodeWith(decodeBase)],
  [/^restate-records\/\d+\/\d+\/floors\/\d+\.json$/, readFloor],
  [
    /^restate-records\/(\d+)\/(?:histories\/)?(\d+)(?:\/checkpoints\/(\d+))?\.json$/,
    (repository, _, [, fingerprint = '', history, checkpoint = '0']) =>
      readCheckpoint(repository, new HistoryKeys(BigInt(fingerprint), Number(history)), Number(checkpoint)),
  ],
  [/^clusters\/[^/]+\/logs\/.*\.json$/, decodeWith(decodeLogDocument)],
  [/^clusters\/[^/]+\/data\/.*\.json$/, decodeWith(decodeDataManifest)],
  [
    /^clusters\/[^/]+\/chain-parts\/.*\.json$/,
    decodeWith((bytes, key) => {
      const part = decodePart(bytes);
      return !part.ok || key.includes(digestSegments(part.value)) ? part : MISMATCH;
    }),
  ],
];

/**
 * Downloads an object and returns the reason why it is damaged. A missing object or a later format has none.
 */
export async function findDamage(repository: Repository, key: string): Promise<string | undefined> {
  for (const [pattern, read] of READERS) {
    const match = pattern.exec(key);
    if (match === null) continue;
    const found = await read(repository, key, match);
    return found?.ok === false && !('isUnknownVersion' in found) ? found.problem : undefined;
  }
  return undefined;
}

/** Like `findDamage`, but an object that a restore cannot read because it is archived also counts. */
export async function findUnreadable(repository: Repository, key: string): Promise<string | undefined> {
  try {
    return await findDamage(repository, key);
  } catch (error) {
    // A later release wrote the object.
    if (error instanceof UnknownVersion) return undefined;
    if (error instanceof ArchivedObject)
      return 'It is in an archive storage class, so a restore cannot read it. Check the lifecycle rules of the bucket.';
    throw error;
  }
}
