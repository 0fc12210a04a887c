import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { CloudService } from './service.ts';

const TOKEN = 'an-access-token';
const PAGE_SIZE = 5;

interface Stored {
  readonly bytes: Buffer;
  readonly timeCreated: string;
}
type Reply = readonly [status: number, body?: object | string | Buffer, objectBytes?: number];

/**
 * A stand-in for the part of Google Cloud Storage's JSON API that the repository uses, written from the API
 * reference. It also serves the token exchange, so the SDK authenticates as it does with workload identity
 * federation.
 */
export async function startGcs(): Promise<CloudService> {
  const buckets = new Map<string, Map<string, Stored>>();
  // Closing an idle connection could race with a write, whose outcome would then be unknown.
  const server = createServer({ keepAliveTimeout: 0 }, async (request, response) => {
    const [status, body, objectBytes] = answer(buckets, request, await buffer(request));
    const isRaw = typeof body === 'string' || Buffer.isBuffer(body);
    if (objectBytes !== undefined) response.setHeader('x-goog-stored-content-length', objectBytes);
    response.writeHead(status, { 'content-type': isRaw ? 'text/html' : 'application/json; charset=UTF-8' });
    response.end(isRaw ? body : JSON.stringify(body));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-gcs-'));
  const credentialsFor = async (subject: string) => {
    const file = join(dir, subject);
    await writeFile(file, subject);
    const account = {
      type: 'external_account',
      audience: 'tests',
      subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
      token_url: `${endpoint}/token`,
      credential_source: { file },
    };
    await writeFile(`${file}.json`, JSON.stringify(account));
    return {
      GOOGLE_APPLICATION_CREDENTIALS: `${file}.json`,
      GOOGLE_CLOUD_PROJECT: 'tests',
      METADATA_SERVER_DETECTION: 'none',
    };
  };
  return {
    scheme: 'gs',
    endpoint,
    env: await credentialsFor('right'),
    wrongEnv: await credentialsFor('wrong'),
    async newBucket() {
      const name = `test_${randomBytes(8).toString('hex')}`;
      buckets.set(name, new Map());
      return name;
    },
    async stop() {
      server.closeAllConnections();
      server.close();
      await rm(dir, { recursive: true });
    },
  };
}

function answer(buckets: Map<string, Map<string, Stored>>, request: IncomingMessage, body: Buffer): Reply {
  const { pathname, searchParams: query } = new URL(request.url ?? '', 'http://127.0.0.1');
  if (pathname === '/token') {
    const isRight = new URLSearchParams(body.toString()).get('subject_token') === 'right';
    return [
      200,
      { access_token: isRight ? TOKEN : 'a-wrong-token', token_type: 'Bearer', expires_in: 3_600 },
    ];
  }
  if (request.headers.authorization !== `Bearer ${TOKEN}`)
    return failure(401, 'authError', 'Invalid Credentials');
  const [, bucket = '', encoded] =
    /^(?:\/upload)?\/storage\/v1\/b\/([^/]+)\/o(?:\/(.+))?$/.exec(pathname) ?? [];
  const objects = buckets.get(bucket);
  const isDownload = query.get('alt') === 'media';
  // A download gets plain text instead of JSON. This text does not say whether the bucket or the object is
  // missing.
  if (objects === undefined)
    return isDownload ? [404, 'Not Found'] : failure(404, 'notFound', 'The specified bucket does not exist.');
  if (encoded === undefined)
    return request.method === 'POST' ? upload(objects, query, request, body) : list(objects, query);

  if (encoded.endsWith('/compose')) return compose(objects, decodeURIComponent(encoded.slice(0, -8)), body);
  const name = decodeURIComponent(encoded);
  const object = objects.get(name);
  const missing = `No such object: ${bucket}/${name}`;
  if (object === undefined) return isDownload ? [404, missing] : failure(404, 'notFound', missing);
  const [, first, last] = /^bytes=(\d+)-(\d+)$/.exec(request.headers.range ?? '') ?? [];
  if (first !== undefined)
    return [206, object.bytes.subarray(Number(first), Number(last) + 1), object.bytes.length];
  if (isDownload) return [200, object.bytes, object.bytes.length];
  if (request.method !== 'DELETE') return [200, { name, timeCreated: object.timeCreated }];
  objects.delete(name);
  return [204];
}

function upload(
  objects: Map<string, Stored>,
  query: URLSearchParams,
  request: IncomingMessage,
  body: Buffer,
): Reply {
  const [, boundary] = /boundary=(.+)$/.exec(request.headers['content-type'] ?? '') ?? [];
  const [metadata = '', content = ''] = body
    .toString('latin1')
    .split(`--${boundary}`)
    .slice(1)
    .map((part) => part.slice(part.indexOf('\r\n\r\n') + 4, -2));
  const bytes = Buffer.from(content, 'latin1');
  const name = query.get('name') ?? '';
  if (JSON.parse(metadata).md5Hash !== createHash('md5').update(bytes).digest('base64'))
    return failure(400, 'invalid', "Provided MD5 hash doesn't match calculated MD5 hash.");
  if (query.get('ifGenerationMatch') === '0' && objects.has(name))
    return failure(412, 'conditionNotMet', 'At least one of the pre-conditions you specified did not hold.');
  objects.set(name, { bytes, timeCreated: new Date().toISOString() });
  return [200, { name }];
}

function compose(objects: Map<string, Stored>, name: string, body: Buffer): Reply {
  const { sourceObjects } = JSON.parse(body.toString()) as { sourceObjects: { name: string }[] };
  if (sourceObjects.length > 32)
    return failure(400, 'invalid', 'The number of source components exceeds the maximum.');
  const sources = sourceObjects.flatMap((source) => objects.get(source.name)?.bytes ?? []);
  if (sources.length < sourceObjects.length)
    return failure(404, 'notFound', 'A source object was not found.');
  objects.set(name, { bytes: Buffer.concat(sources), timeCreated: new Date().toISOString() });
  return [200, { name }];
}

function list(objects: Map<string, Stored>, query: URLSearchParams): Reply {
  const names = [...objects.keys()]
    .filter((name) => name.startsWith(query.get('prefix') ?? '') && name > (query.get('pageToken') ?? ''))
    .sort();
  const items = names.slice(0, PAGE_SIZE).map((name) => ({
    name,
    ...(query.get('fields')?.includes('size') && { size: String(objects.get(name)?.bytes.length) }),
  }));
  const more = names.length > PAGE_SIZE && { nextPageToken: names[PAGE_SIZE - 1] };
  return [200, { ...(items.length > 0 && { items }), ...more }];
}

function failure(code: number, reason: string, message: string): Reply {
  return [code, { error: { code, message, errors: [{ reason, message }] } }];
}
