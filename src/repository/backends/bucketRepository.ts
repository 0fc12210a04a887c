import { randomUUID } from 'node:crypto';
import { toBuffer } from '../../core/codec/common.ts';
import { ignorePortError, isPortError } from '../../core/errors.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { checkPages } from '../../system/pages.ts';
import { choosePageSize, isBeyond, isInRange, type KeyRange, type ListOptions } from '../keyRange.ts';
import {
  assertRepositoryKey,
  type ByteRange,
  isRepositoryKey,
  type ObjectPart,
  probeRepository,
  type Repository,
  type RepositoryGuarantees,
} from '../repository.ts';
import type { BucketAddress } from './bucketAddress.ts';
import type { StoreCredentials } from './credentials.ts';
import type { ListRequest, Page } from './listing.ts';
import { probeListingOrder } from './listingOrder.ts';
import type { Attempt } from './progress.ts';
import { Requester, type RequestOptions, type Service } from './requester.ts';
import { download } from './unreadable.ts';

export interface BucketOptions extends RequestOptions {
  /** The address of the service, if it is not the default one. */
  readonly endpoint?: string;
  readonly credentials?: StoreCredentials;
}

/**
 * An upload in parts. A service that needs temporary objects for it gives them names that start with
 * `temporary`.
 */
export interface Upload {
  readonly name: string;
  readonly id: string;
  readonly temporary: string;
}

export interface Part {
  readonly index: number;
  readonly bytes: Buffer;
  readonly digest: string;
}

export interface CopiedPart {
  readonly index: number;
  readonly original: NonNullable<ObjectPart['original']>;
}

export interface StagedPart {
  readonly digest: string;
  /** The service's receipt, if it gives one. */
  readonly tag: string | undefined;
}

/**
 * The requests of one service. Each method tries once, and throws the SDK's own errors. A missing object is a
 * normal result, but a missing bucket is an error.
 */
export interface BucketClient extends Service {
  create(name: string, bytes: Buffer, attempt: Attempt, digest?: string): Promise<'created' | 'exists'>;
  replace(name: string, bytes: Buffer, attempt: Attempt): Promise<void>;
  /** Returns the id of a new upload, if the service assigns it. Such a service also has `abortUpload`. */
  beginUpload?(name: string, attempt: Attempt): Promise<string | undefined>;
  stagePart(upload: Upload, part: Part, attempt: Attempt): Promise<StagedPart['tag']>;
  /** Stages a part without transferring it. Returns `undefined` if the service does not report its digest. */
  copyPart?(upload: Upload, part: CopiedPart, attempt: Attempt): Promise<StagedPart | undefined>;
  canCopy?(original: CopiedPart['original']): boolean;
  /** Replaces the object with the staged parts, in one step. */
  joinParts(upload: Upload, parts: readonly StagedPart[], attempt: Attempt): Promise<void>;
  abortUpload?(upload: Upload, attempt: Attempt): Promise<void>;
  read(name: string, attempt: Attempt, range?: ByteRange): Promise<Uint8Array | undefined>;
  list(request: ListRequest): AsyncIterable<Page>;
  remove(name: string, attempt: Attempt): Promise<void>;
  modifiedAt(name: string, attempt: Attempt): Promise<number | undefined>;
  /** Returns the properties of this bucket that break the repository's guarantees, in whole sentences. */
  findProblems?(attempt: Attempt): Promise<string[]>;
  /** Absent if the SDK keeps only idle connections, which do not prevent the process from exiting. */
  close?(): void;
}

const PARTS_AT_A_TIME = 2;

/** A repository in S3, Google Cloud Storage or Azure Blob Storage. */
export class BucketRepository<Client extends BucketClient = BucketClient> implements Repository {
  readonly url: string;
  protected readonly client: Client;
  protected readonly prefix: string;
  protected readonly requests: Requester;
  /** Cleared when the store has failed to copy an intact part, for example for lack of a permission. */
  #triesCopying = true;

  constructor(client: Client, { url, prefix }: BucketAddress, options: BucketOptions) {
    this.url = url;
    this.client = client;
    this.prefix = prefix;
    this.requests = new Requester(client, options);
  }

  /** If the response is lost, reads the object to find out whether this call wrote it. */
  async putIfAbsent(key: string, bytes: Uint8Array, digest?: string): Promise<'created' | 'exists'> {
    assertRepositoryKey(key);
    try {
      return await this.create(key, toBuffer(bytes), digest);
    } catch (error) {
      if (!isPortError(error, 'outcomeUnknown')) throw error;
      const stored = await this.get(key).catch(() => undefined);
      if (stored === undefined) throw error;
      return toBuffer(stored).equals(bytes) ? 'created' : 'exists';
    }
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    assertRepositoryKey(key);
    await this.requests.write(`put ${key}`, (attempt) =>
      this.client.replace(this.prefix + key, toBuffer(bytes), attempt),
    );
  }

  get(key: string): Promise<Uint8Array | undefined> {
    return this.download(key, (attempt) => this.client.read(this.prefix + key, attempt));
  }

  getRange(key: string, range: ByteRange): Promise<Uint8Array | undefined> {
    return this.download(key, (attempt) => this.client.read(this.prefix + key, attempt, range), range);
  }

  async putInParts(key: string, parts: readonly ObjectPart[]): Promise<void> {
    assertRepositoryKey(key);
    const { client, prefix } = this;
    const write = <T>(request: (attempt: Attempt) => Promise<T>) =>
      this.requests.write(`put ${key}`, request);
    const begin = client.beginUpload?.bind(client, prefix + key);
    const id = (begin && (await write(begin))) ?? randomUUID();
    const temporary = `${key}.${id}.`;
    const upload = { name: prefix + key, id, temporary: prefix + temporary };
    const abort = client.abortUpload?.bind(client, upload);
    try {
      const staged = await TaskPool.each([...parts.entries()], PARTS_AT_A_TIME, ([index, part]) =>
        this.#stagePart(key, upload, index, part),
      );
      await write((attempt) => client.joinParts(upload, staged, attempt));
    } catch (error) {
      // An upload that is neither completed nor aborted keeps its parts, and the store bills for them.
      if (abort !== undefined) await ignorePortError(() => write(abort));
      throw error;
    } finally {
      if (abort === undefined)
        await ignorePortError(async () => {
          for await (const leftOver of this.list(temporary)) await this.delete(leftOver);
        });
    }
  }

  /** Lets the store copy the part if it can. Unless the copy has the right digest, an upload replaces it. */
  async #stagePart(key: string, upload: Upload, index: number, part: ObjectPart): Promise<StagedPart> {
    const { client, requests } = this;
    const { digest, original } = part;
    const isCopyable = original !== undefined && this.#triesCopying && client.canCopy?.(original) === true;
    if (isCopyable) {
      const copy = async (attempt: Attempt) => await client.copyPart?.(upload, { index, original }, attempt);
      const copied = await ignorePortError(() => requests.write(`put ${key}`, copy));
      if (copied?.digest === digest) {
        original.onCopied();
        return copied;
      }
    }
    const read = { index, digest, bytes: toBuffer(await part.read()) };
    if (isCopyable) this.#triesCopying = false;
    const tag = await requests.write(`put ${key}`, (attempt) => client.stagePart(upload, read, attempt));
    return { digest, tag };
  }

  async *list(prefix: string, range?: ListOptions): AsyncIterable<string> {
    const bounds = this.toNames(range);
    const subject = `list ${this.prefix}${prefix}`;
    const pages = this.client.list({
      prefix: this.prefix + prefix,
      after: bounds.after,
      size: (page) => choosePageSize(page, range),
      send: (request) => this.requests.read(subject, request),
    });
    for await (const page of checkPages(subject, pages, this.requests.interrupt)) {
      for (const [index, name] of page.names.entries()) {
        if (isBeyond(name, bounds)) return;
        // A parsed name is a slice that retains the whole reply, and a command may hold the key of every object.
        const key = structuredClone(name.slice(this.prefix.length));
        if (!isInRange(name, bounds) || !isRepositoryKey(key)) continue;
        const size = page.sizes?.[index];
        if (size !== undefined) range?.onSize?.(key, [size]);
        yield key;
      }
    }
  }

  protected toNames({ after, before }: KeyRange = {}): KeyRange {
    return { after: after && this.prefix + after, before: before && this.prefix + before };
  }

  delete(key: string): Promise<void> {
    return this.requests.write(`delete ${key}`, (attempt) => this.client.remove(this.prefix + key, attempt));
  }

  async probe(): Promise<RepositoryGuarantees> {
    const key = `probe/${randomUUID()}`;
    const found = await probeRepository(this, key);
    const order = await probeListingOrder(this, `${key}-order/`);
    return { ...found, problems: [...found.problems, ...order, ...(await this.findProblems(key))] };
  }

  storedAt(key: string): Promise<number | undefined> {
    return this.requests.read(`head ${key}`, (attempt) => this.client.modifiedAt(this.prefix + key, attempt));
  }

  async close(): Promise<void> {
    this.requests.close();
    this.client.close?.();
  }

  protected download<T>(
    key: string,
    request: (attempt: Attempt) => Promise<T>,
    range?: ByteRange,
  ): Promise<T> {
    return download(
      { requests: this.requests, client: this.client, prefix: this.prefix },
      key,
      request,
      range,
    );
  }

  protected create(key: string, bytes: Buffer, digest?: string): Promise<'created' | 'exists'> {
    return this.requests.write(`put ${key}`, (attempt) =>
      this.client.create(this.prefix + key, bytes, attempt, digest),
    );
  }

  /** Any test objects get keys that start with `_probeKey`. */
  protected findProblems(_probeKey: string): Promise<string[]> {
    return this.requests.read('probe', async (attempt) => (await this.client.findProblems?.(attempt)) ?? []);
  }
}

/** An enabled rule of a bucket that makes current objects unreadable once they are old enough. */
export interface LifecycleRule {
  readonly name: string;
  readonly action: 'deletes' | 'archives';
  /** For example `after 30 days`. */
  readonly when: string;
  /** The rule applies to names that start with one of these. */
  readonly prefixes: readonly string[];
}
