import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { PagedStore } from '../../test/support/meteredBucket.ts';
import type { Setting } from './benchmark.ts';

export interface Counts {
  requests: number;
  names: number;
  uploadedBytes: number;
  downloadedBytes: number;
}

export const BUCKET = 'aged';

/** Serves a store in memory as an S3 bucket. A real server would need hours to take a year's objects. */
export class CountingS3 {
  readonly store = new PagedStore();
  /** The options of `sandbox up` for this bucket. */
  flags: string[] = [];
  /** The `repository` section of a configuration for this bucket. */
  readonly repository = { url: `s3://${BUCKET}`, endpoint: '', region: 'us-east-1' };
  listingMs = 0;
  #counts: Counts = { requests: 0, names: 0, uploadedBytes: 0, downloadedBytes: 0 };

  static async start({ defer }: Setting): Promise<CountingS3> {
    const s3 = new CountingS3();
    const server = createServer({ keepAliveTimeout: 0 }, (request, response) =>
      s3.#serve(request, response).catch(() => response.destroy()),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    defer(async () => server.close().closeAllConnections());
    const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    s3.repository.endpoint = endpoint;
    s3.flags = ['--repo', `s3://${BUCKET}`, '--repo-endpoint', endpoint, '--repo-region', 'us-east-1'];
    Object.assign(process.env, { AWS_ACCESS_KEY_ID: 'unchecked', AWS_SECRET_ACCESS_KEY: 'unchecked' });
    return s3;
  }

  /** Returns the counts since the previous call. */
  takeCounts(): Counts {
    const counts = this.#counts;
    this.#counts = { requests: 0, names: 0, uploadedBytes: 0, downloadedBytes: 0 };
    return counts;
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://bucket');
    const key = pathname.slice(`/${BUCKET}/`.length);
    const body = Buffer.concat(await request.toArray());
    const fail = (status: number, code: string) =>
      response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`);
    this.#counts.requests += 1;
    this.#counts.uploadedBytes += body.length;
    if (searchParams.has('list-type')) return response.end(await this.#list(searchParams));
    if (key === '') return fail(501, 'NotImplemented');
    if (request.method === 'PUT') {
      const overwrites = request.headers['if-none-match'] === undefined;
      const outcome = this.store.put(key, body, Date.now(), overwrites);
      return overwrites || outcome === 'created' ? response.end() : fail(412, 'PreconditionFailed');
    }
    if (request.method === 'DELETE') {
      this.store.delete(key);
      return response.writeHead(204).end();
    }
    const storedAt = this.store.storedAt(key);
    const bytes = this.store.borrow(key);
    if (storedAt === undefined || bytes === undefined) return fail(404, 'NoSuchKey');
    const [range, first = 0, last] = /^bytes=(\d+)-(\d+)?$/.exec(request.headers.range ?? '') ?? [];
    const part = bytes.subarray(Number(first), Number(last ?? bytes.length) + 1);
    if (range !== undefined) {
      response.statusCode = 206;
      response.setHeader(
        'content-range',
        `bytes ${first}-${Number(first) + part.length - 1}/${bytes.length}`,
      );
    }
    if (request.method === 'GET') this.#counts.downloadedBytes += part.length;
    response.setHeader('content-length', part.length);
    return response.setHeader('last-modified', new Date(storedAt).toUTCString()).end(part);
  }

  async #list(query: URLSearchParams): Promise<string> {
    await sleep(this.listingMs);
    const size = Number(query.get('max-keys') ?? 1_000);
    const after = query.get('continuation-token') ?? query.get('start-after') ?? '';
    const keys = this.store.page(query.get('prefix') ?? '', after, size);
    this.#counts.names += keys.length;
    const isTruncated = keys.length === size;
    const token = isTruncated ? `<NextContinuationToken>${keys.at(-1)}</NextContinuationToken>` : '';
    const contents = keys
      .map((key) => `<Contents><Key>${key}</Key><Size>${this.store.borrow(key)?.length}</Size></Contents>`)
      .join('');
    return `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated>${token}${contents}</ListBucketResult>`;
  }
}
