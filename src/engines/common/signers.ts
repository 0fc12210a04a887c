import type { AnyConfig } from '../../config/config.ts';
import { sha256 } from '../../core/canonical.ts';
import { DrError, ignorePortError, usageError } from '../../core/errors.ts';
import type { ClusterId } from '../../core/ids.ts';
import { momentText } from '../../core/text.ts';
import { createObject } from '../../repository/documents.ts';
import { readOrigin } from '../../repository/native/origins.ts';
import { encodeDocument, withDigest } from '../../repository/native/snapshots/format.ts';
import { lists, type Repository } from '../../repository/repository.ts';
import { listLineage } from '../../repository/restate/bases/origins.ts';
import {
  digestInKey,
  type Held,
  keyOf,
  opened,
  RETAINED_PREFIX,
  type RetainedDocument,
  splitName,
} from '../../repository/signed/names.ts';
import type { RepositoryKeys, SignedRepository } from '../../repository/signed/signedRepository.ts';
import type { Reporter } from '../../system/ports.ts';

/** Two views of a repository: the raw objects, and the objects as verified with the trusted keys. */
export interface Signers {
  readonly raw: Repository;
  readonly signed: SignedRepository;
  readonly keys: RepositoryKeys;
  /** The recipients for which this machine encrypts. */
  readonly recipients: readonly string[];
  /** The key prefixes of this cluster's objects. */
  readonly prefixes: readonly string[];
}

type Views = Pick<Signers, 'raw' | 'signed'>;

/**
 * Returns only this cluster's prefixes, because other clusters may share the repository and use their own
 * keys.
 */
export async function listPrefixes(config: AnyConfig, views: Views, reporter: Reporter): Promise<string[]> {
  if (config.driver === 'native') {
    const ids = await listNativeIds(config.cluster.id, views);
    return [
      'repository.json',
      ...ids.flatMap((id) => [`clusters/${id}/`, `moments/${id}/`, `restore-points/${id}/`]),
    ];
  }
  const { fingerprint } = config.cluster;
  if (fingerprint !== undefined)
    return (await listFingerprints(fingerprint, views, reporter)).flatMap((one) =>
      RESTATE_PREFIXES.map((prefix) => `${prefix}${one}/`),
    );
  for await (const _ of views.raw.list('clusters/'))
    throw usageError(
      'Other clusters use this repository. ' +
        "Add this cluster's `fingerprint` under `cluster` in the configuration.",
    );
  return RESTATE_PREFIXES;
}

/** Like `listFingerprints`. The backups of a restored native cluster also include objects of the ones that it replaced. */
async function listNativeIds(newest: ClusterId, { raw, signed }: Views): Promise<ClusterId[]> {
  const ids = new Set([newest]);
  for (const id of ids) {
    const origin = (await readOrigin(signed, id)) ?? (await readOrigin(raw, id));
    if (origin?.intent?.replaces.length) ids.add(origin.source);
  }
  return [...ids];
}

/**
 * Lists the fingerprints of a cluster and of the clusters that restores have replaced with it, whose backups
 * can still be restored. Unsigned origins are followed too, because they may predate signing. An origin makes
 * no object trusted.
 */
async function listFingerprints(
  newest: bigint,
  { raw, signed }: Views,
  reporter: Reporter,
): Promise<bigint[]> {
  const origins = {
    url: raw.url,
    get: async (key: string) => (await signed.get(key)) ?? (await raw.get(key)),
  };
  const fingerprints = new Set([newest]);
  try {
    for await (const { replaces } of listLineage(origins, newest))
      if (replaces !== undefined) fingerprints.add(replaces);
  } catch (error) {
    // Damage must not prevent revoking a stolen key.
    if (!(error instanceof DrError) || error.code !== 'E_BAD_SNAPSHOT') throw error;
    reporter.warn(
      `${error.context?.key} is damaged, so the backups from before that restore are not included. ` +
        'To include them, run the command again with the earlier `cluster.fingerprint`.',
    );
  }
  return [...fingerprints];
}

const RESTATE_PREFIXES = ['restate/', 'restate-bases/', 'restate-records/', 'restore-points/'];

export const UNSIGNED = 'unsigned';

/** Writes the signed list. It is durable when the promise resolves. */
export async function retainObjects(
  { signed }: Pick<Signers, 'signed'>,
  fields: Pick<RetainedDocument, 'revoked' | 'objects' | 'writtenAt' | 'writtenBy'>,
): Promise<void> {
  const document = withDigest({ schemaVersion: 1, kind: 'kept', ...fields });
  await createObject(signed, `${RETAINED_PREFIX}${document.digest}.json`, encodeDocument(document));
}

/**
 * Also includes the objects that earlier lists retained, because the key being revoked may have signed those
 * lists.
 */
export async function listRetained(
  signers: Pick<Signers, 'raw' | 'signed' | 'prefixes'>,
  revoked: string,
  before?: number,
) {
  // The SHA-256 of each object, by name.
  const objects: Record<string, string> = {};
  const unused: { name: string; problem: string }[] = [];
  for (const prefix of signers.prefixes)
    for await (const { name, held } of signers.signed.everything(prefix)) {
      const isOfKey =
        revoked === UNSIGNED
          ? held === undefined && splitName(name) === undefined
          : held?.signer?.text === revoked;
      if (!isOfKey && held?.sha256 === undefined) continue;
      const problem = isOfKey && before !== undefined ? await tooLate(signers.raw, name, before) : undefined;
      const digest = problem === undefined ? await digestOf(signers, held ?? { name }) : undefined;
      if (digest !== undefined) objects[name] = digest;
      // A running follower may have pruned the object since it was listed.
      else if (await lists(signers.raw, name))
        unused.push({ name, problem: problem ?? 'It does not match its signature.' });
    }
  return { objects, unused };
}

async function tooLate(raw: Repository, name: string, before: number): Promise<string | undefined> {
  const storedAt = await raw.storedAt?.(name);
  if (storedAt === undefined) return 'The repository does not report when it was stored.';
  return storedAt < before ? undefined : `It was stored ${momentText(storedAt)}.`;
}

/**
 * Returns the digest of the bytes as stored, or `undefined` if they differ from the bytes that were signed.
 */
async function digestOf({ raw }: Pick<Signers, 'raw'>, held: Held): Promise<string | undefined> {
  const key = keyOf(held.name);
  const named = digestInKey(key);
  if (named !== undefined) return named;
  const bytes = await raw.get(held.name);
  if (bytes === undefined) return undefined;
  const content = await ignorePortError(async () => opened(key, held, bytes), 'corrupt');
  return content && sha256(bytes);
}
