import { createHash, randomUUID } from 'node:crypto';
import type { Readable } from 'node:stream';
import type { Storage } from '@google-cloud/storage';
import { request as send } from 'undici';
import { parseJson } from '../../../core/codec/json.ts';
import { sumBy } from '../../../core/compare.ts';
import { readServiceReply } from '../../../system/input.ts';
import { withOutsideDispatcher } from '../../../system/proxyDispatcher.ts';
import { type Attempt, streamUpload } from '../progress.ts';

export interface GcsUpload {
  readonly bucket: string;
  readonly name: string;
  readonly bytes: Buffer;
  /** Whether to refuse the upload if the object exists. */
  readonly ifAbsent: boolean;
  readonly isAnonymous: boolean;
}

/**
 * Uploads an object with one multipart request, and throws errors in the form of the SDK's. The SDK's own
 * upload cannot be aborted, and has only a total time limit, which a slow link exceeds.
 */
export async function uploadToGcs(storage: Storage, upload: GcsUpload, attempt: Attempt): Promise<void> {
  const { bucket, name, bytes, ifAbsent, isAnonymous } = upload;
  // Generation 0 matches only if there is no live object with this name.
  const query = `uploadType=multipart&name=${encodeURIComponent(name)}${ifAbsent ? '&ifGenerationMatch=0' : ''}`;
  const url = `${storage.apiEndpoint}/upload/storage/v1/b/${bucket}/o?${query}`;
  const contentType = 'application/octet-stream';
  // The server verifies the MD5 before it stores the object.
  const md5Hash = createHash('md5').update(bytes).digest('base64');
  const metadata = JSON.stringify({ contentType, cacheControl: 'no-store', md5Hash });
  const boundary = randomUUID();
  const pieces = [
    Buffer.from(`--${boundary}\r\nContent-Type: application/json\r\n\r\n${metadata}\r\n`),
    Buffer.from(`--${boundary}\r\nContent-Type: ${contentType}\r\n\r\n`),
    bytes,
    Buffer.from(`\r\n--${boundary}--`),
  ];
  const request = {
    method: 'POST',
    headers: {
      'Content-Type': `multipart/related; boundary=${boundary}`,
      'Content-Length': String(sumBy(pieces, ({ length }) => length)),
    },
    body: streamUpload(pieces, attempt),
    signal: attempt.signal,
  } as const;
  if (isAnonymous)
    return await withOutsideDispatcher(url, async (dispatcher) => {
      const { statusCode, body } = await send(url, { ...request, dispatcher });
      await assertStored(statusCode, body);
    });
  const { status, data } = await storage.authClient.request<Readable>({
    ...request,
    url,
    responseType: 'stream',
    validateStatus: () => true,
  });
  await assertStored(status, data);
}

async function assertStored(status: number, reply: Readable): Promise<void> {
  const body = (await readServiceReply(reply)).toString();
  if (status >= 200 && status < 300) return;
  const { message = body, errors } = parseError(body);
  throw Object.assign(new Error(message), { code: status, errors });
}

/** A proxy may answer with text instead of the API's JSON. */
function parseError(body: string): { readonly message?: string; readonly errors?: unknown } {
  try {
    return (parseJson(body) as { error?: object }).error ?? {};
  } catch {
    return {};
  }
}
