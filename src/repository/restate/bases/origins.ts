import { z } from 'zod';
import { digestSchema, type Frozen, fingerprintSchema } from '../../../core/codec/common.ts';
import { refusal } from '../../../core/errors.ts';
import { createObject } from '../../documents.ts';
import { decodeSigned, encodeDocument, withDigest } from '../../native/snapshots/format.ts';
import { type Repository, readObject, readUnlessNewer } from '../../repository.ts';

/**
 * A restored cluster has a new fingerprint, so its backups never mix with those of the cluster that it came
 * from. This document links the two, so that the earlier backups can still be found.
 */
const originSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('restate-origin'),
  fingerprint: fingerprintSchema,
  /** The cluster that the configuration named before the restore. */
  replaces: fingerprintSchema,
  /** The cluster whose data was restored, and the moment to which it was restored. */
  source: z.strictObject({ fingerprint: fingerprintSchema, at: z.number().int().min(0) }),
  restoredAt: z.number().int().min(0),
  digest: digestSchema,
});

export type Origin = Frozen<z.infer<typeof originSchema>>;

type OriginSource = Pick<Repository, 'get' | 'url'>;

export function originKey(fingerprint: bigint | string): string {
  return `restate-bases/${fingerprint}/origin.json`;
}

/** Records a cluster's origin. Idempotent: an existing origin is never replaced. */
export async function writeOrigin(
  repository: Repository,
  origin: Omit<Origin, 'schemaVersion' | 'kind' | 'digest'>,
): Promise<void> {
  const document = withDigest({ schemaVersion: 1, kind: 'restate-origin', ...origin });
  await createObject(repository, originKey(origin.fingerprint), encodeDocument(document));
}

/** Returns `undefined` for a cluster that was not restored from a repository. */
export async function readOrigin(repository: OriginSource, fingerprint: bigint): Promise<Origin | undefined> {
  const key = originKey(fingerprint);
  const found = await readUnlessNewer(repository, key, (bytes) => decodeSigned(originSchema, bytes));
  if (found === undefined || found.ok) return found?.value;
  throw refusal('E_BAD_SNAPSHOT', {
    message: `${key} in ${repository.url} cannot be used. ${found.problem}`,
    hint:
      'Set `cluster.fingerprint` to the cluster that you want to restore. ' +
      '`vlog-dr restore-point list` shows the fingerprints.',
    context: { key },
  });
}

/** Reads an origin whichever key has signed it. Returns `undefined` if it is absent or unreadable. */
export async function readUnverifiedOrigin(
  { signed }: Repository,
  fingerprint: bigint,
): Promise<Origin | undefined> {
  const source = { get: async (key: string) => await signed?.getUntrusted(key) };
  const found = await readObject(source, originKey(fingerprint), (bytes) =>
    decodeSigned(originSchema, bytes),
  );
  return found?.ok ? found.value : undefined;
}

/**
 * One of the clusters that a configuration has named over time. `since` is when it replaced the previous one.
 */
export interface Ancestor {
  readonly fingerprint: bigint;
  readonly since: number;
  readonly replaces?: bigint;
}

/** Yields a cluster, then the one that it replaced, and so on. */
export async function* listLineage(repository: OriginSource, newest: bigint): AsyncIterable<Ancestor> {
  const seen = new Set<bigint>();
  for (let fingerprint = newest; !seen.has(fingerprint); ) {
    seen.add(fingerprint);
    const origin = await readOrigin(repository, fingerprint);
    yield {
      fingerprint,
      since: origin?.restoredAt ?? 0,
      ...(origin && { replaces: BigInt(origin.replaces) }),
    };
    if (origin !== undefined) fingerprint = BigInt(origin.replaces);
  }
}
