import type { Readable } from 'node:stream';
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CopyObjectCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  type HeadObjectCommandOutput,
  ListObjectsV2Command,
  ListPartsCommand,
  PutObjectCommand,
  type PutObjectCommandInput,
  paginateListObjectsV2,
  type S3Client,
  UploadPartCommand,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3';
import { sha256 } from '../../../core/canonical.ts';
import { joinBuffers } from '../../../system/buffers.ts';
import { sha256InBackground } from '../../../system/hashing.ts';
import { withMethods } from '../../../system/ports.ts';
import type { ByteRange, ObjectLocation, TaggedObject } from '../../repository.ts';
import type { StoreFailure } from '../bucketFailures.ts';
import type { BucketClient, CopiedPart, Part, StagedPart, Upload } from '../bucketRepository.ts';
import type { ListRequest, Page } from '../listing.ts';
import { type Attempt, EMPTY_OBJECT_STATUS } from '../progress.ts';
import { createS3Client, createSender, type S3ClientOptions, type Sender } from './client.ts';
import { describeS3Failure } from './failures.ts';
import { encryptionHeaders, type Protection, REPLACEABLE } from './protection.ts';

export interface S3Options extends Protection, S3ClientOptions {}

/** The number of retries of a conditional write if the server reports that another one is in progress. */
const CONFLICTS = 5;
const IF_ABSENT = { IfNoneMatch: '*' };
const MEASURABLE_SKEW_MS = 60_000;
/** S3 copies a range only from an object that is larger than this. */
const COPIED_ABOVE_BYTES = 5 * 1024 * 1024;

/** The requests to one bucket of any S3-compatible store. */
export class S3Bucket implements BucketClient {
  /**
   * These are close to the SDK's own pauses. S3 also answers 503 during an outage, so it gets extra
   * attempts only if it asks the client to slow down.
   */
  readonly retries = { everyMs: 75, busyForMs: 0, busyEveryMs: 250 } as const;
  readonly name: string;
  readonly service: string;
  readonly send: Sender;
  readonly #sdk: S3Client;
  readonly #encryption: Partial<PutObjectCommandInput>;

  constructor({ bucket, url }: { readonly bucket: string; readonly url: string }, options: S3Options) {
    this.name = bucket;
    this.service = `s3 ${options.endpoint?.replace(/\/$/, '') ?? ''}`;
    this.#sdk = createS3Client(url, options);
    this.send = createSender(this.#sdk);
    this.#encryption = encryptionHeaders(options.encryption);
  }

  /**
   * The store compares lock dates with its own clock. The SDK measures how far this machine's clock is from
   * it.
   */
  serverTime(): number {
    const { systemClockOffset } = this.#sdk.config;
    // The measurement is only accurate to the duration of a request.
    return Date.now() + (Math.abs(systemClockOffset) > MEASURABLE_SKEW_MS ? systemClockOffset : 0);
  }

  async authenticate(): Promise<void> {
    await this.#sdk.config.credentials();
  }

  async reloadCredentials(): Promise<boolean> {
    const before = await this.#sdk.config.credentials();
    // Nothing can renew the environment of a running process.
    if ((before as SourcedCredentials).$source?.CREDENTIALS_ENV_VARS !== undefined) return false;
    const after = await this.#sdk.config.credentials({ forceRefresh: true });
    const parts = ['accessKeyId', 'secretAccessKey', 'sessionToken'] as const;
    return parts.some((part) => before[part] !== after[part]);
  }

  async create(
    name: string,
    bytes: Buffer,
    attempt: Attempt,
    digest?: string,
  ): Promise<'created' | 'exists'> {
    return (await this.createVersion(name, { bytes, digest }, attempt)) === 'exists' ? 'exists' : 'created';
  }

  async createVersion(
    name: string,
    content: Content,
    attempt: Attempt,
    headers?: Partial<PutObjectCommandInput>,
  ): Promise<{ readonly id: string | undefined } | 'exists'> {
    for (let conflicts = 0; ; conflicts += 1) {
      try {
        return { id: await this.putVersion(name, content, attempt, { ...IF_ABSENT, ...headers }) };
      } catch (error) {
        const { status } = this.describe(error);
        if (status === 412) return 'exists';
        // 409 means that another conditional write of this key was in progress. This request had no effect,
        // and the retry sees the result of the other write.
        if (status !== 409 || conflicts === CONFLICTS) throw error;
      }
    }
  }

  async replace(name: string, bytes: Buffer, attempt: Attempt): Promise<void> {
    await this.putVersion(name, { bytes }, attempt, { Metadata: REPLACEABLE });
  }

  /**
   * Returns the id of the new version. Sends a Buffer, never a stream, and names the checksum algorithm:
   * servers check the SHA-256 only then.
   */
  async putVersion(
    name: string,
    { bytes, digest }: Content,
    attempt: Attempt,
    headers: Partial<PutObjectCommandInput>,
  ): Promise<string | undefined> {
    const command = new PutObjectCommand({
      ...this.#object(name),
      Body: bytes,
      ...checksum(digest ?? (await sha256InBackground(bytes))),
      ContentType: 'application/json',
      ...this.#encryption,
      ...headers,
    });
    return (await this.send(command, attempt)).VersionId;
  }

  async beginUpload(name: string, attempt: Attempt): Promise<string | undefined> {
    const input = { ...this.#object(name), ChecksumAlgorithm: 'SHA256' as const, ...this.#encryption };
    return (await this.send(new CreateMultipartUploadCommand(input), attempt)).UploadId;
  }

  async stagePart(
    upload: Upload,
    { index, bytes, digest }: Part,
    attempt: Attempt,
  ): Promise<string | undefined> {
    const part = { ...this.#upload(upload), PartNumber: index + 1 };
    const command = new UploadPartCommand({ ...part, Body: bytes, ...checksum(digest) });
    return (await this.send(command, attempt)).ETag;
  }

  canCopy({ service, bytes }: CopiedPart['original']): boolean {
    return service === this.service && bytes > COPIED_ABOVE_BYTES;
  }

  async copyPart(
    upload: Upload,
    { index, original }: CopiedPart,
    attempt: Attempt,
  ): Promise<StagedPart | undefined> {
    const PartNumber = index + 1;
    const copy = new UploadPartCopyCommand({
      ...this.#upload(upload),
      PartNumber,
      CopySource: toCopySource(original),
      CopySourceRange: `bytes=0-${original.bytes - 1}`,
    });
    let part = (await this.send(copy, attempt)).CopyPartResult;
    // Ceph computes the checksum too, but reports it only in the list of parts.
    if (part?.ChecksumSHA256 === undefined) {
      const list = new ListPartsCommand({
        ...this.#upload(upload),
        PartNumberMarker: String(index),
        MaxParts: 1,
      });
      part = (await this.send(list, attempt)).Parts?.find((one) => one.PartNumber === PartNumber);
    }
    if (part?.ChecksumSHA256 === undefined) return undefined;
    return { digest: Buffer.from(part.ChecksumSHA256, 'base64').toString('hex'), tag: part.ETag };
  }

  async joinParts(upload: Upload, parts: readonly StagedPart[], attempt: Attempt): Promise<void> {
    const Parts = parts.map(({ digest, tag }, index) => ({
      PartNumber: index + 1,
      ChecksumSHA256: toBase64(digest),
      ETag: tag,
    }));
    const command = new CompleteMultipartUploadCommand({
      ...this.#upload(upload),
      MultipartUpload: { Parts },
    });
    await this.send(command, attempt);
  }

  /** Returns the ETag. The checksum of joined parts is the SHA-256 of their digests, and their number. */
  async findJoined(name: string, digests: readonly string[], attempt: Attempt): Promise<string | undefined> {
    const command = new HeadObjectCommand({ ...this.#object(name), ChecksumMode: 'ENABLED' });
    const head = await this.#unlessMissing(this.send(command, attempt));
    const expected = `${toBase64(sha256(Buffer.from(digests.join(''), 'hex')))}-${digests.length}`;
    return head?.ChecksumSHA256 === expected ? head.ETag : undefined;
  }

  /** Returns false if the original was replaced or deleted. */
  async copy(name: string, original: TaggedObject, attempt: Attempt): Promise<boolean> {
    const source = { CopySource: toCopySource(original), CopySourceIfMatch: original.tag };
    const command = new CopyObjectCommand({ ...this.#object(name), ...source, ...this.#encryption });
    try {
      return (await this.#unlessMissing(this.send(command, attempt))) !== undefined;
    } catch (error) {
      if (this.describe(error).status === 412) return false;
      throw error;
    }
  }

  async abortUpload(upload: Upload, attempt: Attempt): Promise<void> {
    await this.send(new AbortMultipartUploadCommand(this.#upload(upload)), attempt);
  }

  async read(
    name: string,
    attempt: Attempt,
    range?: ByteRange,
    versionId?: string,
  ): Promise<Uint8Array | undefined> {
    const Range = range === undefined ? 'bytes=0-' : `bytes=${range.from}-${range.from + range.length - 1}`;
    const command = new GetObjectCommand({ ...this.#object(name), Range, VersionId: versionId });
    try {
      const { Body } = await this.send(command, attempt);
      return Body && toBytes(await (Body as Readable).toArray());
    } catch (error) {
      const failure = this.describe(error);
      if (range === undefined && failure.status === EMPTY_OBJECT_STATUS) return new Uint8Array();
      // A store names the missing object, whereas a proxy that does not know the path sends a bare 404.
      if (['NoSuchKey', 'NoSuchVersion'].includes(failure.name)) return undefined;
      throw error;
    }
  }

  async *list({ prefix, after, size, send }: ListRequest): AsyncIterable<Page> {
    let index = 0;
    // The paginator ends at its first error, so it gets a client that retries each page.
    const sendPage = ({ input }: ListObjectsV2Command) => {
      const page = { ...input, StartAfter: index === 0 ? after : undefined, MaxKeys: size(index) };
      index += 1;
      return send((attempt) => this.send(new ListObjectsV2Command(page), attempt));
    };
    const client = withMethods(this.#sdk, { send: sendPage as S3Client['send'] });
    for await (const page of paginateListObjectsV2({ client }, { Bucket: this.name, Prefix: prefix })) {
      const objects = page.Contents?.filter(({ Key }) => Key !== undefined) ?? [];
      const names = objects.flatMap(({ Key }) => Key ?? []);
      yield {
        names,
        sizes: objects.map(({ Size }) => Size),
        last: names.at(-1),
        next: page.NextContinuationToken,
        isTruncated: page.IsTruncated,
      };
    }
  }

  async remove(name: string, attempt: Attempt): Promise<void> {
    await this.#unlessMissing(this.send(new DeleteObjectCommand(this.#object(name)), attempt));
  }

  head(name: string, attempt: Attempt, versionId?: string): Promise<HeadObjectCommandOutput | undefined> {
    const command = new HeadObjectCommand({ ...this.#object(name), VersionId: versionId });
    return this.#unlessMissing(this.send(command, attempt));
  }

  async modifiedAt(name: string, attempt: Attempt): Promise<number | undefined> {
    return (await this.head(name, attempt))?.LastModified?.getTime();
  }

  close(): void {
    this.#sdk.destroy();
  }

  describe(error: unknown): StoreFailure {
    return describeS3Failure(error, this.name);
  }

  #unlessMissing<T>(request: Promise<T>): Promise<T | undefined> {
    return request.catch((error: unknown) => {
      const { name, status } = this.describe(error);
      // A missing bucket must not be mistaken for a missing object.
      if (status === 404 && name !== 'NoSuchBucket') return undefined;
      throw error;
    });
  }

  #object(name: string): { Bucket: string; Key: string } {
    return { Bucket: this.name, Key: name };
  }

  #upload({ name, id }: Upload): { Bucket: string; Key: string; UploadId: string } {
    return { ...this.#object(name), UploadId: id };
  }
}

interface Content {
  readonly bytes: Buffer;
  /** The SHA-256 of the bytes, if the caller already has it. */
  readonly digest?: string | undefined;
}

/** The SDK marks credentials with the provider that has supplied them. */
interface SourcedCredentials {
  readonly accessKeyId: string;
  readonly $source?: { readonly CREDENTIALS_ENV_VARS?: string };
}

/** Unlike the SDK's own conversion, this frees dead buffers before it joins a large object. */
function toBytes(pieces: readonly Buffer[]): Uint8Array {
  const { buffer, byteOffset, length } = joinBuffers(pieces);
  return new Uint8Array(buffer, byteOffset, length);
}

function toCopySource({ bucket, name }: ObjectLocation): string {
  return [bucket, ...name.split('/')].map(encodeURIComponent).join('/');
}

function toBase64(digest: string): string {
  return Buffer.from(digest, 'hex').toString('base64');
}

function checksum(digest: string) {
  return { ChecksumAlgorithm: 'SHA256', ChecksumSHA256: toBase64(digest) } as const;
}
