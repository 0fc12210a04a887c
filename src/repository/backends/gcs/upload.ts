import { createHash, randomUUID } from 'node:crypto';
import type { Storage } from '@google-cloud/storage';
import { sumBy } from '../../../core/compare.ts';
import { type Attempt, streamUpload } from '../progress.ts';
import { requestGcs } from './request.ts';

export interface GcsUpload {
  readonly bucket: string;
  readonly name: string;
  readonly bytes: Buffer;
  /** Whether to refuse the upload if the object exists. */
  readonly ifAbsent: boolean;
  readonly isAnonymous: boolean;
}

/**
 * Uploads an object with one multipart request. The SDK's own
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
  await requestGcs(storage, { url, isAnonymous, request });
}
