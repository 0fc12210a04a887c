import type { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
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
  type S3Client,
  UploadPartCommand,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3';
import { sha256 } from '../../../core/canonical.ts';
import { PortError } from '../../../core/errors.ts';
import { joinBuffers } from '../../../system/garbage.ts';
import { sha256InBackground } from '../../../system/hashing.ts';
import { errorCodes } from '../../../system/network.ts';
import type { ByteRange, ObjectLocation, TaggedObject } from '../../repository.ts';
import type { StoreFailure } from '../bucketFailures.ts';
import type { BucketClient, CopiedPart, Page, Part, StagedPart, Upload } from '../bucketRepository.ts';
import { type Attempt, SLICE_BYTES } from '../progress.ts';
import { createS3Client, during, type Exchange, type S3ClientOptions } from './client.ts';
import { encryptionHeaders, type Protection, REPLACEABLE } from './protection.ts';
import { findDigest, findDigestInHeaders } from './storedDigest.ts';
import { RequestTemplates } from './templates.ts';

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
  readonly sdk: S3Client;
  readonly #templates: RequestTemplates;
  readonly #encryption: Partial<PutObjectCommandInput>;

  constructor({ bucket, url }: { readonly bucket: string; readonly url: string }, options: S3Options) {
    this.name = bucket;
    this.service = `s3 ${options.endpoint?.replace(/\/$/, '') ?? ''}`;
    this.sdk = createS3Client(url, options);
    this.#templates = new RequestTemplates(this.sdk);
    this.#encryption = encryptionHeaders(options.encryption);
  }

  /**
   * The store compares lock dates with its own clock. The SDK measures how far this machine's clock is from
   * it.
   */
  serverTime(): number {
    const { systemClockOffset } = this.sdk.config;
    // The measurement is only accurate to the duration of a request.
    return Date.now() + (Math.abs(systemClockOffset) > MEASURABLE_SKEW_MS ? systemClockOffset : 0);
  }

  async authenticate(): Promise<void> {
    await this.sdk.config.credentials();
  }

  async reloadCredentials(): Promise<boolean> {
    const before = await this.sdk.config.credentials();
    // Nothing can renew the environment of a running process.
    if ((before as SourcedCredentials).$source?.CREDENTIALS_ENV_VARS !== undefined) return false;
    const after = await this.sdk.config.credentials({ forceRefresh: true });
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
        if (headers === undefined && content.bytes.length <= SLICE_BYTES)
          return { id: await this.#createSmall(name, content, attempt) };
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

  async #createSmall(
    name: string,
    { bytes, digest = sha256(bytes) }: Content,
    attempt: Attempt,
  ): Promise<string | undefined> {
    const received = await this.#templates.send('PUT', name, attempt, { bytes, digest });
    // S3 can report an error in the body of a response with status 200.
    if (received?.response.statusCode === 200 && received.chunks.length === 0)
      return received.response.headers['x-amz-version-id'];
    const exchange = { received, onSent: this.#templates.learn('PUT', name) };
    return await this.putVersion(name, { bytes, digest }, attempt, IF_ABSENT, exchange);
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
    exchange?: Exchange,
  ): Promise<string | undefined> {
    const command = new PutObjectCommand({
      ...this.#object(name),
      Body: bytes,
      ...checksum(digest ?? (await sha256InBackground(bytes))),
      ContentType: 'application/json',
      ...this.#encryption,
      ...headers,
    });
    return (await this.sdk.send(during(attempt, command, exchange))).VersionId;
  }

  async beginUpload(name: string, attempt: Attempt): Promise<string | undefined> {
    const input = { ...this.#object(name), ChecksumAlgorithm: 'SHA256' as const, ...this.#encryption };
    return (await this.sdk.send(during(attempt, new CreateMultipartUploadCommand(input)))).UploadId;
  }

  async stagePart(
    upload: Upload,
    { index, bytes, digest }: Part,
    attempt: Attempt,
  ): Promise<string | undefined> {
    const part = { ...this.#upload(upload), PartNumber: index + 1 };
    const command = new UploadPartCommand({ ...part, Body: bytes, ...checksum(digest) });
    return (await this.sdk.send(during(attempt, command))).ETag;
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
    let part = (await this.sdk.send(during(attempt, copy))).CopyPartResult;
    // Ceph computes the checksum too, but reports it only in the list of parts.
    if (part?.ChecksumSHA256 === undefined) {
      const list = new ListPartsCommand({
        ...this.#upload(upload),
        PartNumberMarker: String(index),
        MaxParts: 1,
      });
      part = (await this.sdk.send(during(attempt, list))).Parts?.find((one) => one.PartNumber === PartNumber);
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
    await this.sdk.send(during(attempt, command));
  }

  /** Returns the ETag. The checksum of joined parts is the SHA-256 of their digests, and their number. */
  async findJoined(name: string, digests: readonly string[], attempt: Attempt): Promise<string | undefined> {
    const command = new HeadObjectCommand({ ...this.#object(name), ChecksumMode: 'ENABLED' });
    const head = await this.#unlessMissing(this.sdk.send(during(attempt, command)));
    const expected = `${toBase64(sha256(Buffer.from(digests.join(''), 'hex')))}-${digests.length}`;
    return head?.ChecksumSHA256 === expected ? head.ETag : undefined;
  }

  async readDigest(name: string, attempt: Attempt, versionId?: string): Promise<string | undefined> {
    const isPlain = versionId === undefined;
    const received = isPlain ? await this.#templates.send('HEAD', name, attempt) : undefined;
    if (received?.response.statusCode === 200) return findDigestInHeaders(received.response.headers);
    const exchange = isPlain ? { received, onSent: this.#templates.learn('HEAD', name) } : {};
    const command = new HeadObjectCommand({
      ...this.#object(name),
      VersionId: versionId,
      ChecksumMode: 'ENABLED',
    });
    const head = await this.#unlessMissing(this.sdk.send(during(attempt, command, exchange)));
    return head && findDigest(head);
  }

  /** Returns false if the original was replaced or deleted. */
  async copy(name: string, original: TaggedObject, attempt: Attempt): Promise<boolean> {
    const source = { CopySource: toCopySource(original), CopySourceIfMatch: original.tag };
    const command = new CopyObjectCommand({ ...this.#object(name), ...source, ...this.#encryption });
    try {
      return (await this.#unlessMissing(this.sdk.send(during(attempt, command)))) !== undefined;
    } catch (error) {
      if (this.describe(error).status === 412) return false;
      throw error;
    }
  }

  async abortUpload(upload: Upload, attempt: Attempt): Promise<void> {
    await this.sdk.send(during(attempt, new AbortMultipartUploadCommand(this.#upload(upload))));
  }

  async read(
    name: string,
    attempt: Attempt,
    range?: ByteRange,
    versionId?: string,
  ): Promise<Uint8Array | undefined> {
    const isPlain = range === undefined && versionId === undefined;
    const received = isPlain ? await this.#templates.send('GET', name, attempt) : undefined;
    if (received?.response.statusCode === 200) return toBytes(received.chunks);
    const exchange = isPlain ? { received, onSent: this.#templates.learn('GET', name) } : {};
    const Range = range && `bytes=${range.from}-${range.from + range.length - 1}`;
    const command = new GetObjectCommand({ ...this.#object(name), Range, VersionId: versionId });
    const object = await this.#unlessMissing(this.sdk.send(during(attempt, command, exchange)));
    if (object?.Body === undefined) return undefined;
    const pieces: Buffer[] = [];
    await finished((object.Body as Readable).on('data', (piece: Buffer) => pieces.push(piece)));
    return toBytes(pieces);
  }

  async list(prefix: string, token: string | undefined, attempt: Attempt): Promise<Page> {
    const command = new ListObjectsV2Command({ Bucket: this.name, Prefix: prefix, ContinuationToken: token });
    const {
      Contents = [],
      IsTruncated,
      NextContinuationToken: next,
    } = await this.sdk.send(during(attempt, command));
    if (IsTruncated === true && next === undefined)
      throw new PortError('corrupt', {
        subject: 'list',
        message: 'the listing is truncated but has no continuation token',
      });
    return { names: Contents.flatMap(({ Key }) => Key ?? []), next };
  }

  async remove(name: string, attempt: Attempt): Promise<void> {
    await this.#unlessMissing(this.sdk.send(during(attempt, new DeleteObjectCommand(this.#object(name)))));
  }

  head(name: string, attempt: Attempt, versionId?: string): Promise<HeadObjectCommandOutput | undefined> {
    const command = new HeadObjectCommand({ ...this.#object(name), VersionId: versionId });
    return this.#unlessMissing(this.sdk.send(during(attempt, command)));
  }

  async modifiedAt(name: string, attempt: Attempt): Promise<number | undefined> {
    return (await this.head(name, attempt))?.LastModified?.getTime();
  }

  close(): void {
    this.sdk.destroy();
  }

  describe(error: unknown): StoreFailure {
    if (!(error instanceof Error))
      return { name: 'Error', message: String(error), status: undefined, codes: [] };
    const { httpStatusCode: status, clockSkewCorrected } = (error as SdkError).$metadata ?? {};
    return {
      name: error.name,
      message: 'BucketName' in error ? `${error.message} (${String(error.BucketName)})` : error.message,
      // If a successful response breaks off, the SDK still attaches its status.
      status: status !== undefined && status < 300 ? undefined : status,
      codes: errorCodes(error),
      isCorrected: clockSkewCorrected === true,
    };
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

interface SdkError {
  readonly $metadata?: { readonly httpStatusCode?: number; readonly clockSkewCorrected?: boolean };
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
