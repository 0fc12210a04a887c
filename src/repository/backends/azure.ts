import { createHash } from 'node:crypto';
import type { Pipeline, PipelinePolicy } from '@azure/core-rest-pipeline';
import type { TokenCredential } from '@azure/identity';
import {
  type BlobRequestConditions,
  BlobServiceClient,
  type ContainerClient,
  StorageSharedKeyCredential,
} from '@azure/storage-blob';
import { omitUndefined } from '../../core/compare.ts';
import { messageOf, PortError } from '../../core/errors.ts';
import { INPUT_LIMITS } from '../../core/limits.ts';
import { listOf } from '../../core/text.ts';
import { joinBuffers } from '../../system/buffers.ts';
import { filesNow } from '../../system/files.ts';
import { readXmlReply } from '../../system/input.ts';
import { errorCodes, isOverheard } from '../../system/network.ts';
import { followTokens } from '../../system/pages.ts';
import { findExemption } from '../../system/proxy.ts';
import type { ByteRange, Repository } from '../repository.ts';
import { withLimitedReplies, withOwnRenewal } from './azureTokens.ts';
import { parseBucketAddress } from './bucketAddress.ts';
import type { StoreFailure } from './bucketFailures.ts';
import {
  type BucketClient,
  type BucketOptions,
  BucketRepository,
  type Part,
  type StagedPart,
  type Upload,
} from './bucketRepository.ts';
import { missingCredentials, selectEnvironment } from './credentials.ts';
import type { ListRequest, Page } from './listing.ts';
import { type Attempt, EMPTY_OBJECT_STATUS, readChunks, streamUpload } from './progress.ts';

/** `Requester` does the retrying, because it must know whether an earlier attempt may have succeeded. */
const PIPELINE = { retryOptions: { maxTries: 1 } } as const;
const LONGER_THAN_ANY_OBJECT = 2 * INPUT_LIMITS.objectBytes;

/**
 * Opens `az://container/prefix` without contacting the server. The account and credentials come from the
 * environment.
 */
export async function openAzureRepository(url: string, options: BucketOptions = {}): Promise<Repository> {
  const address = parseBucketAddress('az', url);
  const { service, authenticate = async () => {} } = await connect(address.url, options);
  const pipeline = findPipeline(service);
  // The SDK applies the proxy variables itself, but also to loopback, and it understands only some forms of
  // NO_PROXY. It has no option that turns this off.
  if (findExemption(service.url) !== undefined) pipeline.removePolicy({ name: 'proxyPolicy' });
  pipeline.addPolicy(LIMIT_REPLIES, { afterPhase: 'Sign' });
  const client = new AzureClient(service.getContainerClient(address.bucket), authenticate);
  return new BucketRepository(client, address, options);
}

/** All clients that derive from the service share its pipeline. */
function findPipeline(service: BlobServiceClient): Pipeline {
  return (service as unknown as { storageClientContext: { pipeline: Pipeline } }).storageClientContext
    .pipeline;
}

/** The attempts at listings, by their abort signal, which the SDK passes on to its pipeline. */
const LISTINGS = new WeakMap<object, Attempt>();

/** Asks for every reply as a stream, and reads those that the SDK would have read whole. */
const LIMIT_REPLIES: PipelinePolicy = {
  name: 'limitReplies',
  async sendRequest(request, next) {
    const streamResponseStatusCodes = new Set([Number.POSITIVE_INFINITY]);
    const response = { ...(await next({ ...request, streamResponseStatusCodes })), request };
    const { readableStreamBody: body, ...head } = response;
    if (body === undefined || request.streamResponseStatusCodes?.has(head.status)) return response;
    const bytes = await readXmlReply(body, LISTINGS.get(request.abortSignal ?? {}) ?? { progress: () => {} });
    return { ...head, bodyAsText: bytes.toString() };
  },
};

/** Accepts the variable names of both the Azure CLI and Restate, so that one environment serves all three. */
async function connect(
  url: string,
  { endpoint: configuredEndpoint, credentials }: BucketOptions,
): Promise<{ service: BlobServiceClient; authenticate?: () => Promise<void> }> {
  const env = selectEnvironment(credentials);
  const refuse = (message: string) => new PortError('denied', { subject: `open ${url}`, message });
  const connectionString = env.AZURE_STORAGE_CONNECTION_STRING;
  if (connectionString && configuredEndpoint === undefined) {
    try {
      return { service: BlobServiceClient.fromConnectionString(connectionString, PIPELINE) };
    } catch {
      throw refuse('AZURE_STORAGE_CONNECTION_STRING is not a valid connection string');
    }
  }
  const namedAccount = env.AZURE_STORAGE_ACCOUNT_NAME || env.AZURE_STORAGE_ACCOUNT;
  const endpoint = configuredEndpoint ?? (namedAccount && `https://${namedAccount}.blob.core.windows.net`);
  if (!endpoint || !URL.canParse(endpoint))
    throw refuse(
      'the storage account is unknown. ' +
        `Set \`endpoint\` or ${credentials?.envPrefix ?? ''}AZURE_STORAGE_ACCOUNT_NAME`,
    );

  const key =
    env.AZURE_STORAGE_ACCOUNT_KEY ||
    env.AZURE_STORAGE_ACCESS_KEY ||
    env.AZURE_STORAGE_KEY ||
    /AccountKey=([^;]+)/.exec(connectionString ?? '')?.[1];
  if (key) {
    const credential = new StorageSharedKeyCredential(findAccount(endpoint) ?? namedAccount ?? '', key);
    return { service: new BlobServiceClient(endpoint, credential, PIPELINE) };
  }
  // Unlike a key, which only signs requests, a token is sent as it is.
  if (isOverheard(endpoint)) throw refuse('tokens are sent only over HTTPS. Use an https endpoint');
  const sas = env.AZURE_STORAGE_SAS_TOKEN || env.AZURE_STORAGE_SAS_KEY;
  if (sas)
    return { service: new BlobServiceClient(`${endpoint}?${sas.replace(/^\?/, '')}`, undefined, PIPELINE) };

  const { ClientSecretCredential, DefaultAzureCredential } = await import('@azure/identity');
  const { AZURE_TENANT_ID: tenant, AZURE_CLIENT_ID: client, AZURE_CLIENT_SECRET: secret } = env;
  const envPrefix = credentials?.envPrefix;
  const principal =
    envPrefix && tenant && client && secret
      ? withLimitedReplies((options) => new ClientSecretCredential(tenant, client, secret, options))
      : undefined;
  if (envPrefix !== undefined && principal === undefined)
    throw missingCredentials(url, envPrefix, [
      'AZURE_STORAGE_ACCOUNT_KEY (or a SAS token or a service principal)',
    ]);
  // The SDK keeps the first certificate that it has used, so a renewed file needs a new credential.
  const current = filesNow(
    listOf(env.AZURE_CLIENT_CERTIFICATE_PATH),
    () => principal ?? withLimitedReplies((options) => new DefaultAzureCredential(options)),
    () => {},
  );
  const credential: TokenCredential = { getToken: (...request) => current().getToken(...request) };
  return {
    service: new BlobServiceClient(endpoint, withOwnRenewal(credential), PIPELINE),
    authenticate: async () => void (await credential.getToken('https://storage.azure.com/.default')),
  };
}

/**
 * Azure has the account in the host name, and its emulator has it in the path. A custom domain has neither.
 */
function findAccount(endpoint: string): string | undefined {
  const { hostname, pathname } = new URL(endpoint);
  return pathname.split('/')[1] || /^([a-z0-9]+)\.(?:[^.]+\.)?blob\./.exec(hostname)?.[1];
}

/** The codes with which Azure refuses to create a blob that exists. */
const EXISTS = /^(BlobAlreadyExists|ConditionNotMet|BlobImmutableDueTo\w+)$/;

class AzureClient implements BucketClient {
  readonly #container: ContainerClient;
  readonly authenticate: () => Promise<void>;

  constructor(container: ContainerClient, authenticate: () => Promise<void>) {
    this.#container = container;
    this.authenticate = authenticate;
  }

  async create(name: string, bytes: Buffer, attempt: Attempt): Promise<'created' | 'exists'> {
    try {
      await this.#upload(name, bytes, attempt, { ifNoneMatch: '*' });
      return 'created';
    } catch (error) {
      if (EXISTS.test(this.describe(error).name)) return 'exists';
      throw error;
    }
  }

  replace(name: string, bytes: Buffer, attempt: Attempt): Promise<void> {
    return this.#upload(name, bytes, attempt, {});
  }

  async stagePart(upload: Upload, { index, bytes }: Part, attempt: Attempt): Promise<undefined> {
    await this.#container
      .getBlockBlobClient(upload.name)
      .stageBlock(blockId(upload, index), () => streamUpload([bytes], attempt), bytes.length, {
        abortSignal: attempt.signal,
        transactionalContentMD5: createHash('md5').update(bytes).digest(),
      });
  }

  async joinParts(upload: Upload, parts: readonly StagedPart[], { signal }: Attempt): Promise<void> {
    const blocks = parts.map((_, index) => blockId(upload, index));
    await this.#container.getBlockBlobClient(upload.name).commitBlockList(blocks, { abortSignal: signal });
  }

  read(name: string, attempt: Attempt, range?: ByteRange): Promise<Uint8Array | undefined> {
    return this.#unlessMissing(async () => {
      // The SDK sends no range that starts at the first byte unless it has an end.
      const { from, length } = range ?? { from: 0, length: LONGER_THAN_ANY_OBJECT };
      const reply = await this.#container
        .getBlobClient(name)
        .download(from, length, { abortSignal: attempt.signal, maxRetryRequests: 0 })
        .catch((error: unknown) => {
          if (range !== undefined || this.describe(error).status !== EMPTY_OBJECT_STATUS) throw error;
        });
      if (reply === undefined) return new Uint8Array();
      const { readableStreamBody: body, contentLength = 0, contentRange } = reply;
      if (body === undefined) throw new Error('the response has no body');
      const headers = { 'content-length': String(contentLength), 'content-range': contentRange };
      return joinBuffers(await readChunks(body, attempt, () => headers));
    });
  }

  list(request: ListRequest): AsyncIterable<Page> {
    return followTokens((token, index) =>
      request.send((attempt) => this.#readPage(request, token, index, attempt)),
    );
  }

  async #readPage(
    { prefix, after, size }: ListRequest,
    token: string | undefined,
    index: number,
    attempt: Attempt,
  ): Promise<Page> {
    // A page can have several megabytes.
    LISTINGS.set(attempt.signal, attempt);
    const pages = this.#container
      .listBlobsFlat({ prefix, abortSignal: attempt.signal, ...omitUndefined({ startFrom: after }) })
      .byPage(omitUndefined({ continuationToken: token, maxPageSize: size(index) }));
    for await (const { segment, continuationToken: next } of pages) {
      const names = segment.blobItems.map(({ name }) => name);
      const sizes = segment.blobItems.map(({ properties }) => properties.contentLength);
      return { names, sizes, last: names.at(-1), next };
    }
    throw new Error('the response has no page');
  }

  async remove(name: string, { signal }: Attempt): Promise<void> {
    await this.#unlessMissing(() => this.#container.getBlobClient(name).delete({ abortSignal: signal }));
  }

  modifiedAt(name: string, { signal }: Attempt): Promise<number | undefined> {
    return this.#unlessMissing(async () => {
      const { lastModified } = await this.#container
        .getBlobClient(name)
        .getProperties({ abortSignal: signal });
      return lastModified?.getTime();
    });
  }

  async findProblems({ signal }: Attempt): Promise<string[]> {
    // Not every role may read the account's properties, and the repository works without them.
    const account = await this.#container.getAccountInfo({ abortSignal: signal }).catch(() => undefined);
    return account?.isHierarchicalNamespaceEnabled === true
      ? [
          'The storage account has a hierarchical namespace, ' +
            'so it lists directories and uses a different order. Use an account without one.',
        ]
      : [];
  }

  describe(error: unknown): StoreFailure {
    const { statusCode: status, code, details } = error as AzureError;
    // The response to a HEAD request has no body, so its error code is only in a header.
    const name = status === undefined ? 'Error' : (code ?? details?.errorCode ?? 'RestError');
    return { name, message: messageOf(error).split('\n')[0] ?? '', status, codes: errorCodes(error) };
  }

  /** The server verifies the MD5 before it stores the blob. */
  async #upload(
    name: string,
    bytes: Buffer,
    attempt: Attempt,
    conditions: BlobRequestConditions,
  ): Promise<void> {
    await this.#container
      .getBlockBlobClient(name)
      .upload(() => streamUpload([bytes], attempt), bytes.length, {
        abortSignal: attempt.signal,
        conditions,
        blobHTTPHeaders: { blobContentMD5: createHash('md5').update(bytes).digest() },
      });
  }

  async #unlessMissing<T>(request: () => Promise<T>): Promise<T | undefined> {
    try {
      return await request();
    } catch (error) {
      if (this.describe(error).name === 'BlobNotFound') return undefined;
      throw error;
    }
  }
}

/** All block ids of a blob must have the same length. */
function blockId({ id }: Upload, index: number): string {
  return Buffer.from(`${id}-${String(index).padStart(5, '0')}`).toString('base64');
}

interface AzureError {
  readonly statusCode?: number;
  readonly code?: string;
  readonly details?: { readonly errorCode?: string };
}
