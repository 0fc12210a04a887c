import { randomUUID } from 'node:crypto';
import {
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  type PutObjectCommandInput,
  type S3Client,
} from '@aws-sdk/client-s3';
import { sha256 } from '../../../core/canonical.ts';
import { isPortError, messageOf, PortError } from '../../../core/errors.ts';
import { mapAhead } from '../../../system/concurrency.ts';
import {
  assertRepositoryKey,
  type Locks,
  type ObjectPart,
  probeRepository,
  type Repository,
  type RepositoryGuarantees,
} from '../../repository.ts';
import { type BucketAddress, parseBucketAddress } from '../bucketAddress.ts';
import { createS3Client, type S3ClientOptions, serverTime } from './client.ts';
import {
  DAY_MS,
  encryptionHeaders,
  encryptionProblems,
  isMissingKey,
  type Protection,
  retentionHeaders,
  statusOf,
  translate,
} from './failures.ts';
import { S3Locks } from './locks.ts';
import { getS3Range, putS3Parts } from './parts.ts';
import {
  type History,
  isVersioned,
  PARALLEL_HEADS,
  REPLACEABLE,
  S3Versions,
  selectVersion,
  type Version,
} from './versions.ts';

export interface S3Options extends Protection, S3ClientOptions {}

/** The number of retries of a conditional write if the server reports that another one is in progress. */
const CONFLICTS = 5;

/** How long the probe locks its test object. It must exceed the 15 minutes of clock skew that S3 tolerates. */
const PROBE_LOCK_MS = 20 * 60_000;

/**
 * A repository in a bucket of any S3-compatible store. `probe` checks whether the store provides the required
 * guarantees: some servers answer 200 to a conditional write that overwrote an object, and some do so only in versioned
 * buckets.
 */
class S3Repository implements Repository {
  readonly url: string;
  readonly locks: Locks | undefined;
  readonly #client: S3Client;
  readonly #location: BucketAddress;
  readonly #protection: Protection;
  readonly #versions: S3Versions;

  /** Use `openS3Repository`. */
  constructor(client: S3Client, location: BucketAddress, protection: Protection = {}) {
    this.#protection = protection;
    this.#client = client;
    this.#location = location;
    this.#versions = new S3Versions(client, location.bucket, (protection.retention?.days ?? 0) * DAY_MS);
    this.url = location.url;
    const { retention } = protection;
    this.locks = retention && new S3Locks({ ...location, client, versions: this.#versions, retention });
  }

  /** If the response is lost, reads the object to find out whether this call wrote it. */
  async putIfAbsent(key: string, bytes: Uint8Array, digest = sha256(bytes)): Promise<'created' | 'exists'> {
    assertRepositoryKey(key);
    try {
      return await this.#create(key, bytes, digest);
    } catch (error) {
      if (!isPortError(error, 'outcomeUnknown')) throw error;
      const there = await this.get(key).catch(() => undefined);
      if (there === undefined) throw error;
      return Buffer.from(there).equals(bytes) ? 'created' : 'exists';
    }
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    assertRepositoryKey(key);
    await this.#send(key, bytes, sha256(bytes), { Metadata: REPLACEABLE }).catch((error: unknown) => {
      throw translate(`put ${key}`, error, { writes: true });
    });
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    const version = selectVersion(await this.#hiddenVersion(key));
    try {
      const { Body } = await this.#client.send(new GetObjectCommand({ ...this.#object(key), ...version }));
      return await Body?.transformToByteArray();
    } catch (error) {
      if (isMissingKey(error)) return undefined;
      throw translate(`get ${key}`, error, { writes: false });
    }
  }

  getRange(key: string, range: { from: number; length: number }): Promise<Uint8Array | undefined> {
    return getS3Range(this.#client, this.#object(key), range);
  }

  putInParts(key: string, parts: readonly ObjectPart[]): Promise<void> {
    assertRepositoryKey(key);
    return putS3Parts(this.#client, this.#object(key), parts, this.#protection);
  }

  async *list(prefix: string): AsyncIterable<string> {
    const { bucket, prefix: own } = this.#location;
    if (this.#protection.retention !== undefined) {
      const keys = mapAhead(this.#versions.histories(own + prefix), PARALLEL_HEADS, async (history) => {
        const key = history.name.slice(own.length);
        if (history.versions.some((version) => version.isCurrent)) return key;
        return isProbe(key) || (await this.#versions.findHidden(history)) === undefined ? undefined : key;
      });
      for await (const key of keys) if (key !== undefined) yield key;
      if (!this.#versions.isUnsupported) return;
    }
    let token: string | undefined;
    do {
      const page = await this.#page({ Bucket: bucket, Prefix: own + prefix, ContinuationToken: token });
      for (const { Key } of page.Contents ?? []) if (Key !== undefined) yield Key.slice(own.length);
      token = page.NextContinuationToken;
    } while (token !== undefined);
  }

  async delete(key: string): Promise<void> {
    // S3 would accept the request and add a delete marker, which reads ignore.
    if (this.#isLocked(key) && (await this.locks?.isLocked(key)))
      throw new PortError('denied', {
        subject: `delete ${key}`,
        message: `the object is protected for ${this.#protection.retention?.days} days after the last backup that needs it (\`repository.retention\`)`,
        hint: 'Run the command again after the retention period has ended.',
      });
    try {
      await this.#client.send(new DeleteObjectCommand(this.#object(key)));
    } catch (error) {
      if (!isMissingKey(error)) throw translate(`delete ${key}`, error, { writes: true });
    }
  }

  async probe(): Promise<RepositoryGuarantees> {
    const key = `probe/${randomUUID()}`;
    const found = await probeRepository(this, key);
    const encryption = await this.#protectionProblems(`${key}-protected`);
    const retention = await this.#retentionProblems(`${key}-locked`);
    return { ...found, problems: [...found.problems, ...encryption, ...retention] };
  }

  /**
   * In a versioned bucket, each write of a key is one version. The count is unknown without versioning, and if the
   * server does not list versions.
   */
  async timesWritten(key: string): Promise<number | undefined> {
    const { versions } = await this.#history(key);
    return versions.some(isVersioned) ? versions.length : undefined;
  }

  async storedAt(key: string): Promise<number | undefined> {
    const hidden = await this.#hiddenVersion(key);
    if (hidden !== undefined) return hidden.storedAt;
    try {
      const { LastModified } = await this.#client.send(new HeadObjectCommand(this.#object(key)));
      return LastModified?.getTime();
    } catch (error) {
      if (isMissingKey(error)) return undefined;
      throw translate(`head ${key}`, error, { writes: false });
    }
  }

  async close(): Promise<void> {
    this.#client.destroy();
  }

  async #create(key: string, bytes: Uint8Array, digest: string): Promise<'created' | 'exists'> {
    const locks = this.#isLocked(key);
    const lock = locks ? retentionHeaders(this.#protection.retention, serverTime(this.#client)) : {};
    for (let conflicts = 0; ; conflicts += 1) {
      let written: string | undefined;
      try {
        written = await this.#send(key, bytes, digest, { IfNoneMatch: '*', ...lock });
      } catch (error) {
        if (statusOf(error) === 412) return 'exists';
        // 409 means that another conditional write of this key was in progress. This request had no effect, and the
        // retry sees the result of the other write.
        if (statusOf(error) === 409 && conflicts < CONFLICTS) continue;
        throw translate(`put ${key}`, error, { writes: true, locks });
      }
      // S3 treats a key behind a delete marker as absent, so the write may have landed on top of an earlier one.
      const first = await this.#hiddenVersion(key).catch((cause: unknown) => {
        throw new PortError('outcomeUnknown', { subject: `put ${key}`, message: messageOf(cause), cause });
      });
      return first === undefined || first.id === written ? 'created' : 'exists';
    }
  }

  /**
   * Returns the id of the new version. Sends a Buffer, never a stream, and names the checksum algorithm: servers check
   * the SHA-256 only then.
   */
  async #send(
    key: string,
    bytes: Uint8Array,
    digest: string,
    condition: Partial<PutObjectCommandInput> = {},
  ): Promise<string | undefined> {
    const put = new PutObjectCommand({
      ...this.#object(key),
      Body: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length),
      ChecksumAlgorithm: 'SHA256',
      ChecksumSHA256: Buffer.from(digest, 'hex').toString('base64'),
      ContentType: 'application/json',
      ...encryptionHeaders(this.#protection.encryption),
      ...condition,
    });
    return (await this.#client.send(put)).VersionId;
  }

  async #page(input: { Bucket: string; Prefix: string; ContinuationToken: string | undefined }) {
    try {
      const page = await this.#client.send(new ListObjectsV2Command(input));
      if (page.IsTruncated === true && page.NextContinuationToken === undefined)
        throw new PortError('corrupt', {
          subject: 'list',
          message: 'the listing is truncated but has no continuation token',
        });
      return page;
    } catch (error) {
      throw translate(`list ${input.Prefix}`, error, { writes: false });
    }
  }

  /** Some servers accept the encryption header and ignore it, so this checks the metadata of a stored object. */
  async #protectionProblems(key: string): Promise<string[]> {
    const wanted = this.#protection.encryption;
    if (wanted === undefined) return [];
    await this.put(key, new TextEncoder().encode('is it encrypted?'));
    try {
      const head = await this.#client.send(new HeadObjectCommand(this.#object(key)));
      return encryptionProblems(wanted, head);
    } catch (error) {
      throw translate(`head ${key}`, error, { writes: false });
    } finally {
      await this.delete(key).catch(() => {});
    }
  }

  /** Writes an object with a short retention period, which needs the same permissions and features as a backup. */
  async #retentionProblems(key: string): Promise<string[]> {
    const { retention } = this.#protection;
    if (retention === undefined) return [];
    const bytes = Buffer.from('is it locked?');
    const now = serverTime(this.#client);
    const lock = {
      ...retentionHeaders(retention, now),
      ObjectLockRetainUntilDate: new Date(now + PROBE_LOCK_MS),
    };
    try {
      const id = await this.#send(key, bytes, sha256(bytes), lock);
      if (!isVersioned({ id }))
        return ['The bucket has no versioning, so it ignores `repository.retention`.'];
      if ((await this.#versions.readLock(this.#location.prefix + key))?.until === undefined)
        return [
          'Lock dates cannot be read (s3:GetObjectRetention), so a delete marker could hide an old object that a new backup reuses.',
        ];
    } catch (error) {
      const failure = translate(`put ${key}`, error, { writes: true, locks: true });
      if (failure.failure !== 'denied') throw failure;
      return [`Objects cannot be written with a retention period: ${failure.detail.replace(/\.$/, '')}.`];
    } finally {
      await this.delete(key).catch(() => {});
    }
    await this.#history(key);
    return this.#versions.isUnsupported
      ? [
          'Object versions cannot be listed (s3:ListBucketVersions), so a delete marker could hide a locked backup.',
        ]
      : [];
  }

  /** Write-once objects are locked. Probe objects are not, because they must be deleted. */
  #isLocked(key: string): boolean {
    return this.#protection.retention !== undefined && !isProbe(key);
  }

  async #hiddenVersion(key: string): Promise<Version | undefined> {
    return this.#isLocked(key) ? await this.#versions.findHidden(await this.#history(key)) : undefined;
  }

  #history(key: string): Promise<History> {
    return this.#versions.history(this.#location.prefix + key);
  }

  #object(key: string): { Bucket: string; Key: string } {
    const { bucket, prefix } = this.#location;
    return { Bucket: bucket, Key: prefix + key };
  }
}

/** Opens `s3://bucket/prefix` without contacting the server. */
export async function openS3Repository(url: string, options: S3Options = {}): Promise<S3Repository> {
  const location = parseBucketAddress('s3', url);
  return new S3Repository(createS3Client(location.url, options), location, options);
}

function isProbe(key: string): boolean {
  return key.startsWith('probe/');
}
