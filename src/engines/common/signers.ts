import type { AnyConfig } from '../../config/config.ts';
import { sha256 } from '../../core/canonical.ts';
import type { Decoded } from '../../core/codec/chain.ts';
import { isPortError, PortError } from '../../core/errors.ts';
import { momentText } from '../../core/text.ts';
import { createObject } from '../../repository/documents.ts';
import { encodeDocument, REPOSITORY_KEY, withDigest } from '../../repository/native/snapshots/format.ts';
import { lists, type Repository, readObject } from '../../repository/repository.ts';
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
import { mapAhead } from '../../system/concurrency.ts';
import type { Reporter } from '../../system/ports.ts';
import { findRelatedClusters, listClusterPrefixes, listFingerprints } from './relatedClusters.ts';

/** Two views of a repository: the raw objects, and the objects as verified with the trusted keys. */
export interface Signers {
  readonly raw: Repository;
  readonly signed: SignedRepository;
  readonly keys: RepositoryKeys;
  /** The recipients for which this machine encrypts. */
  readonly recipients: readonly string[];
}

type Views = Pick<Signers, 'raw' | 'signed'>;

/**
 * Returns the prefixes of the configured cluster and its related ones. Unsigned origins are followed too, because
 * they may predate signing. An origin makes no object trusted.
 */
export async function listPrefixes(
  config: AnyConfig,
  { raw, signed }: Views,
  reporter: Reporter,
): Promise<string[]> {
  const cluster = config.driver === 'native' ? config.cluster.id : config.cluster.fingerprint?.toString();
  if (cluster === undefined) return (await listFingerprints(raw)).flatMap(listClusterPrefixes);
  const { clusters, damaged } = await findRelatedClusters([signed, raw], cluster);
  for (const key of damaged)
    reporter.warn(
      `${key} is damaged, so the backups from before that restore are not included. ` +
        'To include them, run the command again with the earlier `cluster.fingerprint`.',
    );
  const prefixes = clusters.flatMap(listClusterPrefixes);
  return config.driver === 'native' ? [REPOSITORY_KEY, ...prefixes] : prefixes;
}

/** Lists the objects below some prefixes by their stored names, except for the lists of kept objects. */
export async function* listObjects(
  signed: SignedRepository,
  prefixes: readonly string[],
): ReturnType<SignedRepository['everything']> {
  try {
    for (const prefix of prefixes) if (prefix !== RETAINED_PREFIX) yield* signed.everything(prefix);
  } catch (cause) {
    if (!isPortError(cause, 'denied')) throw cause;
    const hint =
      'A key may have signed the objects of any cluster. Use an account that may list the whole repository. ' +
      'Until then, keep every key in `repository.keys.trusted`.';
    throw new PortError('denied', { subject: cause.subject, message: cause.detail, hint, cause });
  }
}

export const UNSIGNED = 'unsigned';

/** Writes the signed list. It is durable when the promise resolves. */
export async function retainObjects(
  { signed }: Pick<Signers, 'signed'>,
  fields: Pick<RetainedDocument, 'revoked' | 'objects' | 'writtenAt' | 'writtenBy'>,
): Promise<void> {
  const document = withDigest({ schemaVersion: 1, kind: 'kept', ...fields });
  await createObject(signed, `${RETAINED_PREFIX}${document.digest}.json`, encodeDocument(document));
}

export interface Retained {
  /** The SHA-256 of each object that stays trusted, by name. */
  readonly objects: Record<string, string>;
  readonly unused: { name: string; problem: string }[];
}

/**
 * Finds the objects that a revocation keeps. They include those of earlier lists, so that the newest list is
 * complete by itself.
 */
export async function listRetained(
  { raw, signed, prefixes }: Views & { readonly prefixes: readonly string[] },
  revoked: string,
  before?: number,
): Promise<Retained> {
  const { objects, unused }: Retained = { objects: {}, unused: [] };
  const check = async (name: string, held: Held | undefined): Promise<Digest | undefined> => {
    const isUnsigned = held === undefined && splitName(name) === undefined;
    const trustedThrough = isUnsigned ? UNSIGNED : (held?.signer ?? held?.keptBy)?.text;
    const isOfKey = trustedThrough === revoked;
    if (!isOfKey && held?.sha256 === undefined) return undefined;
    const late = isOfKey && before !== undefined ? await tooLate(raw, name, before) : undefined;
    const digest: Digest =
      late === undefined ? await readDigest(raw, held ?? { name }) : { ok: false, problem: late };
    // A running follower may have pruned the object since it was listed.
    return digest.ok || (await lists(raw, name)) ? digest : undefined;
  };
  const checked = mapAhead(listObjects(signed, prefixes), READS_AHEAD, async ({ name, held }) => ({
    name,
    digest: await check(name, held),
  }));
  for await (const { name, digest } of checked)
    if (digest?.ok) objects[name] = digest.value;
    else if (digest !== undefined) unused.push({ name, problem: digest.problem });
  return { objects, unused };
}

type Digest = Decoded<string>;

const READS_AHEAD = 32;

async function tooLate(raw: Repository, name: string, before: number): Promise<string | undefined> {
  const storedAt = await raw.storedAt?.(name);
  if (storedAt === undefined) return 'The repository does not report when it was stored.';
  return storedAt < before ? undefined : `It was stored ${momentText(storedAt)}.`;
}

/**
 * Returns the digest of the bytes as stored, if they are the bytes that were signed. An object whose digest is known
 * is not read, so it stays trusted even if this machine cannot decrypt it.
 */
async function readDigest(raw: Repository, held: Held): Promise<Digest> {
  const key = keyOf(held.name);
  const known = digestInKey(key) ?? held.sha256;
  if (known !== undefined) return { ok: true, value: known };
  const found = await readObject(raw, held.name, (bytes) => {
    opened(key, held, bytes);
    return { ok: true, value: sha256(bytes) };
  });
  return found ?? { ok: false, problem: 'It is listed, but the repository does not return it.' };
}
