import { type Bucket, type LifecycleRule, Storage } from '@google-cloud/storage';
import { z } from 'zod';
import { tryDecodeJson } from '../../../core/codec/chain.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { messageOf, PortError } from '../../../core/errors.ts';
import { listOf } from '../../../core/text.ts';
import { joinBuffers } from '../../../system/buffers.ts';
import { filesNow } from '../../../system/files.ts';
import { errorCodes, isOverheard } from '../../../system/network.ts';
import { ownsProcess } from '../../../system/ownProcess.ts';
import { followTokens } from '../../../system/pages.ts';
import { findExemption, hasProxyVariable } from '../../../system/proxy.ts';
import type { ByteRange, Repository } from '../../repository.ts';
import { parseBucketAddress } from '../bucketAddress.ts';
import { type StoreFailure, toPortError } from '../bucketFailures.ts';
import {
  type BucketClient,
  type BucketOptions,
  BucketRepository,
  type Part,
  type StagedPart,
  type Upload,
} from '../bucketRepository.ts';
import { missingCredentials, selectEnvironment } from '../credentials.ts';
import type { ListRequest, Page } from '../listing.ts';
import { type Attempt, type ReplyHeaders, readChunks } from '../progress.ts';
import { convertGcsRule } from './lifecycle.ts';
import { requestGcs } from './request.ts';
import { LIMIT_TOKEN_REPLIES } from './tokens.ts';
import { uploadToGcs } from './upload.ts';

/**
 * Opens `gs://bucket/prefix` without contacting the server. It uses Google's Application Default Credentials.
 */
export async function openGcsRepository(url: string, options: BucketOptions = {}): Promise<Repository> {
  const address = parseBucketAddress('gs', url);
  const envPrefix = options.credentials?.envPrefix;
  if (envPrefix !== undefined && !selectEnvironment(options.credentials).GOOGLE_APPLICATION_CREDENTIALS)
    throw missingCredentials(address.url, envPrefix, ['GOOGLE_APPLICATION_CREDENTIALS']);
  return new BucketRepository(new GcsClient(address.bucket, options), address, options);
}

/** Throws `PortError` if the rules cannot be read, which needs the permission `storage.buckets.get`. */
export async function readGcsRules(bucket: string, options: BucketOptions) {
  const rules = await new GcsClient(bucket, options).readLifecycle(options.requestTimeoutMs ?? 30_000);
  return rules.flatMap(convertGcsRule);
}

/**
 * The SDK applies the proxy variables itself, but also to loopback, and it understands only some forms of
 * NO_PROXY. The only way to exempt a host is to list its exact name in that variable. The library cannot add
 * it, and refuses loopback instead, because a token for loopback is sent without TLS.
 */
function exemptFromProxy(endpoint: string): void {
  const url = endpoint.includes('://') ? endpoint : `https://${endpoint}`;
  if (!hasProxyVariable() || !URL.canParse(url) || findExemption(url) === undefined) return;
  const { hostname } = new URL(url);
  const listed = process.env.NO_PROXY || process.env.no_proxy;
  if (listed?.split(',').some((name) => name.trim() === hostname)) return;
  if (ownsProcess()) process.env.NO_PROXY = listed ? `${listed},${hostname}` : hostname;
  else if (findExemption(url) === 'loopback')
    throw new PortError('denied', {
      subject: `connect to ${hostname}`,
      message: "Google's library would send the requests through the proxy",
      hint: `Add ${hostname} to NO_PROXY.`,
    });
}

const MAX_SOURCES = 32;

const pageSchema = z.object({
  items: z.array(z.object({ name: z.string(), size: z.coerce.number().optional() })).default([]),
  nextPageToken: z.string().optional(),
});

class GcsClient implements BucketClient {
  /** The SDK reads its key file only once, so a renewed file gets a new client. */
  readonly #storage: () => Storage;
  readonly #bucketName: string;
  readonly #isAnonymous: boolean;

  constructor(bucketName: string, { endpoint, credentials: own }: BucketOptions) {
    const credentials = selectEnvironment(own).GOOGLE_APPLICATION_CREDENTIALS;
    const emulator = process.env.STORAGE_EMULATOR_HOST;
    // A plain HTTP endpoint is an emulator, which needs no token. It gets one only on loopback, and only if
    // credentials are set explicitly.
    this.#isAnonymous =
      emulator !== undefined ||
      (endpoint !== undefined && /^http:/i.test(endpoint) && (!credentials || isOverheard(endpoint)));
    this.#bucketName = bucketName;
    const settings = {
      ...(endpoint !== undefined && { apiEndpoint: endpoint }),
      ...(own?.envPrefix !== undefined && credentials !== undefined && { keyFilename: credentials }),
      useAuthWithCustomEndpoint: !this.#isAnonymous,
      retryOptions: { autoRetry: false },
      clientOptions: LIMIT_TOKEN_REPLIES,
    };
    exemptFromProxy(endpoint ?? emulator ?? 'https://storage.googleapis.com');
    this.#storage = filesNow(
      listOf(credentials),
      () => new Storage(settings),
      () => {},
    );
  }

  async authenticate(): Promise<void> {
    if (!this.#isAnonymous) await this.#storage().authClient.getAccessToken();
  }

  async create(name: string, bytes: Buffer, attempt: Attempt): Promise<'created' | 'exists'> {
    try {
      await this.#save(name, bytes, attempt, { ifAbsent: true });
      return 'created';
    } catch (error) {
      if (this.describe(error).status === 412) return 'exists';
      throw error;
    }
  }

  replace(name: string, bytes: Buffer, attempt: Attempt): Promise<void> {
    return this.#save(name, bytes, attempt, { ifAbsent: false });
  }

  async stagePart({ temporary }: Upload, { index, bytes }: Part, attempt: Attempt): Promise<undefined> {
    await this.replace(`${temporary}${index}`, bytes, attempt);
  }

  /** One request composes at most 32 objects, so more parts are first composed into intermediate objects. */
  async joinParts(
    { name, temporary }: Upload,
    parts: readonly StagedPart[],
    attempt: Attempt,
  ): Promise<void> {
    const bucket = this.#bucket(attempt);
    const names = parts.map((_, index) => `${temporary}${index}`);
    while (names.length > MAX_SOURCES) {
      const joined = `${temporary}joined-${names.length}`;
      await bucket.combine(names.splice(0, MAX_SOURCES, joined), joined);
      attempt.progress();
    }
    await bucket.combine(names, name);
  }

  read(name: string, attempt: Attempt, range?: ByteRange): Promise<Uint8Array | undefined> {
    return this.#unlessMissing(name, attempt, async () => {
      // Callers check everything that they read against its own digest.
      const body = this.#bucket(attempt)
        .file(name)
        .createReadStream(
          range === undefined
            ? { validation: false }
            : { start: range.from, end: range.from + range.length - 1 },
        );
      let received: ReplyHeaders = {};
      // The SDK throws an uncaught error if a response arrives for a destroyed stream. Until the response,
      // its own timeout closes the connection.
      body.once('response', ({ headers }) => {
        received = headers;
        const stop = () => setImmediate(() => body.destroy(new Error('the download stalled')));
        if (attempt.signal.aborted) stop();
        else attempt.signal.addEventListener('abort', stop);
      });
      return joinBuffers(await readChunks(body, attempt, () => received));
    });
  }

  list({ prefix, after, size, send }: ListRequest): AsyncIterable<Page> {
    return followTokens((pageToken, index) =>
      send((attempt) =>
        this.#readPage({ prefix, pageToken, startOffset: after, maxResults: size(index) }, attempt),
      ),
    );
  }

  /** The SDK would read a reply of any size, and would take one that is not JSON for an empty listing. */
  async #readPage(query: Record<string, string | number | undefined>, { signal }: Attempt): Promise<Page> {
    const storage = this.#storage();
    const given = Object.entries(omitUndefined({ ...query, fields: 'items(name,size),nextPageToken' }));
    const search = given.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join('&');
    const url = `${storage.baseUrl}/b/${this.#bucketName}/o?${search}`;
    const request = { method: 'GET', signal } as const;
    const page = tryDecodeJson(
      pageSchema,
      await requestGcs(storage, { url, isAnonymous: this.#isAnonymous, request }),
    );
    if (page === undefined) throw new Error('the reply is not a listing');
    const names = page.items.map(({ name }) => name);
    return { names, sizes: page.items.map(({ size }) => size), last: names.at(-1), next: page.nextPageToken };
  }

  async remove(name: string, attempt: Attempt): Promise<void> {
    await this.#unlessMissing(name, attempt, () => this.#bucket(attempt).file(name).delete());
  }

  modifiedAt(name: string, attempt: Attempt): Promise<number | undefined> {
    return this.#unlessMissing(name, attempt, async () => {
      // `updated` also changes with the metadata. `timeCreated` is the time at which this content was
      // written.
      const [{ timeCreated }] = await this.#bucket(attempt).file(name).getMetadata();
      return timeCreated === undefined ? undefined : Date.parse(timeCreated);
    });
  }

  async readLifecycle(timeoutMs: number): Promise<LifecycleRule[]> {
    try {
      const [{ lifecycle }] = await this.#bucket({ timeoutMs }).getMetadata();
      return lifecycle?.rule ?? [];
    } catch (error) {
      throw toPortError('read the lifecycle rules', this.describe(error), { writes: false });
    }
  }

  describe(error: unknown): StoreFailure {
    const { code, errors } = error as { code?: unknown; errors?: readonly { reason?: string }[] };
    const status = typeof code === 'number' ? code : undefined;
    const name = status === undefined ? 'Error' : (errors?.[0]?.reason ?? 'ApiError');
    return {
      name,
      message: messageOf(error).replace(/\s+/g, ' ').slice(0, 500),
      status,
      codes: errorCodes(error),
    };
  }

  #save(name: string, bytes: Buffer, attempt: Attempt, { ifAbsent }: { ifAbsent: boolean }): Promise<void> {
    const upload = { bucket: this.#bucketName, name, bytes, ifAbsent, isAnonymous: this.#isAnonymous };
    return uploadToGcs(this.#storage(), upload, attempt);
  }

  /**
   * A missing bucket has the same status as a missing object. Unless the message is explicit, a listing
   * decides.
   */
  async #unlessMissing<T>(name: string, attempt: Attempt, request: () => Promise<T>): Promise<T | undefined> {
    try {
      return await request();
    } catch (error) {
      const { status, message } = this.describe(error);
      if (status !== 404) throw error;
      if (!message.includes('No such object')) await this.#readPage({ prefix: name, maxResults: 1 }, attempt);
      return undefined;
    }
  }

  /** The SDK takes no abort signal, so each request gets the attempt's timeout instead. */
  #bucket({ timeoutMs }: Pick<Attempt, 'timeoutMs'>): Bucket {
    const bucket = this.#storage().bucket(this.#bucketName);
    bucket.interceptors.push({ request: (options) => ({ uri: '', ...options, timeout: timeoutMs }) });
    return bucket;
  }
}
