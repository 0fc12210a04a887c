import { randomUUID } from 'node:crypto';
import {
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  PutObjectCommand,
  type PutObjectCommandInput,
  S3Client,
} from '@aws-sdk/client-s3';
import { sha256 } from '../core/canonical.ts';
import { DrError, isPortError, PortError } from '../core/errors.ts';
import { errorCodes } from '../system/network.ts';
import {
  isRepositoryKey,
  type ObjectPart,
  probeRepository,
  type Repository,
  type RepositoryGuarantees,
} from './Repository.ts';
import {
  encryptionHeaders,
  encryptionProblems,
  isMissingKey,
  type Protection,
  retentionHeaders,
  statusOf,
  translate,
} from './s3Failures.ts';
import { getS3Range, putS3Parts } from './s3Parts.ts';

export interface S3Options extends Protection {
  readonly endpoint?: string;
  readonly region?: string;
  readonly pathStyle?: boolean;
  readonly requestTimeoutMs?: number;
  /** The timeout for the server's first response. */
  readonly firstAnswerMs?: number;
}

/** The number of times that the SDK itself tries one request. */
const ATTEMPTS = 3;
/** The number of retries of a conditional write if the server reports that another one is in progress. */
const CONFLICTS = 5;

/** After the first request to a server has timed out, further requests fail immediately for this long. */
const SILENCE_MS = 30_000;

/**
 * A repository in a bucket of any S3-compatible store. `probe` checks whether the store provides the required
 * guarantees: some servers answer 200 to a conditional write that overwrote an object, and some do so only in versioned
 * buckets.
 */
class S3Repository implements Repository {
  readonly url: string;
  readonly #client: S3Client;
  readonly #location: S3Location;
  readonly #protection: Protection;

  /** Use `openS3Repository`. */
  constructor(client: S3Client, location: S3Location, protection: Protection = {}) {
    this.#protection = protection;
    this.#client = client;
    this.#location = location;
    this.url = location.url;
  }

  /** If the response is lost, reads the object to find out whether this call wrote it. */
  async putIfAbsent(key: string, bytes: Uint8Array, digest = sha256(bytes)): Promise<'created' | 'exists'> {
    assertValidKey(key);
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
    assertValidKey(key);
    await this.#send(key, bytes, sha256(bytes)).catch((error: unknown) => {
      throw translate(`put ${key}`, error, { writes: true });
    });
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    try {
      const { Body } = await this.#client.send(new GetObjectCommand(this.#object(key)));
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
    assertValidKey(key);
    return putS3Parts(this.#client, this.#object(key), parts, this.#protection);
  }

  async *list(prefix: string): AsyncIterable<string> {
    const { bucket, prefix: own } = this.#location;
    let token: string | undefined;
    do {
      const page = await this.#page({ Bucket: bucket, Prefix: own + prefix, ContinuationToken: token });
      for (const { Key } of page.Contents ?? []) if (Key !== undefined) yield Key.slice(own.length);
      token = page.NextContinuationToken;
    } while (token !== undefined);
  }

  async delete(key: string): Promise<void> {
    try {
      await this.#client.send(new DeleteObjectCommand(this.#object(key)));
    } catch (error) {
      if (!isMissingKey(error)) throw translate(`delete ${key}`, error, { writes: true });
    }
  }

  async probe(): Promise<RepositoryGuarantees> {
    const key = `probe/${randomUUID()}`;
    const found = await probeRepository(this, key);
    const problems = await this.#protectionProblems(`${key}-protected`);
    return { ...found, problems: [...found.problems, ...problems] };
  }

  /** In a versioned bucket, each write of a key is one version. Without versioning, the count is unknown. */
  async timesWritten(key: string): Promise<number | undefined> {
    const { Bucket, Key } = this.#object(key);
    try {
      const { Versions = [] } = await this.#client.send(
        new ListObjectVersionsCommand({ Bucket, Prefix: Key }),
      );
      const own = Versions.filter((version) => version.Key === Key);
      return own.some(({ VersionId }) => VersionId !== undefined && VersionId !== 'null')
        ? own.length
        : undefined;
    } catch (error) {
      const failure = translate(`versions of ${key}`, error, { writes: false });
      // Without permission to list versions, the count is unknown.
      if (failure.failure === 'denied') return undefined;
      throw failure;
    }
  }

  async storedAt(key: string): Promise<number | undefined> {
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
    for (let conflicts = 0; ; conflicts += 1) {
      try {
        await this.#send(key, bytes, digest, { IfNoneMatch: '*', ...this.#lockOf(key) });
        return 'created';
      } catch (error) {
        if (statusOf(error) === 412) return 'exists';
        // 409 means that another conditional write of this key was in progress. This request had no effect, and the
        // retry sees the result of the other write.
        if (statusOf(error) !== 409 || conflicts === CONFLICTS)
          throw translate(`put ${key}`, error, { writes: true });
      }
    }
  }

  /** Sends a Buffer, never a stream, and names the checksum algorithm: servers check the SHA-256 only then. */
  async #send(
    key: string,
    bytes: Uint8Array,
    digest: string,
    condition: Partial<PutObjectCommandInput> = {},
  ): Promise<void> {
    const put = new PutObjectCommand({
      ...this.#object(key),
      Body: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length),
      ChecksumAlgorithm: 'SHA256',
      ChecksumSHA256: Buffer.from(digest, 'hex').toString('base64'),
      ContentType: 'application/json',
      ...encryptionHeaders(this.#protection.encryption),
      ...condition,
    });
    await this.#client.send(put);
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

  /** Write-once objects are locked. Probe objects and hints are not, because they must be deleted or overwritten. */
  #lockOf(key: string): Partial<PutObjectCommandInput> {
    return key.startsWith('probe/') ? {} : retentionHeaders(this.#protection.retention, Date.now());
  }

  #object(key: string): { Bucket: string; Key: string } {
    const { bucket, prefix } = this.#location;
    return { Bucket: bucket, Key: prefix + key };
  }
}

/** Opens `s3://bucket/prefix` without contacting the server. Credentials come from the SDK's default provider chain. */
export async function openS3Repository(url: string, options: S3Options = {}): Promise<S3Repository> {
  const location = parseS3Url(url);
  const { endpoint, region, pathStyle = endpoint !== undefined } = options;
  const { requestTimeoutMs = 30_000, firstAnswerMs = 5_000 } = options;
  // At every start, the SDK warns that it will need a newer Node in future. The lock file pins a version that runs
  // here.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
  const client = new S3Client({
    ...(endpoint === undefined ? {} : { endpoint, region: region ?? process.env.AWS_REGION ?? 'us-east-1' }),
    ...(region === undefined ? {} : { region }),
    forcePathStyle: pathStyle,
    maxAttempts: ATTEMPTS,
    retryMode: 'standard',
    cacheMiddleware: true,
    // Callers check everything that they read against its own digest, so hashing it here as well would add nothing.
    responseChecksumValidation: 'WHEN_REQUIRED',
    requestHandler: {
      connectionTimeout: Math.min(requestTimeoutMs, 5_000),
      requestTimeout: requestTimeoutMs,
      throwOnRequestTimeout: true,
    },
  });
  // This middleware copies every request and response for a log that we do not use.
  client.middlewareStack.remove('loggerMiddleware');
  signByChecksum(client);
  hurryFirst(client.config, Math.min(firstAnswerMs, requestTimeoutMs));
  return new S3Repository(client, location, options);
}

/** The signature covers the same digest as the checksum. Passing it to the SDK avoids computing it twice. */
function signByChecksum({ middlewareStack }: S3Client): void {
  middlewareStack.add(
    (next) => (args) => {
      const { headers } = args.request as { readonly headers: Record<string, string> };
      const checksum = headers['x-amz-checksum-sha256'];
      if (checksum !== undefined)
        headers['x-amz-content-sha256'] = Buffer.from(checksum, 'base64').toString('hex');
      return next(args);
    },
    { step: 'build' },
  );
}

/**
 * Gives the first request a single try with a short timeout. An unhealthy server may accept every connection and never
 * respond, and the waits would add up: observing a cluster takes several requests, and the SDK retries each of them.
 * Once the server has responded, requests get the full timeout that large objects need.
 */
function hurryFirst({ requestHandler }: S3Client['config'], firstAnswerMs: number): void {
  const handle = requestHandler.handle.bind(requestHandler);
  let hasAnswered = false;
  let silentUntil = 0;
  requestHandler.handle = async (request, options) => {
    if (hasAnswered) return await handle(request, options);
    if (Date.now() < silentUntil) throw new Error(`no response within ${firstAnswerMs} ms`);
    try {
      const answer = await handle(request, { ...options, requestTimeout: firstAnswerMs });
      hasAnswered = true;
      return answer;
    } catch (error) {
      // The SDK also reports a connection that the server closed as a `TimeoutError`.
      const isReset = errorCodes(error).some((code) => code === 'ECONNRESET' || code === 'EPIPE');
      if (error instanceof Error && error.name === 'TimeoutError' && !isReset)
        silentUntil = Date.now() + SILENCE_MS;
      throw error;
    }
  };
}

function assertValidKey(key: string): void {
  if (!isRepositoryKey(key)) throw new Error(`not a repository key: ${key}`);
}

interface S3Location {
  readonly bucket: string;
  /** Empty, or ends with `/`. */
  readonly prefix: string;
  readonly url: string;
}

/** Throws `E_CONFIG`. A URL with more than a bucket and a prefix is rejected and not printed: it may hold a secret. */
function parseS3Url(text: string): S3Location {
  const match = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(?:\/([A-Za-z0-9._/-]*))?$/.exec(text);
  const path = (match?.[2] ?? '').replace(/\/+$/, '');
  if (match === null || path.split('/').some((part) => /^\.+$/.test(part)) || /(^|\/)\//.test(path))
    throw new DrError('E_CONFIG', {
      message: 'The repository address must have the form s3://bucket/prefix, without credentials.',
      hint: 'Set the endpoint, region and path style as separate settings. Credentials come from the environment.',
    });
  const bucket = match[1] ?? '';
  return {
    bucket,
    prefix: path === '' ? '' : `${path}/`,
    url: `s3://${bucket}${path === '' ? '' : `/${path}`}`,
  };
}
