import { randomUUID } from 'node:crypto';
import type { PutObjectCommandInput } from '@aws-sdk/client-s3';
import { ignorePortError, isPortError, messageOf, PortError } from '../../../core/errors.ts';
import { DAY_MS } from '../../../core/quantities.ts';
import { plural } from '../../../core/text.ts';
import { mapAhead } from '../../../system/concurrency.ts';
import { succeeds } from '../../../system/durableFile.ts';
import type { ListOptions } from '../../keyRange.ts';
import {
  assertRepositoryKey,
  isProbe,
  isRepositoryKey,
  type ObjectLocation,
  type RepositoryGuarantees,
  type TaggedObject,
} from '../../repository.ts';
import { type BucketAddress, parseBucketAddress } from '../bucketAddress.ts';
import { CORRECT_IT } from '../bucketFailures.ts';
import { BucketRepository } from '../bucketRepository.ts';
import { S3Bucket, type S3Options } from './bucket.ts';
import { S3Locks } from './locks.ts';
import {
  type Encryption,
  encryptionProblems,
  explainMissingLock,
  type Retention,
  retentionHeaders,
} from './protection.ts';
import { type History, isVersioned, PARALLEL_HEADS, S3Versions, type Version } from './versions.ts';

/**
 * How long the probe locks its test object. It must exceed the 15 minutes of clock skew that S3 tolerates.
 */
const PROBE_LOCK_MS = 20 * 60_000;

/** Opens `s3://bucket/prefix` without contacting the server. */
export async function openS3Repository(url: string, options: S3Options = {}): Promise<S3Repository> {
  const address = parseBucketAddress('s3', url);
  const { retention } = options;
  return retention === undefined
    ? new S3Repository(address, options)
    : new LockedRepository(address, options, retention);
}

/**
 * Adds object versions and server-side encryption to a bucket. Some servers answer 200 to a conditional write
 * that overwrote an object, and some do so only in versioned buckets, so `probe` needs to know about
 * versions.
 */
class S3Repository extends BucketRepository<S3Bucket> {
  protected readonly versions: S3Versions;
  readonly #encryption: Encryption | undefined;

  constructor(address: BucketAddress, options: S3Options) {
    super(new S3Bucket(address, options), address, options);
    this.versions = new S3Versions(this.client, this.requests, (options.retention?.days ?? 0) * DAY_MS);
    this.#encryption = options.encryption;
  }

  /**
   * In a versioned bucket, each write of a key is one version. The count is unknown without versioning, and
   * if the server does not list versions.
   */
  async timesWritten(key: string): Promise<number | undefined> {
    const { versions } = await this.history(key);
    return versions.some(isVersioned) ? versions.length : undefined;
  }

  async locate(key: string): Promise<ObjectLocation> {
    return { service: this.client.service, bucket: this.client.name, name: this.prefix + key };
  }

  async findJoined(key: string, digests: readonly string[]): Promise<TaggedObject | undefined> {
    const tag = await this.requests.read(`head ${key}`, (attempt) =>
      this.client.findJoined(this.prefix + key, digests, attempt),
    );
    return tag === undefined ? undefined : { ...(await this.locate(key)), tag };
  }

  async putCopy(key: string, original: TaggedObject): Promise<boolean> {
    assertRepositoryKey(key);
    if (original.service !== this.client.service) return false;
    return await this.requests.write(`put ${key}`, (attempt) =>
      this.client.copy(this.prefix + key, original, attempt),
    );
  }

  override async probe(): Promise<RepositoryGuarantees> {
    try {
      return await super.probe();
    } catch (error) {
      const algorithm = isPortError(error, 'denied') ? await this.#findDemandedEncryption() : undefined;
      if (algorithm === undefined) throw error;
      const message =
        "the bucket's policy demands server-side encryption. " +
        `Set \`repository.encryption: {algorithm: '${algorithm}'}\``;
      throw new PortError('denied', { subject: 'probe', message, hint: CORRECT_IT });
    }
  }

  /** S3 answers only `AccessDenied` if a policy demands an encryption header, so this tries each header. */
  async #findDemandedEncryption(): Promise<Encryption['algorithm'] | undefined> {
    const key = `probe/${randomUUID()}`;
    const write = async (headers: Partial<PutObjectCommandInput>): Promise<void> => {
      await this.requests.write(`put ${key}`, (attempt) =>
        this.client.putVersion(this.prefix + key, { bytes: Buffer.from('is it allowed?') }, attempt, headers),
      );
      await ignorePortError(() => this.delete(key));
    };
    if (!isPortError(await write({}).catch((error: unknown) => error), 'denied')) return undefined;
    for (const algorithm of ['AES256', 'aws:kms'] as const)
      if (await succeeds(write({ ServerSideEncryption: algorithm, SSEKMSKeyId: undefined })))
        return algorithm;
    return undefined;
  }

  protected history(key: string): Promise<History> {
    return this.versions.history(this.prefix + key);
  }

  /**
   * Some servers accept the encryption header and ignore it, so this checks the metadata of a stored object.
   */
  protected override async findProblems(probeKey: string): Promise<string[]> {
    if (this.#encryption === undefined) return [];
    const key = `${probeKey}-protected`;
    await this.put(key, Buffer.from('is it encrypted?'));
    try {
      const head = await this.requests.read(`head ${key}`, (attempt) =>
        this.client.head(this.prefix + key, attempt),
      );
      return encryptionProblems(this.#encryption, head ?? {});
    } finally {
      await this.delete(key).catch(() => {});
    }
  }
}

/** Locks write-once objects, and reads the locked version of an object even if something hides it. */
class LockedRepository extends S3Repository {
  readonly locks: S3Locks;
  readonly #retention: Retention;

  constructor(address: BucketAddress, options: S3Options, retention: Retention) {
    super(address, options);
    const { client: bucket, requests, versions, prefix } = this;
    this.locks = new S3Locks({ bucket, requests, versions, prefix, retention });
    this.#retention = retention;
  }

  override async get(key: string): Promise<Uint8Array | undefined> {
    const hidden = await this.#findHidden(key);
    return await this.download(key, (attempt) =>
      this.client.read(this.prefix + key, attempt, undefined, hidden?.id),
    );
  }

  override async *list(prefix: string, range?: ListOptions): AsyncIterable<string> {
    const histories = this.versions.histories(this.prefix + prefix, this.toNames(range));
    const keys = mapAhead(histories, PARALLEL_HEADS, async (history) => {
      const key = history.name.slice(this.prefix.length);
      if (!isRepositoryKey(key)) return undefined;
      const isCurrent = history.versions.some((version) => version.isCurrent);
      if (!isCurrent && (isProbe(key) || (await this.versions.findHidden(history)) === undefined))
        return undefined;
      for (const { size } of history.versions) if (size !== undefined) range?.onSize?.(key, [size]);
      return key;
    });
    for await (const key of keys) if (key !== undefined) yield key;
    if (this.versions.isUnsupported) yield* super.list(prefix, range);
  }

  override async delete(key: string): Promise<void> {
    // S3 would accept the request and add a delete marker, which reads ignore.
    if (!isProbe(key) && (await this.locks.isLocked(key)))
      throw new PortError('denied', {
        subject: `delete ${key}`,
        message:
          `the object is protected for ${plural(this.#retention.days, 'day')} after the last ` +
          'backup that needs it (`repository.retention`)',
        hint: 'Run the command again after the retention period has ended.',
      });
    await super.delete(key);
  }

  override async storedAt(key: string): Promise<number | undefined> {
    return (await this.#findHidden(key))?.storedAt ?? (await super.storedAt(key));
  }

  protected override async create(
    key: string,
    bytes: Buffer,
    digest?: string,
  ): Promise<'created' | 'exists'> {
    if (isProbe(key)) return await super.create(key, bytes, digest);
    const subject = `put ${key}`;
    const lock = retentionHeaders(this.#retention, this.client.serverTime());
    const written = await this.requests.write(subject, (attempt) =>
      this.client
        .createVersion(this.prefix + key, { bytes, digest }, attempt, lock)
        .catch(explainMissingLock(subject)),
    );
    if (written === 'exists') return 'exists';
    // S3 treats a key behind a delete marker as absent, so the write may have landed on top of an earlier
    // one.
    const first = await this.#findHidden(key).catch((cause: unknown) => {
      throw new PortError('outcomeUnknown', { subject, message: messageOf(cause), cause });
    });
    return first === undefined || first.id === written.id ? 'created' : 'exists';
  }

  protected override async findProblems(probeKey: string): Promise<string[]> {
    return [...(await super.findProblems(probeKey)), ...(await this.#findLockProblems(`${probeKey}-locked`))];
  }

  /**
   * Writes an object with a short retention period, which needs the same permissions and features as a
   * backup.
   */
  async #findLockProblems(key: string): Promise<string[]> {
    const [subject, name, now] = [`put ${key}`, this.prefix + key, this.client.serverTime()];
    const lock = {
      ...retentionHeaders(this.#retention, now),
      ObjectLockRetainUntilDate: new Date(now + PROBE_LOCK_MS),
    };
    try {
      const id = await this.requests.write(subject, (attempt) =>
        this.client
          .putVersion(name, { bytes: Buffer.from('is it locked?') }, attempt, lock)
          .catch(explainMissingLock(subject)),
      );
      if (!isVersioned({ id }))
        return ['The bucket has no versioning, so it ignores `repository.retention`.'];
      if ((await this.versions.readLock(name))?.until === undefined)
        return [
          'Lock dates cannot be read (s3:GetObjectRetention), ' +
            'so a delete marker could hide an old object that a new backup reuses.',
        ];
    } catch (error) {
      if (!isPortError(error, 'denied')) throw error;
      return [`Objects cannot be written with a retention period: ${error.detail.replace(/\.$/, '')}.`];
    } finally {
      await this.delete(key).catch(() => {});
    }
    await this.history(key);
    return this.versions.isUnsupported
      ? [
          'Object versions cannot be listed (s3:ListBucketVersions), ' +
            'so a delete marker could hide a locked backup.',
        ]
      : [];
  }

  async #findHidden(key: string): Promise<Version | undefined> {
    return isProbe(key) ? undefined : await this.versions.findHidden(await this.history(key));
  }
}
