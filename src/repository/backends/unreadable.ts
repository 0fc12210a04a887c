import { attempt, ignorePortError, isPortError, messageOf, PortError } from '../../core/errors.ts';
import { NOT_SENT } from '../../system/network.ts';
import type { ByteRange } from '../repository.ts';
import type { StoreFailure } from './bucketFailures.ts';
import type { ListRequest, Page } from './listing.ts';
import type { Attempt } from './progress.ts';
import type { Requester, Service } from './requester.ts';
import { UNREADABLE_ON_MINIO } from './retries.ts';
import { findSizeLimit } from './sizeLimit.ts';

/** The number of other objects that are tried before the store counts as failing. */
const CONTROLS = 3;

interface Store {
  readonly requests: Pick<Requester, 'read'>;
  readonly client: Pick<Service, 'describe'> & {
    read(name: string, attempt: Attempt): Promise<Uint8Array | undefined>;
    list(request: ListRequest): AsyncIterable<Pick<Page, 'names' | 'sizes'>>;
  };
  readonly prefix: string;
}

/**
 * Downloads an object, and throws `corrupt` if it keeps failing in a working store.
 *
 * A store that finds bit rot does not return the wrong bytes. MinIO, for example, closes the connection in the
 * middle of the body, or answers 503 if the first block is bad. Both look like an outage. The object counts as
 * damaged if all attempts fail, another object can then be downloaded, and all further attempts fail too.
 */
export async function download<T>(
  store: Store,
  key: string,
  read: (attempt: Attempt) => Promise<T>,
  range?: ByteRange,
): Promise<T> {
  const request = withProvenEnd(store, key, read, range);
  const first = await tryDownload(store, key, request);
  if (!isPortError(first)) return first;
  if (!(await servesOthers(store, key))) throw first;
  const second = await tryDownload(store, key, request);
  if (!isPortError(second)) return second;
  // The store may have been up only for a moment.
  if (!(await servesOthers(store, key))) throw second;
  throw new PortError('corrupt', {
    subject: `get ${key}`,
    message: `the store returns other objects, but keeps failing to return this one (${second.detail})`,
  });
}

/** A store that finds damage in an object has declared its length before, so this is always a fault of the link. */
class CutOff extends Error {}

/**
 * Limits the size of a download, and fails it if it may have been cut off, because the missing bytes would look like
 * damage. If the reply does not state the object's size, a listing does. If the listing lacks the object, as it does
 * behind a delete marker, two attempts must agree.
 */
function withProvenEnd<T>(
  store: Store,
  key: string,
  read: (attempt: Attempt) => Promise<T>,
  { from, length }: ByteRange = { from: 0, length: Infinity },
): (attempt: Attempt) => Promise<T> {
  let longest: number | undefined;
  return async (one) => {
    let received: number | undefined;
    let stated: number | undefined;
    const onDownloaded = (bytes: number, objectBytes: number | undefined): void => {
      [received, stated] = [bytes, objectBytes];
    };
    const result = await read({ ...one, sizeLimit: findSizeLimit(key), onDownloaded });
    if (received === undefined || received === length) return result;
    const size =
      stated ??
      (await findListedSize(store, key, one).catch((error: unknown) => {
        // A listing that fails says nothing about the object.
        throw new CutOff(`no listing confirms the object's size (${messageOf(error)})`);
      }));
    const expected = size === undefined ? longest : Math.min(length, Math.max(0, size - from));
    if (received === expected) return result;
    longest = Math.max(longest ?? 0, received);
    throw new CutOff(`the reply ended after ${received} bytes, which may not be the whole object`);
  };
}

/** The listing is part of the attempt, because a request of its own would wait for a second turn. */
async function findListedSize(
  { client, prefix }: Store,
  key: string,
  one: Attempt,
): Promise<number | undefined> {
  const name = prefix + key;
  for await (const { names, sizes } of client.list({
    prefix: name,
    size: () => 1,
    send: (list) => list(one),
  }))
    return sizes?.[names.indexOf(name)];
  return undefined;
}

/** Returns a failure that damage could explain, and throws any other. */
async function tryDownload<T>(
  { requests, client }: Store,
  key: string,
  request: (attempt: Attempt) => Promise<T>,
): Promise<T | PortError> {
  let isSuspect = false;
  const watched = async (one: Attempt): Promise<T> => {
    isSuspect = false;
    try {
      return await request(one);
    } catch (error) {
      // An attempt that timed out was aborted by this client.
      if (!one.signal.aborted && !(error instanceof CutOff)) isSuspect = mayBeDamage(client.describe(error));
      throw error;
    }
  };
  const result = await attempt(() => requests.read(`get ${key}`, watched), 'unavailable');
  if (isPortError(result) && !(isSuspect && result.isTransient)) throw result;
  return result;
}

function mayBeDamage({ name, status, codes }: StoreFailure): boolean {
  if (status === undefined) return !codes.some((code) => NOT_SENT.includes(code));
  return status < 300 || status === 500 || name === UNREADABLE_ON_MINIO;
}

/** The object's neighbours are tried first, because they have a similar size, and a bad link would cut them off too. */
async function servesOthers(store: Store, key: string): Promise<boolean> {
  const { requests, client, prefix } = store;
  const tried = new Set<string>();
  for (const folder of [key.slice(0, key.lastIndexOf('/') + 1), '']) {
    const names = await ignorePortError(() => listFirstPage(store, folder));
    if (names === undefined) return false;
    for (const name of names.filter((one) => one !== prefix + key && !tried.has(one))) {
      const request = withProvenEnd(store, name.slice(prefix.length), (one) => client.read(name, one));
      const bytes = await ignorePortError(() => requests.read(`get ${name}`, request));
      if (bytes !== undefined) return true;
      if (tried.add(name).size === CONTROLS) return false;
    }
  }
  return false;
}

async function listFirstPage({ requests, client, prefix }: Store, folder: string): Promise<Page['names']> {
  const send: ListRequest['send'] = (request) => requests.read(`list ${folder}`, request);
  for await (const { names } of client.list({ prefix: prefix + folder, size: () => undefined, send }))
    return names;
  return [];
}
