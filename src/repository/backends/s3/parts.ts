import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  GetObjectCommand,
  type S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import { TaskPool } from '../../../system/concurrency.ts';
import type { ObjectPart } from '../../repository.ts';
import { encryptionHeaders, isMissingKey, type Protection, translate } from './failures.ts';

/** Reads and writes S3 objects that are too large to hold in memory. */

interface S3Object {
  readonly Bucket: string;
  readonly Key: string;
}

const PARTS_AT_A_TIME = 2;

export async function getS3Range(
  client: S3Client,
  object: S3Object,
  { from, length }: { readonly from: number; readonly length: number },
): Promise<Uint8Array | undefined> {
  try {
    const Range = `bytes=${from}-${from + length - 1}`;
    const { Body } = await client.send(new GetObjectCommand({ ...object, Range }));
    return await Body?.transformToByteArray();
  } catch (error) {
    if (isMissingKey(error)) return undefined;
    throw translate(`get ${object.Key}`, error, { writes: false });
  }
}

export async function putS3Parts(
  client: S3Client,
  object: S3Object,
  parts: readonly ObjectPart[],
  { encryption }: Protection,
): Promise<void> {
  const failed = (error: unknown): never => {
    throw translate(`put ${object.Key}`, error, { writes: true });
  };
  const create = { ...object, ChecksumAlgorithm: 'SHA256' as const, ...encryptionHeaders(encryption) };
  const { UploadId } = await client.send(new CreateMultipartUploadCommand(create)).catch(failed);
  const upload = { ...object, UploadId };
  try {
    const Parts = await TaskPool.each([...parts.entries()], PARTS_AT_A_TIME, async ([index, part]) => {
      const bytes = await part.read();
      const named = {
        PartNumber: index + 1,
        ChecksumSHA256: Buffer.from(part.digest, 'hex').toString('base64'),
      };
      const Body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
      const command = new UploadPartCommand({ ...upload, ...named, Body, ChecksumAlgorithm: 'SHA256' });
      const { ETag } = await client.send(command).catch(failed);
      return { ...named, ETag };
    });
    await client
      .send(new CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } }))
      .catch(failed);
  } catch (error) {
    // An upload that is neither completed nor aborted keeps its parts, and the store bills for them.
    await client.send(new AbortMultipartUploadCommand(upload)).catch(() => {});
    throw error;
  }
}
