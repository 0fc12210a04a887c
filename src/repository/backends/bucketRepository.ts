import { randomUUID } from 'node:crypto';
import { ignorePortError, isPortError, messageOf, PortError } from '../../core/errors.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { systemClock } from '../../system/machine.ts';
import { retry } from '../../system/retry.ts';
import {
  assertRepositoryKey,
  type ObjectPart,
  probeRepository,
  type Repository,
  type RepositoryGuarantees,
} from '../repository.ts';
import type { BucketAddress } from './bucketAddress.ts';
import { type StoreFailure, toPortError } from './bucketFailures.ts';
import type { StoreCredentials } from './credentials.ts';
import { type Attempt, TimedOut, withTimeout } from './progress.ts';

export interface BucketOptions {
  /** The address of the service, if it is not the default one. */
  readonly endpoint?: string;
  readonly credentials?: StoreCredentials;
  /** How long a request may make no progress. */
  readonly requestTimeoutMs?: number;
  /** The timeout for the server's first response. */
  readonly firstAnswerMs?: number;
}

export interface ByteRange {
  readonly from: number;
  readonly length: number;
}

/** An upload in parts. A service that needs temporary objects for it gives them names that start with `temporary`. */
export interface Upload {
  readonly name: string;
  readonly id: string;
  readonly temporary: string;
}

export interface Page {
  /** In ascending order. */
  readonly names: readonly string[];
  /** The token for the next page, if there is one. */
  readonly next: string | undefined;
}

/**
 * The requests of one service. Each method tries once, and throws the SDK's own errors. A missing object is a normal
 * result, but a missing bucket is an error.
 */
export interface BucketClient {
  /** Obtains a token in advance, because that can take longer than the timeout for the first response. */
  authenticate(): Promise<void>;
  create(name: string, bytes: Buffer, attempt: Attempt): Promise<'created' | 'exists'>;
  replace(name: string, bytes: Buffer, attempt: Attempt): Promise<void>;
  stagePart(upload: Upload, index: number, bytes: Buffer, attempt: Attempt): Promise<void>;
  /** Replaces the object with the staged parts, in one step. */
  joinParts(upload: Upload, count: number, attempt: Attempt): Promise<void>;
  read(name: string, attempt: Attempt, range?: ByteRange): Promise<Uint8Array | undefined>;
  list(prefix: string, token: string | undefined, attempt: Attempt): Promise<Page>;
  remove(name: string, attempt: Attempt): Promise<void>;
  modifiedAt(name: string, attempt: Attempt): Promise<number | undefined>;
  /** Returns the properties of this bucket that break the repository's guarantees, in whole sentences. */
  findProblems?(attempt: Attempt): Promise<string[]>;
  describe(error: unknown): StoreFailure;
}

/** A request is tried this many times. While the server is throttling, it is retried for `THROTTLED_MS`. */
const ATTEMPTS = 3;
const THROTTLED_MS = 10_000;
/** There is no limit on the total time, because one attempt may take long while it makes progress. */
const SCHEDULE = { forMs: Infinity, everyMs: 200 } as const;

const PARTS_AT_A_TIME = 2;

/** After the first request to a server has timed out, further requests fail immediately for this long. */
export const SILENCE_MS = 30_000;

/** A repository in Google Cloud Storage or Azure Blob Storage. It adds timeouts and retries to the service's client. */
export class BucketRepository implements Repository {
  readonly url: string;
  readonly #client: BucketClient;
  readonly #prefix: string;
  readonly #requestTimeoutMs: number;
  readonly #firstAnswerMs: number;
  #hasAnswered = false;
  #silentUntil = 0;

  constructor(client: BucketClient, { url, prefix }: BucketAddress, options: BucketOptions) {
    this.url = url;
    this.#client = client;
    this.#prefix = prefix;
    this.#requestTimeoutMs = options.requestTimeoutMs ?? 30_000;
    this.#firstAnswerMs = Math.min(options.firstAnswerMs ?? 5_000, this.#requestTimeoutMs);
  }

  /** If the response is lost, reads the object to find out whether this call wrote it. */
  async putIfAbsent(key: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    assertRepositoryKey(key);
    try {
      return await this.#send(`put ${key}`, { writes: true }, (attempt) =>
        this.#client.create(this.#prefix + key, toBuffer(bytes), attempt),
      );
    } catch (error) {
      if (!isPortError(error, 'outcomeUnknown')) throw error;
      const stored = await this.get(key).catch(() => undefined);
      if (stored === undefined) throw error;
      return toBuffer(stored).equals(bytes) ? 'created' : 'exists';
    }
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    assertRepositoryKey(key);
    await this.#send(`put ${key}`, { writes: true }, (attempt) =>
      this.#client.replace(this.#prefix + key, toBuffer(bytes), attempt),
    );
  }

  get(key: string): Promise<Uint8Array | undefined> {
    return this.#send(`get ${key}`, { writes: false }, (attempt) =>
      this.#client.read(this.#prefix + key, attempt),
    );
  }

  getRange(key: string, range: ByteRange): Promise<Uint8Array | undefined> {
    return this.#send(`get ${key}`, { writes: false }, (attempt) =>
      this.#client.read(this.#prefix + key, attempt, range),
    );
  }

  async putInParts(key: string, parts: readonly ObjectPart[]): Promise<void> {
    assertRepositoryKey(key);
    const id = randomUUID();
    const temporary = `${key}.${id}.`;
    const upload = { name: this.#prefix + key, id, temporary: this.#prefix + temporary };
    try {
      await TaskPool.each([...parts.entries()], PARTS_AT_A_TIME, async ([index, part]) => {
        const bytes = toBuffer(await part.read());
        await this.#send(`put ${key}`, { writes: true }, (attempt) =>
          this.#client.stagePart(upload, index, bytes, attempt),
        );
      });
      await this.#send(`put ${key}`, { writes: true }, (attempt) =>
        this.#client.joinParts(upload, parts.length, attempt),
      );
    } finally {
      await ignorePortError(async () => {
        for await (const leftOver of this.list(temporary)) await this.delete(leftOver);
      });
    }
  }

  async *list(prefix: string): AsyncIterable<string> {
    let token: string | undefined;
    do {
      const page = await this.#send(`list ${this.#prefix}${prefix}`, { writes: false }, (attempt) =>
        this.#client.list(this.#prefix + prefix, token, attempt),
      );
      for (const name of page.names) yield name.slice(this.#prefix.length);
      token = page.next;
    } while (token !== undefined);
  }

  delete(key: string): Promise<void> {
    return this.#send(`delete ${key}`, { writes: true }, (attempt) =>
      this.#client.remove(this.#prefix + key, attempt),
    );
  }

  async probe(): Promise<RepositoryGuarantees> {
    const found = await probeRepository(this, `probe/${randomUUID()}`);
    const problems = await this.#send(
      'probe',
      { writes: false },
      async (attempt) => (await this.#client.findProblems?.(attempt)) ?? [],
    );
    return { ...found, problems: [...found.problems, ...problems] };
  }

  storedAt(key: string): Promise<number | undefined> {
    return this.#send(`head ${key}`, { writes: false }, (attempt) =>
      this.#client.modifiedAt(this.#prefix + key, attempt),
    );
  }

  /** The SDKs keep only idle connections, which do not prevent the process from exiting. */
  async close(): Promise<void> {}

  async #send<T>(
    subject: string,
    { writes }: { readonly writes: boolean },
    request: (attempt: Attempt) => Promise<T>,
  ): Promise<T> {
    let attempts = 0;
    let status: number | undefined;
    let unknown: PortError | undefined;
    const once = async () => {
      attempts += 1;
      status = undefined;
      if (!this.#hasAnswered) await this.#prepare(subject);
      try {
        const timeoutMs = this.#hasAnswered ? this.#requestTimeoutMs : this.#firstAnswerMs;
        const result = await withTimeout(timeoutMs, request);
        this.#hasAnswered = true;
        return result;
      } catch (error) {
        if (error instanceof TimedOut && !this.#hasAnswered)
          this.#silentUntil = systemClock.now() + SILENCE_MS;
        // The SDK's error is not kept as the cause, because it holds the request with its credentials.
        const found = this.#client.describe(error);
        status = found.status;
        this.#hasAnswered ||= status !== undefined;
        const failure = toPortError(subject, found, { writes });
        if (failure.failure === 'outcomeUnknown') unknown ??= failure;
        throw failure;
      }
    };
    const throttledUntil = systemClock.now() + THROTTLED_MS;
    const isThrottled = () => (status === 429 || status === 503) && systemClock.now() <= throttledUntil;
    const isRetryable = (error: unknown) =>
      isPortError(error) && error.isTransient && (attempts < ATTEMPTS || isThrottled());
    try {
      return await retry(systemClock, SCHEDULE, once, isRetryable);
    } catch (error) {
      // A later attempt that certainly failed says nothing about an earlier one that may have succeeded.
      throw unknown ?? error;
    }
  }

  /**
   * Runs before each request until the server has responded once. A server that accepts connections and never responds
   * would otherwise cost one timeout for each of the many requests of a command.
   */
  async #prepare(subject: string): Promise<void> {
    if (systemClock.now() < this.#silentUntil) {
      const message = `no response within ${this.#firstAnswerMs} ms`;
      throw new PortError('unavailable', { subject, message, isTransient: false });
    }
    try {
      await withTimeout(this.#requestTimeoutMs, () => this.#client.authenticate());
    } catch (error) {
      const message = `cannot obtain credentials: ${messageOf(error).split('\n')[0]}`;
      throw new PortError(error instanceof TimedOut ? 'unavailable' : 'denied', { subject, message });
    }
  }
}

function toBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
